/*
 * tombstone_index.h - which keys are gone, and up to which of their records.
 *
 * A record's rank is (version, touches).  For each key the highest rank is remembered up to which
 * all is gone, in 17 bytes of a table that is at most 7/8 full.  Keys are known by their hash: two
 * that collide may cost a record that lives, but never bring back one that does not.
 *
 * One owner thread while it is filled; then any number may look.
 */
#pragma once
#include "base/err.h"
#include "types/record.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TOMBSTONE_INDEX_ALL_TOUCHES UINT16_MAX /* of a version, whatever its touches */

/* A zeroed one is empty. */
struct tombstone_index {
    struct grave *slots;  /* private */
    uint64_t     *filter; /* private: says of most keys that they have none */
    size_t        cap;    /* private: slots */
    size_t        count;  /* keys */
    uint64_t      newest; /* version: what is above it has no grave; 0: there are none */
};

/* Everything of this key up to that rank is gone.  A version above RECORD_VERSION_MAX counts as
 * that, 0 is none.  False: no memory, and nothing was changed. */
MUST_CHECK bool tombstone_index_add(struct tombstone_index *g, uint64_t hash, uint64_t version,
                                    uint16_t touches);
/* Is something of that rank gone?  Any thread. */
bool tombstone_index_covers(const struct tombstone_index *g, uint64_t hash, uint64_t version,
                            uint16_t touches);
/* For who looks up many: both calls for all of them, and then tombstone_index_covers() where the
 * second says true, wait for memory less often.  Any thread. */
void tombstone_index_prefetch(const struct tombstone_index *g, uint64_t hash);
bool tombstone_index_may_hold(const struct tombstone_index *g, uint64_t hash);
void tombstone_index_free(struct tombstone_index *g);
