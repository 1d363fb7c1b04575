/*
 * tombstone_gc.c - bounds the memory of tombstones and keeps version floors for removed keys.
 *
 * A record in transit must not resurrect a key that was overwritten or deleted meanwhile. Usually
 * the newer item or tombstone rejects it. But items are evicted or expire, and tombstone memory is
 * limited. Such a removal raises the version floor of the key's partition. A record of an absent
 * key is rejected unless it is above the floor. For removals of this run, a sketch narrows the
 * floor down to few keys. Other nodes and later runs get only the floors of the partitions.
 *
 * No record is in transit longer than a tombstone lives, so a floor applies to replication for that
 * long. To unverified records (verify.c) it applies forever. While a node is away, tombstones are
 * kept past their expiry, because a floor also rejects keys that were never deleted. A standalone
 * node has no tombstones and no floors.
 */
#include "store/store_impl.h"

#include <assert.h>

#define PART_SHIFT        52
#define TOMBSTONE_PERCENT 2
#define RELEASE_MIN       16 /* seconds; a walk of the table releases a quarter of them or more */

static_assert(STORE_PARTS == 1 << (64 - PART_SHIFT), "a part is the upper bits of a hash");

/* Returns how long a floor applies, in version units, allowing for clock skew. */
static uint64_t
purge_span(const struct store *s)
{
    usec_t span = s->config.tombstone_life * USEC_PER_SEC + s->config.clock_ahead_max;

    return (uint64_t)(span / USEC_PER_MSEC) << VERSION_MS_SHIFT;
}

static void
floor_raise(struct store *s, uint64_t hash, uint64_t version)
{
    store_raise(&s->purged[hash >> PART_SHIFT], version);
    removal_sketch_raise(&s->removals, hash, version);
}

static uint64_t
higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void
tombstone_gc_note(struct store_ctx *c, uint64_t hash, uint64_t version, bool deletion)
{
    struct store *s = c->store;

    assert(version != 0);
    if (s->config.tombstone_life == 0) {
        return;
    }
    floor_raise(s, hash, version);
    store_note_removed(c, version);
    metric_add(c->metrics, M_TOMBSTONES_PURGED, deletion);
}

void
tombstone_gc_note_item(struct store_ctx *c, const struct item *it)
{
    struct store *s = c->store;
    uint32_t meta = item_meta(it);

    if (s->config.tombstone_life == 0) {
        return;
    }
    uint64_t hash = store_hash_item(it);
    if ((meta & ITEM_MARKS) == ITEM_UNVERIFIED) { /* its primary may still send this version */
        floor_raise(s, hash, item_load_version(it) - 1);
        return;
    }
    enum store_found found = store_liveness(s, c->sec, it);
    tombstone_gc_note(c, hash, item_load_version(it), found == STORE_MISS);
    if (found == STORE_EXPIRED && item_ext(it, meta).touches > 0) {
        /* A touch keeps the version, so a node that missed it has a copy that has not expired. */
        store_raise(&s->learned[hash >> PART_SHIFT], c->wall);
    }
}

uint64_t
tombstone_gc_floor_own(const struct store *s, uint64_t hash)
{
    uint64_t of_part = atomic_load_explicit(&s->purged[hash >> PART_SHIFT], memory_order_relaxed);

    if (of_part == 0 || s->config.tombstone_life == 0) {
        return of_part;
    }
    uint64_t of_key =
        higher(removal_sketch_bound(&s->removals, hash),
               atomic_load_explicit(&s->inherited[hash >> PART_SHIFT], memory_order_relaxed));
    return of_key < of_part ? of_key : of_part;
}

uint64_t
tombstone_gc_floor_learned(const struct store *s, uint64_t hash)
{
    return atomic_load_explicit(&s->learned[hash >> PART_SHIFT], memory_order_relaxed);
}

uint64_t
tombstone_gc_floor(const struct store *s, uint64_t hash)
{
    return higher(tombstone_gc_floor_own(s, hash), tombstone_gc_floor_learned(s, hash));
}

uint64_t
tombstone_gc_floor_of_part(const struct store *s, unsigned part)
{
    return higher(atomic_load_explicit(&s->purged[part], memory_order_relaxed),
                  atomic_load_explicit(&s->learned[part], memory_order_relaxed));
}

