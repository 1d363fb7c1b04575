/*
 * gossip_bytes.h - reads and writes the little-endian numbers of gossip_codec.c and vote_codec.c.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

static inline char *
put(char *p, uint64_t value, unsigned bytes)
{
    for (unsigned i = 0; i < bytes; i++) {
        p[i] = (char)(unsigned char)(value >> (8 * i));
    }
    return p + bytes;
}

/* Read cursor.  After a short read, bad is set and all reads return zero. */
struct input {
    struct slice rest;
    bool         bad;
};

static inline uint64_t
get(struct input *in, unsigned bytes)
{
    uint64_t value = 0;

    if (in->rest.len < bytes) {
        in->bad = true;
        in->rest.len = 0;
        return 0;
    }
    for (unsigned i = 0; i < bytes; i++) {
        value |= (uint64_t)(unsigned char)in->rest.ptr[i] << (8 * i);
    }
    in->rest = slice_from(in->rest, bytes);
    return value;
}
