/*
 * num.h - parses and prints decimal integers, strictly and without printf, and compares them.
 *
 * The whole slice must be digits after an optional "+" (or "-", if signed).  Spaces, empty text and
 * overflow return false and leave *ret unchanged.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

#define NUM_PRINT_MAX 20 /* bytes that num_print_*() writes at most */

bool num_parse_u64(struct slice text, uint64_t *ret);
bool num_parse_u32(struct slice text, uint32_t *ret);
bool num_parse_i64(struct slice text, int64_t *ret);
bool num_parse_i32(struct slice text, int32_t *ret);

/* The same without "+", as memcached 1.6.45 reads most numbers of a command line. */
bool num_token_u64(struct slice text, uint64_t *ret);
bool num_token_u32(struct slice text, uint32_t *ret);
bool num_token_i32(struct slice text, int32_t *ret);

/* Write without a NUL to out, which has NUM_PRINT_MAX bytes; return the length. */
size_t num_print_u64(char *out, uint64_t value);
size_t num_print_i64(char *out, int64_t value);

static inline int64_t
num_min_i64(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t
num_min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t
num_max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns -1, 0 or 1 if a is below, equal to or above b. */
static inline int
num_order(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}
