/*
 * stub.h - declares the state behind store_flash.h, and the hooks that the rest of the store calls.
 *
 * A stub is a compressed item (compressed_item.h) with dictionary 0, which no dictionary has.  In
 * place of its value it has 12 bytes, least significant first:
 *
 *     length 12 | dictionary id 6 | upper bits of the length 18 | place 60
 *
 * Private to store/.
 */
#pragma once
#include "store/store_flash.h"
#include "store/store_impl.h"

#define STUB_BYTES        12u
#define STUB_LENGTH_SHIFT 18
#define STUB_PLACE_SHIFT  36

struct stub_region {
    _Atomic int64_t values, bytes;
};

struct store_flash {
    struct live_map *map;
    struct stub_region *regions; /* counts a stub from its allocation to its release */
    uint32_t value_min;
    _Atomic int64_t leftovers;
    _Atomic uint64_t leftover_version;
    uint32_t *offered;          /* spill.c: a set of hashes */
    _Atomic unsigned ctx_count; /* that have made a claim */
    struct {
        _Alignas(64) _Atomic uint64_t hash;
    } claimed[STORE_CTX_MAX];
};

/* Returns the length of a stub's value; 0 if the item with ITEM_COMPRESSED is no stub.  The chunk
 * may be in reuse. */
uint32_t stub_value_len(const struct slab *s, const struct item *it, uint32_t meta);

/* The chunk may be in reuse. */
static inline bool
item_is_stub(const struct slab *s, const struct item *it, uint32_t meta)
{
    const uint32_t mask = ITEM_COMPRESSED | ITEM_SIZE_MASK << ITEM_SIZE_SHIFT;

    return (meta & mask) == (ITEM_COMPRESSED | STUB_BYTES << ITEM_SIZE_SHIFT) &&
           stub_value_len(s, it, meta) != 0;
}

/* item_is_stub() was true for this meta. */
uint64_t stub_place(const struct item *it, uint32_t meta);
/* A stub enters (1) or leaves (-1) the table.  Bucket locked. */
void stub_count(struct store_ctx *c, const struct item *it, int sign);
/* The stub's chunk is about to be freed. */
void stub_release(struct store *s, const struct item *it);
/* The last pin of a loose item has ended. */
void stub_release_loose(struct item *it);
/* Copies the flush state into the live map, if there is one.  flush_lock is held. */
void stub_save_flush_locked(struct store *s);
/* NULL is allowed. */
void stub_free_flash(struct store_flash *f);

/* spill.c */
#define SPILL_OFFERED (1u << 17) /* entries of `offered` */
/* Returns the free memory below which values go to flash, in bytes. */
size_t spill_reserve_bytes(const struct store *s);
