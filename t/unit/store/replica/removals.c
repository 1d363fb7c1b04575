#include "dropping.h"
#include "effort.h"
#include "engine.h"

#include "proto/block.h"
#include "store/store_pools.h"
#include "store/store_replication.h"

#define MIB     (UINT64_C(1) << 20)
#define SECOND  (UINT64_C(1000) << 20) /* of versions */
#define SAMPLES 20000u

static void
begin(struct engine *e, uint64_t mib)
{
    struct store_config config = engine_config(mib * MIB);

    config.tombstone_life = 60;
    engine_init(e, &config);
    engine_pass(e, 1000);
}

static uint64_t
now(const struct engine *e)
{
    return store_version_at(e->store, e->now);
}

static struct slice
key_of(char text[32], const char *prefix, uint64_t n)
{
    return slice_of(text, (size_t)snprintf(text, 32, "%s%llu", prefix, (unsigned long long)n));
}

/* Removes a record of each of so many keys, with versions that rise from `from`. */
static void
remove_many(struct engine *e, const char *prefix, uint64_t count, uint64_t from)
{
    char text[32];

    for (uint64_t n = 0; n < count; n++) {
        struct slice key = key_of(text, prefix, n);

        dropping_end(e->ctx, key, from + n);
    }
}

/* Returns the percentage of such keys whose old record is refused, from a node that was away since
 * as_of. The samples are spread over count keys. */
static double
refused(struct engine *e, const char *prefix, uint64_t count, uint64_t as_of, unsigned ignores)
{
    unsigned total = 0;
    char text[32];

    for (uint64_t n = 0; n < SAMPLES; n++) {
        struct store_record r = { .key = key_of(text, prefix, n * count / SAMPLES),
                                  .version = 1,
                                  .as_of = as_of,
                                  .ignores = (uint8_t)ignores };

        total += store_decide_handoff(e->ctx, &r) == STORE_PURGED;
    }
    return 100. * total / SAMPLES;
}

/* Passes all notes through their encoding, as a resync or a restart does. */
static void
transfer(struct engine *from, struct engine *to, bool is_restart)
{
    struct removal_note run = { 0 };
    struct store_removals some;
    char bytes[BLOCK_NOTE];
    struct entry entry;

    for (uint64_t cursor = 0; store_read_removals(from->store, &cursor, &some);) {
        for (unsigned i = 0; i < some.count; i++) {
            struct slice in = slice_of(bytes, sizeof bytes);

            entry_write_removal(&some.note[i], bytes);
            if (entry_read(&in, &entry) != BLOCK_OK) {
                cr_assert_fail("a note is not readable");
            }
            removal_note_follow(&run, &entry.removal);
            if (is_restart) {
                store_resume_removal(to->store, &entry.removal, to->now);
            } else {
                store_learn_removal(to->ctx, &entry.removal);
            }
        }
    }
}

Test(removals, loss_of_untouched_keys_stays_small_and_then_grows_gradually, LONG_ONLY)
{
    static const struct {
        unsigned per_mib;
        double most;
    } row[] = {
        { 100, 0 },
        { 4000, 1 },
        { 8000, 5 },
        { 16000, 50 },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        uint64_t count = UINT64_C(32) * row[i].per_mib;
        struct engine e, next;

        begin(&e, 32);
        begin(&next, 32);
        uint64_t left = now(&e) - 10 * SECOND;
        remove_many(&e, "short", count, left);
        transfer(&e, &next, i % 2);
        double lost = refused(&next, "untouched", SAMPLES, left, 0);
        cr_log_info("%u per MiB: %.2f %%", row[i].per_mib, lost);
        cr_expect_leq(lost, row[i].most, "%u per MiB: %.2f %%", row[i].per_mib, lost);
        cr_expect_leq(refused(&e, "untouched", SAMPLES, left, 0), row[i].most);
        cr_expect_eq(refused(&e, "short", count, left, 0), 100, "no old value returns");
        cr_expect_eq(refused(&next, "short", count, left, 0), 100, "nor on the next node");
        cr_expect_eq(refused(&next, "untouched", SAMPLES, left, STORE_DOUBTS_ALL), 0);
        engine_fini(&e);
        engine_fini(&next);
    }
}

