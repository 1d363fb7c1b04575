#include "store/evict/removal_causes.h"

#include <assert.h>
#include <stdlib.h>

#define BUCKET_MEMORY 8064u /* bytes of the store for one bucket */
#define CELLS         6u    /* for each bucket */
#define LINE          64u
#define HOT_MISS      (UINT64_C(1) << 32)
#define HOT_KEY_SHIFT 36

#define LOAD(field) atomic_load_explicit(&(field), memory_order_relaxed)

static_assert(sizeof(struct removal_causes_bucket) == LINE, "a removal touches one cache line");
static_assert(KEY_FATE_KINDS <= REMOVAL_CAUSES_MASK, "a kind fits a note");

bool
removal_causes_init(struct removal_causes *r, size_t limit)
{
    size_t hot_bytes = REMOVAL_CAUSES_HOT * sizeof *r->hot;
    size_t count = limit / BUCKET_MEMORY + 1;

    /* Unlike aligned_alloc() and memset(), this leaves the pages untouched. */
    void *all = calloc(1, hot_bytes + LINE + count * (LINE + CELLS * sizeof *r->cell));

    if (all == NULL) {
        return false;
    }
    void *buckets = (char *)all + hot_bytes + (LINE - (uintptr_t)all % LINE);
    void *cells = (char *)buckets + count * LINE;

    r->hot = all;
    r->bucket = buckets;
    r->cell = cells;
    r->count = count;
    return true;
}

void
removal_causes_fini(struct removal_causes *r)
{
    free(r->hot);
}

static enum key_fate_kind
kind_of(uint64_t word)
{
    return (enum key_fate_kind)(word & REMOVAL_CAUSES_MASK);
}

static bool
filter_has(const struct removal_causes_bucket *b, uint64_t hash)
{
    return (LOAD(b->filter) >> hash % 64 & 1) != 0;
}

struct removal_causes_note
removal_causes_find(const struct removal_causes *r, uint64_t hash)
{
    const struct removal_causes_bucket *b = removal_causes_bucket_of(r, hash);
    unsigned ways = filter_has(b, hash) ? REMOVAL_CAUSES_WAYS : 0;
    uint32_t head = LOAD(b->head);

    for (unsigned back = 1; back <= ways; back++) {
        unsigned at = (head - back) % REMOVAL_CAUSES_WAYS;

        if (LOAD(b->tag[at]) == (uint16_t)(hash >> 32)) {
            uint32_t note = LOAD(b->note[at]);

            return (struct removal_causes_note){ kind_of(note), note >> REMOVAL_CAUSES_BITS };
        }
    }
    return (struct removal_causes_note){ KEY_FATE_NONE, 0 };
}

uint32_t
removal_causes_forgotten(const struct removal_causes *r, uint64_t hash)
{
    const struct removal_causes_bucket *b = removal_causes_bucket_of(r, hash);

    return filter_has(b, hash) ? LOAD(b->forgotten) >> REMOVAL_CAUSES_BITS : 0;
}

/* -- misses ------------------------------------------------------------------------------------ */

static bool
hot_is_of(uint64_t hot, uint64_t hash)
{
    return (hot ^ hash) >> HOT_KEY_SHIFT == 0;
}

/* Returns what is known without the sample. */
static enum key_fate_kind
cause_find(const struct removal_causes *r, uint64_t hash)
{
    enum key_fate_kind kind = removal_causes_find(r, hash).kind;
    uint32_t forgotten = removal_causes_forgotten(r, hash);

    if (kind != KEY_FATE_NONE || forgotten == 0) {
        return kind;
    }
    /* The cause of an earlier miss holds if no removal since then is forgotten. */
    uint64_t hot = LOAD(r->hot[hash % REMOVAL_CAUSES_HOT]);
    bool holds = hot_is_of(hot, hash) && (uint32_t)hot >> REMOVAL_CAUSES_BITS >= forgotten;

    return holds ? kind_of(hot) : STORE_EXPLAIN_NO_ANSWER;
}

enum key_fate_kind
removal_causes_of_miss(const struct removal_causes *r, uint64_t hash, uint32_t second)
{
    enum key_fate_kind kind = cause_find(r, hash);
    _Atomic uint64_t *slot = &r->hot[hash % REMOVAL_CAUSES_HOT];
    uint64_t hot = LOAD(*slot);
    uint64_t misses = hot / HOT_MISS & REMOVAL_CAUSES_MASK;

    if (kind == STORE_EXPLAIN_NO_ANSWER) {
        return kind;
    }
    /* A majority vote (Boyer and Moore) gives the slot to its most frequent key. */
    if (misses > 0 && !hot_is_of(hot, hash)) {
        hot -= HOT_MISS;
    } else {
        misses += misses < REMOVAL_CAUSES_MASK;
        hot = hash >> HOT_KEY_SHIFT << HOT_KEY_SHIFT | misses * HOT_MISS |
              second << REMOVAL_CAUSES_BITS | kind;
    }
    atomic_store_explicit(slot, hot, memory_order_relaxed);
    return kind;
}

/* -- the sample -------------------------------------------------------------------------------- */

static _Atomic uint16_t *
cell_of(const struct removal_causes *r, uint64_t hash)
{
    return &r->cell[(hash & UINT32_MAX) * r->count * CELLS >> 32];
}

/* Returns the rank as in a cell.  It is a small floating-point number, so that only one in about
 * 370 keys that reach the rank of a cell equals it, however high that is. */
static unsigned
rank_of(uint64_t hash)
{
    uint32_t bits = (uint32_t)(hash * UINT64_C(0x9e3779b97f4a7c15) >> 32);
    unsigned zeros = (unsigned)__builtin_clz(bits | 1u << 16);

    return (zeros << 8 | (bits & UINT8_MAX)) << REMOVAL_CAUSES_BITS;
}

void
removal_causes_sample(const struct removal_causes *r, uint64_t hash, enum key_fate_kind kind)
{
    _Atomic uint16_t *cell = cell_of(r, hash);

    if ((rank_of(hash) | REMOVAL_CAUSES_MASK) >= LOAD(*cell)) {
        atomic_store_explicit(cell, (uint16_t)(rank_of(hash) | kind), memory_order_relaxed);
    }
}

enum key_fate_kind
removal_causes_of_old_miss(const struct removal_causes *r, uint64_t hash)
{
    if (!store_explain_samples(hash) || removal_causes_forgotten(r, hash) == 0 ||
        cause_find(r, hash) != STORE_EXPLAIN_NO_ANSWER) {
        return STORE_EXPLAIN_NO_ANSWER;
    }
    unsigned cell = LOAD(*cell_of(r, hash));
    unsigned rank = rank_of(hash) | REMOVAL_CAUSES_MASK;

    if (rank < cell) {
        return KEY_FATE_DROPPED;
    }
    return rank == (cell | REMOVAL_CAUSES_MASK) ? kind_of(cell) : KEY_FATE_NONE;
}
