/* What a disk gives back to a store of a cluster's node, whatever its clock says meanwhile. */
#include "daemon/persist/recovery_apply.h"
#include "daemon/persist/snapshot_scan.h"
#include "disk.h"
#include "effort.h"
#include "engine.h"
#include "node/wal/record_convert.h"
#include "store/store_replication.h"

#include <criterion/new/assert.h>

#define HOUR (UINT64_C(3600 * 1000) << 20) /* of versions */

static struct engine engine;
static struct recovery_apply restore;

static bool
put_back(const char *key, const char *value, uint64_t version)
{
    struct record r = { .key = engine_text(key), .value = engine_text(value), .version = version };

    return recovery_apply_record(&restore, &r);
}

static void
own_reads_count(void *arg, const struct store_record *r)
{
    *(unsigned *)arg += r->frequency == RECORD_HEAT_MAX && r->fetched;
}

/* The log holds three times what fits, and every tenth key was read often. */
Test(recovery_apply, cluster_node_keeps_its_hot_records_and_counts_their_reads_as_its_own)
{
    struct store_config config = engine_config(8 << 20);
    static char value[2000];
    char key[32];
    unsigned hot = 0;

    engine_init(&engine, &config);
    restore = (struct recovery_apply){ .ctx = engine.ctx, .in_cluster = true };
    store_begin_recovery(engine.ctx);
    for (unsigned n = 0; n < 12000; n++) {
        struct record r = { .key = slice_of(key, (size_t)sprintf(key, "key%u", n)),
                            .value = slice_of(value, sizeof value),
                            .version = HOUR + n,
                            .heat = n % 10 == 0 ? RECORD_HEAT_MAX : 0 };

        (void)recovery_apply_record(&restore, &r);
    }
    for (uint64_t cursor = 0; !store_scan(engine.ctx, &cursor, 1000, own_reads_count, &hot);) {
    }
    cr_expect(recovery_apply_was_short(&restore, 1));
    cr_expect(ge(uint, hot, 1190));
    recovery_apply_fini(&restore);
    engine_fini(&engine);
}

/* The clock was set back by an hour. The last hour of records is the node's own, and older records
 * must not replace them. */
Test(recovery_apply, newest_record_wins_after_the_clock_was_set_back)
{
    struct store_config config = engine_config(8 << 20);

    config.clock_ahead_max = 10 * USEC_PER_SEC;
    engine_init(&engine, &config);
    restore.ctx = engine.ctx;
    store_begin_recovery(engine.ctx);
    uint64_t now = engine_set(&engine, "x", "v");
    struct recovery_scan_sum sum = { .version = now + HOUR, .flushed = now + HOUR / 2 };

    recovery_apply_begin(engine.ctx, &sum);
    cr_expect(put_back("k", "new", now + HOUR));
    cr_expect_not(put_back("k", "old", now - HOUR));
    cr_expect_not(put_back("flushed", "v", now + HOUR / 2));
    cr_expect(engine_holds(&engine, "k", "new"));
    cr_expect(put_back("from a snapshot", "v", now + 2 * HOUR), "newer than all of the log");
    cr_expect(engine_set(&engine, "from a snapshot", "next") > now + 2 * HOUR);
    recovery_apply_fini(&restore);
    engine_fini(&engine);
}

/* No clock can say that; but it was the last that was known of the key. */
Test(recovery_apply, impossible_version_is_refused)
{
    struct store_config config = engine_config(8 << 20);

    engine_init(&engine, &config);
    restore.ctx = engine.ctx;
    cr_expect_not(put_back("k", "v", RECORD_VERSION_MAX));
    cr_expect_not(restore.lost);
    cr_expect(recovery_apply_was_short(&restore, 1));
    recovery_apply_fini(&restore);
    engine_fini(&engine);
}

/* -- snapshots --------------------------------------------------------------------------------- */

static struct disk disk;
static struct datadir dir;

