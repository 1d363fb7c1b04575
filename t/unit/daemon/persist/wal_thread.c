/* The thread that writes the log, on a disk in memory.  The test is the workers. */
#include "daemon/persist/wal_thread.h"
#include "base/clock.h"
#include "daemon/client/worker_threads.h"
#include "daemon/persist/ring_file.h"
#include "daemon/persist/wal_writer.h"
#include "disk.h"
#include "drive.h"
#include "effort.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_hang.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <time.h>

static struct drive_node n;
static struct disk disk;
static struct datadir dir;
static struct ring_file *facts;
static struct wal_thread *writer;
static _Atomic bool fails; /* each sync */

void
worker_threads_wake(struct worker_threads *w, uint64_t set)
{
    (void)w;
    (void)set;
}

static void
on_stop(void *arg)
{
    (void)arg;
}

static void
fail_syncs(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    (void)arg;
    (void)name;
    (void)bytes;
    if (call == DISK_SYNC && fails) {
        disk.fail[DISK_SYNC].in = 1;
        disk.fail[DISK_SYNC].error = EIO;
    }
}

static void (*disk_hook)(void *, enum disk_call, const char *, size_t) = fail_syncs;

static void
begin(const char *fsync)
{
    const char *const options[] = { fsync, "on_disk_error=readonly", NULL };
    struct wal_thread_config config = { .dir = &dir, .stop = on_stop };
    struct err_detail d = { "" };

    drive_node_init_log(&n, options, true);
    disk_init(&disk, 1);
    disk.hook = disk_hook;
    cr_assert_eq(datadir_open(&disk.vfs, 0, "test", &dir, &d), ERR_OK, "%s", d.text);
    facts = ring_file_new(&dir);
    config.node = n.node;
    config.ring = facts;
    cr_assert_eq(wal_thread_start(&config, &writer, &d), ERR_OK, "%s", d.text);
}

static void
end(void)
{
    wal_thread_stop(writer);
    ring_file_free(facts);
    disk_fini(&disk);
    drive_node_fini(&n);
}

static void
pass(usec_t time)
{
    (void)nanosleep(&(struct timespec){ .tv_nsec = (long)time * 1000 }, NULL);
}

/* A client that waits for the disk requests another round as soon as one has failed. */
Test(wal_thread, a_disk_that_fails_is_left_alone, .timeout = 120)
{
    usec_t start, took;
    uint64_t syncs;

    begin("fsync=always");
    cr_assert(wal_thread_sync(writer));
    fails = true;
    wal_buffer_put_note(n.node->wal, 0, 1, 1);
    cr_assert_not(wal_thread_sync(writer));
    start = clock_now();
    syncs = disk.calls[DISK_SYNC];
    while (clock_now() - start < 600 * USEC_PER_MSEC) {
        wal_buffer_await(n.node->wal, 0, true);
        wal_thread_wake(writer);
        pass(100);
    }
    syncs = disk.calls[DISK_SYNC] - syncs;
    took = clock_now() - start;
    cr_expect_leq((usec_t)syncs, 2 + took / (250 * USEC_PER_MSEC), "%d attempts", (int)syncs);
    fails = false;
    end();
}

/* Clients write no faster than a snapshot is taken. */
Test(wal_thread, the_log_has_a_bound, .timeout = 120)
{
    uint64_t bytes;

    begin("fsync=interval=60000");
    wal_thread_bound(writer, 0);
    cr_assert(wal_thread_sync(writer));
    bytes = wal_writer_bytes(wal_thread_writer(writer));
    wal_buffer_put_note(n.node->wal, 0, 1, 1);
    wal_buffer_await(n.node->wal, 0, true);
    wal_thread_wake(writer);
    pass(300 * USEC_PER_MSEC);
    cr_expect_eq(wal_writer_bytes(wal_thread_writer(writer)), bytes);
    cr_expect(wal_thread_sync(writer), "the snapshot thread needs that");
    cr_expect_gt(wal_writer_bytes(wal_thread_writer(writer)), bytes);
    bytes = wal_writer_bytes(wal_thread_writer(writer));
    wal_buffer_put_note(n.node->wal, 0, 1, 2);
    wal_thread_bound(writer, UINT64_MAX);
    while (wal_writer_bytes(wal_thread_writer(writer)) == bytes) {
        pass(1000);
    }
    end();
}

static _Atomic bool log_is_synced, log_preceded_ring, ring_is_saved;

static void
order_note(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    (void)arg;
    (void)bytes;
    if (name != NULL && strstr(name, DATADIR_RING) != NULL && call == DISK_WRITE) {
        log_preceded_ring = log_is_synced;
        ring_is_saved = true;
    } else if (call == DISK_SYNC) {
        log_is_synced = true;
    }
}

Test(wal_thread, the_log_is_synced_before_a_ring_is_saved, .timeout = 120)
{
    disk_hook = order_note;
    begin("fsync=interval=60000");
    cr_assert(wal_thread_sync(writer));
    log_is_synced = false;
    wal_buffer_put_note(n.node->wal, 0, 1, 1);
    ring_file_set(facts, SLICE("entries"));
    while (!ring_is_saved) {
        pass(1000);
    }
    cr_expect(log_preceded_ring);
    end();
}

static void *
thread_req(void *arg)
{
    (void)arg;
    for (unsigned i = 0; i < effort(500, 2000); i++) {
        cr_assert(wal_thread_sync(writer));
    }
    return NULL;
}

/* The node ends while a snapshot is taken: both want the log on the disk. */
Test(wal_thread, concurrent_sync_and_rotation_succeed, .timeout = 120)
{
    uint64_t lacks, last = 0;
    pthread_t other;

    begin("fsync=interval=1000");
    cr_assert_eq(pthread_create(&other, NULL, thread_req, NULL), 0);
    for (unsigned i = 0; i < effort(500, 2000); i++) {
        uint64_t segment = wal_thread_rotate(writer, &lacks);

        cr_assert_gt(segment, last);
        last = segment;
    }
    pthread_join(other, NULL);
    end();
}

static _Atomic usec_t sync_time; /* as wal_thread_watch() sees it */
static _Atomic bool has_refused;

static void
watch_syncs(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    static usec_t now;

    (void)arg;
    (void)name;
    (void)bytes;
    if (call != DISK_SYNC && call != DISK_SYNC_NAMES) {
        return;
    }
    for (usec_t end = now + sync_time; now < end; now += WAL_HANG_LOOK_EVERY) {
        wal_thread_watch(writer, now);
        has_refused = has_refused || wal_buffer_is_read_only(n.node->wal);
    }
}

/* A new segment needs several syncs, and no write lies between them. */
Test(wal_thread, slow_syncs_in_a_row_are_no_hang, .timeout = 120)
{
    uint64_t lacks;

    disk_hook = watch_syncs;
    begin("fsync=no");
    sync_time = WAL_HANG_AFTER * 2 / 3;
    for (unsigned i = 0; i < 3; i++) {
        wal_buffer_put_note(n.node->wal, 0, 1, i + 1);
        cr_assert_neq(wal_thread_rotate(writer, &lacks), 0);
    }
    cr_assert(wal_thread_sync(writer));
    cr_expect_not(has_refused);
    sync_time = 2 * WAL_HANG_AFTER;
    wal_buffer_put_note(n.node->wal, 0, 1, 4);
    cr_assert(wal_thread_sync(writer));
    cr_expect(has_refused, "one long sync is a hang");
    sync_time = 0;
    end();
}
