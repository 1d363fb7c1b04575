#define _GNU_SOURCE /* memmem() */
#include "daemon/persist/wal_writer.h"
#include "disk.h"
#include "effort.h"
#include "engine.h"
#include "node/wal/wal_buffer.h"
#include "settings/settings.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LANE_BYTES (1u << 20)

/* A store with one log buffer, and a log on an in-memory disk. */
struct world {
    struct engine      engine;
    struct wal_buffer *wal;
    struct disk        disk;
    struct datadir     dir;
    struct settings    settings;
    struct wal_writer *wal_writer;
};

static void
scribe_begin(struct world *w, const char *notes)
{
    const struct wal_writer_config config = {
        .settings = &w->settings, .store = w->engine.store, .wal = w->wal, .dir = &w->dir,
        .metrics = w->engine.row, .notes = slice_of(notes, strlen(notes)),
    };
    struct err_detail d = { "" };

    cr_assert_eq(wal_writer_new(&config, w->engine.now, &w->wal_writer, &d), ERR_OK, "%s", d.text);
}

static void
set(struct world *w, const char *name, const char *value)
{
    struct err_detail d = { "" };

    cr_assert_eq(settings_set(&w->settings, name, value, &d), ERR_OK, "%s", d.text);
}

static void
world_init(struct world *w, const char *fsync)
{
    const struct store_config store = engine_config(8 << 20);
    struct err_detail d = { "" };

    engine_init(&w->engine, &store);
    w->wal = wal_buffer_new(&(struct wal_buffer_config){ .store = w->engine.store, .queues = 1,
                                                             .queue_bytes = LANE_BYTES });
    cr_assert_not_null(w->wal);
    disk_init(&w->disk, 1);
    cr_assert_eq(datadir_open(&w->disk.vfs, 0, "test", &w->dir, &d), ERR_OK, "%s", d.text);
    settings_defaults(&w->settings);
    set(w, "fsync", fsync);
    scribe_begin(w, "");
}

static void
world_fini(struct world *w)
{
    wal_writer_free(w->wal_writer);
    wal_buffer_free(w->wal, w->engine.ctx);
    disk_fini(&w->disk);
    engine_fini(&w->engine);
}

/* A worker changes so much while the disk writes that it finds no room, and goes to sleep. */
static void
fill_at_write(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    struct world *w = arg;

    (void)name;
    (void)bytes;
    while (call == DISK_WRITE && wal_buffer_has_room(w->wal, 0)) {
        wal_buffer_put_note(w->wal, 0, 1, 1);
    }
    if (call == DISK_WRITE) {
        wal_buffer_await(w->wal, 0, true);
    }
}

