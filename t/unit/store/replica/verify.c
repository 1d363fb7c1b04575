/*
 * verify.c - what a store holds and may not show: records from before their node was away.
 */
#include "dropping.h"
#include "engine.h"

#include "base/rng.h"
#include "store/store_replication.h"

#define LONG 20000

static struct store_config
replica_config(void)
{
    struct store_config config = engine_config(16 << 20);

    config.tombstone_life = 1000;
    return config;
}

static bool
doubt(struct engine *e, const char *key)
{
    struct slice k = engine_text(key);

    return store_mark_unverified(e->ctx, k, store_hash(k), UINT64_MAX);
}

static enum store_merged
confirm(struct engine *e, const char *key, uint64_t version, size_t len)
{
    struct store_record r = { .key = engine_text(key), .value = slice_of(NULL, len),
                              .version = version };

    return store_verify(e->ctx, &r);
}

static void
count_record(void *arg, const struct store_record *r)
{
    (void)r;
    ++*(unsigned *)arg;
}

/* How many records a walk over everything shows, and one over each class. */
static unsigned
shown(struct engine *e)
{
    uint64_t cursor = 0;
    unsigned n = 0;

    while (!store_scan(e->ctx, &cursor, 100, count_record, &n)) {
    }
    for (uint8_t id = 1; id < STORE_CLASSES_MAX; id++) {
        for (uint64_t at = 0; !store_walk_class(e->ctx, id, &at, count_record, &n);) {
        }
    }
    return n;
}

static void
drop_record(void *arg, const struct store_record *r)
{
    dropping_hand_off(arg, r->key, r->version);
}

static void
drop_all(struct engine *e)
{
    uint64_t cursor = 0;

    while (!store_scan_kinds(e->ctx, &cursor, 100, STORE_ANY, drop_record, e->ctx)) {
    }
}

Test(verify, unverified_record_is_hidden)
{
    const struct store_config config = replica_config();
    static char text[LONG];
    struct store_hit hit;
    struct store_txn t;
    struct engine e;

    engine_init(&e, &config);
    uint64_t small = engine_set(&e, "small", "value");
    uint64_t large = engine_put(&e, "large", slice_of(text, LONG), 0, 7);
    int64_t bytes = engine_metric(&e, M_CURR_BYTES);
    cr_expect(doubt(&e, "small") && doubt(&e, "large"));
    cr_expect_not(doubt(&e, "small"), "it is already");
    cr_expect_not(doubt(&e, "neither"));
    cr_expect_eq(engine_look(&e, "small", &hit), STORE_MISS);
    cr_expect_eq(engine_look(&e, "large", &hit), STORE_MISS);
    cr_expect_not(store_count_access(e.ctx, store_hash(engine_text("small"))));
    engine_begin(&e, "small", &t);
    cr_expect(t.old == NULL && t.found == STORE_MISS);
    store_unlock(&t);
    cr_expect_eq(shown(&e), 0);
    cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), 0);
    cr_expect_eq(engine_metric(&e, M_CURR_BYTES), 0);
    cr_expect_eq(engine_metric(&e, M_TOMBSTONE_BYTES), 0);
    cr_expect_eq(store_unverified(e.store), 2);

    cr_expect_eq(confirm(&e, "small", small + 256, 5), STORE_MISSING, "another version");
    cr_expect_eq(confirm(&e, "small", small, 4), STORE_MISSING, "nor can it be that value");
    cr_expect_eq(engine_look(&e, "small", &hit), STORE_MISS);
    cr_expect_eq(confirm(&e, "small", small, 5), STORE_MERGED);
    cr_expect_eq(confirm(&e, "large", large, LONG), STORE_MERGED);
    cr_expect(engine_holds(&e, "small", "value"));
    cr_expect(engine_look(&e, "large", &hit) == STORE_HIT && hit.value_len == LONG);
    cr_expect(hit.client_flags == 7 && hit.version == large);
    store_unpin(e.ctx, hit.pinned);
    cr_expect_eq(shown(&e), 4);
    cr_expect_eq(engine_metric(&e, M_CURR_BYTES), bytes);
    cr_expect_eq(store_unverified(e.store), 0);
    engine_fini(&e);
}

