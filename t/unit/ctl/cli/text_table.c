#include "ctl/cli/text_table.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static const struct text_table_column columns[] = {
    { "NODE", "node", .kind = TEXT_TABLE_TEXT },
    { "STATE", "state", .kind = TEXT_TABLE_STATE },
    { "SHARE", "share", .kind = TEXT_TABLE_SHARE },
    { "", NULL, .kind = TEXT_TABLE_BAR },
    { "MEMORY", "bytes", .kind = TEXT_TABLE_BYTES },
    { "SINCE", "since", .kind = TEXT_TABLE_SECONDS },
    { NULL, "acts", .kind = TEXT_TABLE_NUMBER },
};

static struct text_table
table_make(void)
{
    static const char *const cells[] = {
        "10",   "alive", "0.25", "0.25", "1536", "3700", "yes", /* a node may be called by digits */
        "b\"c", "dead",  "",     "",     "",     "-",    "no",
    };
    struct text_table t = TABLE(columns);

    for (size_t i = 0; i < sizeof cells / sizeof *cells; i++) {
        text_table_add(&t, slice_of(cells[i], strlen(cells[i])));
    }
    return t;
}

Test(text_table, prints_human_readable_output)
{
    struct text_table t = table_make();
    struct buf out = { 0 };
    struct err_detail d;

    cr_assert(eq(int, text_table_print(&t, &out, &d), ERR_OK));
    cr_assert(buf_add(&out, "", 1));
    cr_expect(eq(str, out.ptr, "NODE STATE  SHARE        MEMORY    SINCE\n"
                               "10   alive 25.0 % ##### 1.5 KiB 1 h 01 m\n"
                               "b\"c  dead       -             -        -\n"));
    buf_free(&out);
    text_table_free(&t);
}

Test(text_table, prints_machine_readable_output)
{
    struct text_table t = table_make();
    struct buf out = { 0 };
    struct json j = json_to(&out);

    text_table_json(&j, NULL, &t);
    cr_assert(buf_add(&out, "", 1) && !j.failed);
    cr_expect(eq(str, out.ptr,
                 "[{\"node\":\"10\",\"state\":\"alive\",\"share\":0.25,\"bytes\":1536,"
                 "\"since\":3700,\"acts\":true},"
                 "{\"node\":\"b\\\"c\",\"state\":\"dead\",\"share\":null,\"bytes\":null,"
                 "\"since\":null,\"acts\":false}]"));
    buf_free(&out);
    text_table_free(&t);
}

Test(text_table, sorts_in_natural_order)
{
    static const struct text_table_column two[] = { { "A", "a", .kind = TEXT_TABLE_TEXT },
                                                    { "B", "b", .kind = TEXT_TABLE_TEXT } };
    struct text_table t = TABLE(two);

    text_table_sort(&t); /* an empty one is fine */
    text_table_add(&t, SLICE("10.0.0.10:1"));
    text_table_add(&t, SLICE("last"));
    text_table_add(&t, SLICE("10.0.0.9:1"));
    text_table_add(&t, SLICE(""));
    text_table_sort(&t);
    cr_expect(slice_eq(slice_of(t.text.ptr, t.text.len),
                       SLICE("10.0.0.9:1\0\0" "10.0.0.10:1\0last\0")));
    cr_expect(eq(sz, t.cells, 4));
    text_table_free(&t);
}

/* Without rows there is nothing to say; programs still get a list. */
Test(text_table, may_be_empty)
{
    struct text_table t = TABLE(columns);
    struct buf out = { 0 };
    struct json j = json_to(&out);
    struct err_detail d;

    cr_expect(eq(int, text_table_print(&t, &out, &d), ERR_OK));
    cr_expect(eq(sz, out.len, 0));
    text_table_json(&j, NULL, &t);
    cr_expect(eq(sz, out.len, 2));
    buf_free(&out);
}

/* Bytes of a server must not steer the terminal. */
Test(text_table, shows_no_control_characters)
{
    struct text_table t = TABLE(columns);
    struct buf out = { 0 };
    struct err_detail d;

    for (size_t i = 0; i < t.columns; i++) {
        text_table_add(&t, SLICE("\033[2J\xff\t"));
    }
    cr_assert(eq(int, text_table_print(&t, &out, &d), ERR_OK));
    cr_expect(memchr(out.ptr, 033, out.len) == NULL);
    buf_free(&out);
    text_table_free(&t);
}