bool
tombstone_gc_covers(const struct store_ctx *c, uint64_t hash, uint64_t version)
{
    const struct store *s = c->store;

    /* Most records are above the floor of their part, and need no look into the sketch. */
    if (version > atomic_load_explicit(&s->purged[hash >> PART_SHIFT], memory_order_relaxed)) {
        return false;
    }
    uint64_t floor = tombstone_gc_floor_own(s, hash);
    return version <= floor && floor + purge_span(s) >= c->wall;
}

bool
store_next_purged(const struct store_ctx *c, unsigned *part, uint64_t *ret_hash,
                  uint64_t *ret_version)
{
    while (*part < STORE_PARTS) {
        *ret_hash = (uint64_t)*part << PART_SHIFT;
        *ret_version = tombstone_gc_floor_of_part(c->store, *part);
        ++*part;
        if (*ret_version != 0) {
            return true;
        }
    }
    return false;
}

void
store_resume_purged(struct store *s, uint64_t hash, uint64_t version)
{
    store_raise(&s->inherited[hash >> PART_SHIFT], version);
    store_raise(&s->purged[hash >> PART_SHIFT], version);
}

void
store_learn_purged(struct store_ctx *c, unsigned part, uint64_t version)
{
    assert(part < STORE_PARTS);
    store_raise(&c->store->learned[part], store_is_future(c, version) ? c->wall : version);
}

/* -- tombstones -------------------------------------------------------------------------------- */

/* True if tombstones take less than so many eighths of the memory that they may take. */
static bool
tombstones_below(const struct store *s, unsigned eighths)
{
    unsigned percent = s->config.tombstone_percent;
    uint64_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);

    return (uint64_t)atomic_load_explicit(&s->tombstone_bytes, memory_order_relaxed) <
           limit / 100 * (percent != 0 ? percent : TOMBSTONE_PERCENT) * eighths / 8;
}

bool
tombstone_gc_has_room(const struct store *s)
{
    return tombstones_below(s, 8);
}

/* Removes one expired tombstone; returns false if there is none. Bucket locked. */
static bool
bucket_purge_one(struct store_ctx *c, struct bucket *first)
{
    struct store *s = c->store;

    for (struct bucket *b = first; b != NULL; b = bucket_next(&s->table, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            uint64_t handle = bucket_handle(b, i);
            struct item *it = handle != 0 ? slab_item(&s->slab, handle) : NULL;
            if (it != NULL && meta_is_deletion(item_meta(it)) && item_is_dead(c, it)) {
                tombstone_gc_note_item(c, it);
                evict_unlink(c, it, first, &b->slot[i]);
                item_release(c, it);
                return true;
            }
        }
    }
    return false;
}

/* Removes released tombstones, which the crawler skipped when they expired. */
static void
tombstones_walk(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;

    for (unsigned i = 0; i < budget && s->tombstones_due; i++) {
        enum hashtable_scan next = hashtable_scan_at(&s->table, &s->tombstones_cursor);

        if (next == HASHTABLE_SCAN_WAIT) {
            continue;
        }
        if (next == HASHTABLE_SCAN_END ||
            atomic_load_explicit(&s->tombstone_bytes, memory_order_relaxed) == 0) {
            s->tombstones_due = false;
            return;
        }
        struct bucket *b = hashtable_lock(&s->table, s->tombstones_cursor++);
        while (bucket_purge_one(c, b)) { /* the chain's last item may have taken the slot */
        }
        bucket_unlock(b);
    }
}

bool
store_keep_deletions(struct store_ctx *c, bool keep, unsigned budget)
{
    struct store *s = c->store;
    uint32_t was = atomic_load_explicit(&s->kept_since, memory_order_relaxed);
    uint32_t since = !keep ? 0 : was != 0 ? was : c->sec;

    if (keep && !s->tombstones_due && !tombstones_below(s, 7) && c->sec > since + RELEASE_MIN) {
        since += (c->sec - since) / 4; /* release the oldest */
    }
    atomic_store_explicit(&s->kept_since, since, memory_order_relaxed);
    if (was != 0 && since != was) {
        s->tombstones_due = true;
        s->tombstones_cursor = 0;
    }
    tombstones_walk(c, budget);
    return s->tombstones_due;
}

void
tombstone_gc_count(struct store_ctx *c, const struct item *it, int sign)
{
    const struct slab *s = &c->store->slab;
    int64_t bytes = sign * (int64_t)s->table.chunk[slab_class_of(s, it)];

    assert(item_meta(it) & ITEM_TOMBSTONE);
    atomic_fetch_add_explicit(&c->store->tombstone_bytes, bytes, memory_order_relaxed);
    metric_add(c->metrics, M_TOMBSTONE_BYTES, bytes);
}
