#define _GNU_SOURCE /* memfd_create() */
#include "effort.h"
#include "engine_file.h"

#include "store/store_admin.h"
#include "store/store_replication.h"

#include <signal.h>
#include <sys/resource.h>

#define YEAR (365 * 24 * 3600 * USEC_PER_SEC)

/* -- time ---------------------------------------------------------------------------------- */

Test(restart, downtime_counts_towards_expiry)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit hit;

    (void)file_open(&e, &config);
    cr_assert(put_sized(&e, "short", 10, 60, 0));
    cr_assert(put_sized(&e, "long", 10, 600, 0));
    cr_assert(file_reopen(&e, &config, 59).warm);
    cr_expect(is_whole(&e, "short", &hit), "one second is left");
    struct store_adopted got = file_reopen(&e, &config, 2);
    cr_expect_eq(got.items, 1);
    cr_expect_eq(got.lost, 0, "to expire is no damage");
    cr_expect_not(is_whole(&e, "short", &hit));
    cr_assert(is_whole(&e, "long", &hit));
    cr_expect_eq(hit.expires - store_seconds(e.ctx), 600 - 61);
    file_close(&e, true);
}

/* The wall clock is corrected while the node is down. */
Test(restart, a_clock_that_goes_back_revives_nothing)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit hit;

    (void)file_open(&e, &config);
    cr_assert(put_sized(&e, "over", 10, 60, 0));
    cr_assert(put_sized(&e, "left", 10, 600, 0));
    engine_pass(&e, 100);
    uint64_t last = put_sized(&e, "new", 10, 0, 0);
    cr_assert(file_reopen(&e, &config, -3600).warm);
    cr_expect_not(is_whole(&e, "over", &hit));
    cr_assert(is_whole(&e, "left", &hit));
    cr_expect_eq(hit.expires - store_seconds(e.ctx), 500, "it has the time left that it had");
    cr_expect_gt(put_sized(&e, "other", 10, 0, 0), last, "versions rise all the same");
    file_close(&e, true);
}

Test(restart, past_and_pending_flushes_survive)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit hit;

    (void)file_open(&e, &config);
    cr_assert(put_sized(&e, "before", 10, 0, 0));
    store_flush(e.ctx, 0);
    cr_assert(put_sized(&e, "after", 10, 0, 0));
    store_flush(e.ctx, store_seconds(e.ctx) + 100);
    cr_assert(file_reopen(&e, &config, 50).warm);
    cr_expect_not(is_whole(&e, "before", &hit));
    cr_expect(is_whole(&e, "after", &hit));
    engine_pass(&e, 51);
    cr_expect_not(is_whole(&e, "after", &hit));
    cr_assert(put_sized(&e, "later", 10, 0, 0));
    store_flush(e.ctx, store_seconds(e.ctx) + 100);
    cr_expect_eq(file_reopen(&e, &config, 101).items, 0, "it became due while the node was down");
    file_close(&e, true);
}

Test(restart, deletions_are_remembered)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit hit;
    struct store_txn t;

    config.tombstone_life = 600;
    (void)file_open(&e, &config);
    uint64_t v = engine_set(&e, "key", "old");
    engine_begin(&e, "key", &t);
    store_remove(&t);
    store_unlock(&t);
    cr_assert(file_reopen(&e, &config, 1).warm);
    cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), 0);
    struct store_record r = { .key = SLICE("key"), .value = SLICE("old"), .version = v };
    cr_expect_eq(store_merge(e.ctx, &r), STORE_OLDER);
    cr_expect_eq(engine_look(&e, "key", &hit), STORE_MISS);
    file_close(&e, true);
}

/* -- when it begins empty ------------------------------------------------------------------ */

