/*
 * tombstone_index.h - maps each removed key to its newest removed version during recovery.
 *
 * A record's rank is (version, touches). A key takes 17 bytes in a table that is at most 7/8 full.
 * Keys are identified by hash: a collision may lose a live record, but never resurrects one.
 *
 * One thread fills the index; then any thread may read it.
 */
#pragma once
#include "base/err.h"
#include "types/record.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TOMBSTONE_INDEX_ALL_TOUCHES UINT16_MAX /* covers every touch count of a version */
/* Nearly the same, for a version that other nodes still have: see tombstone_index_revoke(). */
#define TOMBSTONE_INDEX_HANDED_OFF (UINT16_MAX - 1)

/* A zeroed one is empty. */
struct tombstone_index {
    struct tombstone *slots;  /* private */
    uint64_t         *filter; /* private: rules out most absent keys */
    size_t            cap;    /* private: slots */
    size_t            count;  /* keys */
    uint64_t          newest; /* highest version; 0 if empty */
};

/* Marks the key as removed up to this rank. Caps version at RECORD_VERSION_MAX and ignores 0.
 * Returns false, without a change, if out of memory. */
MUST_CHECK bool tombstone_index_add(struct tombstone_index *g, uint64_t hash, uint64_t version,
                                    uint16_t touches);
/* If the key's last mark is a handoff of this version, limits that mark to the older versions. */
void tombstone_index_revoke(struct tombstone_index *g, uint64_t hash, uint64_t version);
/* True if the key's record of this rank was removed. Any thread. */
bool tombstone_index_covers(const struct tombstone_index *g, uint64_t hash, uint64_t version,
                            uint16_t touches);
/* For batches, to hide cache misses: call each for all keys, then tombstone_index_covers() where
 * the second returned true. Any thread. */
void tombstone_index_prefetch(const struct tombstone_index *g, uint64_t hash);
bool tombstone_index_may_hold(const struct tombstone_index *g, uint64_t hash);
void tombstone_index_free(struct tombstone_index *g);
