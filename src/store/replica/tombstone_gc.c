/*
 * tombstone_gc.c - bounds the memory of tombstones, and judges records of keys that were removed.
 *
 * A record in transit, or from a node that was away, must not resurrect a key that was overwritten
 * or deleted meanwhile. Usually the newer item or tombstone rejects it. But items are evicted or
 * expire, and tombstone memory is limited. Each such removal is noted in removals.h.
 *
 * No record is in transit longer than a tombstone lives, so a removal applies to replication for
 * that long. To unverified records (verify.c) it applies forever. While a node is away, tombstones
 * are kept past their expiry, because they are exact. A standalone node has no tombstones, and
 * notes no removals.
 */
#include "base/num.h"
#include "store/flash/stub_layout.h"
#include "store/store_impl.h"
#include "store/touch_rank.h"

#include <assert.h>

#define TOMBSTONE_PERCENT 2
#define RELEASE_MIN       16 /* seconds; a walk of the table releases a quarter of them or more */
/* how long before this node learns of an absence the other node may have missed a write */
#define ABSENCE_NOTICE (60 * USEC_PER_SEC)
#define PREFIX_CURSORS (PREFIX_RULES_CURSORS + PREFIX_SCOPES_CURSORS)
#define REGION_CURSORS (2 * PREFIX_CURSORS) /* the first of region_notes.h */

static uint64_t
versions_in(usec_t time)
{
    return (uint64_t)(time / USEC_PER_MSEC) << VERSION_MS_SHIFT;
}

/* Returns how long a record can be in transit, allowing for clock skew. */
static usec_t
transit_time(const struct store *s)
{
    return TUNED(s, tombstone_life) * USEC_PER_SEC + s->config.clock_ahead_max;
}

struct removal_note
store_key_note(const struct store *s, struct slice key, uint64_t hash, uint64_t version)
{
    const struct pools *pools = atomic_load_explicit(&s->removals.pools, memory_order_acquire);
    struct removal_note ret = { .kind = REMOVAL_NOTE_KEY,
                                .digest = pools_digest_at_one(pools, key),
                                .hash = hash,
                                .version = version };

    region_notes_sort(s, key, &ret);
    return ret;
}

struct removal_note
store_record_note(const struct store *s, uint64_t hash, const struct store_record *r)
{
    struct removal_note ret = store_key_note(s, r->key, hash, r->version);

    ret.touches = (uint16_t)r->touches;
    return ret;
}

struct removal_note
tombstone_gc_item_note(const struct store *s, const struct item *it)
{
    uint32_t meta = item_meta(it), len = meta_key_len(meta);
    uint64_t room[KEY_MAX / 8 + 3];
    struct slice key = slice_of(item_get_bytes(it, meta_key_at(meta), len, room), len);
    struct removal_note ret = store_key_note(s, key, store_hash(key), item_load_version(it));

    ret.touches = item_ext(it, meta).touches;
    return ret;
}

/* True if the record may be from this node's time alone (lone_life.c), and must leave no note. The
 * version does not suffice: the cluster's records have such versions too. */
static bool
record_may_be_lone(const struct store *s, uint64_t version, bool is_unverified)
{
    return version <= atomic_load_explicit(&s->lone_until, memory_order_relaxed) &&
           (is_unverified || (s->lone & STORE_LONE_MIXED) != 0);
}

static void
removal_note(struct store_ctx *c, struct removal_note key)
{
    if (!record_may_be_lone(c->store, key.version, false)) {
        removals_add(&c->store->removals, &key, c->wall);
        region_notes_add(c->store, &key, c->wall);
    }
}

void
tombstone_gc_note(struct store_ctx *c, uint64_t hash, const struct store_record *r)
{
    assert(r->version != 0);
    if (c->store->config.tombstone_life != 0) {
        removal_note(c, store_record_note(c->store, hash, r));
        store_note_removed(c, r->version);
    }
}

static __attribute__((noinline)) void
item_note(struct store_ctx *c, const struct item *it)
{
    uint32_t meta = item_meta(it);
    enum store_found found = store_liveness(c->store, c->sec, it);
    bool is_lone = record_may_be_lone(c->store, item_load_version(it), meta_is_unverified(meta));

    if (!is_lone && found != STORE_FLUSHED) { /* the flush rejects all older records */
        removal_note(c, tombstone_gc_item_note(c->store, it));
    }
    store_note_removed(c, item_load_version(it));
    metric_add(c->metrics, M_TOMBSTONES_PURGED, found == STORE_MISS && meta_is_deletion(meta));
}

void
tombstone_gc_note_item(struct store_ctx *c, const struct item *it)
{
    if (c->store->config.tombstone_life != 0 && !meta_is_leftover(item_meta(it))) {
        item_note(c, it);
    }
}

