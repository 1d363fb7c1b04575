#include "store/evict/pool_limits.h"
#include "base/num.h"
#include "store/evict/evict_rank.h"

#include <stdlib.h>

#define BAND_SHARE   50  /* of a limit, between the two changes of a verdict */
#define DRIFT_SHARE  128 /* of a limit, for all threads together */
#define STEP_MAX     (INT64_C(1) << 30)
#define BUSY_REGIONS 2u      /* of the flash file are free, or being emptied */
#define PAGES_SHARE  950000u /* of the memory for items, that reserves may have at most */

#define LOAD(x) atomic_load_explicit(&(x), memory_order_relaxed)

static int64_t
share_of(int64_t bytes, uint32_t share)
{
    return bytes / POOLS_WHOLE * share + bytes % POOLS_WHOLE * share / POOLS_WHOLE;
}

/* All threads read these words. */
static void
word_publish(_Atomic uint32_t *word, uint32_t value)
{
    if (LOAD(*word) != value) {
        atomic_store_explicit(word, value, memory_order_relaxed);
    }
}

/* -- limits in bytes --------------------------------------------------------------------------- */

/* The memory or the flash file. */
struct tier {
    int64_t bytes;
    int64_t whole;    /* what a reserve of 100 % would get */
    int64_t size_max; /* of a reserve that is given as a size */
};

/* Returns this node's part of a size; 0 for a share. */
static int64_t
size_here(const struct pool_book *b, struct pool_size size)
{
    int64_t bytes = size.bytes < INT64_MAX / 4 ? (int64_t)size.bytes : INT64_MAX / 4;

    return bytes > 0 ? share_of(bytes - 1, b->part) + 1 : 0;
}

/* Returns the bound at which the sizes add up to `room`. Only the largest are cut, so that a size
 * which is meant for flash leaves the small ones their memory. */
static int64_t
sizes_bound(const struct pool_book *b, int64_t room)
{
    for (int64_t bound = 0;;) {
        int64_t left = room, larger = 0;

        for (unsigned id = 0; id < b->table->id_count; id++) {
            int64_t size = size_here(b, b->table->pool[id].reserve);

            larger += size > bound;
            left -= size > bound ? 0 : size;
        }
        if (larger == 0 || left / larger <= bound) {
            return bound;
        }
        bound = left / larger;
    }
}

/* usable: the bytes that items can have. */
static struct tier
tier_divide(const struct pool_book *b, int64_t bytes, int64_t usable)
{
    int64_t room = num_min_i64(share_of(bytes, POOLS_RESERVE_MAX), share_of(usable, PAGES_SHARE));
    uint32_t shares = 0;

    for (unsigned id = 0; id < b->table->id_count; id++) {
        shares += b->table->pool[id].reserve.share;
    }
    if (shares > 0 && share_of(bytes, shares) > room) {
        return (struct tier){ bytes, (int64_t)((double)room / shares * POOLS_WHOLE), 0 };
    }
    return (struct tier){ bytes, bytes, sizes_bound(b, room - share_of(bytes, shares)) };
}

static int64_t
tier_reserve(const struct pool_book *b, struct tier t, struct pool_size size)
{
    return share_of(t.whole, size.share) + num_min_i64(size_here(b, size), t.size_max);
}

