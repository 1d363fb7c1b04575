#include "daemon/persist/snapshot_thread.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/os/stop_deadline.h"
#include "daemon/os/systemd.h"
#include "daemon/os/thread.h"
#include "daemon/persist/persist_quarantine.h"
#include "daemon/persist/snapshot_scan.h"
#include "daemon/persist/wal_thread.h"
#include "daemon/persist/wal_writer.h"
#include "node/core/node.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#define LOOK_EVERY   (100 * USEC_PER_MSEC) /* a fast disk's log grows by some 20 MB meanwhile */
#define TELL_EVERY   USEC_PER_SEC          /* between updates of the disk usage */
#define RETRY_EVERY  (10 * USEC_PER_SEC)  /* after a failure */
#define RETRY_FACTOR 4 /* with an incomplete log: retry delay, in durations of the failed attempt */
#define SCAN_BUCKETS 64u                  /* between clock reads */
#define NOTHING_NEW  256u                 /* bytes of a log with only the flush state */
#define LOG_AHEAD    (UINT64_C(32) << 20)  /* bytes by which the log may lead the snapshot */
#define NICE         10                   /* clients have priority */
#define PACE_MAX     (50 * USEC_PER_MSEC) /* between checks for shutdown */
#define EXTEND_EVERY (5 * USEC_PER_SEC)   /* between extensions of systemd's timeout */
#define EXTEND_BY    (60 * USEC_PER_SEC)  /* the stop's deadline; enough for the last fsync */

struct snapshot_thread {
    struct snapshot_thread_config config;
    struct store_ctx *ctx;
    uint64_t          covered; /* wal_writer_bytes() when the last snapshot began; may be
                                  "negative" to include the log found at startup */
    /* snapshots_unverified() when the last complete one began */
    uint64_t          unverified_total;
    uint64_t          begun;      /* wal_writer_bytes() when the current one began */
    uint64_t          last_bytes; /* size of the last one */
    usec_t            retry;      /* earliest next attempt */
    usec_t            retry_urgent; /* the same while the log is incomplete */
    usec_t            log_next;   /* no further failure is logged before */
    bool              works;      /* the last attempt succeeded */
    bool              is_mixed;   /* older files have another format than new ones get */
    usec_t            aside_warned; /* of persist_quarantine_step() */
    usec_t            step;       /* wall clock offset of the last one's expiry times */
    usec_t            last_until; /* the final snapshot is abandoned then */
    struct thread_worker thread;
};

/* The bytes that a snapshot may have written by a time. */
struct pace {
    double allowed;
    usec_t at;
};

/*
 * Files are compressed while items are; otherwise they would take many times the memory.  Other
 * caches keep the format that all releases and builds read.
 */
static bool
snapshots_want_compression(const struct snapshot_thread *all)
{
    const struct store *s = all->config.node->store;

    return store_compression(s) != STORE_COMPRESSION_OFF && store_has_compressed(s);
}

/* True if the format must change now.  Without compressed items it can wait for the next snapshot,
 * unless the operator has switched compression off. */
static bool
snapshots_have_wrong_format(const struct snapshot_thread *all)
{
    return all->config.dir->compresses
               ? store_compression(all->config.node->store) == STORE_COMPRESSION_OFF
               : snapshots_want_compression(all);
}

/* Throttles to snapshot_rate, to leave disk and CPU to clients.  Does not throttle if the log is
 * incomplete, or grows faster than the snapshot and would fill the disk. */
static void
snapshots_pace(struct snapshot_thread *all, const struct snapshot_scan *c, struct pace *p)
{
    struct wal_writer *wal_writer = wal_thread_writer(all->config.writer);
    uint64_t bytes = snapshot_bytes(c->out);

    for (;;) {
        /* The rate may change at any time, and applies from then on. */
        double rate = (double)settings_snapshot_rate(all->config.node->settings) / USEC_PER_SEC;
        double most = (double)bytes + rate * PACE_MAX; /* no burst to catch up after a delay */
        usec_t now = clock_now(), rest;

        p->allowed += rate * (double)(now - p->at);
        p->allowed = p->allowed < most ? p->allowed : most;
        p->at = now;
        rest = (usec_t)(((double)bytes - p->allowed) / rate);
        if (rest <= 0 || atomic_load_explicit(&all->thread.stop, memory_order_relaxed) ||
            wal_writer_bytes(wal_writer) - all->begun > bytes ||
            !wal_writer_is_complete(wal_writer)) {
            return;
        }
        (void)usleep((useconds_t)(rest < PACE_MAX ? rest : PACE_MAX));
    }
}