/* -- verdicts ---------------------------------------------------------------------------------- */

/* True if versions up to `until` may include one that is newer than the record. */
static bool
doubt_applies(uint64_t until, const struct store_record *r)
{
    return until >= r->version && until >= r->as_of;
}

enum tombstone_gc_verdict
tombstone_gc_judge(struct store *s, uint64_t hash, const struct store_record *r)
{
    struct removals_match m = removals_find(&s->removals, r->key, hash);

    if (r->import == STORE_IMPORT_REGION) {
        region_notes_narrow(s, r, hash, &m);
    }
    bool own = !(r->ignores & STORE_DOUBTS_OWN) && doubt_applies(m.own, r);
    bool learned = !(r->ignores & STORE_DOUBTS_LEARNED) &&
                   (doubt_applies(m.learned, r) || doubt_applies(m.floor, r));

    if (removal_note_outdates(&m.exact, r->version, r->touches)) {
        return RECORD_OUTDATED;
    }
    return own || learned ? RECORD_IN_DOUBT : RECORD_CURRENT;
}

enum tombstone_gc_verdict
tombstone_gc_judge_transit(const struct store_ctx *c, uint64_t hash, const struct store_record *r)
{
    struct store *s = c->store;
    uint64_t span = versions_in(transit_time(s));
    uint64_t newest = removals_newest(&s->removals, removals_part(hash));

    /* Most records are newer than all removals, and need no lock. */
    if (newest < r->version) {
        return RECORD_CURRENT;
    }
    struct removals_match m = removals_find(&s->removals, r->key, hash);
    uint64_t doubt = m.own < m.exact_above ? m.own : m.exact_above;
    uint64_t changed = touch_last_change(m.exact.version, m.exact.touches, UINT64_MAX);
    bool is_later = r->as_of != UINT64_MAX && changed >= r->as_of;
    bool is_recent = changed >= c->wall || c->wall - changed <= span;

    if (is_later && is_recent && removal_note_outdates(&m.exact, r->version, r->touches)) {
        return RECORD_OUTDATED;
    }
    return doubt_applies(newest, r) && doubt_applies(doubt, r) && doubt + span >= c->wall
               ? RECORD_IN_DOUBT
               : RECORD_CURRENT;
}

bool
store_knows_newer(struct store *s, uint64_t hash, const struct store_record *record)
{
    if (removals_newest(&s->removals, removals_part(hash)) <= record->version) {
        return false;
    }
    uint64_t removed = removals_find(&s->removals, record->key, hash).exact.version;

    return removed > record->version && removed < record->as_of;
}

bool
store_knows_later_touch(struct store *s, const struct store_record *record, int64_t since_ms,
                        struct removal_note *ret)
{
    *ret = removals_find(&s->removals, record->key, store_hash(record->key)).exact;
    if (ret->version != record->version || ret->touches <= record->touches) {
        ret->version = 0;
    }
    return ret->version != 0 &&
           touch_latest(ret->version, ret->touches) / USEC_PER_MSEC >= since_ms;
}

/* -- notes for other nodes and later runs ------------------------------------------------------ */

bool
store_read_removals(struct store *s, uint64_t *cursor, struct store_removals *ret)
{
    uint64_t at = *cursor;
    bool has_notes;

    /* The rules come first: a full table of them raises the floors. */
    if (*cursor < PREFIX_CURSORS) {
        *cursor = store_read_prefixes(s, 0, &at, ret) ? at : PREFIX_CURSORS;
        if (ret->count > 0) {
            return true;
        }
    }
    if (*cursor < REGION_CURSORS) {
        at = *cursor - PREFIX_CURSORS;
        has_notes = removals_read(&s->removals, &at, ret);
        *cursor = has_notes ? PREFIX_CURSORS + at : REGION_CURSORS;
        if (has_notes) {
            return true;
        }
    }
    at = *cursor - REGION_CURSORS;
    has_notes = region_notes_read(s, &at, ret);
    *cursor = REGION_CURSORS + at;
    return has_notes;
}

bool
store_removal_of(const struct store *s, const struct store_record *record, struct removal_note *ret)
{
    *ret = store_record_note(s, store_hash(record->key), record);
    return s->config.tombstone_life != 0 &&
           touch_last_change(record->version, record->touches, UINT64_MAX) >=
               atomic_load_explicit(&s->removals.horizon, memory_order_relaxed);
}

uint64_t
store_newest_removal(const struct store *s, unsigned part)
{
    assert(part < STORE_PARTS);
    return removals_newest(&s->removals, part);
}

/* True if the note is one of store_removal_of(), and the flash file has kept that record. */
static bool
note_is_of_stub(struct store *s, const struct removal_note *note)
{
    struct bucket *b = hashtable_lock(&s->table, note->hash);
    const struct item *it = store_find_hash(s, b, note->hash);
    bool ret = it != NULL && item_is_stub(&s->slab, it, item_meta(it)) &&
               !meta_is_leftover(item_meta(it)) && item_load_version(it) == note->version;

    bucket_unlock(b);
    return ret;
}

