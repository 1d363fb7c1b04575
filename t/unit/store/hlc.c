#include "engine.h"

#include "base/rng.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#define VERSION_MS(ms) ((uint64_t)(ms) << 20)

/* What a node has under a key, to be merged elsewhere. */
static struct store_record
copy_of(struct engine *e, const char *key)
{
    struct store_record r;
    struct store_txn t;

    engine_begin(e, key, &t);
    t.changed = true;
    cr_assert(store_txn_record(&t, &r));
    store_unlock(&t);
    return r;
}

/* A client wrote through a node with a fast clock. That node died, and its last write with it. The
 * next write of the key, on any thread of the new primary, must win if the lost write turns up
 * after all. */
Test(hlc, new_primary_writes_above_lost_versions)
{
    struct store_config config = engine_config(8 << 20), fast = config;
    struct metrics *row = aligned_alloc(64, sizeof *row);
    struct engine dead, heir, other;

    memset(row, 0, sizeof *row);
    config.clock_ahead_max = 10 * USEC_PER_SEC;
    fast.start += 3 * USEC_PER_SEC;
    engine_init(&dead, &fast);
    engine_init(&heir, &config);
    other = heir;
    other.ctx = store_ctx_new(heir.store, row);
    uint64_t start = engine_set(&heir, "x", "v");
    (void)engine_set(&dead, "k", "seen");
    struct store_record seen = copy_of(&dead, "k");
    cr_assert_eq(store_merge(heir.ctx, &seen), STORE_MERGED);
    engine_pass(&heir, 0.5); /* some thread has a turn now and then */
    engine_pass(&dead, 60);
    uint64_t lost = engine_set(&dead, "k", "lost");

    uint32_t expires = store_expiry(heir.ctx, 100);
    engine_pass(&heir, 61);
    store_turn(other.ctx, heir.now);
    cr_expect(engine_set(&other, "k", "next") > lost);
    cr_expect(engine_set(&heir, "x", "next") > lost);
    cr_expect_eq(store_expiry(heir.ctx, 100), expires + 61, "what expires keeps to the own clock");
    for (int i = 0; i < 1000; i++) {
        engine_pass(&heir, 100);
        (void)store_tick(heir.ctx, 1);
    }
    uint64_t own = start + VERSION_MS((heir.now - config.start) / USEC_PER_MSEC);
    cr_expect(engine_set(&heir, "x", "v") < own + VERSION_MS(2000),
              "the lead of a dead node's clock wears off");
    store_ctx_free(other.ctx);
    engine_fini(&heir);
    engine_fini(&dead);
    free(row);
}

/* The two sides of a split exchange no versions, and one of them has counted further. */
Test(hlc, later_write_of_another_node_wins_within_a_millisecond)
{
    struct store_config config = engine_config(8 << 20);
    struct engine busy, idle;
    uint64_t earlier = 0;

    engine_init(&busy, &config);
    engine_init(&idle, &config);
    for (int i = 0; i < 100; i++) {
        earlier = engine_set(&busy, "k", "earlier");
    }
    store_turn(idle.ctx, idle.now + 100);
    uint64_t later = engine_set(&idle, "k", "later");

    cr_expect(later > earlier);
    store_advance_versions(busy.ctx, busy.now + 200); /* its iteration goes on */
    cr_expect(engine_set(&busy, "k", "last") > later);
    engine_fini(&busy);
    engine_fini(&idle);
}

/* Two nodes with the same time write to each other for an hour, with slow loop iterations and
 * slightly drifting clocks. If each took the other's versions for a clock lead, all other nodes
 * would soon refuse both. */
Test(hlc, nodes_do_not_inflate_each_others_clocks)
{
    const struct store_config config = engine_config(8 << 20);
    struct engine e[2];
    usec_t now = config.start;
    struct rng rng;

    rng_init(&rng, 1);
    engine_init(&e[0], &config);
    engine_init(&e[1], &config);
    uint64_t first = engine_set(&e[0], "k", "v"), last = first;
    for (int i = 0; i < 36000; i++) {
        struct engine *from = &e[i % 2], *to = &e[1 - i % 2];
        now += 100 * USEC_PER_MSEC; /* the other's turn goes on meanwhile */
        store_turn(from->ctx, now + (usec_t)rng_below(&rng, 12) * USEC_PER_MSEC);
        last = engine_set(from, "k", "v");
        struct store_record r = copy_of(from, "k");
        cr_assert_eq(store_merge(to->ctx, &r), STORE_MERGED);
        store_turn(to->ctx, now + (usec_t)rng_below(&rng, 12) * USEC_PER_MSEC);
    }
    uint64_t passed = VERSION_MS((now - config.start) / USEC_PER_MSEC);
    cr_expect(last - first < passed + VERSION_MS(100), "%llu ms ahead",
              (unsigned long long)((last - first - passed) >> 20));
    engine_fini(&e[0]);
    engine_fini(&e[1]);
}