/* Stores something, ends, changes one setting, and looks why it is gone. */
#define EXPECT_COLD(change, because)                                                          \
    do {                                                                                      \
        struct engine e;                                                                      \
        struct store_config config = file_config(file_new());                                 \
        struct store_hit hit;                                                                 \
        (void)file_open(&e, &config);                                                         \
        cr_assert(put_sized(&e, "key", 100, 0, 0));                                           \
        file_close(&e, true);                                                                 \
        change;                                                                               \
        struct store_adopted got = file_open(&e, &config);                                    \
        cr_expect_not(got.warm, #change);                                                     \
        cr_expect_not_null(strstr(got.why.text, because), "%s: %s", #change, got.why.text);   \
        cr_expect_eq(engine_look(&e, "key", &hit), STORE_MISS);                               \
        cr_expect(put_sized(&e, "key", VALUE, 0, 0) && is_whole(&e, "key", &hit), #change);   \
        cr_expect(file_reopen(&e, &config, 0).warm, "the next one finds it again: " #change); \
        file_close(&e, true);                                                                 \
        close(config.file);                                                                   \
    } while (0)

Test(restart, other_settings_begin_empty, LONG_ONLY)
{
    EXPECT_COLD(config.memory_limit *= 2, "was 8 MiB and is 16 MiB");
    EXPECT_COLD(config.no_cas = true, "-C");
    EXPECT_COLD(config.factor = 1.25, "-f");
    EXPECT_COLD(config.tombstone_life = 60, "tombstone_life");
#if SIZE_MAX > UINT32_MAX /* smaller reservations all have a header of one page */
    EXPECT_COLD(config.memory_max = (size_t)64 << 40, "address space");
#endif
}

Test(restart, incomplete_file_starts_empty)
{
    EXPECT_COLD(file_write(config.file, 0, "something else", 14), "not written by");
    EXPECT_COLD(file_write(config.file, 2000, "damage", 6), "damaged");
    EXPECT_COLD(cr_assert_eq(ftruncate(config.file, 0), 0), "new");
    EXPECT_COLD(cr_assert_eq(ftruncate(config.file, 100000), 0), "truncated");
    EXPECT_COLD(config.start += 9 * YEAR, "years old");
}

Test(restart, a_crash_begins_empty)
{
    struct engine e;
    struct store_config config = file_config(file_new());

    (void)file_open(&e, &config);
    cr_assert(put_sized(&e, "key", 100, 0, 0));
    cr_assert(file_reopen(&e, &config, 0).warm);
    file_close(&e, false);
    struct store_adopted got = file_open(&e, &config);
    cr_expect_not(got.warm);
    cr_expect_str_eq(got.why.text, "the last process did not exit cleanly");
    file_close(&e, true);
}

/* -- memory -------------------------------------------------------------------------------- */

/* A write to memory that its file system has no room for would end the process. */
Test(restart, a_full_file_system_is_a_full_store, LONG_ONLY)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    const struct rlimit small = { 4 << 20, RLIM_INFINITY };
    char key[KEY_SIZE];
    struct store_hit hit;

    signal(SIGXFSZ, SIG_IGN);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &small), 0);
    (void)file_open(&e, &config);
    for (unsigned i = 0; i < 20000; i++) {
        snprintf(key, sizeof key, "key-%u", i);
        cr_assert(put_sized(&e, key, 1000, 0, 0), "%u: the oldest make room", i);
        cr_assert(is_whole(&e, key, &hit));
        if (i % 100 == 0) {
            engine_pass(&e, 1);
            (void)store_tick(e.ctx, 1000);
        }
    }
    cr_expect_gt(engine_metric(&e, M_EVICTIONS), 10000);
    int64_t items = engine_metric(&e, M_CURR_ITEMS);
    cr_expect_eq((int64_t)file_reopen(&e, &config, 0).items, items);
    /* Once there is room again it is found, within a minute or so. */
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){ RLIM_INFINITY, RLIM_INFINITY }), 0);
    for (unsigned i = 0; i < 100; i++) {
        engine_pass(&e, 1);
        (void)store_tick(e.ctx, 1000);
    }
    for (unsigned i = 0; i < 20000; i++) {
        snprintf(key, sizeof key, "key-%u", i);
        cr_assert(put_sized(&e, key, 1000, 0, 0));
    }
    cr_expect_gt(engine_metric(&e, M_CURR_ITEMS), items * 3 / 2);
    file_close(&e, true);
}

Test(restart, preallocated_file_survives_a_restart)
{
    struct engine e;
    struct store_config config = file_config(file_new());
    struct store_hit hit;

    config.preallocate = true;
    (void)file_open(&e, &config);
    cr_assert(put_sized(&e, "key", VALUE, 0, 0));
    cr_assert(file_reopen(&e, &config, 0).warm);
    cr_expect(is_whole(&e, "key", &hit));
    file_close(&e, true);
}