static void
limits_set_locked(struct store *s)
{
    struct pool_book *b = s->pools;
    const struct live_map_shape *shape = b->map != NULL ? &b->map->shape : NULL;
    int64_t file = shape ? (int64_t)((shape->regions - BUSY_REGIONS) * shape->region_bytes) : 0;
    int64_t limit = (int64_t)LOAD(s->slab.limit);
    int64_t other = (int64_t)(slab_overhead_bytes(&s->slab) + (shape ? spill_reserve_bytes(s) : 0));
    struct tier memory = tier_divide(b, limit, limit - num_min_i64(other, limit));
    struct tier flash = tier_divide(b, file, file);

    for (unsigned id = 0; id < b->table->id_count; id++) {
        const struct pool *p = &b->table->pool[id];
        struct pool_account *a = &b->account[id];
        int64_t asked = size_here(b, p->reserve) + share_of(memory.bytes, p->reserve.share) +
                        share_of(flash.bytes, p->reserve.share);
        int64_t in_memory = tier_reserve(b, memory, p->reserve);
        int64_t on_flash = tier_reserve(b, flash, p->reserve);

        /* Grown reserves may add up to more than the node: they protect only what is stored. */
        a->reserve.memory = share_of(in_memory, b->growth);
        a->reserve.flash = share_of(on_flash, b->growth);
        a->reserve.total = share_of(num_min_i64(asked, in_memory + on_flash), b->growth);
        a->is_cut = in_memory + on_flash < asked;
        a->max.memory =
            share_of(size_here(b, p->max) + share_of(memory.bytes, p->max.share), b->growth);
        a->max.total = a->max.memory + share_of(share_of(flash.bytes, p->max.share), b->growth);
        a->initials = id == POOLS_DEFAULT ? UINT64_MAX : 0;
    }
    for (unsigned i = 0; i < b->table->prefix_count; i++) {
        const struct pool_prefix *p = &b->table->prefix[i];

        b->account[p->pool].initials |= UINT64_C(1) << (unsigned char)p->bytes.ptr[0] % 64;
    }
}

/* -- verdicts ---------------------------------------------------------------------------------- */

struct review {
    enum pool_count_quality quality;
    int64_t slack; /* bytes by which the counts may change before a verdict is wrong */
};

static bool
review_is_above(struct review *r, int64_t used, int64_t limit, bool was_above)
{
    int64_t line = was_above ? limit : limit + limit / BAND_SHARE;

    if (r->quality == POOL_COUNT_ESTIMATE) {
        line = was_above ? limit : limit + limit / 4;
    }
    r->slack = num_min_i64(r->slack, llabs(used - line) / 4 + limit / DRIFT_SHARE);
    return r->quality == POOL_COUNT_UNKNOWN ? was_above : used > line;
}

/* Protection begins a little early, because the counts of other threads may have drifted. */
static bool
review_is_within(struct review *r, int64_t used, int64_t reserve, bool was_within)
{
    return reserve > 0 && !review_is_above(r, used, reserve + reserve / BAND_SHARE, !was_within);
}

static bool
review_exceeds(struct review *r, int64_t used, int64_t max, bool has_exceeded)
{
    return max > 0 && review_is_above(r, used, max - max / BAND_SHARE, has_exceeded);
}

static uint32_t
review_flags(struct review *r, const struct pool_account *a, const struct pool_sum *sum,
             uint32_t was)
{
    int64_t total = sum->memory + sum->flash;
    uint32_t flags = 0;

    if (review_is_within(r, total, a->reserve.total, was & POOL_RESERVED)) {
        flags = POOL_RESERVED;
        if (review_is_within(r, sum->memory, a->reserve.memory, was & POOL_RESERVED_MEMORY)) {
            bool fills = a->reserve.flash > 0 && a->reserve.flash < a->reserve.total &&
                         review_is_above(r, sum->flash, a->reserve.flash, was & POOL_FILLS_FLASH);

            return POOL_RESERVED | POOL_RESERVED_MEMORY | (fills ? POOL_FILLS_FLASH : 0);
        }
    } else if (review_exceeds(r, total, a->max.total, was & POOL_EXCESS)) {
        flags = POOL_EXCESS;
    }
    if (review_exceeds(r, sum->memory, a->max.memory, was & POOL_EXCESS_MEMORY)) {
        flags |= POOL_EXCESS_MEMORY;
    }
    return flags;
}

/* Makes writers look at these classes again before they evict. */
static void
surveys_expire(struct store *s, uint64_t classes)
{
    for (unsigned id = 1; id <= s->slab.table.count; id++) {
        struct slab_class *k = &s->slab.classes[id];

        if (classes & slab_class_bit(k)) {
            evict_survey_expire(s, k);
            atomic_store_explicit(&k->survey.page_price, 0, memory_order_relaxed);
        }
        atomic_store_explicit(&k->survey.compared, false, memory_order_relaxed);
    }
}

