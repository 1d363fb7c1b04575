#include "disk/tombstone_index.h"

#include <assert.h>
#include <stdlib.h>

#define CAP_MIN   1024u
#define IN_A_WORD 8 /* slots for a word of the filter: a key sets two of its bits */
#define CAP_MAX   UINT32_MAX
#define HASH_BITS 49
#define HASH_MASK ((UINT64_C(1) << HASH_BITS) - 1)

/* 63 bits of version, then 16 of touches, and as much of the hash as there is room for. */
struct tombstone {
    uint64_t high; /* version, the first bit of touches; 0: free */
    uint64_t low;  /* the rest of touches, and the hash */
};
_Static_assert(sizeof(struct tombstone) == 16 && RECORD_VERSION_MAX == INT64_MAX, "what fits");

static struct tombstone
tombstone_make(uint64_t hash, uint64_t version, uint16_t touches)
{
    return (struct tombstone){ version << 1 | touches >> 15,
                               (uint64_t)touches << HASH_BITS | (hash & HASH_MASK) };
}

/* True if a's rank is at least b's. Their hashes must be equal. */
static bool
tombstone_covers(struct tombstone a, struct tombstone b)
{
    return a.high != b.high ? a.high > b.high : a.low >= b.low;
}

/* Spreads hashes evenly over 0..cap-1. */
static size_t
slot_of(size_t cap, uint64_t hash)
{
    return (size_t)(((hash & HASH_MASK) >> (HASH_BITS - 32)) * cap >> 32);
}

static uint64_t *
filter_word(uint64_t *filter, size_t cap, uint64_t hash)
{
    return &filter[slot_of(cap, hash) / IN_A_WORD];
}

/* Uses other hash bits than slot_of(). */
static uint64_t
filter_bits(uint64_t hash)
{
    return UINT64_C(1) << (hash & 63) | UINT64_C(1) << (hash >> 6 & 63);
}

/* Returns the key's slot, or the free slot for it. */
static struct tombstone *
slot_find(struct tombstone *slots, size_t cap, uint64_t hash)
{
    size_t i = slot_of(cap, hash);

    while (slots[i].high != 0 && ((slots[i].low ^ hash) & HASH_MASK) != 0) {
        i = i + 1 < cap ? i + 1 : 0;
    }
    return &slots[i];
}

/* Grows by 50 %, to waste little memory. */
static bool
tombstone_index_grow(struct tombstone_index *g)
{
    size_t cap = g->cap < CAP_MIN ? CAP_MIN : g->cap + g->cap / 2;
    struct tombstone *slots = cap <= CAP_MAX ? calloc(cap, sizeof *slots) : NULL;
    uint64_t *filter = calloc(cap / IN_A_WORD + 1, sizeof *filter);

    if (!slots || !filter) {
        free(slots);
        free(filter);
        return false;
    }
    for (size_t i = 0; i < g->cap; i++) {
        const struct tombstone *old = &g->slots[i];
        if (old->high != 0) {
            *slot_find(slots, cap, old->low) = *old;
            *filter_word(filter, cap, old->low) |= filter_bits(old->low);
        }
    }
    free(g->slots);
    free(g->filter);
    g->slots = slots;
    g->filter = filter;
    g->cap = cap;
    return true;
}

bool
tombstone_index_add(struct tombstone_index *g, uint64_t hash, uint64_t version, uint16_t touches)
{
    struct tombstone tombstone, *slot;

    if (version == 0) {
        return true;
    }
    version = version < RECORD_VERSION_MAX ? version : RECORD_VERSION_MAX;
    if (g->count >= g->cap / 8 * 7 && !tombstone_index_grow(g)) {
        return false;
    }
    tombstone = tombstone_make(hash, version, touches);
    slot = slot_find(g->slots, g->cap, hash);
    g->count += slot->high == 0;
    *filter_word(g->filter, g->cap, hash) |= filter_bits(hash);
    if (!tombstone_covers(*slot, tombstone)) {
        *slot = tombstone;
    }
    g->newest = version > g->newest ? version : g->newest;
    return true;
}

void
tombstone_index_revoke(struct tombstone_index *g, uint64_t hash, uint64_t version)
{
    if (version <= 1 || version > g->newest) {
        return;
    }
    struct tombstone *slot = slot_find(g->slots, g->cap, hash);
    struct tombstone handoff = tombstone_make(hash, version, TOMBSTONE_INDEX_HANDED_OFF);

    if (slot->high == handoff.high && slot->low == handoff.low) {
        *slot = tombstone_make(hash, version - 1, TOMBSTONE_INDEX_ALL_TOUCHES);
    }
}

bool
tombstone_index_covers(const struct tombstone_index *g, uint64_t hash, uint64_t version,
                       uint16_t touches)
{
    assert(version <= RECORD_VERSION_MAX);
    if (version > g->newest) {
        return false;
    }
    return tombstone_covers(*slot_find(g->slots, g->cap, hash),
                            tombstone_make(hash, version, touches));
}

void
tombstone_index_prefetch(const struct tombstone_index *g, uint64_t hash)
{
    if (g->count > 0) {
        __builtin_prefetch(filter_word(g->filter, g->cap, hash));
    }
}

bool
tombstone_index_may_hold(const struct tombstone_index *g, uint64_t hash)
{
    uint64_t bits = filter_bits(hash);

    if (g->count == 0 || (*filter_word(g->filter, g->cap, hash) & bits) != bits) {
        return false;
    }
    __builtin_prefetch(&g->slots[slot_of(g->cap, hash)]);
    return true;
}

void
tombstone_index_free(struct tombstone_index *g)
{
    free(g->slots);
    free(g->filter);
    *g = (struct tombstone_index){ 0 };
}
