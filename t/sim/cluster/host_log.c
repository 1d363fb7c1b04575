#include "host_log.h"
#include "daemon/client/worker_threads.h"
#include "daemon/os/file_watch.h"
#include "daemon/os/systemd.h"
#include "daemon/os/thread.h"
#include "daemon/persist/persist.h"
#include "disk.h"
#include "disk/datadir.h"
#include "host_threads.h"
#include "node/session/session.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_hang.h"
#include "node/wal/wal_upkeep.h"
#include "sim_conn.h"

#include <stdlib.h>

#define WRITE_TIME    100u                /* at most, besides the time for its bytes */
#define BYTES_PER_SEC (UINT64_C(1) << 30) /* into the page cache */
#define SNAPSHOT_TIME (5 * USEC_PER_SEC)  /* for the last one */

struct host_log {
    struct disk disk;

    /* Of the process. */
    struct persist *persist;
    struct file_watch *files;
    struct thread_worker watch; /* stands for the timer of the main thread */
    bool is_watched;
    struct timer stop; /* for on_disk_error=stop */
    bool is_stopping;  /* for that reason */
    struct slice clean_stop;
};

/* -- the file system --------------------------------------------------------------------------- */

/* A call takes effect at its end, so a kill meanwhile undoes it. */
static void
disk_on_call(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    struct host *h = arg;

    (void)name;
    if (host_threads_are_called()) {
        return;
    }
    if (call == DISK_SYNC || call == DISK_SYNC_NAMES) {
        host_threads_wait(NULL, host_disk_sync_time(&h->rng, h->disk_is_busy));
    } else if (call == DISK_WRITE) {
        host_threads_wait(NULL, (usec_t)(rng_below(&h->rng, WRITE_TIME) +
                                         bytes * (uint64_t)USEC_PER_SEC / BYTES_PER_SEC));
    }
    while (h->disk_stalled > 0 && !host_threads_are_called()) {
        host_threads_wait(&h->log->disk, HOST_THREADS_FOREVER);
    }
}

void
host_log_go_on(struct host *h)
{
    if (h->log) {
        host_threads_wake(&h->log->disk);
    }
}

static void
log_on_stop(void *arg)
{
    struct host *h = arg;

    sim_trace(h->world, "node %u: stops because of its disk", h->index);
    host_leave(h, false);
}

struct disk *
host_log_disk(struct host *h)
{
    sim_need(h->has_log && h->has_disk);
    if (!h->log) {
        h->log = sim_alloc(sizeof *h->log);
        disk_init(&h->log->disk, rng_next(&h->rng));
        h->log->disk.hook = disk_on_call;
        h->log->disk.hook_arg = h;
        timer_init(&h->log->stop, log_on_stop, h);
    }
    return &h->log->disk;
}

void
host_log_free(struct host *h)
{
    if (h->log) {
        disk_fini(&h->log->disk);
        free(h->log);
        h->log = NULL;
    }
}

/* -- the start --------------------------------------------------------------------------------- */

static void
log_on_news(void *arg)
{
    struct host *h = arg;
    struct host_log *l = h->log;

    host_threads_wake(l);
    if (!h->running || host_threads_are_called()) {
        return;
    }
    if (h->control) {
        loop_hurry(&h->loop[0]); /* it may wait for its votes */
    }
    if (persist_wants_stop(l->persist) && !l->is_stopping) {
        l->is_stopping = true;
        timer_set(h->world, &l->stop, h->world->now);
    }
}

static void
log_open(struct host *h)
{
    h->log->files = file_watch_new(&h->node->shared);
    sim_need(h->log->files != NULL);

    struct persist_config config = { .node = h->node,
                                     .files = h->log->files,
                                     .id = settings_has_cluster(&h->settings) ? h->id : 0,
                                     .name = h->settings.process.node_id,
                                     .changed = log_on_news,
                                     .arg = h };
    struct err_detail d = { "" };

    if (persist_open(&config, &h->log->persist, &d) || !h->log->persist) {
        sim_fail(h->world, "node %u cannot open its data directory: %s", h->index, d.text);
    }
    persist_note_flash(h->log->persist, h->flash != NULL);
}

void
host_log_open(struct host *h)
{
    if (h->has_log) {
        (void)host_log_disk(h);
        h->log->is_stopping = false;
        host_threads_call(h, log_open);
    }
}

static void *
log_watch(void *arg)
{
    struct host_log *l = arg;

    while (!l->watch.stop) {
        persist_watch(l->persist, clock_now());
        thread_worker_sleep(&l->watch, WAL_HANG_LOOK_EVERY);
    }
    return NULL;
}

