#include "store/evict/removal_causes.h"

#include <assert.h>
#include <stdlib.h>

#define BUCKET_MEMORY 8064u /* bytes of the store for one bucket */
#define CELLS         6u    /* for each bucket */
#define LINE          64u
#define REPEATS       4096u /* keys */
#define VOTE          (1u << REMOVAL_CAUSES_BITS)

#define LOAD(field) atomic_load_explicit(&(field), memory_order_relaxed)

static_assert(sizeof(struct removal_causes_bucket) == LINE, "a removal touches one cache line");
static_assert(KEY_FATE_KINDS <= REMOVAL_CAUSES_MASK, "a kind fits a note");

bool
removal_causes_init(struct removal_causes *r, size_t limit)
{
    size_t repeat_bytes = REPEATS * sizeof *r->repeats;
    size_t count = limit / BUCKET_MEMORY + 1;

    /* Unlike aligned_alloc() and memset(), this leaves the pages untouched. */
    void *all = calloc(1, repeat_bytes + LINE + count * (LINE + CELLS * sizeof *r->cell));

    if (all == NULL) {
        return false;
    }
    void *buckets = (char *)all + repeat_bytes + (LINE - (uintptr_t)all % LINE);
    void *cells = (char *)buckets + count * LINE;

    r->repeats = all;
    r->bucket = buckets;
    r->cell = cells;
    r->count = count;
    return true;
}

void
removal_causes_fini(struct removal_causes *r)
{
    free(r->repeats);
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
is_hot(const struct removal_causes_bucket *b, uint64_t hash)
{
    return LOAD(b->hot_tag) == (uint16_t)(hash >> 32) && LOAD(b->hot) >= VOTE;
}

/* A quicker test than removal_causes_find(), for the many misses without a note. */
static inline bool
has_tag(const struct removal_causes_bucket *b, uint64_t hash)
{
#pragma GCC unroll 8
    for (unsigned at = 0; at < REMOVAL_CAUSES_WAYS; at++) {
        if (LOAD(b->tag[at]) == (uint16_t)(hash >> 32)) {
            return true;
        }
    }
    return false;
}

/* Returns what is known without the sample. */
static inline __attribute__((always_inline)) enum key_fate_kind
cause_find(const struct removal_causes *r, uint64_t hash)
{
    const struct removal_causes_bucket *b = removal_causes_bucket_of(r, hash);

    if (!filter_has(b, hash)) {
        return KEY_FATE_NONE;
    }
    if (has_tag(b, hash) || LOAD(b->forgotten) == 0) {
        return removal_causes_find(r, hash).kind;
    }
    return is_hot(b, hash) ? kind_of(LOAD(b->hot)) : STORE_EXPLAIN_NO_ANSWER;
}

enum key_fate_kind
removal_causes_of_miss(const struct removal_causes *r, uint64_t hash)
{
    struct removal_causes_bucket *b = removal_causes_bucket_of(r, hash);
    enum key_fate_kind kind = cause_find(r, hash);
    unsigned hot = LOAD(b->hot);

    if (kind == STORE_EXPLAIN_NO_ANSWER) {
        return kind;
    }
    /* A majority vote (Boyer and Moore) finds the most frequent key. */
    if (is_hot(b, hash)) {
        hot = (hot + VOTE <= UINT8_MAX ? hot + VOTE : hot) / VOTE * VOTE | kind;
    } else if (hot >= 2 * VOTE) {
        hot -= VOTE;
    } else {
        hot = VOTE | kind;
        atomic_store_explicit(&b->hot_tag, (uint16_t)(hash >> 32), memory_order_relaxed);
    }
    atomic_store_explicit(&b->hot, (uint8_t)hot, memory_order_relaxed);
    return kind;
}

/* -- the sample -------------------------------------------------------------------------------- */

static _Atomic uint16_t *
cell_of(const struct removal_causes *r, uint64_t hash)
{
    return &r->cell[(hash & UINT32_MAX) * r->count * CELLS >> 32];
}

static _Atomic uint16_t *
repeats_of(const struct removal_causes *r, uint64_t hash)
{
    return &r->repeats[(hash >> 16) % REPEATS];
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
removal_causes_keep(const struct removal_causes *r, uint64_t hash, enum key_fate_kind kind)
{
    struct removal_causes_bucket *b = removal_causes_bucket_of(r, hash);
    _Atomic uint16_t *cell = cell_of(r, hash);

    if (is_hot(b, hash)) {
        atomic_store_explicit(&b->hot, (uint8_t)(LOAD(b->hot) / VOTE * VOTE | kind),
                              memory_order_relaxed);
    }
    if (!store_explain_samples(hash)) {
        return;
    }
    if ((LOAD(*repeats_of(r, hash)) ^ (uint16_t)hash) >> 8 == 0) {
        atomic_store_explicit(repeats_of(r, hash), 0, memory_order_relaxed);
    }
    if ((rank_of(hash) | REMOVAL_CAUSES_MASK) >= LOAD(*cell)) {
        atomic_store_explicit(cell, (uint16_t)(rank_of(hash) | kind), memory_order_relaxed);
    }
}

enum key_fate_kind
removal_causes_of_old_miss(const struct removal_causes *r, uint64_t hash)
{
    if (!store_explain_samples(hash) || cause_find(r, hash) != STORE_EXPLAIN_NO_ANSWER) {
        return STORE_EXPLAIN_NO_ANSWER;
    }
    unsigned cell = LOAD(*cell_of(r, hash));
    unsigned rank = rank_of(hash) | REMOVAL_CAUSES_MASK;

    if (rank < cell) {
        return KEY_FATE_DROPPED;
    }
    return rank == (cell | REMOVAL_CAUSES_MASK) ? kind_of(cell) : KEY_FATE_NONE;
}

unsigned
removal_causes_count_repeat(const struct removal_causes *r, uint64_t hash, unsigned period)
{
    unsigned tag = ((unsigned)hash & 0xff00u) | (uint8_t)(period << REMOVAL_CAUSES_BITS);
    unsigned count = LOAD(*repeats_of(r, hash)) ^ tag;

    if (count != REMOVAL_CAUSES_MASK) {
        count = count < REMOVAL_CAUSES_MASK ? count + 1 : 1;
        atomic_store_explicit(repeats_of(r, hash), (uint16_t)(tag | count), memory_order_relaxed);
    }
    return count;
}