static void
summary_publish_locked(struct store *s)
{
    struct pool_book *b = s->pools;
    const struct pools *table = NULL;
    uint64_t classes = 0, initials = 0;

    for (unsigned id = 0; b->table != NULL && id < b->table->id_count; id++) {
        uint32_t flags = LOAD(b->verdict[id].flags);

        table = flags != 0 ? b->table : table;
        initials |= flags != 0 ? b->account[id].initials : 0;
        classes |= flags & POOL_EXCESS_MEMORY ? b->account[id].classes : 0;
    }
    atomic_store_explicit(&b->excess_classes, classes, memory_order_relaxed);
    atomic_store_explicit(&s->ranked_initials, initials, memory_order_relaxed);
    if (pool_limits_table(s) != table) {
        atomic_store_explicit(&s->ranked_pools, table, memory_order_release);
        surveys_expire(s, UINT64_MAX);
    }
}

static void
review_locked(struct store *s, unsigned id)
{
    struct pool_book *b = s->pools;
    struct pool_verdict *v = &b->verdict[id];
    struct pool_sum sum;
    struct review r = { pool_count_sum_locked(s, id, &sum), STEP_MAX };
    uint32_t was = LOAD(v->flags);
    /* With items_max, an item takes at least its part of the memory. */
    uint64_t most = TUNED(s, items_max), item_bytes = most != 0 ? LOAD(s->slab.limit) / most : 0;
    int64_t least = sum.items * (int64_t)item_bytes;

    sum.memory = least > sum.memory ? least : sum.memory;
    uint32_t flags = review_flags(&r, &b->account[id], &sum, was) | (was & POOL_HAS_WINDOW);
    uint64_t step = (uint64_t)r.slack / (b->row_count > 0 ? b->row_count : 1);

    step /= item_bytes / s->slab.table.chunk[1] + 1;
    b->account[id].classes = sum.classes;
    word_publish(&v->step, UINT32_C(1) << (63 - __builtin_clzll(step | 1))); /* changes rarely */
    word_publish(&v->flags, flags);
    if (flags != was) {
        summary_publish_locked(s);
    }
    if ((flags ^ was) & (POOL_RESERVED_MEMORY | POOL_EXCESS_MEMORY)) {
        surveys_expire(s, sum.classes);
    }
}

void
pool_limits_review(struct store *s, unsigned id)
{
    spin_lock(&s->pools->lock);
    review_locked(s, id);
    spin_unlock(&s->pools->lock);
}

void
pool_limits_renew_locked(struct store *s)
{
    const struct pools *table = s->pools->table;

    if (table != NULL) {
        limits_set_locked(s);
        for (unsigned id = 0; id < table->id_count; id++) {
            review_locked(s, id);
        }
    }
    summary_publish_locked(s);
}

void
pool_limits_renew(struct store *s)
{
    spin_lock(&s->pools->lock);
    pool_limits_renew_locked(s);
    spin_unlock(&s->pools->lock);
}

void
pool_limits_forget_locked(struct store *s, unsigned id)
{
    struct pool_account *a = &s->pools->account[id];

    *a = (struct pool_account){ 0 };
    for (unsigned i = 0; i <= POOL_COUNT_MARKS; i++) {
        a->mark[i] = (struct pool_moment){ item_age_epoch(&s->age), LOAD(s->now) };
    }
    /* A reserve holds before the pool is counted. */
    word_publish(&s->pools->verdict[id].flags, POOL_RESERVED | POOL_RESERVED_MEMORY);
}

/* -- windows ----------------------------------------------------------------------------------- */

