/*
 * hlc.c - keeps the hybrid logical clock for versions, the expiry clock and the flush_all floor.
 *
 * Seconds count steady time. Versions follow the time of day, but never go back. After a backward
 * step they have a lead, and advance at half speed until it is used up.
 */
#include "base/num.h"
#include "store/store_impl.h"

#include <assert.h>

#define VERSION_EPOCH_MS INT64_C(1704067200000) /* 2024-01-01T00:00:00Z */
#define VERSION_MS       (UINT64_C(1) << VERSION_MS_SHIFT)
#define VERSION_LOW_MASK (VERSION_MS - 1) /* counter and tag */
#define VERSION_TAG_MASK UINT64_C(0xff)
#define VERSION_USEC     (UINT64_C(4) << 8)  /* steps of the counter */
#define VERSION_MAX      (UINT64_C(1) << 62) /* in 2163; prevents overflow without a limit */
#define LEAD_MAX         (VERSION_MAX / 4 * 3) /* in 2128: a lead leaves room to advance */
/* Greatest clock difference between threads: a long loop iteration takes 256 ms. */
#define TURN_MAX         (256 * VERSION_MS)
/* Smaller leads of other nodes are ignored, or the nodes would push each other ahead forever. */
#define AHEAD_SLACK      (16 * VERSION_MS)
/* A lead shrinks by 1 ms per interval, so that a wrong clock is not followed forever. A node
 * that is still ahead restores it with its next record. */
#define CALM_SECONDS     60

static uint64_t
version_of_ms(int64_t unix_ms)
{
    return unix_ms <= VERSION_EPOCH_MS ? 0
                                       : (uint64_t)(unix_ms - VERSION_EPOCH_MS) << VERSION_MS_SHIFT;
}

/* Returns the greatest acceptable version at a time of day. */
static uint64_t
version_max(const struct store *s, int64_t unix_ms)
{
    usec_t max = s->config.clock_ahead_max;

    return max == 0 ? VERSION_MAX : version_of_ms(unix_ms + max / USEC_PER_MSEC + 1) - 1;
}

usec_t
store_wall(const struct store *s, usec_t time)
{
    return time + atomic_load_explicit(&s->step, memory_order_acquire);
}

/* The least time in the versions at a steady time.  Read it after step and ahead. */
static usec_t
lead_time(const struct store *s, usec_t time)
{
    return (time + atomic_load_explicit(&s->lead_end, memory_order_relaxed)) / 2;
}

/* Returns the greatest acceptable version at a steady time, given a lead or an earlier run. */
static uint64_t
version_believed(const struct store *s, usec_t time)
{
    usec_t wall = store_wall(s, time), lead = lead_time(s, time);
    uint64_t max = version_max(s, (wall > lead ? wall : lead) / USEC_PER_MSEC);
    uint64_t resumed = atomic_load_explicit(&s->resumed, memory_order_relaxed);

    return max > resumed ? max : resumed;
}

static inline uint64_t
version_at(const struct store *s, usec_t time)
{
    usec_t wall = store_wall(s, time);
    uint64_t version = version_of_ms(wall / USEC_PER_MSEC) +
                       atomic_load_explicit(&s->ahead, memory_order_acquire);
    usec_t lead = lead_time(s, time);

    return lead > wall ? num_max_u64(version, version_of_ms(lead / USEC_PER_MSEC)) : version;
}

uint64_t
store_version_at(const struct store *s, usec_t time)
{
    if (time < atomic_load(&s->jumped_at)) {
        return version_of_ms((time + atomic_load(&s->step_least)) / USEC_PER_MSEC);
    }
    return version_at(s, time);
}

usec_t
store_start_time(const struct store *s)
{
    return s->config.start;
}

/* Keeps versions above this one from now on. */
static void
lead_raise_locked(struct store *s, uint64_t version, usec_t now)
{
    usec_t end = 2 * (store_time_of(version) + USEC_PER_MSEC) - now;

    if (end > atomic_load(&s->lead_end)) {
        atomic_store(&s->lead_end, end);
    }
}

