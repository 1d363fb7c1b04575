/*
 * standing.c - ranks the records that other nodes have sent, and declines those without room.
 *
 * A replica sees no reads, so the node tells the store what each record is to it (enum
 * store_standing). The standing only sets the item's `seen` word; eviction needs nothing else.
 *
 * A bulk transfer writes much memory in a moment, and does not advance the clock of ages. Its
 * records come without an age. They get one from their reads, or from their version if they are
 * dated and were just written. Otherwise only STORE_MOVED records with many reads start within the
 * window. A record at all or quorum is new if it was so on its primary. On a node that does not
 * serve yet, these ages last only until store_date_resynced().
 *
 * Invariant: a record never makes the stored item of its own version older, even if it replaces the
 * item. The sender may know less: a stand-in relays the offers of a returning primary back as old.
 *
 * Tested in t/unit/store/replica/standing.c.
 */
#include "store/evict/evict_rank.h"
#include "store/item_lock.h"
#include "store/store_pools.h"

#include <assert.h>

#define PROVEN_READS 2u  /* a record with so many was probably within its sender's window */
#define REPRIEVE_AGE 24u /* epochs; a younger copy that is kept counts as new */
#define FULL_EPOCHS  8u  /* after an eviction, for which the store counts as full */
#define ROOM_SHARE   8   /* of the memory is free: it is not full, whatever was evicted before */

/* -- fullness ---------------------------------------------------------------------------------- */

static bool
keeper_ask(struct store_ctx *c, const struct item_lock *g, bool is_evicted)
{
    store_keep_fn *keeps = atomic_load(&c->store->keeps);
    uint32_t len = meta_key_len(g->meta);
    uint64_t room[KEY_MAX / 8 + 3];

    /* An unverified copy counts, because it is about to be confirmed. */
    return keeps != NULL && !meta_is_deletion(g->meta) && !meta_is_leftover(g->meta) &&
           keeps(atomic_load(&c->store->keeps_arg),
                 slice_of(item_get_bytes(g->it, meta_key_at(g->meta), len, room), len), g->hash,
                 is_evicted);
}

void
standing_note_eviction(struct store_ctx *c, const struct slab_class *k, uint32_t seen,
                       const struct item_lock *g)
{
    struct store *s = c->store;
    uint32_t until = item_age_epoch(&s->age) + FULL_EPOCHS;
    float price = atomic_load_explicit(&k->survey.chunk_price, memory_order_relaxed);

    standing_note_loss(s);
    if (seen_is_spare(seen)) {
        return;
    }
    if (atomic_load_explicit(&s->keeps, memory_order_relaxed) != NULL) {
        (void)keeper_ask(c, g, true);
    }
    if (atomic_load_explicit(&s->full_until, memory_order_relaxed) != until) {
        atomic_store_explicit(&s->full_until, until, memory_order_relaxed);
    }
    /* A survey that has found nothing to evict tells nothing about this victim. */
    if (price < EVICT_RANK_RESERVED_WORTH &&
        atomic_load_explicit(&s->victim_worth, memory_order_relaxed) != price) {
        atomic_store_explicit(&s->victim_worth, price, memory_order_relaxed);
    }
}

static void
fullness_end(struct store *s)
{
    atomic_store_explicit(&s->full_until, item_age_epoch(&s->age), memory_order_relaxed);
}

bool
store_is_full(const struct store *s)
{
    uint32_t until = atomic_load_explicit(&s->full_until, memory_order_relaxed);

    return until - item_age_epoch(&s->age) - 1 < FULL_EPOCHS;
}

bool
store_has_been_full(const struct store *s)
{
    return atomic_load_explicit(&s->has_lost, memory_order_relaxed);
}

void
standing_tick(struct store *s)
{
    size_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);

    if (store_is_full(s) && slab_free_bytes(&s->slab) > (int64_t)(limit / ROOM_SHARE)) {
        fullness_end(s);
    }
}

uint64_t
store_key_count(const struct store *s)
{
    int64_t keys = atomic_load_explicit(&s->table.keys, memory_order_relaxed);

    return keys > 0 ? (uint64_t)keys : 0;
}

uint64_t
store_page_bytes(struct store *s)
{
    return (uint64_t)slab_page_end(&s->slab) << s->slab.page_shift;
}

