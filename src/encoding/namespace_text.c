#define _GNU_SOURCE /* memmem() */
#include "encoding/namespace_text.h"
#include "encoding/uri.h"

bool
namespace_text_strip(struct slice prefix, struct slice *key)
{
    struct slice rest = *key;

    for (size_t i = 0; i < prefix.len; i++) {
        char text[URI_TEXT_MAX(1)];
        size_t len = uri_encode(slice_of(prefix.ptr + i, 1), text);

        if (rest.len < len || memcmp(rest.ptr, text, len) != 0) {
            return false;
        }
        rest = slice_from(rest, len);
    }
    *key = rest;
    return true;
}

bool
namespace_text_split(struct slice prefix, struct slice line, struct slice ret[2])
{
    const struct slice mark = SLICE(" key=");
    const char *found = prefix.len > 0 ? memmem(line.ptr, line.len, mark.ptr, mark.len) : NULL;

    ret[0] = slice_of(line.ptr, found ? (size_t)(found - line.ptr) + mark.len : line.len);
    ret[1] = slice_from(line, ret[0].len);
    return ret[1].len == 0 || ret[1].ptr[0] == '(' || namespace_text_strip(prefix, &ret[1]);
}