/* It was awake when the round began, and there is room when the next one does. */
Test(wal_writer, blocked_worker_wakes_when_buffer_space_is_freed)
{
    struct world w;

    world_init(&w, "interval=1000");
    while (wal_buffer_position(w.wal, 0) < LANE_BYTES / 2 - 100) {
        wal_buffer_put_note(w.wal, 0, 1, 1);
    }
    w.disk.hook = fill_at_write;
    w.disk.hook_arg = &w;
    cr_assert(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    w.disk.hook = NULL;
    cr_assert(wal_buffer_has_room(w.wal, 0));
    cr_expect_eq(wal_writer_awaited(w.wal_writer), 1);
    cr_expect_not(wal_buffer_is_urgent(w.wal, 0), "no further round would be requested");
    world_fini(&w);
}

static void
expect_mark_at_write(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    struct world *w = arg;

    (void)name;
    (void)bytes;
    cr_expect(call != DISK_WRITE || wal_writer_gaps(w->wal_writer) > 0);
}

/* A crash in between would leave a log with a gap that nothing shows. */
Test(wal_writer, gap_of_a_hang_is_marked_before_the_log_goes_on)
{
    struct world w;

    world_init(&w, "always");
    cr_assert(wal_writer_set_hanging(w.wal_writer, true));
    for (unsigned i = 0; i < LANE_BYTES / 8; i++) {
        wal_buffer_put_note(w.wal, 0, 1, 1);
    }
    w.disk.hook = expect_mark_at_write;
    w.disk.hook_arg = &w;
    cr_assert(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    w.disk.hook = NULL;
    cr_expect_geq(disk_size(&w.disk, "behind"), 0);
    world_fini(&w);
}

/* A change just after the buffers were checked must also reach the disk within the interval. */
Test(wal_writer, idle_writer_honors_a_short_interval)
{
    struct world w;

    world_init(&w, "interval=20");
    cr_assert(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    wal_buffer_put_note(w.wal, 0, 1, 1);
    cr_expect_leq(wal_writer_idle_time(w.wal_writer, w.engine.now), 10 * USEC_PER_MSEC);
    world_fini(&w);
}

/* Else its number could be used again, and what is left of it be taken for the other one. */
Test(wal_writer, the_first_segment_keeps_its_name)
{
    struct world w;

    for (uint64_t seed = 0; seed < 10; seed++) {
        world_init(&w, "interval=1000");
        rng_init(&w.disk.rng, seed);
        disk_crash(&w.disk);
        cr_expect_geq(disk_size(&w.disk, "log.000000000001"), FILE_HEAD);
        world_fini(&w);
    }
}

/* A disk that fails may not take the mark either, and is asked again. */
Test(wal_writer, the_directory_is_marked_as_soon_as_it_can_be)
{
    struct world w;

    world_init(&w, "interval=1000");
    w.disk.room = 1;
    w.disk.fail[DISK_RENAME].in = 1;
    w.disk.fail[DISK_RENAME].error = EIO;
    wal_buffer_put_note(w.wal, 0, 1, 1);
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_geq(disk_size(&w.disk, "current"), 0);
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_geq(disk_size(&w.disk, "behind"), 0);
    wal_writer_gaps_closed(w.wal_writer, wal_writer_gaps(w.wal_writer));
    cr_expect_geq(disk_size(&w.disk, "current"), 0);
    world_fini(&w);
}

/* Files that are there, of the first hundred segments. */
static unsigned
segments(struct world *w)
{
    char name[DATADIR_NAME_MAX];
    unsigned count = 0;

    for (uint64_t i = 1; i < 100; i++) {
        datadir_name(FILE_LOG, i, false, name);
        count += disk_size(&w->disk, name) >= 0;
    }
    return count;
}

static void
fail_syncs(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    struct world *w = arg;

    (void)name;
    (void)bytes;
    if (call == DISK_SYNC) {
        w->disk.fail[DISK_SYNC].in = 1;
        w->disk.fail[DISK_SYNC].error = EIO;
    }
}

/* It would be full after some minutes. */
Test(wal_writer, a_disk_that_fails_is_not_filled_with_attempts, LONG_ONLY)
{
    static const char *const row[][2] = {
        { "always", "readonly" }, { "always", "continue" },
        { "interval=1000", "readonly" }, { "interval=1000", "continue" },
    };
    struct world w;

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        world_init(&w, row[i][0]);
        set(&w, "on_disk_error", row[i][1]);
        wal_buffer_put_note(w.wal, 0, 1, 1);
        cr_assert(wal_writer_run(w.wal_writer, w.engine.now, false, false));
        w.disk.hook = fail_syncs;
        w.disk.hook_arg = &w;
        for (unsigned n = 0; n < 50; n++) {
            wal_buffer_put_note(w.wal, 0, 1, 2 + n);
            cr_assert_not(wal_writer_run(w.wal_writer, w.engine.now, false, true));
        }
        cr_expect_leq(segments(&w), 2, "%s, %s: %u files", row[i][0], row[i][1], segments(&w));
        w.disk.hook = NULL;
        cr_expect(wal_writer_run(w.wal_writer, w.engine.now, false, true));
        world_fini(&w);
    }
}

/* With on_disk_error=continue, between two attempts as well. */
Test(wal_writer, failed_disk_blocks_no_worker)
{
    struct world w;
    uint64_t calls;

    world_init(&w, "always");
    w.disk.hook = fail_syncs;
    w.disk.hook_arg = &w;
    wal_buffer_put_note(w.wal, 0, 1, 1);
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    calls = w.disk.calls[DISK_SYNC];
    wal_buffer_put_note(w.wal, 0, 1, 2);
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect(wal_buffer_is_synced(w.wal, 0, wal_buffer_position(w.wal, 0)));
    cr_expect_eq(w.disk.calls[DISK_SYNC], calls, "it was asked just now");
    w.disk.hook = NULL;
    engine_pass(&w.engine, 0.3);
    cr_expect(wal_writer_run(w.wal_writer, w.engine.now, false, false), "it works again");
    world_fini(&w);
}

/* A node is not kept from its data by a disk that has no room for more. */
Test(wal_writer, start_on_a_full_disk_keeps_the_data)
{
    static const char notes[] = "a note of something that is gone";
    struct world w;

    world_init(&w, "interval=1000");
    wal_writer_free(w.wal_writer);
    set(&w, "on_disk_error", "readonly");
    w.disk.room = 1;
    scribe_begin(&w, notes);
    cr_expect(wal_buffer_is_read_only(w.wal));
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_geq(disk_size(&w.disk, "log.000000000001"), 0, "the data is still there");
    cr_expect_geq(disk_size(&w.disk, "current"), 0, "and is true");
    w.disk.room = 0;
    cr_expect(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_not(wal_buffer_is_read_only(w.wal));
    cr_expect(wal_writer_is_complete(w.wal_writer));
    cr_expect_not_null(memmem(disk_bytes(&w.disk, "log.000000000002"),
                              (size_t)disk_size(&w.disk, "log.000000000002"), notes,
                              strlen(notes)), "what the start had to tell is not lost");
    world_fini(&w);
}

/* Its own log has filled it, which is of no use once it lacks something. */
Test(wal_writer, a_full_disk_heals_by_itself)
{
    struct world w;
    bool worked = true;

    world_init(&w, "interval=1000");
    w.disk.room = 100000;
    for (unsigned i = 0; i < 10000 && worked; i++) {
        wal_buffer_put_note(w.wal, 0, 1, 1 + i);
        worked = wal_writer_run(w.wal_writer, w.engine.now, i % 100 == 99, false);
    }
    cr_expect_not(worked);
    cr_expect_geq(disk_size(&w.disk, "behind"), 0);
    cr_expect_eq(metric_get(w.engine.row, M_DISK_BEHIND), 1);
    engine_pass(&w.engine, 0.3);
    cr_expect(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_eq(metric_get(w.engine.row, M_DISK_FAILED), 0);
    cr_expect_eq(metric_get(w.engine.row, M_DISK_BEHIND), 1, "until there is a snapshot");
    wal_writer_gaps_closed(w.wal_writer, wal_writer_gaps(w.wal_writer));
    cr_expect(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_eq(metric_get(w.engine.row, M_DISK_BEHIND), 0);
    world_fini(&w);
}

/* No change is lost meanwhile, so only the snapshot's attempt can find the files useless. */
Test(wal_writer, disk_without_room_for_a_segment_heals_too)
{
    struct world w;

    world_init(&w, "interval=1000");
    for (uint64_t end = LANE_BYTES / BLOCK_NOTE + 5, i = 0; i < end; i++) {
        wal_buffer_put_note(w.wal, 0, 1, 1);
    }
    cr_assert(wal_writer_run(w.wal_writer, w.engine.now, false, true));
    cr_assert_not(wal_writer_is_complete(w.wal_writer));
    w.disk.room = 100000;
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, true, false));
    cr_expect(wal_writer_run(w.wal_writer, w.engine.now, true, false));
    world_fini(&w);
}

/* Each record that the log lacks counts. */
Test(wal_writer, dropped_changes_are_counted)
{
    struct world w;
    unsigned count = 0;

    world_init(&w, "interval=1000");
    while (wal_buffer_position(w.wal, 0) + BLOCK_NOTE <= LANE_BYTES) {
        wal_buffer_put_note(w.wal, 0, 1, 1);
    }
    for (; count < 5; count++) {
        wal_buffer_put_note(w.wal, 0, 1, 1);
    }
    cr_expect(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    cr_expect_eq(metric_get(w.engine.row, M_JOURNAL_MISSED), count);
    cr_expect_not(wal_writer_is_complete(w.wal_writer));
    world_fini(&w);
}

/* The operator makes room for a node that has started on a full disk. */
Test(wal_writer, removed_segment_is_noticed_while_the_disk_fails)
{
    struct world w;

    world_init(&w, "interval=1000");
    wal_writer_free(w.wal_writer);
    set(&w, "on_disk_error", "readonly");
    w.disk.room = 1;
    scribe_begin(&w, "");
    wal_writer_check_files(w.wal_writer);
    cr_expect_not(wal_writer_run(w.wal_writer, w.engine.now, false, false));
    wal_writer_check_files(w.wal_writer);
    cr_expect(wal_writer_is_complete(w.wal_writer), "a failed attempt leaves nothing missing");
    cr_assert_eq(w.disk.vfs.ops->remove(&w.disk.vfs, "log.000000000001"), 0);
    wal_writer_check_files(w.wal_writer);
    cr_expect_not(wal_writer_is_complete(w.wal_writer));
    cr_expect_geq(disk_size(&w.disk, "behind"), 0);
    world_fini(&w);
}