uint32_t
store_epoch_of_writes(const struct store *s)
{
    return item_age_epoch(&s->age);
}

/* -- arriving records -------------------------------------------------------------------------- */

static uint32_t
standing_reads(enum store_standing standing, uint32_t frequency)
{
    if (standing == STORE_SPARE) {
        return SEEN_SPARE;
    }
    frequency &= SEEN_FREQ_MASK;
    return standing == STORE_MOVED && frequency != 0 ? SEEN_FETCHED | frequency : frequency;
}

static uint32_t
bulk_age(const struct store_ctx *c, const struct store_record *r)
{
    uint32_t window = evict_rank_window(c->store), by_reads = evict_rank_bulk_age(r->frequency);
    usec_t written = c->now - (store_time_of(c->wall) - store_time_of(r->version));
    /* The age counts double, so that new records leave room for the hot items of both nodes. */
    uint32_t by_write = 2 * item_age_of_time(&c->store->age, written);

    if (r->standing != STORE_MOVED || (r->frequency & SEEN_FREQ_MASK) < PROVEN_READS) {
        by_reads += window + 1;
    }
    return r->is_dated && by_write <= window && by_write < by_reads ? by_write : by_reads;
}

uint32_t
standing_seen(const struct store_ctx *c, const struct store_record *r)
{
    const struct item_age_clock *a = &c->store->age;

    return (r->is_bulk && !r->is_new ? item_age_stamp_before(a, bulk_age(c, r), c->sec)
                                     : item_age_stamp(a, c->sec)) |
           standing_reads(r->standing, r->frequency);
}

uint32_t
standing_seen_over(const struct store_txn *t, const struct store_record *r)
{
    const struct store_ctx *c = t->ctx;
    const struct item_age_clock *a = &c->store->age;
    uint32_t meta = item_meta(t->raw), had = item_age_seen(a, t->raw, meta);

    assert(!r->tombstone && !meta_is_deletion(meta));
    /* A write does not make the copy of a hot key colder, nor hotter. */
    if (r->standing == STORE_SPARE && (had & SEEN_FREQ_MASK) != 0) {
        return had & ~SEEN_FETCHED;
    }
    uint32_t seen = standing_seen(c, r);

    if (item_load_version(t->raw) != r->version) {
        return seen;
    }
    uint32_t younger = item_age_of(a, had, c->sec) < item_age_of(a, seen, c->sec) ? had : seen;
    uint32_t hotter = (had & SEEN_FREQ_MASK) > (seen & SEEN_FREQ_MASK) ? had : seen;

    return (younger & ~SEEN_READS) | (hotter & SEEN_READS);
}

void
standing_raise(struct store_txn *t, const struct store_record *r)
{
    const struct store_ctx *c = t->ctx;
    const struct item_age_clock *a = &c->store->age;
    uint32_t meta = item_meta(t->raw), had = item_age_seen(a, t->raw, meta);

    if (r->standing == STORE_WRITTEN || r->standing == STORE_SPARE || (meta & ITEM_TOMBSTONE) ||
        (!seen_is_spare(had) && (had & SEEN_FREQ_MASK) >= (r->frequency & SEEN_FREQ_MASK) &&
         !r->is_new)) {
        return;
    }
    uint32_t seen = standing_seen(c, r);

    if (item_age_of(a, seen, c->sec) <= item_age_of(a, had, c->sec)) {
        item_age_set_seen(a, t->raw, meta, seen);
    } else {
        item_age_set_reads(t->raw, meta, seen & SEEN_READS);
    }
}

/* True if spare copies would make room for the record. The last victim does not tell: one class may
 * have run out of them, and a store that declines all records never gets another victim. */
static bool
spares_make_room(struct store_ctx *c, const struct store_record *r)
{
    struct slab *s = &c->store->slab;
    uint32_t bytes = (uint32_t)(sizeof(struct item) + r->key.len + r->value.len);
    uint8_t id = slab_class_for(&s->table, bytes);

    alloc_survey_next(c);
    const struct slab_class *own = &s->classes[id], *donor = alloc_cheapest_class(c->store, 0);

    return ((atomic_load(&s->with_pages) & slab_class_bit(own)) != 0 &&
            atomic_load(&own->survey.chunk_price) < EVICT_RANK_LEAST_WORTH) ||
           (donor != NULL && atomic_load(&donor->survey.page_price) < EVICT_RANK_LEAST_WORTH);
}

