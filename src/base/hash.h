/*
 * hash.h - hashes keys with XXH3 (64 bits, seed 0, as in libxxhash 0.8).
 *
 * Hashes are part of the disk format and the cluster protocol: changing the function needs new
 * format versions.  The hash is unkeyed and does not resist hash flooding.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* The library's inline code triggers these warnings. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wsign-conversion"
#pragma GCC diagnostic ignored "-Wcast-qual"
#pragma GCC diagnostic ignored "-Wundef"
#pragma GCC diagnostic ignored "-Wshadow"
#ifndef XXH_STATIC_LINKING_ONLY /* a debug build calls the library, and compiles faster */
#define XXH_INLINE_ALL
#endif
#include <xxhash.h>
#pragma GCC diagnostic pop

static inline uint64_t
hash_bytes(const void *bytes, size_t n)
{
    return XXH3_64bits(bytes, n);
}

/* Computes the same hash incrementally. */
struct hash_stream {
    XXH3_state_t state;
};

static inline void
hash_stream_init(struct hash_stream *h)
{
    (void)XXH3_64bits_reset(&h->state);
}

static inline void
hash_stream_add(struct hash_stream *h, const void *bytes, size_t n)
{
    (void)XXH3_64bits_update(&h->state, bytes, n);
}

static inline uint64_t
hash_stream_end(struct hash_stream *h)
{
    return XXH3_64bits_digest(&h->state);
}
