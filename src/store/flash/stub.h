/*
 * stub.h - defines the state behind store_flash.h, which stub.c and spill.c share.
 *
 * Private to store/.
 */
#pragma once
#include "store/evict/evict_ghosts.h"
#include "store/store_flash.h"
#include "store/store_impl.h"

#define SPILL_OFFERED (1u << 17) /* entries of store_flash.offered */

struct stub_region {
    _Atomic int64_t values, bytes;
    _Atomic bool has_failed;
};

struct store_flash {
    struct live_map *map;
    struct stub_region *regions;    /* counts a stub from its allocation to its release */
    const _Atomic bool *makes_room; /* or NULL */
    uint32_t value_min;
    bool logs_touches;
    _Atomic uint32_t failed; /* regions */
    _Atomic int64_t leftovers;
    _Atomic uint64_t leftover_version;
    struct evict_ghosts evicted; /* keys that the file has evicted, for stub_note_miss() */
    _Atomic uint32_t *offered;   /* spill.c: a set of hashes */
    _Atomic unsigned ctx_count;  /* that have made a claim */
    struct {
        alignas(64) _Atomic uint64_t hash;
    } claimed[STORE_CTX_MAX];
};

/* True if the value must stay in memory: store_stub_claim().  Exact with its bucket locked. */
bool stub_is_claimed(const struct store_flash *f, uint64_t hash);