Test(removals, nodes_of_other_sizes_miss_no_removal)
{
    static const uint64_t mib[] = { 40, 32, 112, 56 };
    struct engine e[4];

    for (unsigned i = 0; i < 4; i++) {
        begin(&e[i], mib[i]);
    }
    uint64_t left = now(&e[0]) - 10 * SECOND;
    remove_many(&e[0], "short", SAMPLES, left);
    for (unsigned i = 1; i < 4; i++) {
        transfer(&e[i - 1], &e[i], false);
        cr_expect_eq(refused(&e[i], "short", SAMPLES, left, 0), 100, "%u", i);
        cr_expect_leq(refused(&e[i], "untouched", SAMPLES, left, 0), 1, "%u", i);
    }
    for (unsigned i = 0; i < 4; i++) {
        engine_fini(&e[i]);
    }
}

/* A full cache has removed far more than the table holds before a node goes away. */
Test(removals, removals_before_an_absence_cost_little, LONG_ONLY)
{
    for (unsigned knows_horizon = 0; knows_horizon < 2; knows_horizon++) {
        struct engine e, next;

        begin(&e, 32);
        begin(&next, 32);
        uint64_t left = now(&e) - 10 * SECOND;
        remove_many(&e, "old", 1500000, left - 500 * SECOND);
        if (knows_horizon) {
            store_none_away_at(e.store, left);
        }
        remove_many(&e, "short", 64000, left);
        transfer(&e, &next, false);
        cr_expect_leq(refused(&e, "untouched", SAMPLES, left, 0), 1, "%u", knows_horizon);
        cr_expect_eq(refused(&next, "short", 64000, left, 0), 100);
        cr_expect_eq(refused(&next, "old", 1500000, 0, 0), 100, "a node that was away for long");
        engine_fini(&e);
        engine_fini(&next);
    }
}

/* 5,000 keys a second fill a filter in 13 s. The node is cut off for 3 s, at any moment. */
Test(removals, steady_load_does_not_saturate_the_filters, LONG_ONLY)
{
    struct engine e;
    char prefix[16];
    double worst = 0;

    begin(&e, 32);
    for (unsigned second = 0; second < 400; second++) {
        snprintf(prefix, sizeof prefix, "s%u-", second);
        remove_many(&e, prefix, 5000, now(&e));
        engine_pass(&e, 1);
        store_none_away_at(e.store, now(&e));
        if (second >= 300 && second % 10 == 0) {
            double lost = refused(&e, "untouched", SAMPLES, now(&e) - 23 * SECOND, 0);

            worst = lost > worst ? lost : worst;
        }
    }
    cr_log_info("%.2f %%", worst);
    cr_expect_leq(worst, 25, "%.2f %%", worst);
    engine_fini(&e);
}

/* A member has been dead for long, so no filter has expired. */
Test(removals, overloaded_filters_of_other_nodes_spare_a_later_absence, LONG_ONLY)
{
    struct engine e, next;
    char prefix[16];

    begin(&next, 32);
    uint64_t left = now(&next) - 10 * SECOND;
    for (unsigned sender = 0; sender < 3; sender++) {
        begin(&e, 32);
        snprintf(prefix, sizeof prefix, "old%u-", sender);
        remove_many(&e, prefix, 1000000, left - 500 * SECOND);
        snprintf(prefix, sizeof prefix, "new%u-", sender);
        remove_many(&e, prefix, 20000, left);
        transfer(&e, &next, false);
        engine_fini(&e);
    }
    double lost = refused(&next, "untouched", SAMPLES, left, 0);
    cr_log_info("%.2f %%", lost);
    cr_expect_leq(lost, 5, "%.2f %%", lost);
    cr_expect_eq(refused(&next, "new0-", 20000, left, 0), 100);
    engine_fini(&next);
}

#define ENDED 10000u /* more than are noted exactly */
#define FLOOD 300000u

