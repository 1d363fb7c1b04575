/*
 * removal_causes.h - remembers why and when keys have left the store, in 0.94 % of its limit.
 *
 * A key belongs to one bucket of one cache line.  That has its last eight removals, each with 16
 * bits of the key's hash, so that at most one in 8,192 other keys matches.  It also has the time of
 * the latest removal that it has forgotten, and a Bloom filter of all its removed keys.  Its hot
 * key, the one that misses most, keeps its cause without a note: a sample would misjudge it.
 *
 * A sampled key also belongs to one cell.  That keeps the last cause for one of all its removed
 * keys: the one with the highest rank, a part of the hash (min-wise sampling).  A key of a higher
 * rank was never removed.  So a uniform sample of all keys, stored or not, has an answer however
 * long ago they went.  That sample gets thinner with the number of distinct keys.
 *
 * The table only observes.  That is why it is apart from evict_ghosts.h and removals.h: a deletion
 * noted in the first would change evictions, and the second exists only in a cluster.
 *
 * Private to store/.  Any thread, without locks: two removals in one bucket at the same instant may
 * leave one note.  Tested in t/unit/store/explain.c.
 */
#pragma once
#include "store/store_explain.h"

#include <stdatomic.h>
#include <stddef.h>

#define REMOVAL_CAUSES_WAYS 8u
#define REMOVAL_CAUSES_BITS 4 /* of a kind */
#define REMOVAL_CAUSES_MASK 15u

struct removal_causes_bucket {
    _Atomic uint32_t note[REMOVAL_CAUSES_WAYS]; /* store second 28 | kind 4 */
    _Atomic uint16_t tag[REMOVAL_CAUSES_WAYS];
    _Atomic uint16_t hot_tag;
    _Atomic uint8_t hot;        /* votes 4 | kind 4; no votes: no hot key */
    _Atomic uint8_t head;       /* notes so far; wraps around */
    _Atomic uint32_t forgotten; /* the highest note that was overwritten */
    _Atomic uint64_t filter;
};

struct removal_causes {
    struct removal_causes_bucket *bucket;
    uint64_t count;
    _Atomic uint16_t *cell;    /* rank 12 | kind 4 */
    _Atomic uint16_t *repeats; /* of sampled keys: hash 8 | period 4 | old misses 4 */
};

struct removal_causes_note {
    enum key_fate_kind kind;
    uint32_t second; /* of the store */
};

/* Returns false if out of memory.  limit is in bytes. */
bool removal_causes_init(struct removal_causes *r, size_t limit);
/* A zeroed table is allowed. */
void removal_causes_fini(struct removal_causes *r);
/* Returns the key's last removal; its kind is KEY_FATE_NONE if none is remembered. */
struct removal_causes_note removal_causes_find(const struct removal_causes *r, uint64_t hash);
/* Returns the last store second of which a removal of the key may be forgotten; 0: none is. */
uint32_t removal_causes_forgotten(const struct removal_causes *r, uint64_t hash);
/* See store_explain_miss(), store_explain_old_miss() and store_explain_count_repeat(). */
enum key_fate_kind removal_causes_of_miss(const struct removal_causes *r, uint64_t hash);
enum key_fate_kind removal_causes_of_old_miss(const struct removal_causes *r, uint64_t hash);
unsigned removal_causes_count_repeat(const struct removal_causes *r, uint64_t hash,
                                     unsigned period);

/* The slow path of removal_causes_add(). */
void removal_causes_keep(const struct removal_causes *r, uint64_t hash, enum key_fate_kind kind);

static inline struct removal_causes_bucket *
removal_causes_bucket_of(const struct removal_causes *r, uint64_t hash)
{
    return &r->bucket[(hash & UINT32_MAX) * r->count >> 32];
}

static inline __attribute__((always_inline)) void
removal_causes_add(const struct removal_causes *r, uint64_t hash, enum key_fate_kind kind,
                   uint32_t second)
{
    const memory_order relaxed = memory_order_relaxed;
    struct removal_causes_bucket *b = removal_causes_bucket_of(r, hash);
    uint32_t head = atomic_load_explicit(&b->head, relaxed);
    size_t at = head % REMOVAL_CAUSES_WAYS;
    uint32_t old = atomic_load_explicit(&b->note[at], relaxed);

    if (old > atomic_load_explicit(&b->forgotten, relaxed)) {
        atomic_store_explicit(&b->forgotten, old, relaxed);
    }
    atomic_store_explicit(&b->head, (uint8_t)(head + 1), relaxed);
    atomic_store_explicit(&b->tag[at], (uint16_t)(hash >> 32), relaxed);
    atomic_store_explicit(&b->note[at], second << REMOVAL_CAUSES_BITS | kind, relaxed);
    atomic_store_explicit(
        &b->filter, atomic_load_explicit(&b->filter, relaxed) | UINT64_C(1) << hash % 64, relaxed);
    if (store_explain_samples(hash) ||
        atomic_load_explicit(&b->hot_tag, relaxed) == (uint16_t)(hash >> 32)) {
        removal_causes_keep(r, hash, kind);
    }
}