bool
store_lacks_room_for(struct store_ctx *c, const struct store_record *r)
{
    const struct store *s = c->store;
    bool shrinks = atomic_load_explicit(&s->compressor.active, memory_order_relaxed) ||
                   store_compress_is_behind(s);

    if (r->tombstone || !store_is_full(s) || r->standing == STORE_WRITTEN ||
        r->standing == STORE_KEPT) {
        return false;
    }
    /* The compressor may make room without evicting; else the record competes by its rank. */
    return r->standing == STORE_SPARE ||
           (!shrinks &&
            evict_rank_worth_of_new(c, r, standing_seen(c, r)) <
                atomic_load_explicit(&s->victim_worth, memory_order_relaxed) &&
            !spares_make_room(c, r));
}

/* -- stored items ------------------------------------------------------------------------------ */

void
store_set_standing(struct store_ctx *c, uint64_t hash, uint64_t newest,
                   enum store_standing standing, unsigned frequency)
{
    struct store *s = c->store;
    struct bucket *b = hashtable_lock(&s->table, hash);
    struct item *it = store_find_hash(s, b, hash);

    if (it != NULL && item_load_version(it) <= newest && !meta_is_deletion(item_meta(it))) {
        item_age_set_reads(it, item_meta(it), standing_reads(standing, frequency));
        if (standing == STORE_SPARE) {
            evict_survey_expire(s, &s->slab.classes[slab_class_of(&s->slab, it)]);
        }
    }
    bucket_unlock(b);
}

void
store_recall_reads(struct store_txn *t, unsigned frequency)
{
    if (frequency > 0 && t->old != NULL && item_reads(t->old) == 0) {
        item_age_set_reads(t->old, item_meta(t->old), frequency & SEEN_FREQ_MASK);
    }
}

void
store_note_spares(struct store *s)
{
    fullness_end(s);
}

void
store_set_keeper(struct store *s, store_keep_fn *keeps, void *arg)
{
    if (atomic_load(&s->keeps) != keeps) {
        atomic_store(&s->keeps_arg, arg);
        atomic_store(&s->keeps, keeps);
    }
}

void
store_evict_if_old(struct store_ctx *c, uint64_t hash)
{
    struct store *s = c->store;
    struct item_lock g = { .bucket = hashtable_lock(&s->table, hash), .hash = hash };

    g.it = store_find_hash(s, g.bucket, hash);
    g.meta = g.it != NULL ? item_meta(g.it) : ITEM_TOMBSTONE;
    if ((g.meta & ITEM_TOMBSTONE) || item_is_dead(c, g.it) ||
        evict_rank_is_promised(evict_rank_worth(evict_rank_of(c, g.it)))) {
        item_unlock(&g);
        return;
    }
    g.slot = hashtable_slot_of(&s->table, g.bucket, slab_handle(&s->slab, g.it));
    item_lock_evict(c, &s->slab.classes[item_class(s, g.it)], &g, REMOVE_EVICT);
}

bool
standing_reprieve(struct store_ctx *c, const struct item_lock *g)
{
    const struct item_age_clock *a = &c->store->age;
    uint32_t seen = item_age_seen(a, g->it, g->meta), age;

    if (seen_is_spare(seen) || !keeper_ask(c, g, false)) {
        return false;
    }
    /* An unread item of the primary has about this age too, and is evicted soon. */
    age = evict_rank_age(c->store, g->it, seen, c->sec) * 3 / 4;
    age = (seen & SEEN_FREQ_MASK) == 0 && age >= REPRIEVE_AGE && age < STAMP_EPOCHS ? age : 0;
    if (evict_rank_age(c->store, g->it, item_age_stamp_before(a, age, c->sec), c->sec) > age) {
        age = 0; /* a stamp from before the item was dated has no effect */
    }
    item_age_set_seen(a, g->it, g->meta,
                      item_age_stamp_before(a, age, c->sec) | (seen & SEEN_FREQ_MASK));
    c->lost_picks = true;
    return true;
}