/* Returns a table with "sess" at level all, or with "page" too. */
static const struct pools *
levels(bool has_pages)
{
    static struct pool pool[] = {
        { .name = "default" },
        { .name = "strict", .has_level = true, .level = WRITE_LEVEL_ALL },
    };
    static struct pool_prefix prefix[] = { { { "page", 4 }, 1 }, { { "sess", 4 }, 1 } };
    static struct pools table[2];
    const struct prefix_map_entry entry[] = { { prefix[0].bytes, 1 }, { prefix[1].bytes, 1 } };
    struct pools *t = &table[has_pages];

    if (t->pool == NULL) {
        *t = (struct pools){ .pool = pool,
                             .id_count = 2,
                             .prefix = prefix + !has_pages,
                             .prefix_count = 1u + has_pages,
                             .digest = POOLS_DIGEST_MAX - has_pages };
        cr_assert(prefix_map_init(&t->map, entry + !has_pages, t->prefix_count));
    }
    return t;
}

/* Ends sessions, and then removes enough keys at level one to fill the filters. */
static uint64_t
begin_flooded(struct engine *e)
{
    begin(e, 32);
    store_set_pools(e->store, levels(false));
    uint64_t left = now(e) - 10 * SECOND;

    remove_many(e, "sess-ended", ENDED, left);
    remove_many(e, "page", FLOOD, left + ENDED);
    return left;
}

Test(removals, flood_at_level_one_casts_no_doubt_on_other_levels)
{
    struct engine e[3];
    uint64_t left = begin_flooded(&e[0]);

    for (unsigned i = 1; i < 3; i++) { /* after a restart, and on a larger node that learns */
        begin(&e[i], UINT64_C(32) * i);
        store_set_pools(e[i].store, levels(false));
        transfer(&e[i - 1], &e[i], i == 1);
    }
    for (unsigned i = 0; i < 3; i++) {
        cr_expect_gt(refused(&e[i], "page-kept", SAMPLES, left, 0), 2, "store %u", i);
        cr_expect_lt(refused(&e[i], "sess-kept", SAMPLES, left, 0), 0.02, "store %u", i);
        cr_expect_eq(refused(&e[i], "sess-ended", ENDED, left, 0), 100, "store %u", i);
        cr_expect_eq(refused(&e[i], "page", FLOOD, left, 0), 100, "store %u", i);
    }
    engine_fini(&e[2]);
    engine_fini(&e[1]);
    engine_fini(&e[0]);
}

Test(removals, removal_at_level_one_counts_under_other_levels)
{
    struct engine e, other, plain, back;
    uint64_t left = begin_flooded(&e);

    begin(&other, 32);
    store_set_pools(other.store, levels(true));
    transfer(&e, &other, false);
    remove_many(&other, "more", FLOOD / 10, left + SECOND); /* no note stays exact */
    cr_expect_eq(refused(&other, "page", FLOOD, left, 0), 100, "the receiver's levels differ");

    begin(&plain, 32);
    transfer(&e, &plain, false);
    begin(&back, 32);
    store_set_pools(back.store, levels(false));
    transfer(&plain, &back, false);
    cr_expect_eq(refused(&back, "sess-ended", ENDED, left, 0), 100, "the sender has no levels");

    store_set_pools(e.store, levels(true));
    remove_many(&e, "more", FLOOD / 10, left + SECOND);
    cr_expect_eq(refused(&e, "page", FLOOD, left, 0), 100, "the levels have changed");
    engine_fini(&back);
    engine_fini(&plain);
    engine_fini(&other);
    engine_fini(&e);
}

Test(removals, touch_that_made_a_key_expire_outdates_the_untouched_record)
{
    struct store_txn t;
    struct engine e;

    begin(&e, 32);
    struct store_record r = { .key = SLICE("k"), .version = engine_set(&e, "k", "v") };
    engine_pass(&e, 500);
    store_none_away_at(e.store, now(&e));
    engine_begin(&e, "k", &t);
    cr_assert(store_set_expiry(&t, store_seconds(e.ctx) + 1));
    store_unlock(&t);
    r.as_of = now(&e);
    engine_pass(&e, 3);
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED);
    r.touches = 502; /* its age, in seconds */
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_MISSING, "a later touch has extended it");
    engine_fini(&e);
}

