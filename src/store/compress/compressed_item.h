/*
 * compressed_item.h - reads and writes the value of a small item with ITEM_COMPRESSED.
 *
 * In place of its value it has a prefix of 6 bytes, least significant first, and a block of
 * zstd_block.h:
 *
 *     length of the value 12 | dictionary id 6 | hash of the value 30
 *
 * item_size() counts prefix and block.  Private to store/.
 * Tested in t/unit/store/compress/compressed_item.c.
 */
#pragma once
#include "store/store_impl.h"

#define COMPRESSED_PREFIX 6u
/* Bytes of a buffer for compressed_item_encode(). */
#define COMPRESSED_ROOM (ITEM_BIG + 256u)

static inline uint32_t
item_load_byte(const struct item *it, uint32_t at)
{
    uint64_t word = item_load_word(it, at & ~7u);

#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    return (uint8_t)(word >> at % 8 * 8);
#else
    return (uint8_t)(word >> (7 - at % 8) * 8);
#endif
}

/* item_plain_size() of an item with ITEM_COMPRESSED. */
uint32_t compressed_item_plain_size(const struct slab *s, const struct item *it, uint32_t meta);

/* Returns the length of any item's value as clients see it.  The chunk may be in reuse. */
static inline uint32_t
item_plain_size(const struct slab *s, const struct item *it, uint32_t meta)
{
    return __builtin_expect(meta & ITEM_COMPRESSED, 0) ? compressed_item_plain_size(s, it, meta)
                                                       : item_size(it, meta);
}

/* Returns the dictionary that counts a compressed or packed item.  That is entry 0 for a packed one
 * without a dictionary, and may be a free entry if the item is corrupt. */
struct dictionary *compressed_item_dictionary(struct store *s, struct item *it);

/* Returns prefix and block, which lie in room; they are empty if the value does not compress. */
struct slice compressed_item_encode(struct store_ctx *c, unsigned dictionary, struct slice value,
                                    char room[COMPRESSED_ROOM]);
/* Writes the value to out[ITEM_BIG].  Returns false if the item is corrupt, or its chunk is in
 * reuse.  Needs no lock. */
bool compressed_item_decode(struct store_ctx *c, const struct item *it, uint32_t meta, char *out);
/* The same for a linked item, bucket locked.  A failure is corruption. */
bool compressed_item_decode_locked(struct store_ctx *c, const struct item *it, char *out);
