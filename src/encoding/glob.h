/*
 * glob.h - matches keys against the patterns of Redis's KEYS and SCAN.
 *
 * "*" matches any bytes, "?" one byte, and "[a-z]" or "[^a-z]" one byte of a set. A backslash makes
 * the next byte literal. Every pattern is valid. A match takes at most about the product of both
 * lengths in steps, because only the last "*" is ever retried.
 *
 * No allocation. Tested in t/unit/encoding/glob.c and t/fuzz/walk.c.
 */
#pragma once
#include "base/slice.h"
#include <stddef.h>

/* Adds the steps that it has taken to *work. */
bool glob_match(struct slice pattern, struct slice text, size_t *work);
