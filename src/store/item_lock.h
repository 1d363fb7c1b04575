/*
 * item_lock.h - locks an item by its address instead of its key.
 *
 * Eviction, expiry and page moves find items by scanning chunks, which may be reused at any time.
 * An item_lock proves that the item is linked: its bucket is locked and its slot is known. Private
 * to store/. Tested in t/unit/store/memory.c and t/stress/store.c.
 */
#pragma once
#include "store/store_impl.h"

struct item_lock {
    struct bucket *bucket;
    _Atomic uint32_t *slot;
    struct item *it;
    uint64_t hash;
    uint32_t meta;
};

/* Returns false if the item is not linked or its bucket is busy. A class may be locked. */
bool item_lock_try(struct store *s, struct item *it, struct item_lock *g);
void item_unlock(struct item_lock *g);
/*
 * Returns the item that a class scan visits at this chunk, or NULL. With a classic table a chunked
 * item counts for the largest class, so it is visited at its first piece. The result is readable
 * but may have been reused.
 */
struct item *item_lock_item(const struct slab *s, struct item *chunk);
/* Returns the item of a piece, or NULL if its handle is invalid. The chunk may have been reused:
 * lock the result before trusting it. */
struct item *item_lock_owner(const struct slab *s, const struct item *piece);
/* True if readers hold its value, so that it cannot be freed or moved now. */
bool item_lock_is_pinned(const struct item_lock *g);
/* Counts the removal in the class, unlinks the item and unlocks g. The caller releases
 * the result once no class is locked. */
struct item *item_lock_remove(struct store_ctx *c, struct slab_class *k, struct item_lock *g,
                              enum removal why);
/* The same, and releases the item. */
void item_lock_evict(struct store_ctx *c, struct slab_class *k, struct item_lock *g,
                     enum removal why);
