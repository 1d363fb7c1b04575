/*
 * slice.h - refers to borrowed bytes by pointer and length.
 *
 * A slice is not NUL-terminated.  A function that returns one documents its lifetime.
 * Tested through its users, as in t/unit/proto/text.c.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

struct slice {
    const char *ptr;
    size_t      len;
};

/* A slice of a string literal. */
#define SLICE(literal) ((struct slice){ (literal), sizeof(literal) - 1 })

static inline struct slice
slice_of(const void *ptr, size_t len)
{
    return (struct slice){ (const char *)ptr, len };
}

static inline bool
slice_eq(struct slice a, struct slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}

/* True if the slice equals the NUL-terminated text. */
static inline bool
slice_is(struct slice a, const char *text)
{
    return a.len == strlen(text) && (a.len == 0 || memcmp(a.ptr, text, a.len) == 0);
}

/* The slice without its first n bytes; n is at most its length. */
static inline struct slice
slice_from(struct slice a, size_t n)
{
    return (struct slice){ a.ptr + n, a.len - n };
}

/* Returns the text before the first separator, or all of it. Advances *rest past both. */
static inline struct slice
slice_take(struct slice *rest, char separator)
{
    const char *end = rest->len > 0 ? memchr(rest->ptr, separator, rest->len) : NULL;
    struct slice part = slice_of(rest->ptr, end ? (size_t)(end - rest->ptr) : rest->len);

    *rest = rest->len > 0 ? slice_from(*rest, part.len + (end != NULL)) : *rest;
    return part;
}

/* The same without advancing. */
static inline struct slice
slice_before(struct slice text, char separator)
{
    return slice_take(&text, separator);
}

static inline bool
slice_starts(struct slice text, struct slice start)
{
    return text.len >= start.len && slice_eq(slice_of(text.ptr, start.len), start);
}

/* Returns the position of the word among the entries of a list, from 0; -1 if it is none. */
static inline int
slice_position(struct slice word, const char *list, char separator)
{
    struct slice rest = slice_of(list, strlen(list));

    for (int i = 0; rest.len > 0; i++) {
        if (slice_eq(slice_take(&rest, separator), word)) {
            return i;
        }
    }
    return -1;
}

static inline bool
slice_is_listed(struct slice word, const char *list, char separator)
{
    return slice_position(word, list, separator) >= 0;
}

/* Orders like strcmp(). */
static inline int
slice_compare(struct slice a, struct slice b)
{
    int order = a.len > 0 && b.len > 0 ? memcmp(a.ptr, b.ptr, a.len < b.len ? a.len : b.len) : 0;

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}