/* Versions have jumped: a delayed flush must still cover all that is written before it. */
static void
flush_restamp_locked(struct store *s)
{
    uint32_t at = atomic_load(&s->flush_at);
    uint64_t version = version_at(s, (s->epoch + at) * USEC_PER_SEC);

    if (at != 0 && version != 0) {
        store_raise(&s->flush_version, version - 1);
        stub_save_flush_locked(s);
    }
}

usec_t
store_set_step(struct store *s, usec_t step, usec_t now)
{
    if (step == atomic_load(&s->step)) {
        return 0;
    }
    spin_lock(&s->flush_lock);
    if (step < atomic_load(&s->step_least)) {
        atomic_store(&s->step_least, step);
    }
    atomic_store(&s->jumped_at, now);
    lead_raise_locked(s, version_at(s, now), now);
    atomic_store(&s->ahead, 0); /* it was measured against the old time of day */
    atomic_store(&s->step_seconds, clock_round(step));
    usec_t change = step - atomic_exchange(&s->step, step);
    flush_restamp_locked(s);
    spin_unlock(&s->flush_lock);
    return change;
}

void
store_accept(struct store *s, uint64_t version, usec_t now)
{
    if (version > LEAD_MAX ||
        (version <= version_at(s, now) + AHEAD_SLACK && version <= version_believed(s, now))) {
        return;
    }
    spin_lock(&s->flush_lock);
    if (version > version_at(s, now) + TURN_MAX) {
        atomic_store(&s->jumped_at, now);
    }
    lead_raise_locked(s, version, now);
    flush_restamp_locked(s);
    spin_unlock(&s->flush_lock);
}

uint64_t
store_lead(const struct store *s, usec_t now)
{
    usec_t wall = store_wall(s, now), lead = lead_time(s, now);

    return lead > wall ? version_of_ms(lead / USEC_PER_MSEC) : 0;
}

/* Returns the first version of a loop iteration. Its counter starts at the microsecond, which
 * orders the writes of two nodes within a millisecond. */
static inline uint64_t
version_now(const struct store *s, usec_t now)
{
    usec_t wall = store_wall(s, now);
    uint64_t ahead = atomic_load_explicit(&s->ahead, memory_order_acquire);

    if (__builtin_expect(lead_time(s, now) > wall || wall < 0, 0)) {
        return version_at(s, now) | s->config.node_tag;
    }
    uint64_t ms = (uint64_t)wall / USEC_PER_MSEC, usec = (uint64_t)wall - ms * USEC_PER_MSEC;

    return (version_of_ms((int64_t)ms) + ahead + usec * VERSION_USEC) | s->config.node_tag;
}

/* Makes versions run as far ahead as received ones. Runs at the next store_turn() of any thread:
 * the receiving iteration's time may predate the record, so every clock would seem ahead. */
static void
clock_follow(struct store_ctx *c, uint64_t seen)
{
    struct store *s = c->store;
    int64_t ms = store_wall(s, c->now) / USEC_PER_MSEC;

    if (store_lead(s, c->now) != 0) {
        store_accept(s, seen, c->now);
    } else if (seen <= version_max(s, ms) && seen > version_of_ms(ms)) {
        store_raise(&s->ahead, (seen - version_of_ms(ms)) & ~VERSION_LOW_MASK);
    } else {
        return;
    }
    store_raise(&s->removed, seen); /* for threads in the middle of an iteration */
    c->wall = version_now(s, c->now);
}

bool
store_is_ahead(const struct store *s, uint64_t version, usec_t now)
{
    return version > version_at(s, now) + AHEAD_SLACK &&
           version <= version_max(s, store_wall(s, now) / USEC_PER_MSEC);
}

void
store_follow(struct store *s, uint64_t version, usec_t now)
{
    if (!store_is_ahead(s, version, now)) {
        return;
    }
    if (store_lead(s, now) != 0) {
        store_accept(s, version, now);
    } else {
        uint64_t own = version_of_ms(store_wall(s, now) / USEC_PER_MSEC);

        store_raise(&s->ahead, (version - own) & ~VERSION_LOW_MASK);
    }
}