static void
snapshot_take(struct engine *e)
{
    struct err_detail d = { "" };
    struct snapshot_sum sum;
    struct snapshot_scan c;
    bool end = false;

    cr_assert(eq(int, datadir_open(&disk.vfs, 1, "one", &dir, &d), ERR_OK), "%s", d.text);
    cr_assert(eq(int, snapshot_scan_begin(&c, &dir, e->ctx, 1, &d), ERR_OK), "%s", d.text);
    while (!end) {
        cr_assert(eq(int, snapshot_scan_step(&c, 100, &end, &d), ERR_OK), "%s", d.text);
    }
    cr_assert(eq(int, snapshot_scan_end(&c, &sum, &d), ERR_OK), "%s", d.text);
}

static void
snapshot_give(void *arg, const struct record *r)
{
    recovery_apply_record(arg, r);
}

static void
snapshot_removed(void *arg, const struct removal_note *note)
{
    const struct engine *e = arg;

    store_resume_removal(e->store, note, e->now);
}

/* What a node that is started at that time has of the snapshot. */
static void
snapshot_restore(struct engine *e, struct store_config *config, usec_t start)
{
    struct recovery_scan_config from = { .dir = &dir, .now = start / USEC_PER_SEC,
                                         .removed = snapshot_removed, .arg = e };
    struct err_detail d = { "" };
    struct recovery_scan_sum sum;
    struct recovery_scan *recall;
    err_t error;

    config->start = start;
    engine_init(e, config);
    restore = (struct recovery_apply){ .ctx = e->ctx };
    store_begin_recovery(e->ctx);
    cr_assert(eq(int, recovery_scan_open(&from, &recall, &d), ERR_OK), "%s", d.text);
    recovery_scan_get_sum(recall, &sum);
    recovery_apply_begin(e->ctx, &sum);
    while (recovery_scan_step(recall, snapshot_give, &restore, &error, &d)) {
    }
    cr_assert(eq(int, error, ERR_OK), "%s", d.text);
    recovery_scan_free(recall);
    recovery_apply_fini(&restore);
}

static void
delete(struct engine *e, const char *key)
{
    struct store_txn t;

    engine_begin(e, key, &t);
    store_remove(&t);
    store_unlock(&t);
}

/* Another node, that was away, still has the value and sends it. */
Test(recovery_apply, deleted_key_stays_deleted_after_restart)
{
    struct store_config config = engine_config(8 << 20);
    struct store_record late = { .key = engine_text("k"), .value = engine_text("v") };
    struct engine next;

    disk_init(&disk, 1);
    config.tombstone_life = 60;
    engine_init(&engine, &config);
    late.version = engine_set(&engine, "k", "v");
    engine_set(&engine, "other", "v");
    delete(&engine, "k");
    snapshot_take(&engine);
    snapshot_restore(&next, &config, engine.now + 10 * USEC_PER_SEC);
    cr_expect(engine_holds(&next, "other", "v"));
    cr_expect(eq(int, store_merge(next.ctx, &late), STORE_OLDER));
    engine_fini(&next);
    engine_fini(&engine);
    disk_fini(&disk);
}

/* Deletions that find no room leave floors, below which nothing comes from other nodes. */
Test(recovery_apply, deletions_without_memory_leave_floors)
{
    enum { DELETED = 20000, KEPT = 2000 };
    struct store_config config = engine_config(8 << 20);
    struct store_record late = { .value = engine_text("v") };
    struct engine next;
    char key[32];
    int there = 0;

    disk_init(&disk, 1);
    config.tombstone_life = 60;
    engine_init(&engine, &config);
    for (int i = 0; i < KEPT; i++) {
        snprintf(key, sizeof key, "kept %d", i);
        engine_set(&engine, key, "v");
    }
    for (int i = 0; i < DELETED; i++) {
        snprintf(key, sizeof key, "deleted %d", i);
        late.version = engine_set(&engine, key, "v");
        delete(&engine, key);
    }
    late.key = engine_text(key);
    snapshot_take(&engine);
    config.tombstone_percent = 1;
    snapshot_restore(&next, &config, engine.now + 10 * USEC_PER_SEC);
    for (int i = 0; i < KEPT; i++) {
        snprintf(key, sizeof key, "kept %d", i);
        there += engine_holds(&next, key, "v");
    }
    cr_expect(eq(int, there, KEPT), "the node's own records are not below them");
    snprintf(key, sizeof key, "deleted %d", DELETED - 1);
    cr_expect(eq(int, store_merge(next.ctx, &late), STORE_PURGED), "it does not come back");
    engine_fini(&next);
    engine_fini(&engine);
    disk_fini(&disk);
}

