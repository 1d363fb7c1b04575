/* memcached's words. */
#include "settings/memcached_errors.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static struct slice
word(const char *text)
{
    return slice_of(text, strlen(text));
}

/* Values are shown where memcached shows them. */
Test(memcached_errors, placeholders_are_filled_in_order)
{
    struct err_detail d = { "" };

    cr_expect(eq(int, memcached_errors_set(&d, ERR_RANGE, MC_ERROR_NAPI_IDS, word("5"), word("4")),
                 ERR_RANGE));
    cr_expect_str_eq(d.text, "Number of napi_ids(5) cannot be greater than number of threads(4)");
    cr_expect(eq(int,
                 memcached_errors_set(NULL, ERR_INVALID, MC_ERROR_LRU_SUM, word(""), word("")),
                 ERR_INVALID));
}

/* Our own words stay where memcached has none. */
Test(memcached_errors, message_stays_if_memcached_has_none)
{
    struct err_detail d = { "ours" };

    memcached_errors_value(&d, SETTING_backlog, MC_ERROR_UNREADABLE, "abc");
    cr_expect_str_eq(d.text, "ours");
    memcached_errors_value(&d, SETTING_threads, MC_ERROR_HIGH, "65");
    cr_expect_str_eq(d.text, "ours");
    memcached_errors_value(&d, SETTING_threads, MC_ERROR_LOW, "0");
    cr_expect_str_eq(d.text, "Number of threads must be greater than 0");
    memcached_errors_value(NULL, SETTING_threads, MC_ERROR_LOW, "0");
}

/* A value may be of any length, and hold anything. */
Test(memcached_errors, long_values_are_cut)
{
    struct err_detail d = { "" };
    static char huge[5000];

    memset(huge, 'x', sizeof huge - 1);
    memcached_errors_value(&d, SETTING_protocol, MC_ERROR_UNREADABLE, huge);
    cr_expect(lt(sz, strlen(d.text), sizeof d.text));
    cr_expect_not_null(strstr(d.text, "\n -- should be one of auto, binary, or ascii"));
    memcached_errors_value(&d, SETTING_protocol, MC_ERROR_UNREADABLE, "%s{}%n");
    cr_expect_str_eq(d.text, "Invalid value for binding protocol: %s{}%n\n"
                             " -- should be one of auto, binary, or ascii");
}