/* Each node rounds the delay of a flush to its own second, but all take the highest version. So the
 * flush waits up to a second for the clock to reach that version. Otherwise its floor would push
 * the versions of all nodes ahead for hours. */
static bool
flush_is_due(const struct store_ctx *c, uint32_t at)
{
    const struct store *s = c->store;

    if (c->sec != at) {
        return c->sec > at;
    }
    uint64_t version = atomic_load(&s->flush_version);
    /* Waiting does not help after a backward step, or for a version that no clock follows. */
    bool is_clock_wrong = store_lead(s, c->now) != 0 ||
                          version > version_max(s, store_wall(s, c->now) / USEC_PER_MSEC);

    return version <= c->wall + AHEAD_SLACK || is_clock_wrong;
}

/* Applies the delayed flush of that second, unless another has replaced it. */
static void
flush_apply(struct store *s, uint32_t at)
{
    spin_lock(&s->flush_lock);
    if (at == atomic_load_explicit(&s->flush_at, memory_order_relaxed)) {
        store_raise(&s->floor, atomic_load_explicit(&s->flush_version, memory_order_relaxed));
        prefix_rules_publish_locked(s);
        atomic_store_explicit(&s->flush_at, 0, memory_order_release);
        stub_save_flush_locked(s);
    }
    spin_unlock(&s->flush_lock);
}

void
store_due_flush(struct store_ctx *c)
{
    uint32_t at = atomic_load(&c->store->flush_at);

    if (at != 0 && flush_is_due(c, at)) {
        flush_apply(c->store, at);
    }
}

void
store_turn(struct store_ctx *c, usec_t now)
{
    struct store *s = c->store;
    int64_t sec = now / USEC_PER_SEC - s->epoch;
    /* A new context has the time of the store's start, by which any other clock seems ahead. */
    bool is_new = c->sec == 0;

    c->now = now;
    c->sec = sec < STORE_CLOCK_START ? STORE_CLOCK_START : (uint32_t)sec;
    if (c->sec != atomic_load_explicit(&s->now, memory_order_relaxed)) {
        item_age_turn(&s->age, c->sec);
        atomic_store_explicit(&s->now, c->sec, memory_order_relaxed);
    }
    c->wall = version_now(s, now);
    uint64_t seen = atomic_load_explicit(&s->seen, memory_order_relaxed);
    if (seen > c->wall + AHEAD_SLACK && !is_new) {
        clock_follow(c, seen);
    }
    if (atomic_load_explicit(&s->watched, memory_order_relaxed) != 0) {
        event_turn(c);
    }
    if (atomic_load_explicit(&s->flush_at, memory_order_relaxed) != 0) {
        store_due_flush(c);
    }
    uint64_t due = atomic_load_explicit(&s->prefixes.scopes.due, memory_order_relaxed);
    if (due != 0 && due < c->wall) {
        prefix_scopes_apply_due(s, c->wall);
    }
}

void
store_advance_versions(struct store_ctx *c, usec_t now)
{
    c->wall = num_max_u64(c->wall, version_now(c->store, now));
}

uint32_t
store_seconds(const struct store_ctx *c)
{
    return c->sec;
}

int64_t
store_epoch(const struct store *s)
{
    return s->epoch + atomic_load_explicit(&s->step_seconds, memory_order_relaxed);
}

uint32_t
store_expiry(const struct store_ctx *c, int64_t exptime)
{
    if (exptime == 0) {
        return 0;
    }
    int64_t at = exptime <= EXPTIME_REL_MAX ? exptime + c->sec : exptime - store_epoch(c->store);
    if (exptime < 0 || at <= STORE_CLOCK_START) {
        return 1;
    }
    return at > UINT32_MAX ? UINT32_MAX : (uint32_t)at;
}

/* Returns the next counter value, with this node's tag. */
static inline uint64_t
version_after(const struct store *s, uint64_t version)
{
    return (version | VERSION_TAG_MASK) + 1 + s->config.node_tag;
}

