/*
 * stat_lists.c - fuzzes the joining of replies: the result is only rows, and hidden keys are gone.
 *
 * parser: src/encoding/stat_lists.c
 */
#include "encoding/stat_lists.h"
#include "encoding/stat_rows.h"
#include <assert.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
join_check(struct slice replies, enum stat_lists_hide hide, struct slice key_prefix)
{
    const struct slice commands = SLICE("stats apps,stats prefixes,stats findings");
    struct buf out = { 0 };
    bool is_written = stat_lists_write(commands, &out);

    assert(is_written && out.len == commands.len + 4);
    out.len = 0;
    err_t e = stat_lists_join(commands, &replies, hide, key_prefix, &out);
    struct slice rest = slice_of(out.ptr, out.len);

    assert((e == ERR_OK) == (out.len > 0));
    assert(!e || replies.len == 0 || !memchr(replies.ptr, '\n', replies.len));
    assert(stat_lists_find(&out, "stats prefixes").len <= out.len);
    for (struct slice name, value; stat_rows_next(&rest, &name, &value);) {
        assert(hide == STAT_LISTS_HIDE_NOTHING || !slice_is(name, "0:key") || slice_is(value, "-"));
    }
    assert(rest.len == 0);
    buf_free(&out);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    join_check(slice_of(bytes, len), STAT_LISTS_HIDE_NOTHING, SLICE(""));
    join_check(slice_of(bytes, len), STAT_LISTS_HIDE_KEYS, SLICE(""));
    join_check(slice_of(bytes, len), STAT_LISTS_HIDE_ALL, SLICE(""));
    join_check(slice_of(bytes, len), STAT_LISTS_HIDE_NOTHING, SLICE("p:"));
    return 0;
}
