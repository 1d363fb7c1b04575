/*
 * prefetch.c - loads the buckets and items of a batch of keys into the CPU cache.
 *
 * The cache misses of all keys should overlap.  So no step reads a line that the same step has
 * requested, and no branch depends on the slot that a key is in.
 */
#include "store/evict/evict_rank.h"

void
store_prefetch_bucket(const struct store *s, uint64_t hash)
{
    __builtin_prefetch(hashtable_bucket(&s->table, hash));
}

void
store_prefetch_add(const struct store *s, struct store_prefetch *p, uint64_t hash)
{
    const struct bucket *b = hashtable_bucket(&s->table, hash);

    __builtin_prefetch(b);
    p->key[p->count++ % STORE_PREFETCH_MAX] = (struct store_prefetch_key){ b, hash };
}

/* Returns false if the bucket has no item with the key's tag. */
static inline bool
prefetch_item(const struct store *s, struct store_prefetch_key k)
{
    uint64_t matches = bucket_matches(k.bucket, slot_tag_of(k.hash));

    if (matches != 0) {
        const char *it =
            (const char *)slab_item(&s->slab, bucket_handle(k.bucket, bucket_first(matches)));

        /* Not every processor fetches the next line by itself, and small items lie across two or
         * three. */
        __builtin_prefetch(it);
        __builtin_prefetch(it + 64);
        __builtin_prefetch(it + 128);
    }
    return matches != 0;
}

/* Looks at two buckets of each chain; few items are beyond them. */
void
store_prefetch_items(const struct store *s, struct store_prefetch *p)
{
    struct store_prefetch_key *later = p->key;
    unsigned count = p->count < STORE_PREFETCH_MAX ? p->count : STORE_PREFETCH_MAX;

    for (const struct store_prefetch_key *at = p->key; at != p->key + count; at++) {
        struct store_prefetch_key k = *at;

        if (prefetch_item(s, k)) {
            continue;
        }
        evict_rank_prefetch_ghost(s, k.hash);
        if ((k.bucket = bucket_next(&s->table, k.bucket)) != NULL) {
            __builtin_prefetch(k.bucket);
            *later++ = k;
        }
    }
    for (const struct store_prefetch_key *at = p->key; at != later; at++) {
        (void)prefetch_item(s, *at);
    }
    p->count = 0;
}
