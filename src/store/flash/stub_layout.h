/*
 * stub_layout.h - reads and writes the bytes of a stub (store_flash.h).
 *
 * A stub is a compressed item (compressed_item.h) with dictionary 0, which no dictionary has.  In
 * place of its value it has 12 bytes, least significant first:
 *
 *     length 12 | dictionary id 6 | upper bits of the length 18 | place 60
 *
 * Private to store/.
 */
#pragma once
#include "store/slab/item.h"
#include "store/slab/slab.h"

#define STUB_BYTES 12u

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
/* Writes what stands in place of a value of len bytes. */
void stub_encode(uint32_t len, uint64_t place, char out[STUB_BYTES]);
