#include "store/evict/evict_rank.h"
#include "base/buf.h"
#include "store/compress/compressed_item.h"
#include "store/evict/pool_limits.h"
#include "store/store_sizing.h"
#include "store/touch_rank.h"

#include <math.h>
#include <stdlib.h>

/* Worth at age 0 of the groups in evict_rank.h.  The groups are far apart at any age. */
#define WORTH_SPARE     3.2e-19f
#define WORTH_POOL_WINDOW (16 * EVICT_RANK_LEAST_WORTH) /* at ITEM_AGE_MAX */
#define WORTH_WINDOW    EVICT_RANK_WINDOW_WORTH
#define WORTH_TEMPORARY 1e12f

/* A pool above its max has its usual worths times a factor.  A float has room for this range. */
#define EXCESS_FACTOR 0x1p-94f
#define EXCESS_SPARE  2.5e-10f
#define EXCESS_MIN    3.2e-10f
#define EXCESS_MAX    1.3e6f

#define DATED_BUCKETS   4096u /* of the hash table, as a sample */
#define STUB_RATIO_MAX  1024u
#define FLUSH_BYTES_MAX (256u << 10)

struct dated_write {
    usec_t time; /* of day */
    uint64_t bytes;
};

static void
dated_write_add(void *sample, const struct store_record *r)
{
    bool counts = !r->tombstone && r->standing != STORE_SPARE;
    struct dated_write w = { store_time_of(r->version),
                             counts ? sizeof(struct item) + r->key.len + r->value.len : 0 };

    (void)!buf_add(sample, &w, sizeof w); /* without memory, the sample is smaller */
}

static int
dated_write_compare(const void *a, const void *b)
{
    const struct dated_write *x = a, *y = b;

    return (x->time < y->time) - (x->time > y->time); /* the newest first */
}

static void
surveys_expire(struct store *s)
{
    atomic_store_explicit(&s->victim_worth, 0, memory_order_relaxed);
    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        evict_survey_expire(s, &s->slab.classes[id]);
    }
}

/* Dates the items up to that version, from a sample of the times and sizes of their writes. */
static void
items_date(struct store_ctx *c, uint64_t version)
{
    struct store *s = c->store;
    struct buf sample = { 0 };
    uint64_t epoch_bytes = s->slab.limit / ITEM_AGE_TURNOVER + 1, bytes = 0;

    (void)store_scan_kinds(c, &(uint64_t){ 0 }, DATED_BUCKETS, STORE_ANY | STORE_NO_VALUES,
                           dated_write_add, &sample);
    struct dated_write *w = (void *)sample.ptr;
    size_t count = sample.len / sizeof *w, taken = 0;

    if (count == 0) {
        return;
    }
    qsort(w, count, sizeof *w, dated_write_compare);
    double step = (double)epoch_bytes * (double)count / (double)(store_key_count(s) + 1);

    for (unsigned age = 0; age < DATED_AGES; age++) {
        while (taken < count && (double)bytes < (age + 1) * step) {
            bytes += w[taken++].bytes;
        }
        s->dated.since[age] = (double)bytes < (age + 1) * step ? 0 : w[taken - 1].time;
    }
    buf_free(&sample);
    /* All later accesses get a later epoch. */
    (void)item_age_advance(&s->age, epoch_bytes, s->slab.limit, c->sec, c->now);
    s->epoch_steps = atomic_load(&s->bulk_steps);
    s->dated.epoch = item_age_epoch(&s->age);
    s->dated.version = version;
    surveys_expire(s);
}

void
store_date_loaded(struct store_ctx *c)
{
    items_date(c, c->store->removed);
    c->store->dated.first_epoch = c->store->dated.epoch;
}

void
store_date_resynced(struct store_ctx *c)
{
    items_date(c, store_last_version(c));
}