void
store_resume_removal(struct store *s, const struct removal_note *note, usec_t now)
{
    if (removal_note_is_rule(note)) {
        (void)prefix_rules_add(s, note);
        return;
    }
    /* In a filter, such a note would cast doubt on the record itself. */
    if (s->flash != NULL && note->kind == REMOVAL_NOTE_KEY && note_is_of_stub(s, note)) {
        return;
    }
    if (!region_notes_take(s, note, true, store_version_at(s, now))) {
        removals_add(&s->removals, note, store_version_at(s, now));
    }
}

void
store_learn_removal(struct store_ctx *c, const struct removal_note *note)
{
    struct removal_note learned = *note;

    learned.is_learned = true;
    learned.version = store_is_future(c, note->version) ? c->wall : note->version;
    if (!region_notes_take(c->store, &learned, false, c->wall)) {
        removals_add(&c->store->removals, &learned, c->wall);
    }
}

struct removal_note
store_note_miss(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t version)
{
    struct removal_note ret = store_key_note(c->store, key, hash ^ REMOVALS_MISS_BITS, version);

    ret.is_local = true;
    store_learn_removal(c, &ret); /* such a note casts doubt on fewer records than an own one */
    return ret;
}

void
store_note_lost_removals(struct store *s, usec_t now)
{
    struct removal_note note = { .kind = REMOVAL_NOTE_KEY,
                                 .hash = REMOVALS_LOST_HASH,
                                 .version = store_version_at(s, now) };

    removals_add(&s->removals, &note, note.version);
}

uint64_t
store_lost_removals(const struct store *s)
{
    return s->removals.lost;
}

uint64_t
tombstone_gc_horizon(const struct store *s, uint64_t whole)
{
    usec_t transit = transit_time(s);
    uint64_t lag = versions_in(transit > ABSENCE_NOTICE ? transit : ABSENCE_NOTICE);

    return whole > lag ? whole - lag : 0;
}

/* Both callers repeat it often, so a race between them does not last. */
static void
horizon_update(struct store *s)
{
    uint64_t whole = num_min_u64(s->removals.whole, ~s->removals.not_held);

    atomic_store_explicit(&s->removals.horizon, tombstone_gc_horizon(s, whole),
                          memory_order_relaxed);
}

void
store_none_away_at(struct store *s, uint64_t version)
{
    s->removals.whole = version;
    horizon_update(s);
}

uint64_t
store_none_away_until(const struct store *s)
{
    return s->removals.whole;
}

/* -- other regions ----------------------------------------------------------------------------- */

void
store_hold_removals(struct store *s, uint64_t version)
{
    s->removals.not_held = ~version;
    horizon_update(s);
}

struct store_region_marks
store_region_marks(const struct store *s)
{
    return (struct store_region_marks){ s->removals.mark, s->removals.since };
}

void
store_set_region_mark(struct store *s, uint64_t mark)
{
    s->removals.mark = mark;
}

void
store_lower_region_since(struct store *s, uint64_t since)
{
    uint64_t have = s->removals.since;

    while (since != 0 && (have == 0 || since < have) &&
           !atomic_compare_exchange_weak(&s->removals.since, &have, since)) {
    }
}

bool
store_has_flushed(const struct store *s, struct slice key, uint64_t version)
{
    return version <= atomic_load_explicit(&s->floor, memory_order_relaxed) ||
           prefix_rules_kill(&s->prefixes, key, version);
}

/* True if a deletion by prefix covers that version of the key. */
static bool
prefix_is_deleted(const struct store *s, struct slice key, uint64_t version)
{
    const struct pool_prefix *pool = pools_prefix_of(s->removals.pools, key);
    struct slice shortest = pool != NULL ? pool->bytes : SLICE("\0");

    return prefix_rules_kill_plain(&s->prefixes, key, version) ||
           prefix_scopes_delete(&s->prefixes.scopes, key, shortest, version);
}

enum store_merged
store_judge_absent(struct store *s, const struct store_record *r, uint64_t flushes_from)
{
    uint64_t counted_from = num_max_u64(num_max_u64(r->version, r->as_of), flushes_from);
    bool is_deleted = r->outlives_flushes ? prefix_is_deleted(s, r->key, counted_from)
                                          : store_has_flushed(s, r->key, counted_from);

    if (is_deleted || tombstone_gc_judge(s, store_hash(r->key), r) != RECORD_CURRENT) {
        return STORE_PURGED;
    }
    return store_has_flushed(s, r->key, r->version) ? STORE_REFUSED : STORE_MISSING;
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
