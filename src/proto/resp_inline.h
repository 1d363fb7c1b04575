/*
 * resp_inline.h - splits an inline Redis command into words, with the quoting rules of Redis.
 *
 * Private to resp.c.  Tested in t/unit/proto/resp.c.
 */
#pragma once
#include "base/slice.h"

/* Result of reading an argument. */
enum word_end {
    WORD_OK,
    WORD_MORE, /* incomplete */
    WORD_LONG, /* too long to buffer */
    WORD_NONE, /* end of line */
    WORD_ROOM, /* quoted: needs the scratch buffer */
    WORD_BAD,  /* protocol error; the reason is in command.opaque */
};

/* Consumes the next word.  A quoted word is built at *room, which advances and may be NULL. */
enum word_end resp_inline_take(struct slice *line, char **room, struct slice *ret);
