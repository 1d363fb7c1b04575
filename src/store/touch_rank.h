/*
 * touch_rank.h - orders the touches of one version of an item.
 *
 * A touch keeps the version, because that is the cas value. Its rank within the version is the
 * item's age at that moment, so the later of two touches wins even if they met different replicas.
 * The rank counts seconds for four hours, and then steps of about 1/4000 of the age. A touch within
 * the same step takes the next rank, so ranks run ahead of the clock while touches come faster.
 */
#pragma once
#include "store/store_replication.h"

#define TOUCH_LINEAR_BITS   14      /* of the seconds that have a rank each */
#define TOUCH_MANTISSA_BITS 12      /* of the ranks for each doubling beyond them */
#define TOUCH_RANK_BY_AGE   0xe000u /* higher ranks only count, and tell no time */

/* Returns the least rank of a touch at the version `now`. */
static inline uint32_t
touch_rank_at(uint64_t now, uint64_t version)
{
    usec_t age = store_time_of(now) - store_time_of(version);
    uint64_t seconds = age > 0 ? (uint64_t)(age / USEC_PER_SEC) : 0;

    if (seconds >> TOUCH_LINEAR_BITS == 0) {
        return (uint32_t)seconds;
    }
    int high = 63 - __builtin_clzll(seconds);
    uint64_t rank = (1u << TOUCH_LINEAR_BITS) +
                    ((uint64_t)(high - TOUCH_LINEAR_BITS) << TOUCH_MANTISSA_BITS) +
                    (seconds >> (high - TOUCH_MANTISSA_BITS)) - (1u << TOUCH_MANTISSA_BITS);

    return rank < TOUCH_RANK_BY_AGE ? (uint32_t)rank : TOUCH_RANK_BY_AGE;
}

/* Returns the latest time of day of a touch with such a rank; with 0, that of the write. */
static inline usec_t
touch_latest(uint64_t version, uint32_t rank)
{
    uint32_t end = rank == 0 ? 0 : rank + 1;
    uint64_t seconds = end;

    if (end >> TOUCH_LINEAR_BITS != 0) {
        end -= 1u << TOUCH_LINEAR_BITS;
        seconds = (uint64_t)((1u << TOUCH_MANTISSA_BITS) + end % (1u << TOUCH_MANTISSA_BITS))
                  << ((end >> TOUCH_MANTISSA_BITS) + TOUCH_LINEAR_BITS - TOUCH_MANTISSA_BITS);
    }
    return store_time_of(version) + (usec_t)seconds * USEC_PER_SEC;
}

/* Returns the time of a record's last write or touch as a version, or a later one. A touch counts
 * as `now` at most, and so does one with a rank that tells no time. */
static inline uint64_t
touch_last_change(uint64_t version, uint32_t rank, uint64_t now)
{
    if (rank == 0) {
        return version;
    }
    uint64_t touched =
        rank < TOUCH_RANK_BY_AGE ? store_version_of_time(touch_latest(version, rank)) : now;

    touched = touched < now ? touched : now;
    return touched > version ? touched : version;
}
