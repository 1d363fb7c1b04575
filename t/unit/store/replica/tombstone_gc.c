#include "dropping.h"
#include "engine.h"

#include "base/rng.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#define KEYS     8000u
#define VERSIONS 40u
#define STEPS    400000u

static struct store_config
replica_config(void)
{
    struct store_config config = engine_config(1 << 20);

    config.tombstone_life = 30;
    config.clock_ahead_max = 10 * USEC_PER_SEC;
    return config;
}

/* The n-th thing that ever happened to a key, always the same. */
static struct store_record
history(const char *key, unsigned n, uint64_t base)
{
    static const char value[1000];

    return (struct store_record){ .key = engine_text(key),
                                  .value = slice_of(value, n % 3 == 0 ? 0 : sizeof value),
                                  .expires = n % 3 == 0 ? 1000 : n % 5 == 0 ? 4 : 0,
                                  .version = base + n * 256,
                                  .tombstone = n % 3 == 0 };
}

Test(tombstone_gc, stub_gets_a_note_only_while_a_node_may_lack_it)
{
    const struct store_config config = replica_config();
    struct removal_note note;
    struct engine e;

    engine_init(&e, &config);
    struct store_record r = history("key", 1, engine_set(&e, "first", "v"));

    store_none_away_at(e.store, r.version);
    cr_assert(store_removal_of(e.store, &r, &note));
    cr_expect(note.hash == store_hash(r.key) && removal_note_outdates(&note, r.version - 1, 0));
    cr_expect_not(removal_note_outdates(&note, r.version, 0), "its own copies stay valid");
    store_none_away_at(e.store,
                       store_version_of_time(store_time_of(r.version) + 3600 * USEC_PER_SEC));
    cr_expect_not(store_removal_of(e.store, &r, &note));
    engine_fini(&e);
}

/* Writes and deletes of many keys arrive in any order and more than once, where memory is short for
 * all of them: a client may miss a value, but never see one that was replaced or deleted. */
Test(tombstone_gc, replaced_or_deleted_values_never_reappear)
{
    const struct store_config config = replica_config();
    static unsigned newest[KEYS];
    unsigned hits = 0, lies = 0;
    struct store_hit hit;
    struct engine e;
    struct rng rng;
    char key[16];

    rng_init(&rng, 7);
    engine_init(&e, &config);
    uint64_t base = engine_set(&e, "first", "v");
    for (unsigned i = 0; i < STEPS; i++) {
        unsigned k = (unsigned)rng_below(&rng, KEYS), n = 1 + (unsigned)rng_below(&rng, VERSIONS);
        snprintf(key, sizeof key, "key-%u", k);
        struct store_record r = history(key, n, base);
        (void)store_merge(e.ctx, &r);
        newest[k] = n > newest[k] ? n : newest[k];
        if (engine_look(&e, key, &hit) == STORE_HIT) {
            hits++;
            lies += hit.version != base + newest[k] * 256;
        }
        if (i % 1000 == 0) {
            engine_pass(&e, 0.02);
            (void)store_tick(e.ctx, 100);
        }
    }
    cr_expect_eq(lies, 0, "%u of %u hits", lies, hits);
    cr_expect_gt(hits, STEPS / 100, "it is of use all the same");
    cr_expect_gt(engine_metric(&e, M_EVICTIONS), 0);
    cr_expect_gt(engine_metric(&e, M_TOMBSTONES_PURGED), 0);
    cr_expect_gt(engine_metric(&e, M_PURGED_RECORDS), 0);
    engine_fini(&e);
}

/* Stores and deletes so much that deletes are no longer remembered one by one; returns the version
 * of the last key, which is "last". */
static uint64_t
delete_many(struct engine *e)
{
    struct store_txn t;
    uint64_t v = 0;
    char key[16];

    for (unsigned i = 0; i <= 20000; i++) {
        snprintf(key, sizeof key, i < 20000 ? "key-%u" : "last", i);
        v = engine_set(e, key, "v");
        engine_begin(e, key, &t);
        store_remove(&t);
        store_unlock(&t);
    }
    return v;
}