Test(verify, drop_removes_only_unverified_records)
{
    const struct store_config config = replica_config();
    struct engine e;
    char key[16];

    engine_init(&e, &config);
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(key, sizeof key, "k%u", i);
        (void)engine_set(&e, key, "value");
        cr_assert(i % 2 == 0 || doubt(&e, key));
    }
    cr_expect_eq(store_unverified(e.store), 2500);
    drop_all(&e);
    cr_expect_eq(store_unverified(e.store), 0);
    cr_expect_eq(engine_metric(&e, M_DOUBTFUL_ITEMS), 0);
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(key, sizeof key, "k%u", i);
        cr_expect_eq(engine_holds(&e, key, "value"), i % 2 == 0, "%s", key);
    }
    engine_fini(&e);
}

Test(verify, writes_and_deletes_ignore_unverified_records)
{
    const struct store_config config = replica_config();
    struct store_record r;
    struct store_txn t;
    struct engine e;

    engine_init(&e, &config);
    uint64_t a = engine_set(&e, "a", "old"), b = engine_set(&e, "b", "old");
    cr_assert(doubt(&e, "a") && doubt(&e, "b"));
    cr_expect_gt(engine_set(&e, "a", "new"), a);
    cr_expect_eq(confirm(&e, "a", a, 3), STORE_OLDER);
    cr_expect(engine_holds(&e, "a", "new"));
    engine_begin(&e, "b", &t);
    store_remove(&t);
    cr_expect(store_txn_record(&t, &r) && r.tombstone && r.version > b, "others may have more");
    store_unlock(&t);
    drop_all(&e);
    cr_expect_eq(shown(&e), 3, "the value in both walks, and the tombstone");
    engine_fini(&e);
}

/* What was changed since under the same version is another state of it. */
Test(verify, verification_compares_the_full_state)
{
    const struct store_config config = replica_config();
    struct store_hit hit;
    struct engine e;

    engine_init(&e, &config);
    uint64_t v = engine_put(&e, "k", engine_text("value"), 100, 0);
    struct store_record r = { .key = engine_text("k"), .value = slice_of(NULL, 5), .version = v,
                              .touches = 1, .expires = store_seconds(e.ctx) + 500 };
    cr_assert(doubt(&e, "k"));
    r.stale = true;
    cr_expect_eq(store_verify(e.ctx, &r), STORE_MISSING, "marked");
    r.stale = false;
    cr_expect_eq(store_verify(e.ctx, &r), STORE_MERGED);
    cr_expect_eq(engine_look(&e, "k", &hit), STORE_HIT);
    cr_expect_eq(hit.expires, store_seconds(e.ctx) + 500, "a touch needs no value");
    engine_pass(&e, 501);
    cr_assert_not(doubt(&e, "k"), "it has expired");
    engine_fini(&e);
}

/* The record was in flight when the node marked its data unverified. It is older than the node's
 * record or deletion. */
Test(verify, older_record_does_not_replace_an_unverified_one)
{
    const struct store_config config = replica_config();
    struct store_hit hit;
    struct engine e;

    engine_init(&e, &config);
    for (unsigned i = 0; i < 3; i++) {
        const char *key = i == 0 ? "written" : i == 1 ? "marked" : "deleted";
        uint64_t old = engine_set(&e, key, "old"), v = engine_set(&e, key, "new");
        struct store_record late = { .key = engine_text(key), .value = engine_text("old"),
                                     .version = old };
        struct store_record now = { .key = engine_text(key), .value = engine_text("new"),
                                    .version = v, .tombstone = i == 2, .stale = i == 1,
                                    .touches = 1 };
        struct store_record told = now, known = late;

        cr_assert_eq(store_merge(e.ctx, &now), STORE_MERGED);
        cr_assert(doubt(&e, key));
        cr_expect_eq(store_merge(e.ctx, &late), STORE_OLDER, "%s", key);
        cr_expect_eq(engine_look(&e, key, &hit), STORE_MISS, "%s", key);
        cr_expect_eq(store_merge(e.ctx, &told), STORE_MERGED, "%s: what it was may come", key);
        cr_assert(doubt(&e, key));
        known.as_of = v + 1;
        cr_expect_eq(store_merge(e.ctx, &known), STORE_OLDER, "%s: it is to be offered", key);
        cr_expect_eq(engine_look(&e, key, &hit), STORE_MISS, "%s", key);
    }
    engine_fini(&e);
}

