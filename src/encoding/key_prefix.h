/*
 * key_prefix.h - finds the places at which a prefix of a key may end, and prints prefixes.
 *
 * A key consists of words and separators, which are the ASCII characters other than letters and
 * digits.  A prefix ends behind a separator, or between the letters and the number of a word such
 * as "user17".  So "app:user17:name" has the prefixes "app:", "app:user" and "app:user17:".
 * prefix_tree.h decides which of them are worth a row.  Any thread.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

#define KEY_PREFIX_MAX   64u /* bytes */
#define KEY_PREFIX_DEPTH 12u /* prefixes of one key */

/* Bytes that key_prefix_print() needs for a key of n bytes, with the NUL. */
#define KEY_PREFIX_TEXT_MAX(n) (3 * (n) + 8)

/* What the last word of a prefix looks like. */
enum key_prefix_kind {
    KEY_PREFIX_NAME,      /* "app:", "tenant_7:" */
    KEY_PREFIX_NAMESPACE, /* a number or hash that is the first field of the key: ":1:" */
    KEY_PREFIX_ID,        /* any other number or hash: "user:17:", "img_17_" */
};

struct key_prefix_end {
    uint8_t len;
    uint8_t kind; /* enum key_prefix_kind */
};

/* Writes the key's prefixes, the shortest first.  Returns their number. */
unsigned key_prefix_split(struct slice key, struct key_prefix_end ret[KEY_PREFIX_DEPTH]);

/*
 * Writes a prefix or a key as UTF-8 without control characters: other bytes, "%" and a leading "("
 * become %XX.  The empty prefix becomes "(other)".  Returns out.
 */
const char *key_prefix_print(struct slice bytes, char *out);
