#include "encoding/stat_rows.h"
#include "base/json.h"

#include <stdlib.h>
#include <string.h>

/* Returns the CR that ends the first line, or NULL. */
static const char *
line_end(struct slice text)
{
    const char *end = text.ptr + text.len, *at = text.ptr;

    while ((at = memchr(at, '\r', (size_t)(end - at))) != NULL && at + 1 < end && at[1] != '\n') {
        at++;
    }
    return at;
}

bool
stat_rows_next(struct slice *rest, struct slice *ret_name, struct slice *ret_value)
{
    const char *end = rest->len > 5 ? line_end(*rest) : NULL;

    if (!end || memcmp(rest->ptr, "STAT ", 5) != 0) {
        return false;
    }
    *ret_value = slice_of(rest->ptr + 5, (size_t)(end - rest->ptr) - 5);
    *ret_name = slice_take(ret_value, ' ');
    end += end + 1 < rest->ptr + rest->len ? 2 : 1;
    *rest = slice_from(*rest, (size_t)(end - rest->ptr));
    return true;
}

bool
stat_rows_seek(struct slice *rest, const char *name, struct slice *ret_value)
{
    for (struct slice found; stat_rows_next(rest, &found, ret_value);) {
        if (slice_is(found, name)) {
            return true;
        }
    }
    return false;
}

struct slice
stat_rows_find(struct slice rows, const char *name)
{
    struct slice value;

    return stat_rows_seek(&rows, name, &value) ? value : SLICE("");
}

struct slice
stat_rows_find_of(struct slice rows, struct slice id, const char *name)
{
    struct slice found, value;

    while (stat_rows_next(&rows, &found, &value)) {
        if (found.len > id.len && memcmp(found.ptr, id.ptr, id.len) == 0 &&
            found.ptr[id.len] == ':' && slice_is(slice_from(found, id.len + 1), name)) {
            return value;
        }
    }
    return SLICE("");
}

bool
stat_rows_says(struct slice rows, const char *name, const char *value)
{
    return slice_is(stat_rows_find(rows, name), value);
}

double
stat_rows_real(struct slice value)
{
    char text[32] = "";
    double real;

    if (value.len < sizeof text && json_valid_number(value)) {
        memcpy(text, value.ptr, value.len);
    }
    real = strtod(text, NULL);
    return real > -STAT_ROWS_REAL_MAX && real < STAT_ROWS_REAL_MAX ? real : 0;
}

double
stat_rows_number(struct slice rows, const char *name)
{
    return stat_rows_real(stat_rows_find(rows, name));
}