uint32_t
evict_rank_age(const struct store *s, const struct item *it, uint32_t seen, uint32_t now)
{
    uint32_t age = item_age_of(&s->age, seen, now), dated = 0;
    uint64_t version = item_load_version(it);

    if (version > s->dated.version) {
        return age;
    }
    uint32_t from = s->dated.epoch, epoch = item_age_epoch(&s->age);

    if (age <= epoch - from) {
        return age;
    }
    usec_t used = touch_latest(version, item_ext(it, item_meta(it)).touches);
    usec_t read = (s->epoch + item_age_second(seen, now)) * USEC_PER_SEC;
    bool is_read = seen_is_fetched(seen);

    /* Only a memory file has reads from before the start. */
    if (is_read && read + USEC_PER_SEC <= s->config.start && store_wall(s, read) > used) {
        used = store_wall(s, read);
    }
    for (uint32_t step = DATED_AGES / 2; step > 0; step /= 2) {
        dated += s->dated.since[dated + step - 1] > used ? step : 0;
    }
    dated = epoch - from + dated < ITEM_AGE_MAX ? epoch - from + dated : ITEM_AGE_MAX;
    /* The stamp of an item that clients have read since the load may tell of a later use. */
    return is_read && age <= epoch - s->dated.first_epoch && age < dated ? age : dated;
}

/* A SHORT item cannot be given the age of a bulk record.  It gains that age while a bulk transfer
 * holds the epoch still; otherwise it would count as new throughout. */
static uint32_t
short_extra_age(const struct store *s, uint32_t seen)
{
    uint32_t steps = atomic_load_explicit(&s->bulk_steps, memory_order_relaxed) -
                     atomic_load_explicit(&s->epoch_steps, memory_order_relaxed);
    uint32_t most = evict_rank_bulk_age(seen);

    return steps / 2 < most ? steps / 2 : most;
}

/* Evicting a stub loses a value and frees next to nothing.  By age alone, the stubs would all go
 * before any value in memory, so they count as many times as they are smaller. */
static __attribute__((noinline)) float
worth_of_stub(const struct store *s, struct evict_rank_item it, uint32_t plain_bytes)
{
    float ratio = fminf((float)plain_bytes / (float)it.bytes, STUB_RATIO_MAX);
    bool by_age = evict_rank_goes_by_age(s);

    if (seen_is_spare(it.seen)) {
        return ratio * WORTH_SPARE / (float)(it.age + 1);
    }
    it.age = it.age < ITEM_AGE_MAX ? it.age : ITEM_AGE_MAX - 1; /* the flash file bounds its life */
    float worth = evict_rank_worth_in(s, by_age, it);

    return by_age && !evict_rank_is_promised(worth) ? ratio * worth : worth;
}

static inline __attribute__((always_inline)) float
worth_of(const struct store *s, const struct item *it, uint32_t meta, uint32_t seen, uint32_t age)
{
    struct evict_rank_item ranked = { meta_value_at(meta) + item_size(it, meta), seen, age };

    if ((meta & ITEM_COMPRESSED) && item_is_stub(&s->slab, it, meta) && !(meta & ITEM_TOMBSTONE)) {
        return worth_of_stub(s, ranked, meta_value_at(meta) + item_plain_size(&s->slab, it, meta));
    }
    if (seen_is_spare(seen)) {
        return WORTH_SPARE / (float)(age + 1);
    }
    if (meta & (ITEM_TEMP | ITEM_TOMBSTONE | ITEM_SHORT)) {
        if (meta & (ITEM_TEMP | ITEM_TOMBSTONE)) {
            return WORTH_TEMPORARY / (float)(age + 1);
        }
        ranked.age += short_extra_age(s, seen);
    }
    return evict_rank_worth_in(s, evict_rank_goes_by_age(s), ranked);
}

struct pooled_item {
    const struct item *it;
    uint32_t meta, age;
};

/* An item in its pool's window counts as often read and not large.  So it outlasts the older items
 * of its pool, and still gives way to other pools in time. */
