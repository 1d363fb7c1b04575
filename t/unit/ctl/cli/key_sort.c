/*
 * key_sort.c - each key comes out once and in order, from any number of runs.
 */
#include "ctl/cli/key_sort.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct key_sort *sort;
static struct keylist list;
static struct err_detail detail;

static void
begin(void)
{
    cr_assert(!key_sort_new(NULL, &sort, &detail), "%s", detail.text);
    cr_assert(!keylist_open(&list, SLICE(""), NULL, &detail), "%s", detail.text);
}

static void
end(void)
{
    key_sort_free(sort);
    keylist_close(&list);
}

TestSuite(key_sort, .init = begin, .fini = end);

static void
add(const char *text, enum keylist_form form)
{
    struct keylist_key key = { .len = (uint16_t)strlen(text), .form = (uint8_t)form };

    memcpy(key.text, text, key.len);
    if (key_sort_add(sort, &key, &detail)) {
        cr_assert_fail("%s", detail.text);
    }
}

static bool
next_is(const char *text, enum keylist_form form)
{
    struct keylist_key key;
    bool some = false;

    return !keylist_next(&list, &key, &some, &detail) && some && key.form == form &&
           slice_is(slice_of(key.text, key.len), text);
}

Test(key_sort, no_keys_give_an_empty_list)
{
    cr_assert(!key_sort_finish(sort, &list, &detail));
    cr_expect_eq(list.count, 0);
}

Test(key_sort, equal_texts_are_one_key_unless_one_is_base64)
{
    add("Zm9v", KEYLIST_BASE64);
    add("Zm9v", KEYLIST_PLAIN);
    add("Zm9v", KEYLIST_UNKNOWN);
    add("Zm9", KEYLIST_PLAIN);
    cr_assert(!key_sort_finish(sort, &list, &detail));
    cr_expect_eq(list.count, 3);
    cr_expect(next_is("Zm9", KEYLIST_PLAIN));
    cr_expect(next_is("Zm9v", KEYLIST_UNKNOWN));
    cr_expect(next_is("Zm9v", KEYLIST_BASE64));
}

enum { KEYS = 30011, STRIDE = 7919 };

static const char *
key_of(unsigned n)
{
    static char text[KEYLIST_TEXT_MAX + 1];

    snprintf(text, sizeof text, "%05u%*s", n, (int)(n % (KEYLIST_TEXT_MAX - 4)), "");
    return text;
}

Test(key_sort, keys_that_repeat_in_other_runs_come_once)
{
    unsigned wrong = 0;

    for (unsigned i = 0; i < 3 * KEYS; i++) { /* 16 MB */
        add(key_of(i * STRIDE % KEYS), KEYLIST_PLAIN);
    }
    cr_assert(!key_sort_finish(sort, &list, &detail));
    cr_expect_eq(list.count, KEYS);
    for (unsigned n = 0; n < KEYS; n++) {
        wrong += !next_is(key_of(n), KEYLIST_PLAIN);
    }
    cr_expect_eq(wrong, 0);
}
