#include "daemon/persist/recovery.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/os/systemd.h"
#include "daemon/os/thread.h"
#include "daemon/persist/recovery_apply.h"
#include "node/core/node.h"
#include "store/store.h"
#include "store/store_replication.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TELL_EVERY  (2 * USEC_PER_SEC)  /* between progress reports */
#define CLOCK_SLACK (10 * USEC_PER_SEC) /* how far versions may lead a correct clock */
#define DROPPED_SHARE 20u /* of the records: a full cache may lose so many without a warning */

struct reader {
    struct recovery  *all;
    struct store_ctx *ctx;
    struct metrics    metrics; /* private: recovery is not client activity */
    pthread_t         id;
    bool              started;
    void            (*work)(struct reader *r);
    int64_t           records;
};

struct recovery {
    struct recovery_config config;
    struct recovery_scan    *recall;
    struct recovery_scan_sum sum;
    pthread_mutex_t          lock; /* protects the next two */
    err_t                    error;
    struct err_detail        detail;
    usec_t                   started;
    _Atomic int64_t          told; /* time of the last progress report */
    _Atomic bool             stop;
    _Atomic bool             done;
    _Atomic uint64_t         swept;   /* recovery_apply_sweep()'s cursor */
    struct recovery_apply   *restore; /* of each reader */
    struct reader            reader[];
};

/* -- reading ----------------------------------------------------------------------------------- */

static void
recovery_report(void *arg, const char *text)
{
    (void)arg;
    log_line(LOG_LEVEL_WARNING, "recovery: %s", text);
}

static void
recovery_soon(void *arg, const uint64_t *hashes, unsigned count)
{
    const struct recovery *all = arg;
    const struct store *s = all->config.node->store;
    struct store_prefetch p;

    p.count = 0;
    for (unsigned i = 0; i < count; i++) {
        store_prefetch_add(s, &p, hashes[i]);
    }
    store_prefetch_items(s, &p);
}

static void
recovery_removed(void *arg, const struct removal_note *note)
{
    const struct recovery *all = arg;
    const struct node *n = all->config.node;

    store_resume_removal(n->store, note, node_time(n, all->started));
}

static void
reader_take(void *arg, const struct record *record)
{
    struct reader *r = arg;

    r->records += recovery_apply_record(&r->all->restore[r - r->all->reader], record);
}

/* True, in only one thread, if a progress report is due. */
static bool
recovery_may_tell(struct recovery *all)
{
    int64_t told = atomic_load_explicit(&all->told, memory_order_relaxed);
    usec_t now = clock_now();

    return now - told >= TELL_EVERY &&
           atomic_compare_exchange_strong_explicit(&all->told, &told, now, memory_order_relaxed,
                                                   memory_order_relaxed);
}

/* Logs progress and extends the service manager's start timeout. */
static void
recovery_tell(const char *how_far)
{
    char text[128];

    log_line(LOG_LEVEL_NOTICE, "recovery: %s", how_far);
    snprintf(text, sizeof text, "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=recovering, %s", how_far);
    systemd_notify(text);
}

/* Reports progress of the first pass, where the total is unknown. */
static bool
recovery_go_on(void *arg, uint64_t bytes)
{
    struct recovery *all = arg;
    char text[64];

    if (recovery_may_tell(all)) {
        snprintf(text, sizeof text, "%llu MB scanned", (unsigned long long)(bytes >> 20));
        recovery_tell(text);
    }
    return !atomic_load_explicit(&all->stop, memory_order_relaxed);
}

/* Reports progress of the second pass. */
static void
recovery_tell_share(struct recovery *all)
{
    uint64_t done = recovery_scan_done(all->recall), of = all->sum.bytes > 0 ? all->sum.bytes : 1;
    char text[64];

    /* All readers store it.  Any of their values will do; the last one is set after they end. */
    metric_set(&all->config.node->recovery, M_RECOVERED_BYTES, (int64_t)done);
    if (recovery_may_tell(all)) {
        snprintf(text, sizeof text, "%llu %% of %llu MB", (unsigned long long)(done * 100 / of),
                 (unsigned long long)(of >> 20));
        recovery_tell(text);
    }
}

static void
recovery_fail(struct recovery *all, err_t e, const struct err_detail *d)
{
    atomic_store_explicit(&all->stop, true, memory_order_relaxed);
    pthread_mutex_lock(&all->lock);
    all->detail = all->error ? all->detail : *d;
    all->error = all->error ? all->error : e;
    pthread_mutex_unlock(&all->lock);
}

static void
reader_read(struct reader *r)
{
    struct recovery *all = r->all;
    struct err_detail d = { "" };
    err_t e = ERR_OK;

    store_begin_recovery(r->ctx);
    /* Time must not advance; see recovery_apply.h. */
    store_turn(r->ctx, node_time(all->config.node, all->started));
    do {
        recovery_tell_share(all);
    } while (!atomic_load_explicit(&all->stop, memory_order_relaxed) &&
             recovery_scan_step(all->recall, reader_take, r, &e, &d));
    if (e) {
        recovery_fail(all, e, &d);
    }
}