/* Returns false if the final snapshot has to be abandoned.  It never is if the log is incomplete:
 * the stop then continues for as long as the snapshot makes progress. */
static bool
snapshots_last_continues(const struct snapshot_thread *all, usec_t now)
{
    if (!wal_writer_is_complete(wal_thread_writer(all->config.writer))) {
        stop_deadline_extend(now + EXTEND_BY);
        return true;
    }
    return now < all->last_until;
}

/* Writes the whole store.  ERR_TIMEOUT: interrupted by shutdown or a change of the format, or by
 * its deadline if last. */
static err_t
snapshots_scan(struct snapshot_thread *all, struct snapshot_scan *c, bool last,
               struct err_detail *d)
{
    struct pace pace = { .at = clock_now() };
    usec_t told = pace.at;
    bool end = false;

    while (!end) {
        usec_t now = clock_now();

        store_turn(all->ctx, node_time(all->config.node, now));
        if (snapshot_scan_step(c, SCAN_BUCKETS, &end, d)) {
            return ERR_IO;
        }
        if (!last) {
            /* Backpressure: the log must not grow faster than the snapshot. */
            wal_thread_bound(all->config.writer, all->begun + snapshot_bytes(c->out) + LOG_AHEAD);
            snapshots_pace(all, c, &pace);
            if (atomic_load_explicit(&all->thread.stop, memory_order_relaxed) ||
                snapshots_have_wrong_format(all)) {
                return ERR_TIMEOUT;
            }
        } else if (!snapshots_last_continues(all, now) && !end) {
            log_line(LOG_LEVEL_WARNING, "disk: final snapshot abandoned to end the stop in time; "
                                        "the next start replays the write-ahead log");
            return ERR_TIMEOUT;
        } else if (now - told > EXTEND_EVERY) {
            told = now;
            systemd_notify("EXTEND_TIMEOUT_USEC=30000000\nSTATUS=writing the last snapshot");
        }
    }
    return ERR_OK;
}

static void
snapshots_tell(struct snapshot_thread *all, const struct snapshot_sum *sum, usec_t took)
{
    struct metrics *m = &all->config.node->snapshots;

    metric_add(m, M_SNAPSHOTS, 1);
    metric_set(m, M_SNAPSHOT_RECORDS, (int64_t)sum->records);
    metric_set(m, M_SNAPSHOT_BYTES, (int64_t)sum->bytes);
    metric_set(m, M_SNAPSHOT_TIME, clock_wall() / USEC_PER_SEC);
    metric_set(m, M_SNAPSHOT_USEC, took);
    log_line(LOG_LEVEL_INFO, "disk: snapshot of %llu records, %llu MB, in %lld.%03llds",
             (unsigned long long)sum->records, (unsigned long long)(sum->bytes >> 20),
             (long long)(took / USEC_PER_SEC), (long long)(took / USEC_PER_MSEC % 1000));
}

/* ERR_TIMEOUT means interrupted, not failed. */
static err_t
snapshots_take(struct snapshot_thread *all, uint64_t number, bool last, struct err_detail *d)
{
    usec_t started = clock_now();
    struct snapshot_sum sum;
    struct snapshot_scan c;
    err_t e = snapshot_scan_begin(&c, all->config.dir, all->ctx, number, d);

    if (e) {
        return e;
    }
    e = snapshots_scan(all, &c, last, d);
    if (e) {
        snapshot_scan_drop(&c);
        return e;
    }
    if (!wal_thread_sync(all->config.writer)) {
        /* it must not be ahead of the log: disk/snapshot.h */
        snapshot_scan_drop(&c);
        return err_set(d, ERR_IO, "cannot sync the write-ahead log");
    }
    e = snapshot_scan_end(&c, &sum, d);
    if (!e) {
        all->last_bytes = sum.bytes;
        snapshots_tell(all, &sum, clock_now() - started);
    }
    return e;
}

