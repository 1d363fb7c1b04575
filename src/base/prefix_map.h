/*
 * prefix_map.h - finds the longest of a fixed set of prefixes with which a key starts.
 *
 * It is a trie that takes up to eight bytes in each step. A step hashes as many bytes as its
 * shortest prefix has left, so the time does not depend on the number of prefixes.
 *
 * A map never changes. Any thread. Tested in t/unit/base/prefix_map.c.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stdint.h>

struct prefix_map_edge;

/* A hash table with linear probing. Its last slot is empty. */
struct prefix_map_step {
    struct prefix_map_edge *slot; /* NULL: no prefix continues */
    uint64_t factor;              /* its low bits are zero, which drops the later bytes */
    unsigned shift;
};

/* An empty slot matches any bytes, and ends the search. */
struct prefix_map_edge {
    uint64_t word, mask;
    size_t len;
    unsigned value; /* of the longest prefix up to here */
    struct prefix_map_step next;
};

struct prefix_map {
    struct prefix_map_step first;
    struct prefix_map_part *part; /* private */
    size_t part_count;
};

struct prefix_map_entry {
    struct slice bytes; /* never empty */
    unsigned value;
};

/* The entries must be distinct, and sorted by their bytes. Returns false if out of memory. The
 * caller calls prefix_map_fini() in any case. */
MUST_CHECK bool prefix_map_init(struct prefix_map *m, const struct prefix_map_entry *entry,
                                size_t count);
void prefix_map_fini(struct prefix_map *m);

/* Returns up to eight bytes of text from an offset; the first is the lowest. */
static inline uint64_t
prefix_map_word(struct slice text, size_t at)
{
    uint64_t word = 0;

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    if (__builtin_expect(text.len - at >= 8, 1)) {
        memcpy(&word, text.ptr + at, 8);
        return word;
    }
    if (text.len >= 8 && at < text.len) {
        memcpy(&word, text.ptr + text.len - 8, 8);
        return word >> 8 * (at + 8 - text.len);
    }
#endif
    for (size_t i = text.len - at < 8 ? text.len : at + 8; i > at; i--) {
        word = word << 8 | (unsigned char)text.ptr[i - 1];
    }
    return word;
}

static inline __attribute__((always_inline)) const struct prefix_map_edge *
prefix_map_follow(const struct prefix_map_step *step, struct slice key, size_t at)
{
    uint64_t word = prefix_map_word(key, at);
    const struct prefix_map_edge *e = &step->slot[word * step->factor >> step->shift];

    while (__builtin_expect((word & e->mask) != e->word || e->len > key.len - at, 0)) {
        e++;
    }
    return e;
}

/* Returns the value of the longest prefix of key, or 0 if there is none. */
static inline __attribute__((always_inline)) unsigned
prefix_map_find(const struct prefix_map *m, struct slice key)
{
    const struct prefix_map_edge *e = prefix_map_follow(&m->first, key, 0);

    for (size_t at = 0; e->next.slot != NULL;) {
        at += e->len;
        e = prefix_map_follow(&e->next, key, at);
    }
    return e->value;
}