/* -- the clocks stand still -------------------------------------------------------------------- */

/* Records with keys that start with one letter. */
struct group {
    char letter;
    unsigned count, size, heat;
};

static void
loading_begin(bool in_cluster, unsigned move_window)
{
    struct store_config config = engine_config(8 << 20);

    config.tuning.move_window = move_window;
    engine_init(&engine, &config);
    restore = (struct recovery_apply){ .ctx = engine.ctx, .in_cluster = in_cluster };
    store_begin_recovery(engine.ctx);
}

static void
loading_end(void)
{
    recovery_apply_fini(&restore);
    engine_fini(&engine);
}

/* Valid until the next call. */
static struct slice
group_key(struct group g, unsigned n)
{
    static char key[32];

    return slice_of(key, (size_t)sprintf(key, "%c%015u", g.letter, n));
}

static void
group_load(struct group g)
{
    static char value[4000];

    for (unsigned n = 0; n < g.count; n++) {
        (void)recovery_apply_record(&restore, &(struct record){ .key = group_key(g, n),
                                                                .value = slice_of(value, g.size),
                                                                .version = HOUR + n,
                                                                .heat = (uint8_t)g.heat });
    }
}

static unsigned
group_kept(struct group g)
{
    struct store_hit hit;
    unsigned kept = 0;

    for (unsigned n = 0; n < g.count; n++) {
        struct slice key = group_key(g, n);

        kept += store_get(engine.ctx, key, store_hash(key), STORE_PEEK, &hit) == STORE_HIT;
    }
    return kept;
}

Test(recovery_apply, pages_move_without_waiting_for_the_window)
{
    const struct group old = { 'o', 30000, 300, 0 }, new = { 'n', 1000, 3000, 0 };

    loading_begin(false, 30);
    group_load(old);
    group_load(new);
    cr_expect(eq(uint, group_kept(new), new.count));
    loading_end();
}

/* The class has only hot records when it is first ranked. */
Test(recovery_apply, cold_records_of_a_class_that_was_hot_do_not_replace_warm_ones)
{
    const struct group warm = { 'w', 3000, 3000, 2 }, hot = { 'h', 900, 1100, 3 };

    loading_begin(true, 0);
    group_load(warm);
    group_load(hot);
    unsigned before = group_kept(warm);
    group_load((struct group){ 'c', 9000, 1100, 0 });
    cr_expect(ge(uint, group_kept(warm), before * 9 / 10));
    loading_end();
}

/* They may be locks. Their share is 1 MiB, and they can grow by another until the next survey. */
Test(recovery_apply, cold_records_of_a_protected_size_take_at_most_two_shares)
{
    const struct group warm = { 'w', 9000, 1000, 2 }, hot = { 'h', 3000, 300, 3 };

    loading_begin(true, 0);
    group_load(warm);
    group_load(hot);
    unsigned before = group_kept(warm);
    group_load((struct group){ 'c', 30000, 300, 0 });
    cr_expect(ge(uint, group_kept(warm), before - 2000));
    loading_end();
}

/* Items with the short header cannot be given an age. */
Test(recovery_apply, cold_short_records_do_not_stay_new, LONG_ONLY)
{
    const struct group hot = { 'h', 2000, 1000, 3 };

    loading_begin(true, 0);
    group_load(hot);
    group_load((struct group){ 's', 300000, 20, 0 });
    cr_expect(ge(uint, group_kept(hot), hot.count * 9 / 10));
    loading_end();
}
