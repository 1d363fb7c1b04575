/*
 * pools_print.h - prints pools in the syntax of pools_file.h.
 *
 * The text is printable ASCII. Tables with the same meaning print the same. Members compare a
 * digest of it, so its form must stay. The functions append, and return false if out of memory.
 * Tested in t/unit/settings/pools_file.c.
 */
#pragma once
#include "base/buf.h"
#include "types/pools.h"

/* True if a prefix or a user's name has this byte as %XX. */
static inline bool
pools_print_encodes(unsigned char c)
{
    return c <= ' ' || c > '~' || c == '%' || c == '"' || c == '\'' || c == ',' || c == '*';
}

/* Prints a prefix or a user's name. */
MUST_CHECK bool pools_print_word(struct slice bytes, struct buf *out);
/* Prints the options of one pool, each after a blank. */
MUST_CHECK bool pools_print_options(const struct pools *p, unsigned id, struct buf *out);
/* Prints a line for each pool of the file, in the order of their names. */
MUST_CHECK bool pools_print_file(const struct pools *p, struct buf *out);