/* An application that deletes all the time does not fill the cache with what is not there. */
Test(tombstone_gc, deletes_take_their_share_of_memory_and_no_more)
{
    struct store_config config = replica_config();
    struct engine e;

    for (config.tombstone_percent = 0; config.tombstone_percent <= 5;
         config.tombstone_percent += 5) {
        int64_t percent = config.tombstone_percent != 0 ? config.tombstone_percent : 2;
        engine_init(&e, &config);
        uint64_t v = delete_many(&e);
        int64_t bytes = engine_metric(&e, M_TOMBSTONE_BYTES), max = (1 << 20) / 100 * percent;
        cr_expect(bytes <= max + 100 && bytes > max - 100, "%lld of %lld", (long long)bytes,
                  (long long)max);
        struct store_record late = { .key = SLICE("last"), .value = SLICE("v"), .version = v };
        cr_expect_eq(store_merge(e.ctx, &late), STORE_PURGED);
        engine_pass(&e, 3600);
        engine_settle(&e);
        cr_expect_eq(engine_metric(&e, M_TOMBSTONE_BYTES), 0, "all is forgotten in the end");
        engine_fini(&e);
    }
}

/* A node that joins gets old records while others are being deleted: only what may really be out of
 * date is refused. */
Test(tombstone_gc, record_known_to_be_current_is_accepted)
{
    static const struct {
        unsigned life;
        double later;     /* seconds between the delete and the record */
        int64_t as_of_ms; /* after the delete; 0: unknown */
        enum store_merged merged;
        const char *why;
    } row[] = {
        { 30, 1, 0, STORE_PURGED, "it may be what was deleted" },
        { 30, 1, -100, STORE_PURGED, "it was read before the delete" },
        { 30, 1, 100, STORE_MERGED, "it was read after the delete: another key's, or set anew" },
        { 30, 50, 0, STORE_MERGED, "nothing is on its way for so long" },
        { 0, 1, 0, STORE_MERGED, "this node remembers no deletes" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct store_config config = replica_config();
        struct engine e;
        config.tombstone_life = row[i].life;
        engine_init(&e, &config);
        uint64_t v = delete_many(&e);
        engine_pass(&e, row[i].later);
        struct store_record r = { .key = SLICE("last"), .value = SLICE("v"), .version = v };
        r.as_of = row[i].as_of_ms != 0 ? v + (uint64_t)(row[i].as_of_ms * (1 << 20)) : 0;
        cr_expect_eq(store_merge(e.ctx, &r), row[i].merged, "%s", row[i].why);
        engine_fini(&e);
    }
}

/* A value was on its way and broke off: nothing older may be seen, until it is sent again. */
Test(tombstone_gc, broken_transfer_drops_only_older_versions)
{
    const struct store_config config = replica_config();
    struct slice key = SLICE("k");
    struct store_hit hit;
    struct engine e;

    engine_init(&e, &config);
    uint64_t old = engine_set(&e, "k", "old"), v = old + 256, later = old + 512;
    struct store_record late = { .key = key, .value = SLICE("old"), .version = old };
    struct store_record again = { .key = key, .value = SLICE("new"), .version = v };
    dropping_end(e.ctx, key, v);
    cr_expect_eq(engine_look(&e, "k", &hit), STORE_MISS);
    cr_expect_eq(store_merge(e.ctx, &late), STORE_PURGED);
    cr_expect_eq(store_merge(e.ctx, &again), STORE_MERGED);
    struct store_record newer = { .key = key, .value = SLICE("newer"), .version = later };
    cr_expect_eq(store_merge(e.ctx, &newer), STORE_MERGED);
    dropping_end(e.ctx, key, v);
    cr_expect(engine_holds(&e, "k", "newer"), "that one is newer than what was lost");
    dropping_end(e.ctx, key, 1); /* another node may say any version */
    dropping_end(e.ctx, key, UINT64_MAX >> 1);
    cr_expect(engine_holds(&e, "k", "newer"));
    engine_fini(&e);
}

Test(tombstone_gc, copy_that_a_touch_has_overtaken_is_rejected)
{
    const struct store_config config = replica_config();
    struct engine e;

    engine_init(&e, &config);
    struct store_record copy = history("key", 1, engine_set(&e, "first", "v"));

    copy.standing = STORE_SPARE;
    copy.as_of = copy.version + 256;
    copy.touches = 2;
    cr_assert(store_drop_record(e.ctx, &copy, STORE_DROP_DECLINED));
    copy.touches = 1;
    cr_expect_eq(store_merge(e.ctx, &copy), STORE_PURGED);
    copy.touches = 2;
    cr_expect_eq(store_merge(e.ctx, &copy), STORE_MERGED);
    engine_fini(&e);
}

static void
note_as_of(void *arg, const struct store_record *r)
{
    uint64_t *as_of = arg;

    *as_of = r->as_of;
}

/* A scan's claim about a record holds: any later write of the key gets a higher version. */
Test(tombstone_gc, a_scan_says_up_to_when_it_would_have_seen_newer_records)
{
    const struct store_config config = replica_config();
    uint64_t as_of = 0, cursor = 0;
    struct engine e;

    engine_init(&e, &config);
    uint64_t v = engine_set(&e, "k", "v");
    engine_pass(&e, 10);
    while (!store_scan(e.ctx, &cursor, 100, note_as_of, &as_of)) {
    }
    cr_expect(as_of > v && engine_set(&e, "k", "w") > as_of);
    engine_fini(&e);
}

/* -- while a node is away ---------------------------------------------------------------------- */

/* Returns the record that the node which is away still has. */
static struct store_record
set_and_delete(struct engine *e, const char *key)
{
    struct store_record r = { .key = engine_text(key), .version = engine_set(e, key, "v") };
    struct store_txn t;

    engine_begin(e, key, &t);
    store_remove(&t);
    store_unlock(&t);
    return r;
}

static void
maintenance(struct engine *e, bool keep, double seconds)
{
    engine_pass(e, seconds);
    while (store_keep_deletions(e->ctx, keep, 100)) {
    }
    (void)store_tick(e->ctx, 100);
}

Test(tombstone_gc, kept_deletion_outlives_its_time_and_leaves_a_floor)
{
    const struct store_config config = replica_config();
    struct engine e;

    engine_init(&e, &config);
    maintenance(&e, true, 0);
    struct store_record old = set_and_delete(&e, "k");
    maintenance(&e, true, 3600);
    engine_settle(&e);
    cr_expect_eq(store_decide_handoff(e.ctx, &old), STORE_OLDER);
    maintenance(&e, false, 1);
    cr_expect_eq(engine_metric(&e, M_TOMBSTONE_BYTES), 0);
    cr_expect_eq(store_decide_handoff(e.ctx, &old), STORE_PURGED);
    engine_fini(&e);
}

Test(tombstone_gc, oldest_kept_deletions_go_beyond_two_percent_of_memory)
{
    enum { COUNT = 2000 };
    const struct store_config config = replica_config();
    static struct store_record old[COUNT];
    static char key[COUNT][16];
    unsigned gone = 0;
    struct engine e;

    engine_init(&e, &config);
    for (unsigned i = 0; i < COUNT; i++) {
        maintenance(&e, true, 1);
        snprintf(key[i], sizeof key[i], "key-%u", i);
        old[i] = set_and_delete(&e, key[i]);
        cr_assert_leq(engine_metric(&e, M_TOMBSTONE_BYTES), (1 << 20) / 50);
    }
    while (gone < COUNT && store_decide_handoff(e.ctx, &old[gone]) == STORE_PURGED) {
        gone++;
    }
    cr_expect(gone > 0 && gone < COUNT - 5 * config.tombstone_life, "%u are gone", gone);
    for (unsigned i = gone; i < COUNT; i++) {
        cr_assert_eq(store_decide_handoff(e.ctx, &old[i]), STORE_OLDER, "%s", key[i]);
    }
    engine_fini(&e);
}

/* Returns for how many of 2,000 keys the store refuses another node's record of that version. */
static unsigned
offers_refused(struct engine *e, const char *prefix, uint64_t version)
{
    unsigned refused = 0;
    char key[32];

    for (unsigned i = 0; i < 2000; i++) {
        snprintf(key, sizeof key, "%s-%u", prefix, i);
        struct store_record r = { .key = engine_text(key), .version = version };
        refused += store_decide_handoff(e->ctx, &r) == STORE_PURGED;
    }
    return refused;
}

/* While a node is away, many items expire on the others.  That says nothing about its own keys. */
Test(tombstone_gc, expiry_outdates_the_expired_keys_and_few_others)
{
    struct store_config config = replica_config();
    struct engine e;
    char key[32];

    config.memory_limit = 64 << 20;
    engine_init(&e, &config);
    uint64_t before = engine_set(&e, "first", "v");
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(key, sizeof key, "short-%u", i);
        cr_assert(engine_put(&e, key, SLICE("v"), 1, 0));
    }
    engine_pass(&e, 5);
    engine_settle(&e);
    cr_assert_eq(engine_metric(&e, M_CURR_ITEMS), 1);
    cr_expect_eq(offers_refused(&e, "short", before), 2000);
    cr_expect_eq(offers_refused(&e, "other", before), 0);

    struct removal_note floor = { .hash = store_hash(SLICE("unknown-0")), .version = before };
    store_resume_removal(e.store, &floor, e.now);
    struct store_record r = { .key = SLICE("unknown-0"), .version = before };
    cr_expect_eq(store_decide_handoff(e.ctx, &r), STORE_PURGED, "a floor of release 0.2.0");
    engine_fini(&e);
}