uint64_t
store_next_version(struct store_ctx *c, uint64_t above)
{
    uint64_t last = atomic_load_explicit(&c->clock, memory_order_relaxed);
    uint64_t floor = atomic_load_explicit(&c->store->floor, memory_order_relaxed);
    uint64_t gone = atomic_load_explicit(&c->store->removed, memory_order_relaxed);

    last = num_max_u64(num_max_u64(last, above), num_max_u64(floor, gone));
    uint64_t v = num_max_u64(c->wall, version_after(c->store, last));
    assert(v > above && v >> 63 == 0);
    atomic_store_explicit(&c->clock, v, memory_order_relaxed);
    return v;
}

/* Applies the delayed flushes below a new version, which can be ahead of the loop iteration. */
static void
delayed_flushes_pass(struct store *s, uint64_t version)
{
    uint32_t at = atomic_load(&s->flush_at);
    uint64_t due = atomic_load(&s->prefixes.scopes.due);

    if (at != 0 && atomic_load(&s->flush_version) < version) {
        flush_apply(s, at);
    }
    if (due != 0 && due < version) {
        prefix_scopes_apply_due(s, version);
    }
}

uint64_t
store_derived_version(struct store_txn *t)
{
    struct store *s = t->ctx->store;
    uint64_t old = item_load_version(t->old), version = store_next_version(t->ctx, old);

    delayed_flushes_pass(s, version);
    /* Either a flush sees this version when it takes its stamp, or this thread sees the flush. */
    atomic_thread_fence(memory_order_seq_cst);
    spin_wait(&s->stamp_lock);
    if (!item_may_be_flushed(s, old) || !store_has_flushed(s, t->key, old)) {
        return version;
    }
    /* The write counts as made just before the flush. */
    return store_has_flushed(s, t->key, version_after(s, old)) ? version_after(s, old) : old;
}

void
store_observe_version(struct store_ctx *c, uint64_t version)
{
    if (version > c->wall + AHEAD_SLACK) {
        if (store_is_future(c, version)) {
            return;
        }
        store_raise(&c->store->seen, version);
    }
    if (version > atomic_load_explicit(&c->clock, memory_order_relaxed)) {
        atomic_store_explicit(&c->clock, version, memory_order_relaxed);
    }
}

void
store_resume(struct store_ctx *c, uint64_t version)
{
    struct store *s = c->store;
    uint64_t lead = (uint64_t)s->config.clock_ahead_max / USEC_PER_MSEC * VERSION_MS;

    version = version < VERSION_MAX ? version : VERSION_MAX;
    store_raise(&s->resumed, version + lead);
    store_raise(&s->removed, version); /* not `ahead`, which would outlast the wrong clock */
}

void
store_calm_clock(struct store_ctx *c)
{
    struct store *s = c->store;
    uint64_t ahead = atomic_load_explicit(&s->ahead, memory_order_relaxed);

    if (c->sec - s->tick_calm < CALM_SECONDS) {
        return;
    }
    s->tick_calm = c->sec;
    if (ahead > 0) { /* a concurrent increase wins */
        (void)atomic_compare_exchange_strong_explicit(&s->ahead, &ahead, ahead - VERSION_MS,
                                                      memory_order_relaxed, memory_order_relaxed);
    }
}

uint64_t
store_version_limit(const struct store_ctx *c)
{
    return version_believed(c->store, c->now);
}

bool
store_is_future(const struct store_ctx *c, uint64_t version)
{
    return version > store_version_limit(c);
}

/* Remembers a recent version of a removed key. Otherwise a thread with an older time could
 * recreate the key with the same or a lower version, and an old cas would match. */
void
store_note_removed(struct store_ctx *c, uint64_t version)
{
    if (version + TURN_MAX >= c->wall) {
        store_raise(&c->store->removed, version);
    }
}

usec_t
store_time_of(uint64_t version)
{
    return ((int64_t)(version >> VERSION_MS_SHIFT) + VERSION_EPOCH_MS) * USEC_PER_MSEC;
}

