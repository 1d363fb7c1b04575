/*
 * unfolding.h - gives a reader the plain value of a packed item (packed_value.h), as it needs it.
 *
 * The reader gets an item in the heap that has no bytes yet.  A value cursor decompresses the block
 * that it is in, so a large reply is decompressed over many turns, as it is sent.  Outside the
 * store it is a pinned value like any other.
 *
 * Any thread.  Private to store/.  Tested in t/unit/store/compress/packed_value.c and
 * t/stress/compressor.c.
 */
#pragma once
#include "store/slab/item.h"

struct store;
struct store_ctx;

#define UNFOLDING_WINDOW_BLOCKS 2u

/* Takes the word as it is stored, in which a SHORT item uses those bits for its stamp. */
static inline bool
meta_unfolds(uint32_t meta)
{
    return (meta & (ITEM_SHORT | ITEM_IS_BIG | ITEM_UNFOLDS)) == (ITEM_IS_BIG | ITEM_UNFOLDS);
}

enum unfolding_mode {
    UNFOLDING_WINDOW, /* keeps two blocks: for one thread, which uses one cursor at a time */
    UNFOLDING_WHOLE,  /* all spans stay valid */
};
/* Returns the value of a packed item that is pinned or locked.  The result is pinned; it is NULL if
 * the item is corrupt, or memory is short. */
struct item *unfolding_open(struct store_ctx *c, struct item *packed, enum unfolding_mode mode);
/* True if a get of so many bytes should miss, because it needs a sliding window and those take too
 * much memory.  The limit on a client's unsent replies bounds shorter values. */
bool unfolding_is_crowded(const struct store *s, uint32_t len);
/* store_share() for such an item. */
struct item *unfolding_share(struct store_ctx *c, struct item *it);
/* Returns the bytes from that offset, which is within the value, to the end of its block. */
void *unfolding_span(const struct item *it, uint32_t at, size_t *ret_len);
/* The last pin has ended. */
void unfolding_end(struct store_ctx *c, struct item *it);