static float
worth_in_pool_window(const struct store_ctx *c, const struct pool_verdict *v, struct pooled_item p)
{
    const struct store *s = c->store;
    uint32_t mean = atomic_load_explicit(&v->item_bytes, memory_order_relaxed);
    uint32_t bytes = meta_value_at(p.meta) + item_size(p.it, p.meta);

    if (p.age >= ITEM_AGE_MAX) {
        uint32_t second = item_age_second(item_age_seen(&s->age, p.it, p.meta), c->sec);

        return second >= atomic_load(&v->since_second) ? WORTH_POOL_WINDOW : 0;
    }
    if (p.age > item_age_epoch(&s->age) - atomic_load(&v->since)) {
        return 0;
    }
    bytes = bytes < mean || mean == 0 ? bytes : mean;
    return evict_rank_worth_in(s, evict_rank_goes_by_age(s),
                               (struct evict_rank_item){ bytes, SEEN_FREQ_MASK, p.age });
}

static inline float
worth_of_excess(float worth)
{
    if (worth < EXCESS_MIN) {
        worth = worth < EVICT_RANK_LEAST_WORTH ? EXCESS_SPARE : EXCESS_MIN;
    }
    return (worth < EXCESS_MAX ? worth : EXCESS_MAX) * EXCESS_FACTOR;
}

/* Adapts an item's worth to its pool.  reserved: the flag that protects it. */
static __attribute__((noinline)) float
worth_in_pool(const struct store_ctx *c, const struct pools *table, struct pooled_item p,
              float worth, uint32_t reserved)
{
    const struct store *s = c->store;
    uint32_t len = meta_key_len(p.meta);
    uint64_t room[34];

    if ((p.meta & ITEM_TOMBSTONE) || meta_value_at(p.meta) > slab_room(&s->slab, p.it)) {
        return worth;
    }
    struct slice key = slice_of(item_get_bytes(p.it, meta_key_at(p.meta), len, room), len);
    const struct pool_verdict *v = &s->pools->verdict[pools_id_of(table, key)];
    uint32_t flags = atomic_load_explicit(&v->flags, memory_order_relaxed);

    if ((flags & reserved) && !(c->waives & WAIVES_RESERVES)) {
        return EVICT_RANK_RESERVED_WORTH;
    }
    if ((flags & POOL_HAS_WINDOW) && worth >= EVICT_RANK_LEAST_WORTH && worth < 1) {
        float lifted = worth_in_pool_window(c, v, p);

        worth = lifted > worth ? lifted : worth;
    }
    bool is_excess = (flags & POOL_EXCESS_MEMORY) && !(c->waives & WAIVES_MAX);

    return is_excess ? worth_of_excess(worth) : worth;
}

float
evict_rank_worth_of_new(const struct store_ctx *c, const struct store_record *r, uint32_t seen)
{
    const struct store *s = c->store;
    struct evict_rank_item it = { (uint32_t)(sizeof(struct item) + r->key.len + r->value.len), seen,
                                  item_age_of(&s->age, seen, c->sec) };

    return evict_rank_worth_in(s, evict_rank_goes_by_age(s), it);
}

static inline unsigned char
key_initial(const struct item *it, uint32_t meta)
{
    return __atomic_load_n((const unsigned char *)it + meta_key_at(meta), __ATOMIC_RELAXED);
}

static inline __attribute__((always_inline)) uint64_t
rank_of(struct store_ctx *c, const struct item *it, const bool is_moved)
{
    const struct store *s = c->store;
    uint32_t meta = item_meta(it), seen = item_age_seen(&s->age, it, meta), bits;

    if (meta_kind(meta) != ITEM_LINKED || meta_key_at(meta) >= slab_room(&s->slab, it) ||
        ((meta & ITEM_IS_BIG) &&
         atomic_load_explicit(&item_big(it)->refs, memory_order_relaxed) > 1)) {
        return EVICT_RANK_NONE;
    }
    enum store_found found =
        item_judge(s, c->sec, item_load_version(it), item_ext(it, meta).expires, meta);
    if (found == STORE_EXPIRED || found == STORE_FLUSHED) {
        return EVICT_RANK_DEAD;
    }
    if (__builtin_expect(found == STORE_MISS, 0) && !meta_is_deletion(meta)) {
        if (!is_moved && !s->config.evict) {
            return EVICT_RANK_DEAD;
        }
        meta &= ~(uint32_t)ITEM_MARKS; /* most unverified values are current */
    }
    if (!is_moved && !s->config.evict) {
        return EVICT_RANK_NONE;
    }
    uint32_t age = evict_rank_age(s, it, seen, c->sec);
    float worth = worth_of(s, it, meta, seen, age);
    const struct pools *table = pool_limits_table(s);

    if (__builtin_expect(table != NULL, 0) && pool_limits_may_concern(s, key_initial(it, meta))) {
        worth = worth_in_pool(c, table, (struct pooled_item){ it, meta, age }, worth,
                              is_moved && s->config.evict ? POOL_FILLS_FLASH
                              : is_moved                  ? 0
                                                          : POOL_RESERVED_MEMORY);
    }
    memcpy(&bits, &worth, sizeof bits);
    return (uint64_t)bits << 32 | item_age_second(seen, c->sec);
}

