/*
 * reuse_distance.h - learns from a sample of the keys how soon items are read again.
 *
 * Items fall into categories by size and by the number of reads so far.  For each category and age
 * (item_age.h) the model estimates the hit density: the hits that an item will bring per epoch that
 * it stays in memory.  After LHD (Beckmann, Chen and Cidon, NSDI 2018), with two differences:
 *
 * - A sampled key stays in the sample as a ghost after its eviction, and a miss on it counts as a
 *   read.  So the estimate does not depend on what was evicted.
 * - The density assumes that the item stays for the best time (the Gittins index).
 *
 * A key is sampled with a probability proportional to its item's size.
 * Private to store/.  Any thread and without locks, except for reuse_distance_learn().
 * Tested in t/unit/store/evict/evict_rank.c.
 */
#pragma once
#include "store/evict/item_age.h"

#define REUSE_DISTANCE_SLOTS      32768u /* keys in the sample, ghosts included */
#define REUSE_DISTANCE_RESIDENT   8192u  /* sampled keys in a full memory */
#define REUSE_DISTANCE_SIZES      14u  /* powers of two, from below 128 bytes to 512 KiB and more */
#define REUSE_DISTANCE_KINDS      (SEEN_FREQ_MASK + 1)
#define REUSE_DISTANCE_CATEGORIES (REUSE_DISTANCE_SIZES * REUSE_DISTANCE_KINDS)
#define REUSE_DISTANCE_BINS       40u /* of ages: four for each power of two */

/* Keys that reached a bin, and those of them that were read in it.  Both decay. */
struct reuse_distance_rate {
    float at_risk, reads;
};

/* One category at one age. */
struct reuse_distance_cell {
    /* keys that left the cell, since the last reuse_distance_learn() */
    _Atomic uint32_t reads, losses;
    uint32_t keys, keys_before;     /* in it at the last two calls */
    struct reuse_distance_rate step, recent, lasting; /* last call; some epochs; some turnovers */
    float chance;                                     /* of a read in this bin, from `lasting` */
};

/* For how long items of one size have not been read. */
struct reuse_distance_pause {
    float reads;   /* per epoch, before the pause */
    float epochs;  /* of the pause so far */
    float longest; /* earlier pause after which the same items were read again; decays */
};

/* Zeroed, it expects no reads. */
struct reuse_distance {
    _Atomic uint64_t slot[REUSE_DISTANCE_SLOTS]; /* hash 32 | epoch 24 | category + 1; 0: empty */
    _Atomic float density[REUSE_DISTANCE_CATEGORIES][REUSE_DISTANCE_BINS];
    /* the keys are read in a loop that exceeds the memory */
    _Atomic bool loops[REUSE_DISTANCE_SIZES];
    _Atomic bool scans[REUSE_DISTANCE_SIZES]; /* new items follow misses, and are not read again */
    struct reuse_distance_cell cell[REUSE_DISTANCE_CATEGORIES][REUSE_DISTANCE_BINS];
    _Atomic uint32_t inserts, misses; /* of all keys, since the last reuse_distance_learn() */
    uint32_t epoch;                   /* of that call */
    struct reuse_distance_pause pause[REUSE_DISTANCE_SIZES];
    _Atomic uint32_t entered, returned;     /* sampled keys and misses on ghosts, since that call */
    struct reuse_distance_rate returns;          /* the same two, over some epochs */
};

/* Returns the `rate` of reuse_distance_samples() for a memory limit in bytes. */
static inline uint64_t
reuse_distance_rate_for(size_t limit)
{
    return ((uint64_t)REUSE_DISTANCE_RESIDENT << 32) / limit + 1;
}

static inline bool
reuse_distance_samples(uint64_t rate, uint64_t hash, uint32_t bytes)
{
    return (uint32_t)(hash >> 16) < rate * bytes;
}

static inline bool
reuse_distance_has(const struct reuse_distance *r, uint64_t hash)
{
    uint64_t entry =
        atomic_load_explicit(&r->slot[hash % REUSE_DISTANCE_SLOTS], memory_order_relaxed);

    return (entry ^ hash) >> 32 == 0;
}

static inline unsigned
reuse_distance_category(uint32_t bytes, uint32_t seen)
{
    unsigned size = 25 - (unsigned)__builtin_clz(bytes | 64);

    return (size < REUSE_DISTANCE_SIZES ? size : REUSE_DISTANCE_SIZES - 1) * REUSE_DISTANCE_KINDS +
           (seen & SEEN_FREQ_MASK);
}

/* age is at most ITEM_AGE_MAX. */
static inline unsigned
reuse_distance_bin(uint32_t age)
{
    unsigned shift = 29 - (unsigned)__builtin_clz(age + 4);

    return shift * 4 + ((age + 4) >> shift & 3);
}

/* Returns hits per epoch; 0 if none are expected. */
static inline float
reuse_distance_density(const struct reuse_distance *r, unsigned category, uint32_t age)
{
    return atomic_load_explicit(&r->density[category][reuse_distance_bin(age)],
                                memory_order_relaxed);
}

static inline bool
reuse_distance_is_loop(const struct reuse_distance *r, unsigned category)
{
    return atomic_load_explicit(&r->loops[category / REUSE_DISTANCE_KINDS], memory_order_relaxed);
}

/* Records a read or a write of a sampled key, which is in this category afterwards. */
void reuse_distance_access(struct reuse_distance *r, uint64_t hash, uint32_t epoch,
                           unsigned category, bool read);
/* Removes a key for which reuse_distance_has() is true: a read missed it, or its item is dead. */
void reuse_distance_remove(struct reuse_distance *r, uint64_t hash, uint32_t epoch, bool read);
/* Updates the densities after an epoch has ended.  Takes about 0.2 ms.  One thread at a time. */
void reuse_distance_learn(struct reuse_distance *r, uint32_t epoch);