static void
log_recover(struct host *h)
{
    struct persist *p = h->log->persist;
    usec_t whole_at = h->control ? membership_saved_whole_at(h->control, persist_last_ring(p)) : 0;
    struct err_detail d = { "" };
    err_t e = persist_recover(p, whole_at, &d);

    while (!e && !persist_is_ready(p)) {
        host_threads_wait(h->log, HOST_THREADS_FOREVER);
    }
    if (e || persist_serve(p, (struct worker_threads *)h, &d)) {
        sim_fail(h->world, "node %u cannot recover: %s", h->index, d.text);
    }
    atomic_store(&h->node->recovering, false); /* host_accept() refuses clients instead */
    h->log->is_watched = thread_worker_start(&h->log->watch, log_watch, h->log);
}

void
host_log_recover(struct host *h)
{
    if (h->has_log) {
        host_threads_call(h, log_recover);
    }
}

void
host_log_last_run(const struct host *h, struct last_run_files *files)
{
    if (h->has_log) {
        persist_last_run(h->log->persist, files);
    }
}

bool
host_log_has_ring(const struct host *h)
{
    return h->log && disk_size(&h->log->disk, DATADIR_RING) > 0;
}

/* -- the running process ----------------------------------------------------------------------- */

void
host_log_save_ring(struct host *h, struct slice ring)
{
    if (h->has_log) {
        persist_set_ring(h->log->persist, ring);
    }
}

void
host_log_save_votes(struct host *h, struct slice votes, uint64_t number)
{
    if (h->has_log) {
        persist_set_votes(h->log->persist, votes, number);
    }
}

void
host_log_receive(struct loop *l)
{
    if (!l->host->has_log || l->host->flash) { /* host_flash_receive() does the same */
        return;
    }
    session_poll(l->worker);
    if (l->host->stalled == 0) {
        conn_push_answered(l);
    }
}

void
host_log_submit(struct loop *l)
{
    if (wal_upkeep_turn_end(l->worker)) {
        persist_wake(l->host->log->persist);
    }
}

void
host_log_maintain(struct host *h)
{
    if (h->has_log) {
        wal_upkeep_put_region_marks(h->node, host_now(h));
        wal_buffer_put_evicted(h->node->wal, h->worker_count, h->upkeep_ctx);
    }
}

/* -- the end ----------------------------------------------------------------------------------- */

static void
log_unwatch(struct host_log *l)
{
    if (l->is_watched) {
        thread_worker_stop(&l->watch);
        l->is_watched = false;
    }
    file_watch_finish(l->files);
    sim_need(file_watch_free(l->files));
}

static void
log_stop(struct host *h)
{
    log_unwatch(h->log);
    persist_unserve(h->log->persist, h->log->clean_stop);
    persist_close(h->log->persist, clock_now() + SNAPSHOT_TIME);
}

static void
log_free_memory(struct host *h)
{
    log_unwatch(h->log);
    persist_close(h->log->persist, 0);
}

void
host_log_end(struct host *h, enum host_end how, struct slice clean_stop)
{
    struct host_log *l = h->log;

    if (!l || !l->persist) {
        return;
    }
    timer_stop(h->world, &l->stop);
    l->clean_stop = clean_stop;
    l->disk.is_off = how != HOST_STOPS; /* the threads run to their end, but change no file */
    host_log_go_on(h);
    host_threads_call(h, how == HOST_STOPS ? log_stop : log_free_memory);
    l->persist = NULL;
    if (how == HOST_LOSES_POWER) {
        disk_crash(&l->disk);
    } else {
        disk_restart(&l->disk);
    }
}

/* -- the replaced functions -------------------------------------------------------------------- */

typeof(vfs_open) __wrap_vfs_open;
typeof(vfs_close) __wrap_vfs_close;
typeof(vfs_identify) __wrap_vfs_identify;
typeof(file_place_init) __wrap_file_place_init;
typeof(systemd_notify) __wrap_systemd_notify;
typeof(worker_threads_wake) __wrap_worker_threads_wake;

err_t
__wrap_vfs_open(const char *path, bool make, struct vfs **ret, struct err_detail *d)
{
    (void)path;
    (void)make;
    (void)d;
    *ret = &host_threads_host()->log->disk.vfs;
    return ERR_OK;
}

void
__wrap_vfs_close(struct vfs *v)
{
    (void)v;
}

/* No file is a copy. */
struct vfs_identity
__wrap_vfs_identify(struct vfs *v, const char *name)
{
    struct host *h = host_threads_host();

    (void)v;
    disk_on_call(h, DISK_LIST, name, 0);
    return (struct vfs_identity){ .inode = disk_size(&h->log->disk, name) >= 0 };
}

/* The directory never moves. */
void
__wrap_file_place_init(struct file_place *p, const char *path)
{
    (void)path;
    *p = (struct file_place){ .inode = 0 };
}

void
__wrap_systemd_notify(const char *text)
{
    (void)text;
}

void
__wrap_worker_threads_wake(struct worker_threads *w, uint64_t set)
{
    struct host *h = (struct host *)w; /* see log_recover() */

    for (unsigned i = 0; h->running && i < h->worker_count; i++) {
        if (set >> i & 1) {
            loop_hurry(&h->loop[1 + i]);
        }
    }
}
