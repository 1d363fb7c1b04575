/*
 * evict_ghosts.h - remembers how often evicted keys were read, so that a key that returns does not
 * start as unread.
 *
 * It does the job of S3-FIFO's ghost queue (Yang et al., SOSP 2023).  An entry has 14 bits of the
 * key's hash and its count of reads; a later eviction overwrites it.  A miss counts as a read.
 * Entries only influence the order of evictions, so a lost update or a false match does no harm.
 *
 * Private to store/.  Any thread, without locks.  Tested in t/unit/store/evict/evict_rank.c.
 */
#pragma once
#include "store/slab/item.h"

#include <stdlib.h>

#define EVICT_GHOSTS_BYTES 1024u /* of the memory limit for each entry, which makes 0.2 % */

struct evict_ghosts {
    _Atomic uint16_t *entry; /* hash 14 | reads 2 */
    uint64_t count;          /* 0: the table is not used */
};

/* A zeroed table needs no init, and only fini is allowed on it.
 * Returns false if out of memory.  limit is in bytes, below 4 TiB. */
static inline bool
evict_ghosts_init(struct evict_ghosts *g, size_t limit)
{
    g->count = limit / EVICT_GHOSTS_BYTES + 1;
    g->entry = calloc((size_t)g->count, sizeof *g->entry);
    return g->entry != NULL;
}

static inline void
evict_ghosts_fini(struct evict_ghosts *g)
{
    free(g->entry);
}

static inline _Atomic uint16_t *
evict_ghosts_entry(const struct evict_ghosts *g, uint64_t hash)
{
    return &g->entry[(uint32_t)(hash >> 16) * g->count >> 32];
}

/* Returns the reads of the key; more than SEEN_FREQ_MASK if the entry is of another key. */
static inline uint32_t
evict_ghosts_reads(const _Atomic uint16_t *entry, uint64_t hash)
{
    return (uint16_t)(atomic_load_explicit(entry, memory_order_relaxed) ^ hash << 2);
}

/* Notes the eviction of an item with this `seen` word. */
static inline void
evict_ghosts_add(const struct evict_ghosts *g, uint64_t hash, uint32_t seen)
{
    atomic_store_explicit(evict_ghosts_entry(g, hash),
                          (uint16_t)(hash << 2 | (seen & SEEN_FREQ_MASK)), memory_order_relaxed);
}

static inline void
evict_ghosts_note_miss(const struct evict_ghosts *g, uint64_t hash)
{
    uint32_t reads = evict_ghosts_reads(evict_ghosts_entry(g, hash), hash);

    if (reads < SEEN_FREQ_MASK) {
        evict_ghosts_add(g, hash, reads + 1);
    }
}

/* Forgets the key and returns its reads; 0 if it is unknown. */
static inline uint32_t
evict_ghosts_take(const struct evict_ghosts *g, uint64_t hash)
{
    _Atomic uint16_t *entry = evict_ghosts_entry(g, hash);
    uint32_t reads = evict_ghosts_reads(entry, hash);

    if (reads > SEEN_FREQ_MASK) {
        return 0;
    }
    atomic_store_explicit(entry, 0, memory_order_relaxed);
    return reads;
}
