#include "encoding/stat_lists.h"
#include "encoding/namespace_text.h"
#include "encoding/stat_rows.h"

struct slice
stat_lists_next(struct slice *commands)
{
    return slice_take(commands, ',');
}

bool
stat_lists_write(struct slice commands, struct buf *out)
{
    bool ok = true;

    for (struct slice one; ok && (one = stat_lists_next(&commands)).len > 0;) {
        ok = buf_add(out, one.ptr, one.len) && buf_add(out, "\r\n", 2);
    }
    return ok;
}

bool
stat_lists_write_heading(struct slice command, struct buf *out)
{
    return buf_printf(out, "STAT " STAT_LISTS_HEADING " %.*s\r\n", (int)command.len, command.ptr);
}

/* True unless the entry at the start of the rows has a key or a prefix outside the key_prefix. */
static bool
entry_is_inside(struct slice command, struct slice rows, struct slice entry, struct slice prefix)
{
    bool has_keys = slice_is(command, "stats hotkeys") || slice_is(command, "stats slow") ||
                    slice_is(command, "stats apps");

    if (!has_keys && !slice_is(command, "stats prefixes")) {
        return true;
    }
    struct slice key = stat_rows_find_of(rows, entry, has_keys ? "key" : "prefix");

    return key.len == 0 || (has_keys && slice_is(key, "-")) || namespace_text_strip(prefix, &key);
}

/* Appends a row of keys.  has_sizes: a number precedes each. */
static bool
keys_add(struct slice name, struct slice value, bool has_sizes, struct slice prefix,
         struct buf *out)
{
    bool ok = buf_printf(out, "STAT %.*s", (int)name.len, name.ptr);

    for (unsigned i = has_sizes; ok && value.len > 0; i += has_sizes) {
        struct slice word = slice_take(&value, ' ');

        if (i % 2 == 0 && (!namespace_text_strip(prefix, &word) || word.len == 0)) {
            word = SLICE("-");
        }
        ok = buf_printf(out, " %.*s", (int)word.len, word.ptr);
    }
    return ok && buf_add(out, "\r\n", 2);
}

/* Moves the rows of one reply to out.  Returns false if out of memory. */
static bool
rows_move(struct slice command, struct slice *rest, enum stat_lists_hide hide, struct slice prefix,
          struct buf *out)
{
    struct slice last = SLICE("");
    bool is_inside = true;
    bool hides = hide != STAT_LISTS_HIDE_NOTHING;
    bool hides_prefix = hide == STAT_LISTS_HIDE_ALL;
    bool is_by_key = (hides && slice_is(command, "stats hotkeys")) ||
                     (hides_prefix && slice_is(command, "stats prefixes"));
    bool ok = true;

    for (struct slice row = *rest, name, value; ok && stat_rows_next(rest, &name, &value);
         row = *rest) {
        struct slice field = name, entry = slice_take(&field, ':');
        bool is_largest = slice_is(field, "largest");

        if (prefix.len > 0 && !slice_eq(entry, last)) {
            is_inside = field.len == 0 || entry_is_inside(command, row, entry, prefix);
            last = entry;
        }
        if (!is_inside || (is_by_key && field.len > 0) ||
            (hides_prefix && slice_is(field, "prefix")) || (hides && is_largest)) {
            continue;
        }
        if ((hides && slice_is(field, "key")) || (is_by_key && slice_is(name, "hidden"))) {
            ok = buf_printf(out, "STAT %.*s %s\r\n", (int)name.len, name.ptr,
                            is_by_key ? "yes" : "-");
        } else if (prefix.len > 0 &&
                   (is_largest || slice_is(field, "key") ||
                    (slice_is(field, "prefix") && slice_is(command, "stats prefixes")))) {
            ok = keys_add(name, value, is_largest, prefix, out);
        } else {
            ok = buf_add(out, row.ptr, row.len - rest->len);
        }
    }
    return ok;
}

err_t
stat_lists_join(struct slice commands, struct slice *replies, enum stat_lists_hide hide,
                struct slice key_prefix, struct buf *out)
{
    const size_t start = out->len;

    for (struct slice one; (one = stat_lists_next(&commands)).len > 0;) {
        size_t before = out->len;

        if (!stat_lists_write_heading(one, out) ||
            !rows_move(one, replies, hide, key_prefix, out)) {
            return ERR_NOMEM;
        }
        struct slice last = slice_take(replies, '\n');

        out->len = slice_is_listed(last, "END\r OK\r RESET\r", ' ') ? out->len : before;
        if (out->len == start) {
            *replies = slice_take(&last, '\r');
            return ERR_DENIED;
        }
    }
    return ERR_OK;
}

struct slice
stat_lists_find(const struct buf *joined, const char *command)
{
    struct slice rest = slice_of(joined->ptr, joined->len);
    struct slice found = SLICE("");
    bool is_inside = false;

    for (struct slice name, value; stat_rows_next(&rest, &name, &value);) {
        if (slice_is(name, STAT_LISTS_HEADING)) {
            is_inside = slice_is(value, command);
            found = is_inside ? slice_of(rest.ptr, 0) : found;
        } else if (is_inside) {
            found.len = (size_t)(rest.ptr - found.ptr);
        }
    }
    return found;
}