Test(verify, record_is_revived_unless_another_node_may_have_lost_a_newer_one)
{
    static const struct {
        int floor, as_of; /* versions, relative to the record's */
        bool is_floor, revived;
        const char *why;
    } row[] = {
        { -1, -9, true, true, "the other node lost only older records" },
        { 1, -9, true, false, "it may have lost a newer one" },
        { 1, 2, true, true, "this node would have received that one" },
        { 1, -9, false, true, "another key was removed" },
    };
    const struct store_config config = replica_config();
    uint64_t hash = store_hash(SLICE("k"));

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct engine e;

        engine_init(&e, &config);
        uint64_t v = engine_set(&e, "k", "value"), floor = v + (uint64_t)row[i].floor;
        cr_assert(doubt(&e, "k"));
        struct removal_note note = store_floor_note((unsigned)(hash >> STORE_PART_SHIFT), floor);
        if (!row[i].is_floor) {
            note = (struct removal_note){ .kind = REMOVAL_NOTE_KEY, .hash = hash ^ 1,
                                          .version = floor };
        }
        store_learn_removal(e.ctx, &note);
        cr_expect_eq(store_revive(e.ctx, SLICE("k"), hash, v + (uint64_t)row[i].as_of),
                     row[i].revived, "%s", row[i].why);
        cr_expect_eq(engine_holds(&e, "k", "value"), row[i].revived, "%s", row[i].why);
        cr_expect_eq(store_unverified(e.store), 0);
        engine_fini(&e);
    }
}

Test(verify, revived_deletion_stays_a_deletion)
{
    const struct store_config config = replica_config();
    struct store_record old = { .key = SLICE("k") };
    struct store_hit hit;
    struct store_txn t;
    struct engine e;

    engine_init(&e, &config);
    old.version = engine_set(&e, "k", "value");
    engine_begin(&e, "k", &t);
    store_remove(&t);
    store_unlock(&t);
    cr_assert(doubt(&e, "k"));
    dropping_hand_off(e.ctx, old.key, old.version);
    cr_expect(store_revive(e.ctx, old.key, store_hash(old.key), 0));
    cr_expect_eq(engine_look(&e, "k", &hit), STORE_MISS);
    cr_expect_eq(store_decide_handoff(e.ctx, &old), STORE_OLDER);
    engine_fini(&e);
}

/* Most unverified values are current. */
Test(verify, unverified_value_is_evicted_like_any_other)
{
    struct store_config config = replica_config();
    static char text[1000];
    struct engine e;
    char key[16];

    config.memory_limit = 4 << 20;
    engine_init(&e, &config);
    unsigned n = 0, lost = 0;
    for (; engine_metric(&e, M_EVICTIONS) == 0; n++) {
        snprintf(key, sizeof key, "k%u", n);
        (void)engine_put(&e, key, slice_of(text, sizeof text), 0, 0);
    }
    for (unsigned i = 0; i < n; i += 2) {
        snprintf(key, sizeof key, "k%u", i);
        (void)doubt(&e, key);
    }
    for (unsigned i = 0; i < n / 4; i++) {
        snprintf(key, sizeof key, "new%u", i);
        (void)engine_put(&e, key, slice_of(text, sizeof text), 0, 0);
    }
    for (unsigned i = 1; i < n; i += 2) {
        struct store_hit hit;
        snprintf(key, sizeof key, "k%u", i);
        lost += engine_look(&e, key, &hit) != STORE_HIT;
    }
    cr_expect_geq(lost, n / 12, "%u of %u", lost, n / 2);
    cr_expect_geq(store_unverified(e.store), n / 2 - n / 6);
    engine_fini(&e);
}

