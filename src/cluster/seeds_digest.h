/*
 * seeds_digest.h - condenses the resolved setting join, so that processes can compare theirs.
 *
 * Nodes exchange the result, so it must never change. Pure.
 */
#pragma once
#include "base/hash.h"
#include "types/cluster.h"

/* Returns CLUSTER_SEEDS_DIGEST or more, whatever the order. Without an address, returns
 * CLUSTER_SEEDS_UNKNOWN. */
static inline uint32_t
seeds_digest_of(const struct addr *addr, size_t count)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++) {
        sum += hash_bytes(&addr[i], sizeof addr[i]);
    }
    return count > 0 ? CLUSTER_SEEDS_DIGEST + (uint32_t)(sum % (UINT32_MAX - CLUSTER_SEEDS_DIGEST))
                     : CLUSTER_SEEDS_UNKNOWN;
}
