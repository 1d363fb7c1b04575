/*
 * login_names.c - tests lists of logins, and the merge of known names.
 */
#include "settings/login_names.h"

#include <criterion/criterion.h>
#include <stdio.h>

static const char *
merged(const char *names, const char *lines)
{
    cr_assert(login_names_merge(&names, login_names_text(lines)));
    return names;
}

Test(login_names, list_has_whole_names_only)
{
    const char *list = " ops , a%2Cb,ci";

    cr_expect(login_names_list_has(list, SLICE("ops")) && login_names_list_has(list, SLICE("a,b")));
    cr_expect(!login_names_list_has(list, SLICE("op")) &&
              !login_names_list_has(list, SLICE("Ops")));
    cr_expect(!login_names_list_has("a,,b", SLICE("")) && !login_names_list_has(NULL, SLICE("a")));
}

Test(login_names, list_in_another_syntax_is_refused)
{
    static const char *const wrong[] = { "a b", "a;b", "*", "a:secret", "\"a\"", ",", "a,,b", "%" };

    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_expect_eq(login_names_check_list(wrong[i], NULL), ERR_INVALID, "%s", wrong[i]);
    }
    cr_expect_eq(login_names_check_list("a, b@example.org", NULL), ERR_OK);
}

Test(login_names, merge_keeps_the_highest_mark_in_any_order)
{
    const char *a = "3blog\n1ops\n1a\n", *b = "2ops\n1blog\n2ab\n";

    cr_expect_str_eq(merged(merged(NULL, a), b), "1a\n2ab\n3blog\n2ops\n");
    cr_expect_eq(merged(merged(NULL, b), a), merged(merged(NULL, a), b));
    cr_expect_null(merged(NULL, ""));
}

Test(login_names, invalid_line_leaves_unknown_logins_no_rights)
{
    static const char *const wrong[] = { "4a\n", "a\n", "3%\n", "3%61\n", "\n" };

    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_expect_str_eq(merged("3b\n", wrong[i]), LOGIN_NAMES_CLOSED "3b\n", "%s", wrong[i]);
    }
}

Test(login_names, name_beyond_the_limit_leaves_unknown_logins_no_rights)
{
    static char lines[6 * LOGIN_NAMES_MAX + 1];

    for (size_t i = 0; i < LOGIN_NAMES_MAX; i++) {
        (void)snprintf(lines + 6 * i, 7, "3%04zu\n", i);
    }
    cr_expect_str_eq(merged(NULL, lines), lines);
    const char *more = merged(lines, "3z\n");

    cr_expect(strncmp(more, LOGIN_NAMES_CLOSED, 2) == 0 && strcmp(more + 2, lines) == 0);
    cr_expect_eq(merged(more, lines), more);
}