static void
reader_sweep(struct reader *r)
{
    struct recovery *all = r->all;

    while (!atomic_load_explicit(&all->stop, memory_order_relaxed) &&
           recovery_apply_sweep(all->restore, all->config.threads, r->ctx, &all->swept)) {
    }
}

static void *
reader_main(void *arg)
{
    struct reader *r = arg;

    thread_begin("mp-recovery-%u", (unsigned)(r - r->all->reader));
    r->work(r);
    panic_thread_stop();
    return NULL;
}

/* Runs work in all readers and waits for them. */
static void
readers_run(struct recovery *all, void (*work)(struct reader *r))
{
    for (unsigned i = 1; i < all->config.threads; i++) {
        struct reader *r = &all->reader[i];

        r->work = work;
        r->started = thread_start(&r->id, reader_main, r); /* on failure the others do the work */
    }
    work(&all->reader[0]);
    for (unsigned i = 1; i < all->config.threads; i++) {
        if (all->reader[i].started) {
            pthread_join(all->reader[i].id, NULL);
        }
    }
}

/* True if an eviction went untracked, so the store may hold stale versions. */
static bool
readers_lost(const struct recovery *all)
{
    for (unsigned i = 0; i < all->config.threads; i++) {
        if (all->restore[i].lost || metric_get(&all->reader[i].metrics, M_GONE_MISSED) > 0) {
            return true;
        }
    }
    return false;
}

/* -- coordination ------------------------------------------------------------------------------ */

/* Warns if the clock is behind the last write on disk. */
static void
recovery_check_clock(const struct recovery *all)
{
    const struct node *n = all->config.node;
    usec_t wall = store_wall(n->store, node_time(n, all->started));
    usec_t behind = store_time_of(all->sum.version) - wall;

    if (behind > CLOCK_SLACK) {
        log_line(LOG_LEVEL_WARNING, "recovery: the clock is %lld s behind the last write on "
                 "disk; versions continue from that write, check NTP",
                 (long long)(behind / USEC_PER_SEC));
    }
}

/* The log may hold hours of removals. Only those that an absent node has missed are of use. */
static void
recovery_set_horizon(const struct recovery *all)
{
    uint64_t whole = store_version_of_time(all->config.whole_until), last = all->sum.version;

    store_none_away_at(all->config.node->store, whole < last ? whole : last);
}

static void
recovery_read(struct recovery *all)
{
    const struct node *n = all->config.node;
    struct recovery_scan_config config = {
        .dir = all->config.dir,
        .now = store_wall(n->store, node_time(n, clock_now())) / USEC_PER_SEC,
        .keeps_deletions_above = store_version_of_time(all->config.whole_until),
        .strict = n->settings->disk.recovery == SETTINGS_RECOVERY_STRICT,
        .gives_touches = n->flash != NULL,
        .report = recovery_report,
        .go_on = recovery_go_on,
        .soon = recovery_soon,
        .removed = recovery_removed,
        .pools = settings_pools(n->settings),
        .arg = all,
    };
    struct err_detail d = { "" };
    err_t e = recovery_scan_open(&config, &all->recall, &d);

    if (e) {
        recovery_fail(all, e, &d);
        return;
    }
    recovery_scan_get_sum(all->recall, &all->sum);
    metric_set(&all->config.node->recovery, M_RECOVERY_BYTES, (int64_t)all->sum.bytes);
    recovery_check_clock(all);
    recovery_apply_begin(all->reader[0].ctx, &all->sum);
    recovery_set_horizon(all);
    readers_run(all, reader_read);
    if (recovery_apply_was_short(all->restore, all->config.threads)) {
        readers_run(all, reader_sweep);
    }
    if (atomic_load_explicit(&all->stop, memory_order_relaxed)) {
        return;
    }
    e = readers_lost(all) ? err_set(&d, ERR_NOMEM, "out of memory for the recovery")
                          : datadir_sync(all->config.dir, &d);
    if (e) {
        recovery_fail(all, e, &d);
    }
}

/* stored: records that the store has taken, including those that it has evicted since. */
static void
recovery_tell_dropped(struct recovery *all, uint64_t stored)
{
    uint64_t dropped = 0, total = stored;

    for (unsigned i = 0; i < all->config.threads; i++) {
        dropped += all->restore[i].refused + all->restore[i].evicted;
        total += all->restore[i].refused;
    }
    metric_set(&all->config.node->recovery, M_RECOVERY_DROPPED, (int64_t)dropped);
    if (dropped > 0) {
        log_line(dropped > total / DROPPED_SHARE ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                 "recovery: %llu of %llu records not kept, for lack of memory; raise memory_limit "
                 "to keep more", (unsigned long long)dropped, (unsigned long long)total);
    }
}

