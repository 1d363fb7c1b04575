#include "store/tiny_items.h"
#include "store/compressed_item.h"

#define SAMPLES       384u
#define VALID_EPOCHS  32u  /* the ages change slowly, and a survey costs as much as ten writes */
#define CHUNK_MAX     448u /* bytes; holds the longest key with a tiny value */
#define LASTING_SHARE 16u  /* of the memory protects items of any age, */
#define RECENT_SHARE  2u   /* ... and unread items for one turnover, as LRU would */
#define LASTING_MIN   (1u << 20) /* bytes; memcached's first page of a class */

/* Estimated bytes of tiny items, by age: those that are unread, and the others. */
struct census {
    uint64_t bytes[2][REUSE_DISTANCE_BINS];
};

/* Counts a chunk that stands for so many bytes. */
static void
census_add(struct census *n, const struct store_ctx *c, const struct item *it, uint64_t bytes)
{
    const struct store *s = c->store;
    uint32_t meta = item_meta(it), seen = item_age_seen(&s->age, it, meta);

    if (meta_kind(meta) == ITEM_LINKED && !(meta & ITEM_IS_BIG) && !meta_is_deletion(meta) &&
        !seen_is_spare(seen) && item_plain_size(&s->slab, it, meta) <= TINY_ITEMS_VALUE_MAX &&
        !item_is_dead(c, it)) {
        unsigned bin = reuse_distance_bin(item_age_of(&s->age, seen, c->sec));

        n->bytes[(seen & SEEN_FREQ_MASK) != 0][bin] += bytes;
    }
}

/* Looks at a random chunk in each equal part of the class; parts have at most `step` bytes. */
static void
class_sample(struct census *n, struct store_ctx *c, struct slab_class *k, uint64_t step)
{
    spin_lock(&k->lock);
    uint64_t chunks = slab_chunks_locked(k), count = (chunks * k->chunk + step - 1) / step;

    for (uint64_t i = 0; i < count; i++) {
        uint64_t index = (i * chunks + rng_below(&c->rng, chunks)) / count;

        census_add(n, c, slab_chunk_locked(&c->store->slab, k, index), chunks * k->chunk / count);
    }
    spin_unlock(&k->lock);
}

/* Returns the first age at which the items up to that age exceed the budget. */
static uint32_t
age_end_for(const uint64_t *bytes, uint64_t budget)
{
    for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
        if (bytes[bin] > budget) {
            uint64_t width = 1u << bin / 4;

            return (uint32_t)((4 + bin % 4) * width - 4 + width * budget / bytes[bin]);
        }
        budget -= bytes[bin];
    }
    return ITEM_AGE_MAX + 1;
}

/* Reads a flag of the model for the two sizes below 256 bytes. */
static bool
holds_for_tiny(const _Atomic bool *by_size)
{
    return atomic_load_explicit(&by_size[0], memory_order_relaxed) ||
           atomic_load_explicit(&by_size[1], memory_order_relaxed);
}

static void
ages_set(struct store *s, const struct census *n, uint64_t limit)
{
    uint64_t least = limit / 8 < LASTING_MIN ? limit / 8 : LASTING_MIN;
    uint64_t lasting = limit / LASTING_SHARE > least ? limit / LASTING_SHARE : least;
    uint32_t unread = age_end_for(n->bytes[0], lasting);
    uint32_t young = age_end_for(n->bytes[0], limit / RECENT_SHARE);

    young = young < ITEM_AGE_TURNOVER ? young : ITEM_AGE_TURNOVER;
    if (holds_for_tiny(s->reuse->loops)) {
        unread = 0; /* the newest items are needed last */
    } else if (young > unread && !holds_for_tiny(s->reuse->scans)) {
        unread = young;
    }
    atomic_store_explicit(&s->tiny.age_end[0], unread, memory_order_relaxed);
    atomic_store_explicit(&s->tiny.age_end[1], age_end_for(n->bytes[1], lasting),
                          memory_order_relaxed);
}

void
tiny_items_survey(struct store_ctx *c)
{
    struct store *s = c->store;
    uint32_t now = store_written_epochs(s);
    uint32_t until = atomic_load_explicit(&s->tiny.until, memory_order_relaxed);

    if (until - now - 1 < VALID_EPOCHS ||
        !atomic_compare_exchange_strong(&s->tiny.until, &until, now + VALID_EPOCHS)) {
        return;
    }
    uint64_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    struct census n = { 0 };

    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct slab_class *k = &s->slab.classes[id];

        class_sample(&n, c, k, limit / SAMPLES + k->chunk);
        if (k->chunk >= CHUNK_MAX) {
            break;
        }
    }
    ages_set(s, &n, limit);
}