/* One node with a wrong date must not take the others along. */
Test(hlc, a_record_from_the_far_future_is_refused_and_moves_no_clock)
{
    static const struct {
        usec_t max;
        int64_t ahead_ms;
        enum store_merged merged;
        const char *why;
    } row[] = {
        { 10 * USEC_PER_SEC, 9900, STORE_MERGED, "within the limit" },
        { 10 * USEC_PER_SEC, 10100, STORE_FUTURE, "beyond it" },
        { 10 * USEC_PER_SEC, INT64_C(1000) * 86400 * 365, STORE_FUTURE, "a year" },
        { 0, 3600 * 1000, STORE_MERGED, "no limit" },
        { 0, INT64_C(1) << 43, STORE_FUTURE, "there is no such time" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct store_config config = engine_config(8 << 20);
        struct engine e;
        config.clock_ahead_max = row[i].max;
        engine_init(&e, &config);
        uint64_t v = engine_set(&e, "k", "mine"), ahead = VERSION_MS(row[i].ahead_ms);
        bool taken = row[i].merged == STORE_MERGED;
        struct store_record r = { .key = SLICE("k"), .value = SLICE("far"), .version = v + ahead };
        cr_expect_eq(store_merge(e.ctx, &r), row[i].merged, "%s", row[i].why);
        cr_expect(engine_holds(&e, "k", taken ? "far" : "mine"), "%s", row[i].why);
        cr_expect_eq(engine_metric(&e, M_VERSIONS_REFUSED), !taken, "%s", row[i].why);
        engine_pass(&e, 1);
        uint64_t next = engine_set(&e, "other", "v");
        cr_expect_eq(next > v + ahead, taken, "%s", row[i].why);
        cr_expect(next < v + VERSION_MS(1000) + (taken ? ahead : 0) + VERSION_MS(2), "%s",
                  row[i].why);
        engine_fini(&e);
    }
}

/* flush_all on one node is flush_all on every node: one floor, whatever their clocks say. */
Test(hlc, a_flush_has_one_floor_on_all_nodes)
{
    struct store_config config = engine_config(8 << 20), fast = config;
    struct store_hit hit;
    struct engine a, b;

    fast.start += 3 * USEC_PER_SEC;
    engine_init(&a, &config);
    engine_init(&b, &fast);
    (void)engine_set(&b, "k", "v");
    struct store_record before = copy_of(&b, "k"), late = before;
    cr_assert_eq(store_merge(a.ctx, &before), STORE_MERGED);
    uint64_t stamp = store_flush_stamp(a.ctx, 0);
    cr_expect(stamp > late.version, "above what was seen, not only what was given");
    store_flush_below(b.ctx, 0, stamp);
    cr_expect_eq(engine_look(&a, "k", &hit), STORE_HIT, "a stamp alone does nothing");
    store_flush_below(a.ctx, 0, stamp);
    cr_expect_eq(engine_look(&a, "k", &hit), STORE_FLUSHED);
    cr_expect_eq(engine_look(&b, "k", &hit), STORE_FLUSHED);
    cr_expect(engine_set(&a, "k", "a") > stamp && engine_set(&b, "k", "b") > stamp);
    cr_expect_eq(store_merge(a.ctx, &late), STORE_OLDER);
    late.key = SLICE("other");
    late.value = SLICE("v");
    cr_expect_eq(store_merge(a.ctx, &late), STORE_REFUSED, "it was flushed on its way");
    engine_fini(&a);
    engine_fini(&b);
}

/* Tells a store what another one says of its flushes. */
static void
tell_flushes(struct engine *from, struct engine *to)
{
    uint64_t floor, version;
    uint32_t at;

    store_flush_state(from->store, &floor, &at, &version);
    store_flush_below(to->ctx, 0, floor);
    if (at != 0) {
        store_flush_below(
            to->ctx, (uint32_t)(at + store_epoch(from->store) - store_epoch(to->store)), version);
    }
}

/* A joining node learns of the flush from every node, some of which may be behind. */
Test(hlc, a_node_that_joins_flushes_when_the_others_do)
{
    struct store_config config = engine_config(8 << 20), late = config;
    struct engine old, behind, new;
    struct store_hit hit;

    late.start += 100 * USEC_PER_SEC;
    engine_init(&old, &config);
    engine_init(&behind, &config);
    (void)engine_set(&old, "flushed", "v");
    struct store_record flushed = copy_of(&old, "flushed");
    store_flush(old.ctx, 0);
    tell_flushes(&old, &behind);
    engine_pass(&old, 100);
    store_flush(old.ctx, store_seconds(old.ctx) + 5);

    engine_init(&new, &late);
    tell_flushes(&old, &new);
    tell_flushes(&behind, &new);
    cr_expect_eq(store_merge(new.ctx, &flushed), STORE_REFUSED);
    engine_pass(&new, 4);
    (void)engine_set(&new, "k", "v");
    cr_expect_eq(engine_look(&new, "k", &hit), STORE_HIT);
    engine_pass(&new, 1);
    cr_expect_eq(engine_look(&new, "k", &hit), STORE_FLUSHED, "old news undid the flush to come");
    (void)engine_set(&new, "k", "w");
    cr_expect_eq(engine_look(&new, "k", &hit), STORE_HIT);
    engine_fini(&old);
    engine_fini(&behind);
    engine_fini(&new);
}

/* A flush by a node with a wrong date empties the others; they can go on writing to each other. */
Test(hlc, a_flush_from_the_far_future_moves_no_clock_further_than_is_allowed)
{
    struct store_config config = engine_config(8 << 20);
    struct store_hit hit;
    struct engine a, b;

    config.clock_ahead_max = 10 * USEC_PER_SEC;
    engine_init(&a, &config);
    engine_init(&b, &config);
    uint64_t v = engine_set(&a, "k", "v");
    store_flush_below(a.ctx, 0, v + VERSION_MS(86400 * 1000));
    cr_expect_eq(engine_look(&a, "k", &hit), STORE_FLUSHED);
    (void)engine_set(&a, "k", "w");
    engine_pass(&b, 1);
    struct store_record r = copy_of(&a, "k");
    cr_expect_eq(store_merge(b.ctx, &r), STORE_MERGED);
    engine_fini(&a);
    engine_fini(&b);
}

/* A node of a cluster starts again with its clock an hour back.  What it had is not refused, and
 * what it writes is newer; when the clock is right again, nothing is left of it. */
Test(hlc, restarted_node_trusts_its_own_versions)
{
    struct store_config config = engine_config(8 << 20);
    struct engine e;

    config.clock_ahead_max = 10 * USEC_PER_SEC;
    engine_init(&e, &config);
    uint64_t now = engine_set(&e, "x", "v"), before = now + VERSION_MS(3600 * 1000);
    struct store_record own = { .key = SLICE("k"), .value = SLICE("own"), .version = before };
    struct store_record other = { .key = SLICE("o"), .value = SLICE("v"),
                                  .version = before + VERSION_MS(5000) };
    struct store_record far = { .key = SLICE("f"), .value = SLICE("v"),
                                .version = before + VERSION_MS(11000) };

    store_resume(e.ctx, before);
    cr_expect_eq(store_merge(e.ctx, &own), STORE_MERGED);
    cr_expect_eq(store_merge(e.ctx, &other), STORE_MERGED, "nodes with correct clocks");
    cr_expect_eq(store_merge(e.ctx, &far), STORE_FUTURE);
    cr_expect(engine_set(&e, "k", "new") > before);
    cr_expect(engine_set(&e, "never there", "v") > before);
    store_flush_below(e.ctx, 0, before + 1);
    cr_expect(!engine_holds(&e, "x", "v"), "a flush of that time");
    engine_pass(&e, 1);
    engine_pass(&e, 3700);
    cr_expect(engine_set(&e, "k", "later") < now + VERSION_MS(3702 * 1000), "it follows no clock");
    engine_fini(&e);
}

Test(hlc, versions_rise_after_a_step_back_and_return_to_the_time_of_day)
{
    struct store_config config = engine_config(8 << 20);
    struct engine e;

    engine_init(&e, &config);
    uint64_t last = store_version_at(e.store, e.now);
    cr_expect_eq(store_set_step(e.store, -60 * USEC_PER_SEC, e.now), -60 * USEC_PER_SEC);
    for (int i = 0; i < 121; i++) {
        engine_pass(&e, 1);
        cr_assert(store_version_at(e.store, e.now) >= last + VERSION_MS(499));
        last = store_version_at(e.store, e.now);
    }
    cr_expect_eq(store_lead(e.store, e.now), 0);
    cr_expect_eq(store_time_of(engine_set(&e, "k", "v")) / USEC_PER_SEC, e.now / USEC_PER_SEC - 60);
    engine_fini(&e);
}

Test(hlc, delayed_flush_covers_writes_after_versions_jumped)
{
    for (int by_step = 0; by_step <= 1; by_step++) {
        struct store_config config = engine_config(8 << 20);
        uint64_t floor, later;
        uint32_t at;
        struct engine e;

        engine_init(&e, &config);
        store_flush(e.ctx, store_seconds(e.ctx) + 10);
        uint64_t past = store_version_at(e.store, e.now - 1);
        if (by_step) {
            (void)store_set_step(e.store, 60 * USEC_PER_SEC, e.now);
        } else {
            store_accept(e.store, store_version_at(e.store, e.now) + VERSION_MS(60000), e.now);
        }
        cr_expect_eq(store_version_at(e.store, e.now - 1), past, "the past does not jump");
        engine_pass(&e, 5);
        uint64_t version = engine_set(&e, "k", "v");
        store_flush_state(e.store, &floor, &at, &later);
        cr_expect_eq(floor, 0, "the delay is not cut short");
        engine_pass(&e, 6);
        store_flush_state(e.store, &floor, &at, &later);
        cr_expect(floor >= version);
        engine_fini(&e);
    }
}
