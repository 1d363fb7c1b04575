#include "store/evict/tiny_items.h"
#include "store/compress/compressed_item.h"

#define SAMPLES       384u
#define EPOCHS_MIN    8u  /* between surveys; a band can grow by one share meanwhile */
#define EPOCHS_MAX    32u /* for a small memory, since a survey costs as much as ten writes */
#define SURVEY_BYTES  (512u << 10) /* written between surveys, within those limits */
#define CHUNK_MAX     1344u      /* bytes; holds the longest key with the longest value of a band */
#define TINY_BANDS    4u         /* those up to TINY_ITEMS_VALUE_MAX */
#define LASTING_SHARE 16u        /* of the memory protects items of any age, */
#define RECENT_SHARE  2u         /* ... and unread items for one turnover, as LRU would */
#define LASTING_MIN   (1u << 20) /* bytes; memcached's first page of a class */

void
tiny_items_count(struct tiny_items_census *n, uint32_t value_len, uint32_t seen, uint32_t age,
                 uint64_t bytes)
{
    struct tiny_items_band *b = &n->band[(seen & SEEN_FREQ_MASK) != 0][tiny_items_band(value_len)];

    b->bytes[reuse_distance_bin(age)] += bytes;
    b->total += bytes;
}

/* Counts a chunk that stands for so many bytes. */
static void
census_add(struct tiny_items_census *n, const struct store_ctx *c, const struct item *it,
           uint64_t bytes)
{
    const struct store *s = c->store;
    uint32_t meta = item_meta(it), seen = item_age_seen(&s->age, it, meta);

    if (meta_kind(meta) != ITEM_LINKED || (meta & ITEM_IS_BIG) || meta_is_deletion(meta) ||
        seen_is_spare(seen)) {
        return;
    }
    uint32_t len = item_plain_size(&s->slab, it, meta);

    if (len <= TINY_ITEMS_BANDS_MAX && !item_is_dead(c, it)) {
        tiny_items_count(n, len, seen, item_age_of(&s->age, seen, c->sec), bytes);
    }
}

/* Looks at a random chunk in each equal part of the class; parts have at most `step` bytes. */
static void
class_sample(struct tiny_items_census *n, struct store_ctx *c, struct slab_class *k, uint64_t step)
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

/* Returns the most that one of the bands may keep, if smaller ones keep everything. */
static uint64_t
fair_share(const struct tiny_items_band *bands, unsigned count, uint64_t budget)
{
    uint64_t share = 0;

    for (;;) {
        uint64_t left = budget, larger = 0;

        for (unsigned i = 0; i < count; i++) {
            larger += bands[i].total > share;
            left -= bands[i].total > share ? 0 : bands[i].total;
        }
        if (larger == 0 || left / larger <= share) {
            return share;
        }
        share = left / larger;
    }
}

/* Returns the age below which all unread tiny items stay, as they would under LRU. */
static uint32_t
recent_age_end(const struct reuse_distance *reuse, const struct tiny_items_band *unread,
               uint64_t limit)
{
    uint64_t bytes[REUSE_DISTANCE_BINS] = { 0 };

    if (holds_for_tiny(reuse->scans) || holds_for_tiny(reuse->loops)) {
        return 0;
    }
    for (unsigned i = 0; i < TINY_BANDS; i++) {
        for (unsigned bin = 0; bin < REUSE_DISTANCE_BINS; bin++) {
            bytes[bin] += unread[i].bytes[bin];
        }
    }
    uint32_t end = age_end_for(bytes, limit / RECENT_SHARE);
    return end < ITEM_AGE_TURNOVER ? end : ITEM_AGE_TURNOVER;
}

static void
ages_set(struct tiny_items *t, const struct reuse_distance *reuse,
         const struct tiny_items_census *n, bool is_read, uint64_t limit)
{
    const struct tiny_items_band *bands = n->band[is_read];
    uint64_t least = limit / 8 < LASTING_MIN ? limit / 8 : LASTING_MIN;
    uint64_t lasting = limit / LASTING_SHARE > least ? limit / LASTING_SHARE : least;
    uint64_t tiny = fair_share(bands, TINY_BANDS, lasting);
    uint64_t longer = fair_share(bands + TINY_BANDS, TINY_ITEMS_BANDS - TINY_BANDS, lasting);
    uint32_t recent = is_read ? 0 : recent_age_end(reuse, bands, limit);

    for (unsigned i = 0; i < TINY_ITEMS_BANDS; i++) {
        uint64_t share = i < TINY_BANDS ? tiny : longer;
        uint32_t end =
            bands[i].total > share ? age_end_for(bands[i].bytes, share) : ITEM_AGE_MAX + 1;

        if (i >= TINY_BANDS) {
            end = is_read && end <= ITEM_AGE_MAX ? 0 : end; /* many are left to their hits */
        } else if (!is_read && holds_for_tiny(reuse->loops) &&
                   bands[i].total + n->band[1][i].total > tiny) {
            end = 0; /* the newest items are needed last */
        } else if (end < recent) {
            end = recent;
        }
        atomic_store_explicit(&t->age_end[is_read][i], (uint16_t)end, memory_order_relaxed);
    }
}

void
tiny_items_decide(struct tiny_items *t, const struct reuse_distance *reuse,
                  const struct tiny_items_census *n, uint64_t limit)
{
    ages_set(t, reuse, n, false, limit);
    ages_set(t, reuse, n, true, limit);
}

void
tiny_items_survey(struct store_ctx *c)
{
    struct store *s = c->store;
    uint32_t now = store_written_epochs(s);
    uint32_t until = atomic_load_explicit(&s->tiny.until, memory_order_relaxed);

    if (until - now - 1 < EPOCHS_MAX) {
        return;
    }
    uint64_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    uint32_t epochs = (uint32_t)(SURVEY_BYTES / (limit / ITEM_AGE_TURNOVER + 1));

    epochs = epochs < EPOCHS_MIN ? EPOCHS_MIN : epochs > EPOCHS_MAX ? EPOCHS_MAX : epochs;
    if (!atomic_compare_exchange_strong(&s->tiny.until, &until, now + epochs)) {
        return;
    }
    struct tiny_items_census n = { 0 };

    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct slab_class *k = &s->slab.classes[id];

        class_sample(&n, c, k, limit / SAMPLES + k->chunk);
        if (k->chunk >= CHUNK_MAX) {
            break;
        }
    }
    tiny_items_decide(&s->tiny, s->reuse, &n, limit);
}