uint64_t
store_version_of_time(usec_t time_of_day)
{
    uint64_t version = version_of_ms(time_of_day / USEC_PER_MSEC);

    return time_of_day < store_time_of(VERSION_MAX) ? version : VERSION_MAX;
}

uint64_t
store_settled_version(const struct store_ctx *c)
{
    return c->wall > TURN_MAX ? c->wall - TURN_MAX : 0;
}

uint64_t
store_absence_version(const struct store_ctx *c)
{
    return num_max_u64(store_settled_version(c), atomic_load(&c->store->removed));
}

uint64_t
store_highest_version(struct store *s)
{
    uint64_t v = atomic_load_explicit(&s->removed, memory_order_relaxed);

    spin_lock(&s->ctx_lock);
    for (unsigned i = 0; i < STORE_CTX_MAX; i++) {
        if (s->ctxs[i] != NULL) {
            v = num_max_u64(v, atomic_load_explicit(&s->ctxs[i]->clock, memory_order_relaxed));
        }
    }
    spin_unlock(&s->ctx_lock);
    return v;
}

uint64_t
store_last_version(struct store_ctx *c)
{
    return num_max_u64(c->wall, store_highest_version(c->store));
}

uint64_t
store_flush_stamp(struct store_ctx *c, uint32_t at)
{
    const struct store *s = c->store;

    if (at <= c->sec) {
        return store_next_version(c, store_last_version(c));
    }
    return version_at(s, (s->epoch + at) * USEC_PER_SEC) - 1;
}

void
store_flush_below(struct store_ctx *c, uint32_t at, uint64_t version)
{
    struct store *s = c->store;
    bool now = at <= c->sec;
    /* Else one wrong clock would make all nodes write versions that they refuse from each other. */
    uint64_t max = version_believed(s, now ? c->now : (s->epoch + at) * USEC_PER_SEC);

    version = version < max ? version : max;
    spin_lock(&s->flush_lock);
    if (version > atomic_load_explicit(&s->floor, memory_order_relaxed)) {
        atomic_store_explicit(&s->flush_version, version, memory_order_relaxed);
        atomic_store_explicit(&s->flush_at, now ? 0 : at, memory_order_release);
        if (now) {
            atomic_store_explicit(&s->floor, version, memory_order_relaxed);
            prefix_rules_publish_locked(s);
        }
        stub_save_flush_locked(s);
    }
    spin_unlock(&s->flush_lock);
}

void
store_flush_begin(struct store *s)
{
    spin_lock(&s->stamp_lock);
    atomic_thread_fence(memory_order_seq_cst); /* pairs with store_derived_version() */
}

void
store_flush_end(struct store *s)
{
    spin_unlock(&s->stamp_lock);
}

void
store_flush(struct store_ctx *c, uint32_t at)
{
    store_flush_begin(c->store);
    store_flush_below(c, at, store_flush_stamp(c, at));
    store_flush_end(c->store);
}

usec_t
store_flush_due(const struct store_ctx *c)
{
    uint32_t second = atomic_load(&c->store->flush_at);
    uint64_t version = atomic_load(&c->store->prefixes.scopes.due);
    usec_t of_all = second != 0 ? (c->store->epoch + second) * USEC_PER_SEC : INT64_MAX;

    if (version == 0) {
        return of_all;
    }
    usec_t of_scope = c->now + store_time_of(version) - store_time_of(c->wall) - USEC_PER_MSEC;

    return of_scope < of_all ? of_scope : of_all;
}

void
store_flush_state(struct store *s, uint64_t *ret_floor, uint32_t *ret_at, uint64_t *ret_version)
{
    spin_lock(&s->flush_lock);
    *ret_floor = atomic_load_explicit(&s->floor, memory_order_relaxed);
    *ret_at = atomic_load_explicit(&s->flush_at, memory_order_relaxed);
    *ret_version = atomic_load_explicit(&s->flush_version, memory_order_relaxed);
    spin_unlock(&s->flush_lock);
}

uint64_t
store_flush_floor(struct store *s)
{
    uint64_t floor, version;
    uint32_t at;

    store_flush_state(s, &floor, &at, &version);
    return floor;
}
