/*
 * tokenize.h - splits a command line into words at runs of spaces.
 *
 * Only the space separates, as in memcached; a tab does not.  Tested in t/unit/proto/text.c.
 */
#pragma once
#include "base/slice.h"
#include <string.h>

/* Skips leading spaces. */
static inline void
token_skip(struct slice *rest)
{
    while (rest->len > 0 && *rest->ptr == ' ') {
        rest->ptr++;
        rest->len--;
    }
}

/* Returns the next word and advances *rest past it.  Returns an empty slice at the end. */
static inline struct slice
token_next(struct slice *rest)
{
    const char *word = rest->ptr, *end = word + rest->len;

    while (word < end && *word == ' ') {
        word++;
    }
    const char *p = word;
    while (p < end && *p != ' ') {
        p++;
    }
    *rest = slice_of(p, (size_t)(end - p));
    return slice_of(word, (size_t)(p - word));
}

/* The same, faster for long words such as keys. */
static inline struct slice
token_key(struct slice *rest)
{
    const char *end;
    struct slice word;

    token_skip(rest);
    end = rest->len > 0 ? memchr(rest->ptr, ' ', rest->len) : NULL;
    word = slice_of(rest->ptr, end ? (size_t)(end - rest->ptr) : rest->len);
    *rest = slice_from(*rest, word.len);
    return word;
}

#define WORDS_MAX 16 /* no command has more */

struct words {
    struct slice word[WORDS_MAX]; /* from count on: empty */
    unsigned     count;           /* including words beyond WORDS_MAX */
};

/* The words point into text. */
static inline void
words_split(struct slice text, struct words *ret)
{
    *ret = (struct words){ .count = 0 };
    for (struct slice word; text.len > 0 && (word = token_next(&text)).len > 0; ret->count++) {
        if (ret->count < WORDS_MAX) {
            ret->word[ret->count] = word;
        }
    }
}
