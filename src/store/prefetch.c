/*
 * prefetch.c - loads the buckets and items of a batch of keys into the CPU cache.
 *
 * The cache misses of all keys should overlap.  So no step reads a line that the same step has
 * requested, and no branch depends on the slot that a key is in.
 */
#include "store/store_impl.h"

#define PREFETCH_KEYS 64u /* at once */

void
store_prefetch_bucket(const struct store *s, uint64_t hash)
{
    __builtin_prefetch(hashtable_bucket(&s->table, hash));
}

/* Not every processor fetches the next line by itself, and small items lie across two or three. */
static inline void
prefetch_item(const struct store *s, const struct bucket *b, uint64_t matches)
{
    const char *it = (const char *)slab_item(&s->slab, bucket_handle(b, bucket_first(matches)));

    __builtin_prefetch(it);
    __builtin_prefetch(it + 64);
    __builtin_prefetch(it + 128);
}

/* Looks at two buckets of each chain; few items are beyond them. */
static void
prefetch_some(const struct store *s, const uint64_t *hashes, unsigned count)
{
    const struct bucket *overflow[PREFETCH_KEYS];
    uint8_t tags[PREFETCH_KEYS];
    unsigned later = 0;

    for (unsigned i = 0; i < count; i++) {
        const struct bucket *b = hashtable_bucket(&s->table, hashes[i]);
        uint8_t tag = slot_tag_of(hashes[i]);
        uint64_t matches = bucket_matches(b, tag);

        if (matches != 0) {
            prefetch_item(s, b, matches);
        } else if ((overflow[later] = bucket_next(&s->table, b)) != NULL) {
            __builtin_prefetch(overflow[later]);
            tags[later++] = tag;
        }
    }
    for (unsigned i = 0; i < later; i++) {
        uint64_t matches = bucket_matches(overflow[i], tags[i]);

        if (matches != 0) {
            prefetch_item(s, overflow[i], matches);
        }
    }
}

void
store_prefetch_items(const struct store *s, const uint64_t *hashes, unsigned count)
{
    for (unsigned done = 0; done < count; done += PREFETCH_KEYS) {
        prefetch_some(s, hashes + done,
                      count - done < PREFETCH_KEYS ? count - done : PREFETCH_KEYS);
    }
}