/* A repair puts such a tombstone over the value of a node that was away for longer. */
Test(removals, older_tombstone_does_not_hide_the_note_that_outdates_an_offer)
{
    for (unsigned later = 0; later <= 20000; later += 20000) {
        struct engine e;

        begin(&e, 32);
        uint64_t written = now(&e);
        struct store_record r = { .key = SLICE("k"), .version = written + 2 * SECOND };

        engine_pass(&e, 50);
        cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_DECLINED));
        remove_many(&e, "later", later, written + 12 * SECOND); /* they move it into a filter */
        store_offer_tombstone(e.ctx, store_tombstone_over(e.ctx, r.key, written));
        r.version = written + SECOND;
        cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED, "%u later notes", later);
        r.version = written + 20 * SECOND;
        cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_MISSING, "%u later notes", later);
        engine_fini(&e);
    }
}

Test(removals, old_touch_casts_doubt_only_on_absences_that_began_before_it)
{
    struct engine e;

    begin(&e, 32);
    uint64_t written = now(&e);
    struct store_record r = { .key = SLICE("k"), .version = written, .touches = 10 };

    engine_pass(&e, 50);
    cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_DECLINED));
    remove_many(&e, "later", 20000, written + 12 * SECOND); /* they move its note into a filter */
    r.touches = 0;
    r.as_of = written + 10 * SECOND;
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED);
    r.as_of = written + 20 * SECOND;
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_MISSING);

    r = (struct store_record){ .key = SLICE("ancient"), .touches = 0xe000 };
    r.version = written - 300 * 86400 * SECOND;
    cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_DECLINED));
    r.touches = 0;
    r.as_of = written + 20 * SECOND;
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED, "its rank tells no time");
    engine_fini(&e);
}

/* A replica that lacks the value notes the touch. The primary later returns with that value. */
Test(removals, recent_touch_of_an_old_value_casts_no_doubt_on_that_value)
{
    struct engine e;

    begin(&e, 32);
    struct store_record r = { .key = SLICE("k"), .version = now(&e), .touches = 40 };

    remove_many(&e, "later", 20000, r.version + SECOND);
    engine_pass(&e, 50);
    cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_DECLINED));
    r.as_of = r.version + 20 * SECOND;
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_MISSING);
    r.touches = 0;
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED, "it has missed the touch");
    engine_fini(&e);
}

/* Returns the verdict of a node that learns the notes of e, and then many later ones. */
static enum store_merged
verdict_after_flood(struct engine *e, const struct store_record *r)
{
    struct engine next;
    char text[32];

    begin(&next, 32);
    transfer(e, &next, false);
    for (uint64_t n = 0; n < 20000; n++) {
        struct removal_note note = { .kind = REMOVAL_NOTE_KEY,
                                     .hash = store_hash(key_of(text, "other", n)),
                                     .version = r->as_of + n };

        store_learn_removal(next.ctx, &note);
    }
    enum store_merged verdict = store_decide_handoff(next.ctx, r);

    engine_fini(&next);
    return verdict;
}

Test(removals, touch_casts_no_doubt_once_its_value_is_fetched)
{
    for (int is_flooded = 0; is_flooded <= 1; is_flooded++) {
        struct engine e;

        begin(&e, 32);
        struct store_record r = {
            .key = SLICE("k"), .value = SLICE("v"), .version = now(&e) - 60 * SECOND, .touches = 1
        };
        struct store_record offer = r;

        offer.as_of = r.version + 20 * SECOND;
        cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_UNSTORED));
        cr_expect_eq(verdict_after_flood(&e, &offer), STORE_PURGED, "the value has yet to come");
        cr_assert_eq(store_merge(e.ctx, &r), STORE_MERGED);
        remove_many(&e, "later", is_flooded ? 20000 : 0, offer.as_of);
        cr_expect_eq(verdict_after_flood(&e, &offer), STORE_MISSING, "flooded: %d", is_flooded);
        cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_ENDED));
        offer.touches = 0;
        cr_expect_eq(verdict_after_flood(&e, &offer), STORE_PURGED, "it has left the store again");
        engine_fini(&e);
    }
}