/* -- beside a store that forgets at once and is sent everything whole -------------------------- */

#define KEYS  12u
#define STEPS 200000u

/* The n-th thing that ever was under a key: three states of each version. */
static struct store_record
history(const char *key, unsigned n, uint64_t base)
{
    static const char value[] = "a value that is long enough to be told apart by its start";
    unsigned version = n / 3;

    return (struct store_record){ .key = engine_text(key),
                                  .value = slice_of(value + version % 20, version % 4 ? 30 : 0),
                                  .expires = n % 3 != 0 ? 5000 + n : version % 2 ? 4000 : 0,
                                  .touches = n % 3,
                                  .outranks_touches = true,
                                  .version = base + version * 256,
                                  .as_of = UINT64_MAX >> 1, /* the sender knows the current state */
                                  .stale = version % 4 && n % 5 == 0,
                                  .tombstone = version % 4 == 0 };
}

static void
same_answer(struct engine *one, struct engine *two, const char *key, unsigned step)
{
    struct store_hit a = { 0 }, b = { 0 };
    enum store_found found = engine_look(one, key, &a);

    cr_assert_eq(found, engine_look(two, key, &b), "step %u", step);
    if (found != STORE_HIT) {
        return;
    }
    cr_assert(slice_eq(a.value, b.value) && a.version == b.version, "step %u", step);
    cr_assert(a.expires == b.expires && a.stale == b.stale, "step %u", step);
}

Test(verify, unverified_record_counts_as_absent_except_for_older_versions)
{
    const struct store_config config = replica_config();
    struct engine one, two;
    unsigned last[KEYS] = { 0 };
    uint64_t newest[KEYS] = { 0 };
    struct rng rng;
    char key[16];

    rng_init(&rng, 3);
    engine_init(&one, &config);
    engine_init(&two, &config);
    uint64_t base = engine_set(&one, "first", "v");
    for (unsigned i = 0; i < STEPS; i++) {
        unsigned n = 3 * (i / (STEPS / 60)) + (unsigned)rng_below(&rng, 24);
        unsigned k = (unsigned)rng_below(&rng, KEYS);
        n = rng_below(&rng, 2) ? last[k] : n;
        last[k] = n > last[k] ? n : last[k];
        snprintf(key, sizeof key, "key-%u", k);
        struct store_record r = history(key, n, base), again = r;
        if (rng_below(&rng, 4) == 0) {
            (void)store_mark_unverified(one.ctx, r.key, store_hash(r.key), r.version);
            (void)store_drop_foreign(two.ctx, r.key, store_hash(r.key), r.version);
        } else if (r.version < newest[k]) {
            cr_assert_eq(store_merge(one.ctx, &again), STORE_OLDER, "step %u", i);
        } else {
            newest[k] = r.version;
            if (r.value.len == 0 || rng_below(&rng, 2) ||
                store_verify(one.ctx, &again) == STORE_MISSING) {
                (void)store_merge(one.ctx, &again);
            }
            (void)store_merge(two.ctx, &r);
        }
        same_answer(&one, &two, key, i);
    }
    cr_expect_gt(engine_metric(&one, M_CONFIRMED), STEPS / 100);
    engine_fini(&one);
    engine_fini(&two);
}

/* The clock was set back while the node was down, so its item would outlive the primary's. */
Test(verify, item_that_expires_later_than_the_record_takes_its_time)
{
    struct store_config config = replica_config();
    struct store_record r = { .key = engine_text("k"), .value = slice_of(NULL, 1) };
    struct engine e;

    engine_init(&e, &config);
    r.version = engine_put(&e, "k", engine_text("v"), 100, 0);
    cr_assert(doubt(&e, "k"));
    r.expires = store_expiry(e.ctx, 90);
    cr_expect_eq(store_verify(e.ctx, &r), STORE_MERGED);
    engine_pass(&e, 91);
    cr_expect_not(engine_holds(&e, "k", "v"));
    engine_fini(&e);
}