/* Schedules the next attempt after one that began at started. */
static void
snapshots_failed(struct snapshot_thread *all, usec_t started, const struct err_detail *d)
{
    usec_t now = clock_now();

    metric_add(&all->config.node->snapshots, M_DISK_ERRORS, 1);
    all->retry = now + RETRY_EVERY;
    all->retry_urgent = now + RETRY_FACTOR * (now - started);
    if (now >= all->log_next) {
        all->log_next = now + RETRY_EVERY;
        log_line(LOG_LEVEL_ERROR, "disk: snapshot failed: %s; the write-ahead log continues",
                 d->text);
    }
}

/* Changes when the last unverified record is gone: the disk may still have dropped ones. */
static uint64_t
snapshots_unverified(const struct snapshot_thread *all)
{
    const struct store *s = all->config.node->store;
    uint64_t unverified_total = store_unverified_total(s);

    return store_unverified(s) == 0 ? unverified_total : all->unverified_total;
}

/* True if the wall clock has stepped since the last snapshot, so expiry times on disk are wrong. */
static bool
snapshots_have_old_dates(const struct snapshot_thread *all)
{
    return llabs(store_wall(all->config.node->store, 0) - all->step) > 2 * USEC_PER_SEC;
}

/* Takes a snapshot that replaces the previous one and the log before it. */
static void
snapshots_renew(struct snapshot_thread *all, bool last)
{
    struct metrics *m = &all->config.node->snapshots;
    struct wal_writer *wal_writer = wal_thread_writer(all->config.writer);
    uint64_t lacks, number, unverified_total = snapshots_unverified(all);
    usec_t started = clock_now();
    usec_t step = store_wall(all->config.node->store, 0);
    struct err_detail d = { "" };
    err_t e;

    all->works = false;
    if (all->config.dir->compresses != snapshots_want_compression(all)) {
        all->config.dir->compresses = !all->config.dir->compresses;
        all->is_mixed = true;
    }
    /* Recovery reads the segment before a snapshot for removals, so that one is kept short. Older
     * removals would also hit the records that have come back since, with the same version. */
    (void)wal_thread_rotate(all->config.writer, &lacks);
    number = wal_thread_rotate(all->config.writer, &lacks);
    if (number == 0) {
        all->retry = clock_now() + USEC_PER_SEC;
        return; /* the writer logs the error */
    }
    all->begun = wal_writer_bytes(wal_writer);
    wal_writer_make_room(wal_writer, number - 1);
    metric_set(m, M_SNAPSHOT_RUNNING, 1);
    e = snapshots_take(all, number, last, &d);
    metric_set(m, M_SNAPSHOT_RUNNING, 0);
    if (e == ERR_TIMEOUT) {
        return;
    }
    if (e) {
        snapshots_failed(all, started, &d);
        return;
    }
    all->works = true;
    all->is_mixed = false;
    all->retry = 0;
    all->covered = all->begun;
    all->step = step;
    wal_writer_gaps_closed(wal_writer, lacks);
    all->unverified_total = unverified_total;
    if (datadir_clean(all->config.dir, number, &d)) {
        log_line(LOG_LEVEL_WARNING, "disk: %s", d.text);
    }
}

/* Updates the disk usage metrics and frees space if needed. */
static void
snapshots_look_at_room(struct snapshot_thread *all, usec_t now)
{
    struct metrics *m = &all->config.node->snapshots;
    int64_t aside, bytes = datadir_bytes(all->config.dir, &aside);

    metric_set(m, M_DISK_BYTES, bytes);
    metric_set(m, M_DISK_ASIDE, aside);
    if (aside > 0) {
        persist_quarantine_step(all->config.dir, &all->aside_warned, now);
    }
}

/* -- scheduling -------------------------------------------------------------------------------- */