Test(removals, needless_note_outlasts_a_handoff_but_gives_way_to_an_equal_learned_one)
{
    struct engine e;

    begin(&e, 32);
    struct store_record r = { .key = SLICE("k"), .value = SLICE("v"), .version = now(&e) - SECOND };
    struct store_record older = { .key = r.key, .version = 1, .as_of = r.version };
    struct removal_note same = { .kind = REMOVAL_NOTE_KEY,
                                 .hash = store_hash(r.key),
                                 .version = r.version };

    cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_ENDED));
    cr_assert_eq(store_merge(e.ctx, &r), STORE_MERGED);
    cr_assert(store_mark_unverified(e.ctx, r.key, same.hash, UINT64_MAX));
    cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_HANDED_OFF));
    cr_expect_eq(verdict_after_flood(&e, &older), STORE_MISSING);
    store_learn_removal(e.ctx, &same);
    cr_expect_eq(verdict_after_flood(&e, &older), STORE_PURGED);
    engine_fini(&e);
}

/* A recovery evicts a value, loads it again from the log, and sweeps it out without a note. */
Test(removals, note_counts_again_once_the_fetched_value_is_dropped)
{
    struct engine e;

    begin(&e, 32);
    struct store_record r = { .key = SLICE("k"), .value = SLICE("v"), .version = now(&e) - SECOND };
    struct store_record older = { .key = r.key, .version = 1, .as_of = r.version };

    cr_assert(store_drop_record(e.ctx, &r, STORE_DROP_ENDED));
    cr_assert_eq(store_merge(e.ctx, &r), STORE_MERGED);
    cr_assert(store_drop_foreign(e.ctx, r.key, store_hash(r.key), r.version));
    cr_expect_eq(verdict_after_flood(&e, &older), STORE_PURGED);
    engine_fini(&e);
}

Test(removals, record_that_arrives_expired_by_a_touch_outdates_the_untouched_one)
{
    struct engine e;

    begin(&e, 32);
    struct store_record r = { .key = SLICE("k"), .version = now(&e), .as_of = now(&e) };

    engine_pass(&e, 5);
    struct store_record touched = r;

    touched.touches = 3;
    touched.expires = store_seconds(e.ctx) - 1;
    cr_assert_eq(store_merge(e.ctx, &touched), STORE_REFUSED);
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED);
    engine_fini(&e);
}

Test(removals, offer_that_has_just_expired_outdates_older_ones)
{
    struct engine e;

    begin(&e, 32);
    struct store_record older = { .key = SLICE("k"), .version = now(&e) - 2 * SECOND };
    struct store_record expired = { .key = SLICE("k"),
                                    .version = now(&e) - SECOND,
                                    .expires = store_seconds(e.ctx) };
    cr_expect_eq(store_decide_handoff(e.ctx, &older), STORE_MISSING);
    cr_expect_eq(store_decide_handoff(e.ctx, &expired), STORE_REFUSED);
    cr_assert(store_drop_record(e.ctx, &expired, STORE_DROP_UNSTORED));
    cr_expect_eq(store_decide_handoff(e.ctx, &older), STORE_PURGED);
    engine_fini(&e);
}

Test(removals, delete_of_an_absent_key_outdates_its_old_record)
{
    struct store_record deletion;
    struct store_txn t;
    struct engine e;

    begin(&e, 32);
    struct store_record r = { .key = SLICE("k"), .version = now(&e) - SECOND };
    engine_begin(&e, "k", &t);
    cr_assert(store_txn_absent_record(&t, &deletion));
    store_unlock(&t);
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED);
    engine_fini(&e);
}

Test(removals, words_outside_their_table_are_ignored)
{
    static const struct {
        uint8_t scale;
        uint32_t index;
    } row[] = {
        { 0, 0 },
        { 255, 0 },
        { 24, 256 * 64 },
        { 24, UINT32_MAX },
    };
    struct engine e;

    begin(&e, 32);
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        store_learn_removal(e.ctx, &(struct removal_note){ .kind = REMOVAL_NOTE_WORD,
                                                           .scale = row[i].scale,
                                                           .index = row[i].index,
                                                           .hash = UINT64_MAX,
                                                           .version = now(&e) });
    }
    cr_expect_eq(store_newest_removal(e.store, 0), 0);
    engine_fini(&e);
}
