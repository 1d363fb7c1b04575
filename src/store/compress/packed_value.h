/*
 * packed_value.h - reads and writes the value of a packed item: a BIG item with ITEM_COMPRESSED.
 *
 * The value is cut into blocks of PACKED_BLOCK bytes, which are compressed separately.  So a reader
 * can decompress as much at a time as it sends (unfolding.h).
 *
 *     hash of the value u64 . { bytes of the frame u32 . zstd frame } ... . hash of all that u64
 *
 * The first block may use a dictionary, which has its id in the top 8 bits of that u32.
 * item_size() counts these bytes.  The value's length is in the unused half of the FLAGS32 word.
 * Private to store/.  Tested in t/unit/store/compress/packed_value.c.
 */
#pragma once
#include "store/compress/zstd_block.h"
#include "store/slab/item.h"
#include "store/store.h"

#define PACKED_BLOCK     (64u << 10) /* bytes */
#define PACKED_FRAME_MAX (PACKED_BLOCK + 1024u)
#define PACKED_OVERHEAD  16u /* bytes of the two hashes */

/* All items below are pinned, or their buckets are locked. */

/* Returns the packed form of a plain item's value, which the caller frees.  It is empty if it would
 * exceed `most` bytes, or memory is short.  dictionary: a current one, or 0. */
struct slice packed_value_encode(struct store_ctx *c, unsigned dictionary, struct item *plain,
                                 size_t most);

/* Returns the id of its dictionary; 0: none.  The item has more than PACKED_OVERHEAD bytes. */
unsigned packed_value_dictionary(const struct store *s, struct item *it);
/* True if the stored bytes have their hash, and the store has their dictionary. */
bool packed_value_is_intact(const struct store *s, struct item *it);
/* Returns hash_bytes() of the value. */
uint64_t packed_value_hash(const struct store *s, struct item *it);

/* Working memory for decoding. */
struct packed_decoder {
    struct packed_decoder *next; /* the owner's */
    struct zstd_block_state zstd;
    char frame[PACKED_FRAME_MAX];
};
/* Returns NULL if out of memory. */
struct packed_decoder *packed_decoder_new(void);
void packed_decoder_free(struct packed_decoder *d);

/* Sets the cursor to the first block. */
void packed_value_begin(struct value_cursor *v, const struct store *s, struct item *it);
/* Writes the next block of an intact item, which has len bytes, to out.  The stored bytes may be
 * anything: a block that does not decode, which takes a forged hash, reads as zeros. */
void packed_value_next(struct value_cursor *v, const struct store *s, struct packed_decoder *d,
                       char *out, size_t len);