static void
recovery_tell_end(struct recovery *all)
{
    struct metrics *m = &all->config.node->recovery;
    usec_t took = clock_now() - all->started;
    int64_t records = 0;

    for (unsigned i = 0; i < all->config.threads; i++) {
        records += all->reader[i].records;
        for (int id = 0; id < METRICS; id++) { /* keep the gauges: they describe the store */
            if (metric_kind((enum metric)id) == METRIC_GAUGE) {
                metric_add(m, (enum metric)id,
                           metric_get(&all->reader[i].metrics, (enum metric)id));
            }
        }
    }
    if (all->recall == NULL || atomic_load_explicit(&all->stop, memory_order_relaxed)) {
        return;
    }
    recovery_scan_get_sum(all->recall, &all->sum);
    metric_set(m, M_RECOVERED, records);
    metric_set(m, M_RECOVERED_BYTES, (int64_t)recovery_scan_done(all->recall));
    metric_set(m, M_RECOVERY_BYTES, (int64_t)all->sum.bytes);
    metric_set(m, M_RECOVERY_USEC, took);
    metric_set(m, M_RECOVERY_TORN, (int64_t)all->sum.torn_bytes);
    metric_set(m, M_RECOVERY_DAMAGED, (int64_t)all->sum.damaged_bytes);
    log_line(all->sum.damaged_bytes > 0 ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
             "recovery: %lld records of %llu MB in %lld.%03llds; %llu bytes truncated, %llu "
             "damaged",
             (long long)records, (unsigned long long)(all->sum.bytes >> 20),
             (long long)(took / USEC_PER_SEC), (long long)(took / USEC_PER_MSEC % 1000),
             (unsigned long long)all->sum.torn_bytes, (unsigned long long)all->sum.damaged_bytes);
    recovery_tell_dropped(all, (uint64_t)records);
}

static void *
recovery_main(void *arg)
{
    struct recovery *all = arg;

    thread_begin("mp-recovery-0");
    recovery_read(all);
    recovery_tell_end(all);
    panic_thread_stop();
    atomic_store_explicit(&all->done, true, memory_order_release);
    all->config.done(all->config.arg);
    return NULL;
}

static void
recovery_free(struct recovery *all)
{
    for (unsigned i = 0; i < all->config.threads; i++) {
        store_ctx_free(all->reader[i].ctx);
    }
    for (unsigned i = 0; all->restore != NULL && i < all->config.threads; i++) {
        recovery_apply_fini(&all->restore[i]);
    }
    free(all->restore);
    recovery_scan_free(all->recall);
    pthread_mutex_destroy(&all->lock);
    free(all);
}

static bool
recovery_start_thread(struct recovery *all)
{
    all->restore = calloc(all->config.threads, sizeof *all->restore);
    for (unsigned i = 0; all->restore != NULL && i < all->config.threads; i++) {
        struct reader *r = &all->reader[i];

        r->all = all;
        r->ctx = store_ctx_new(all->config.node->store, &r->metrics);
        all->restore[i].ctx = r->ctx;
        all->restore[i].in_cluster = all->config.in_cluster;
        if (r->ctx == NULL) {
            return false;
        }
    }
    return all->restore != NULL && thread_start(&all->reader[0].id, recovery_main, all);
}

err_t
recovery_start(const struct recovery_config *config, struct recovery **ret, struct err_detail *d)
{
    size_t size = sizeof(struct recovery) + config->threads * sizeof(struct reader);
    struct recovery *all = aligned_alloc(_Alignof(struct recovery), size);

    if (all == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the recovery");
    }
    memset(all, 0, size);
    all->config = *config;
    all->started = clock_now();
    atomic_store_explicit(&all->told, all->started, memory_order_relaxed);
    pthread_mutex_init(&all->lock, NULL);
    if (!recovery_start_thread(all)) {
        recovery_free(all);
        return err_set(d, ERR_NOMEM, "cannot start %u threads for the recovery", config->threads);
    }
    *ret = all;
    return ERR_OK;
}

bool
recovery_is_done(const struct recovery *all)
{
    return atomic_load_explicit(&all->done, memory_order_acquire);
}

err_t
recovery_end(struct recovery **r, struct recovery_scan_sum *ret, struct buf *notes,
             struct err_detail *d)
{
    struct recovery *all = *r;
    err_t e;

    *r = NULL;
    if (all == NULL) {
        return ERR_OK;
    }
    atomic_store_explicit(&all->stop, true, memory_order_relaxed);
    pthread_join(all->reader[0].id, NULL);
    for (unsigned i = 0; i < all->config.threads; i++) {
        const struct buf *b = &all->restore[i].notes;

        if (!all->error && !buf_add(notes, b->ptr, b->len)) {
            all->error = err_set(&all->detail, ERR_NOMEM, "out of memory for the recovery");
        }
    }
    e = all->error;
    *d = all->detail;
    *ret = all->sum;
    recovery_free(all);
    return e;
}