uint64_t
evict_rank_of(struct store_ctx *c, const struct item *it)
{
    return rank_of(c, it, false);
}

uint64_t
evict_rank_to_spill(struct store_ctx *c, const struct item *it)
{
    return rank_of(c, it, true);
}

void
evict_rank_set_order(struct store *s, bool by_age)
{
    if (atomic_load_explicit(&s->age_leads, memory_order_relaxed) == by_age) {
        return;
    }
    atomic_store_explicit(&s->age_leads, by_age, memory_order_relaxed);
    surveys_expire(s); /* the worths of the two orders cannot be compared */
}

bool
store_safe_time(const struct store *s, usec_t now, usec_t *ret)
{
    float victim = atomic_load_explicit(&s->victim_worth, memory_order_relaxed);
    float epochs = (float)evict_rank_window(s);

    /* The items of the window alone fill the memory, so the oldest of them go. */
    if (store_is_full(s) && evict_rank_is_promised(victim)) {
        epochs = fminf(epochs, fmaxf(WORTH_WINDOW / victim - 1, 0));
    }
    *ret = (usec_t)(epochs * (float)item_age_epoch_time(&s->age, now));
    return s->config.evict;
}

/* -- the clock --------------------------------------------------------------------------------- */

void
evict_rank_set_limit(struct store *s, size_t bytes)
{
    size_t flush = bytes / ITEM_AGE_TURNOVER / 8;

    flush = TUNED(s, items_max) != 0 ? 0 : flush < FLUSH_BYTES_MAX ? flush : FLUSH_BYTES_MAX;
    atomic_store_explicit(&s->flush_bytes, (uint32_t)flush, memory_order_relaxed);
}

void
evict_rank_flush(struct store_ctx *c)
{
    struct store *s = c->store;
    size_t limit = atomic_load_explicit(&s->slab.limit, memory_order_relaxed);
    /* items_max items are a turnover too. */
    uint64_t most = TUNED(s, items_max), least = most != 0 ? limit / most : 0;

    bool ended =
        item_age_advance(&s->age, c->written > least ? c->written : least, limit, c->sec, c->now);
    c->written = 0;
    if (ended) {
        atomic_store(&s->epoch_steps, atomic_load(&s->bulk_steps));
    }
    /* The compressor and the duel of orders follow the epochs. */
    if (ended || slab_automove_wants_reserve(s)) {
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}

void
evict_rank_note_bulk(struct store_ctx *c, uint32_t bytes)
{
    struct store *s = c->store;
    uint64_t step = atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / ITEM_AGE_TURNOVER;
    uint32_t until = item_age_epoch(&s->age) + evict_rank_window(s) + 1;

    if (atomic_load_explicit(&s->bulk_until, memory_order_relaxed) != until) {
        atomic_store_explicit(&s->bulk_until, until, memory_order_relaxed);
    }
    c->bulk_written += bytes;
    if (c->bulk_written > step / 2) {
        c->bulk_written = 0;
        atomic_fetch_add_explicit(&s->bulk_steps, 1, memory_order_relaxed);
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}