/* Returns the bytes logged since the last snapshot began. */
static uint64_t
snapshots_log(const struct snapshot_thread *all)
{
    return wal_writer_bytes(wal_thread_writer(all->config.writer)) - all->covered;
}

/* Returns the log growth that triggers a snapshot. */
static uint64_t
snapshots_after(const struct snapshot_thread *all)
{
    uint64_t after = SETTINGS_LIVE(all->config.node->settings->disk.snapshot_after);

    return all->last_bytes > after ? all->last_bytes : after;
}

/* True while this node joins a cluster with the records of its time alone. */
static bool
snapshots_are_put_off(const struct snapshot_thread *all)
{
    return store_is_lone(all->config.node->store, STORE_LONE_FORGETS | STORE_LONE_YIELDS);
}

static bool
snapshots_due(const struct snapshot_thread *all)
{
    usec_t now = clock_now();

    if (!wal_writer_is_complete(wal_thread_writer(all->config.writer))) {
        return (now >= all->retry || now >= all->retry_urgent) && !snapshots_are_put_off(all);
    }
    return now >= all->retry &&
           (snapshots_unverified(all) != all->unverified_total ||
            snapshots_log(all) > snapshots_after(all) || snapshots_have_old_dates(all) ||
            all->is_mixed || snapshots_have_wrong_format(all));
}

/* Limits log growth until the next snapshot starts, unless snapshots fail or are put off. */
static void
snapshots_bound(const struct snapshot_thread *all)
{
    bool will_come = all->works && !snapshots_are_put_off(all);

    wal_thread_bound(all->config.writer,
                     will_come ? all->covered + snapshots_after(all) + LOG_AHEAD : UINT64_MAX);
}

static void *
snapshots_main(void *arg)
{
    struct snapshot_thread *all = arg;
    usec_t told = 0;

    thread_begin("mp-snapshot");
    (void)setpriority(PRIO_PROCESS, 0, NICE); /* on Linux, of this thread alone */
    while (!all->thread.stop) {
        store_turn(all->ctx, node_time(all->config.node, clock_now()));
        if (snapshots_due(all)) {
            snapshots_renew(all, false);
        }
        snapshots_bound(all);
        if (clock_now() - told >= TELL_EVERY) {
            told = clock_now();
            snapshots_look_at_room(all, told);
        }
        thread_worker_sleep(&all->thread, LOOK_EVERY);
    }
    panic_thread_stop();
    return NULL;
}

/* -- public interface -------------------------------------------------------------------------- */

err_t
snapshot_thread_start(const struct snapshot_thread_config *config, struct snapshot_thread **ret,
                      struct err_detail *d)
{
    struct snapshot_thread *all = calloc(1, sizeof *all);

    if (all == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for snapshots");
    }
    all->config = *config;
    all->covered = 0 - config->log_bytes;
    all->last_bytes = config->last_bytes;
    all->ctx = store_ctx_new(config->node->store, &config->node->snapshots);
    if (all->ctx == NULL || !thread_worker_start(&all->thread, snapshots_main, all)) {
        store_ctx_free(all->ctx);
        free(all);
        return err_set(d, ERR_NOMEM, "cannot start the snapshot thread");
    }
    *ret = all;
    return ERR_OK;
}

void
snapshot_thread_stop(struct snapshot_thread *all, usec_t until)
{
    struct wal_writer *wal_writer;
    bool last = until != 0;

    if (all == NULL) {
        return;
    }
    wal_writer = wal_thread_writer(all->config.writer);
    thread_worker_stop(&all->thread);
    all->last_until = until;
    if (last && (snapshots_log(all) > NOTHING_NEW || !wal_writer_is_complete(wal_writer) ||
                 snapshots_unverified(all) != all->unverified_total || all->is_mixed ||
                 snapshots_have_wrong_format(all))) {
        snapshots_renew(all, true);
    }
    if (last && !wal_writer_is_complete(wal_writer)) {
        log_line(LOG_LEVEL_ERROR, "disk: no complete snapshot and write-ahead log incomplete; "
                 "the cache will be empty after a restart");
    }
    store_ctx_free(all->ctx);
    free(all);
}
