/*
 * prefix_map.h - finds the longest of a fixed set of prefixes with which a key starts.
 *
 * There is a trie for each first byte, which takes up to 16 bytes in each step. A step hashes as
 * many bytes as its shortest prefix has left. Most keys need one step, however many prefixes there
 * are.
 *
 * A map never changes. Any thread. Tested in t/unit/base/prefix_map.c.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stdint.h>

#define PREFIX_MAP_STRIDE 16U /* bytes */

struct prefix_map_edge;

/* Bytes as two numbers; the first byte is the lowest. */
struct prefix_map_words {
    uint64_t low, high;
};

/* A hash table with linear probing. Its last slot is empty. */
struct prefix_map_step {
    struct prefix_map_edge *slot;   /* NULL: no prefix continues */
    struct prefix_map_words factor; /* their low bits are zero, which drops the later bytes */
    unsigned shift;
};

/* An empty slot matches any bytes, and ends the search. */
struct prefix_map_edge {
    struct prefix_map_words bytes, mask;
    unsigned len;
    unsigned value; /* of the longest prefix up to here */
    struct prefix_map_step next;
};

/* It must not move. */
struct prefix_map {
    struct prefix_map_step first[256];
    struct prefix_map_edge none;  /* the slot for a first byte that no prefix has */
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

static inline struct prefix_map_edge *
prefix_map_slot(const struct prefix_map_step *step, struct prefix_map_words w)
{
    return &step->slot[(w.low * step->factor.low + w.high * step->factor.high) >> step->shift];
}

static inline bool
prefix_map_matches(const struct prefix_map_edge *e, struct prefix_map_words w)
{
    return (w.low & e->mask.low) == e->bytes.low && (w.high & e->mask.high) == e->bytes.high;
}

/* As prefix_map_find(), without its shortcut. */
unsigned prefix_map_walk(const struct prefix_map *m, struct slice key);

/* Returns the value of the longest prefix of key, or 0 if there is none. */
static inline __attribute__((always_inline)) unsigned
prefix_map_find(const struct prefix_map *m, struct slice key)
{
    const struct prefix_map_edge *e;
    struct prefix_map_words w;

    if (__BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__) {
        return prefix_map_walk(m, key);
    }
    if (__builtin_expect(key.len >= PREFIX_MAP_STRIDE, 1)) {
        memcpy(&w, key.ptr, sizeof w);
        e = prefix_map_slot(&m->first[w.low & 0xff], w);
        if (__builtin_expect(prefix_map_matches(e, w) && e->next.slot == NULL, 1)) {
            return e->value;
        }
    } else if (key.len > 8) {
        memcpy(&w.low, key.ptr, 8);
        memcpy(&w.high, key.ptr + key.len - 8, 8);
        w.high >>= 8 * (PREFIX_MAP_STRIDE - key.len);
        e = prefix_map_slot(&m->first[w.low & 0xff], w);
        if (prefix_map_matches(e, w) && e->next.slot == NULL && e->len <= key.len) {
            return e->value;
        }
    }
    return prefix_map_walk(m, key);
}