/* is_shielded: another pool's max keeps this one's memory, as a reserve would. */
static void
window_advance_locked(struct store *s, unsigned id, bool is_shielded)
{
    struct pool_book *b = s->pools;
    struct pool_account *a = &b->account[id];
    struct pool_verdict *v = &b->verdict[id];
    struct pool_sum sum;

    (void)pool_count_sum_locked(s, id, &sum);
    int64_t room = a->reserve.memory == 0 || (is_shielded && sum.memory > a->reserve.memory)
                       ? sum.memory
                       : a->reserve.memory;
    int64_t part = room * TUNED(s, window_percent) / 100 / POOL_COUNT_MARKS + 1;
    int64_t parts = (sum.written - a->marked) / part;

    a->marked += parts * part;
    for (int64_t i = 0; i < parts && i <= POOL_COUNT_MARKS; i++) {
        memmove(a->mark, a->mark + 1, POOL_COUNT_MARKS * sizeof a->mark[0]);
        a->mark[POOL_COUNT_MARKS] = b->ticked;
    }
    uint32_t span = item_age_epoch(&s->age) - a->mark[0].epoch;
    bool has_window =
        sum.items > 0 && (a->reserve.memory > 0 || is_shielded) && span >= evict_rank_window(s);

    if (has_window) {
        word_publish(&v->since, a->mark[0].epoch);
        word_publish(&v->since_second, a->mark[0].second);
        word_publish(&v->item_bytes, (uint32_t)num_min_i64(sum.memory / sum.items + 1, UINT32_MAX));
    }
    word_publish(&v->flags, (LOAD(v->flags) & ~(uint32_t)POOL_HAS_WINDOW) |
                                (has_window ? POOL_HAS_WINDOW : 0));
}

static bool
any_is_near_max_locked(const struct store *s)
{
    const struct pool_book *b = s->pools;
    struct pool_sum sum;

    for (unsigned id = 0; id < b->table->id_count; id++) {
        int64_t max = b->account[id].max.memory;

        if (max > 0 && pool_count_sum_locked(s, id, &sum) != POOL_COUNT_UNKNOWN &&
            sum.memory > max - max / 8) {
            return true;
        }
    }
    return false;
}

void
pool_limits_tick(struct store_ctx *c)
{
    struct store *s = c->store;
    struct pool_book *b = s->pools;

    if (!pool_count_is_on(s)) {
        b->is_near_max = false;
        return;
    }
    spin_lock(&b->lock);
    if (b->table != NULL && b->tick_moment != store_moment(c) &&
        (b->table->has_sizes || pool_limits_table(s) != NULL)) {
        b->is_near_max = any_is_near_max_locked(s);
        for (unsigned id = 0; id < b->table->id_count; id++) {
            window_advance_locked(s, id, b->is_near_max);
        }
        pool_limits_renew_locked(s);
    }
    b->tick_moment = store_moment(c);
    b->ticked = (struct pool_moment){ item_age_epoch(&s->age), c->sec };
    spin_unlock(&b->lock);
}

/* -- interface --------------------------------------------------------------------------------- */

void
store_set_pools_part(struct store *s, uint32_t part, float growth)
{
    spin_lock(&s->pools->lock);
    s->pools->growth = (uint32_t)(growth * POOLS_WHOLE);
    s->pools->part = part;
    pool_limits_renew_locked(s);
    spin_unlock(&s->pools->lock);
}

static enum store_pool_state
state_of(const struct store *s, unsigned id)
{
    uint32_t flags = LOAD(s->pools->verdict[id].flags);

    if (flags & POOL_RESERVED) {
        return STORE_POOL_RESERVED;
    }
    return flags & POOL_EXCESS ? STORE_POOL_EXCESS : STORE_POOL_ORDINARY;
}

enum store_pool_state
store_pool_state(const struct store *s, struct slice key)
{
    const struct pools *table = pool_limits_table(s);

    return table != NULL ? state_of(s, pools_id_of(table, key)) : STORE_POOL_ORDINARY;
}

void
store_pools_on_flash(struct store *s, enum store_pool_state state, struct store_pool_set *ret)
{
    const struct pools *table = pool_limits_table(s);

    ret->count = 0;
    for (unsigned id = 0; table != NULL && id < table->id_count; id++) {
        if (state_of(s, id) == state && store_pool_stats(s, id).flash_bytes > 0) {
            ret->id[ret->count++] = (uint16_t)id;
        }
    }
}
