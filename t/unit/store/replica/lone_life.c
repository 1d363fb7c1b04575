/*
 * lone_life.c - what a store has done on its own must not remove the older records of a cluster.
 */
#include "dropping.h"
#include "engine.h"

#include "store/store_replication.h"

static struct engine e;
static uint64_t old; /* version of the cluster's records */

static void
setup(void)
{
    struct store_config config = engine_config(16 << 20);

    config.tombstone_life = 1000;
    engine_init(&e, &config);
    old = store_version_at(e.store, e.now);
    engine_pass(&e, 5);
}

static void
teardown(void)
{
    engine_fini(&e);
}

TestSuite(lone_life, .init = setup, .fini = teardown);

static void
join(bool was_member)
{
    store_end_lone_life(e.store, was_member, e.now);
    while (store_step_lone_life(e.ctx, false, 16)) {
    }
    (void)store_mark_unverified(e.ctx, SLICE("key"), store_hash(SLICE("key")), UINT64_MAX);
    store_note_lone_marked(e.store);
}

static bool
takes_old_record(void)
{
    struct store_record r = { .key = SLICE("key"), .value = SLICE("cluster"), .version = old };

    (void)store_merge(e.ctx, &r);
    return engine_holds(&e, "key", "cluster");
}

static unsigned
notes_count(void)
{
    static struct store_removals some;
    unsigned count = 0;

    for (uint64_t cursor = 0; store_read_removals(e.store, &cursor, &some);) {
        count += some.count;
    }
    return count;
}

static void
flush(void)
{
    store_flush(e.ctx, 0);
}

static void
flush_later(void)
{
    store_flush(e.ctx, store_seconds(e.ctx) + 10);
}

static void
delete_prefix(void)
{
    struct removal_note note = store_prefix_note(SLICE("k"), store_flush_stamp(e.ctx, 0));

    cr_assert(store_delete_prefix(e.ctx, &note));
}

static void
delete_key(void)
{
    struct store_txn t;

    engine_begin(&e, "key", &t);
    store_remove(&t);
    store_unlock(&t);
}

static void
evict(void)
{
    dropping_end(e.ctx, SLICE("key"), store_last_version(e.ctx));
}

static void
keep(void)
{
}

Test(lone_life, cluster_record_outlasts_whatever_the_store_did_to_its_key)
{
    static void (*const acts[])(
        void) = { flush, flush_later, delete_prefix, delete_key, evict, keep };

    for (size_t i = 0; i < sizeof acts / sizeof *acts; i++) {
        teardown();
        setup();
        engine_set(&e, "key", "alone");
        acts[i]();
        join(false);
        cr_expect(takes_old_record(), "row %zu", i);
        engine_pass(&e, 20);
        cr_expect(engine_holds(&e, "key", "cluster"), "row %zu, later", i);
        cr_expect_eq(notes_count(), 0, "row %zu: nothing is passed on", i);
    }
}

Test(lone_life, dead_items_stay_dead_and_live_ones_stay)
{
    engine_set(&e, "flushed", "x");
    flush();
    engine_set(&e, "kind", "x");
    delete_prefix();
    engine_set(&e, "live", "x");
    join(false);
    cr_expect(!engine_holds(&e, "flushed", "x") && !engine_holds(&e, "kind", "x"));
    cr_expect(engine_holds(&e, "live", "x"));
}

Test(lone_life, value_that_expires_during_the_handoff_leaves_no_note)
{
    engine_put(&e, "key", SLICE("alone"), 2, 0);
    join(false);
    engine_pass(&e, 5);
    cr_expect(takes_old_record());
    cr_expect_eq(notes_count(), 0);
}

Test(lone_life, value_that_expires_before_it_is_marked_leaves_no_note)
{
    engine_put(&e, "key", SLICE("alone"), 2, 0);
    store_end_lone_life(e.store, false, e.now);
    while (store_step_lone_life(e.ctx, false, 16)) {
    }
    engine_pass(&e, 5);
    cr_expect(takes_old_record());
    cr_expect_eq(notes_count(), 0);
}

Test(lone_life, cluster_record_that_is_removed_during_the_handoff_outdates_older_ones)
{
    for (int expires = 0; expires < 2; expires++) {
        teardown();
        setup();
        struct store_record r = { .key = SLICE("key"),
                                  .value = SLICE("newer"),
                                  .version = old + 1,
                                  .expires = store_seconds(e.ctx) + 2 };

        engine_set(&e, "key", "alone");
        join(false);
        cr_assert_eq(store_merge(e.ctx, &r), STORE_MERGED);
        if (expires) {
            engine_pass(&e, 5);
        } else {
            dropping_end(e.ctx, r.key, r.version);
        }
        cr_expect(!takes_old_record(), "expires: %d", expires);
    }
}

Test(lone_life, former_member_forgets_its_flush_but_not_its_deletes)
{
    flush();
    join(true);
    cr_expect(takes_old_record());
    delete_key();
    join(true);
    cr_expect(!takes_old_record());
}

Test(lone_life, files_are_outdated_until_the_values_are_handed_over)
{
    join(false);
    cr_expect(!store_is_lone(e.store, STORE_LONE_LOGGED), "an empty store has no past");
    engine_set(&e, "key", "alone");
    join(false);
    for (int i = 0; i < 3; i++) {
        cr_expect(!store_step_lone_life(e.ctx, true, 16));
        cr_expect(store_is_lone(e.store, STORE_LONE_LOGGED));
    }
    cr_assert(takes_old_record());
    (void)store_step_lone_life(e.ctx, true, 16);
    cr_expect(!store_is_lone(e.store, STORE_LONE_YIELDS));
    cr_expect(store_is_lone(e.store, STORE_LONE_LOGGED), "once more, for the last changes");
    cr_expect(!store_is_lone(e.store, STORE_LONE_LOGGED));
}
