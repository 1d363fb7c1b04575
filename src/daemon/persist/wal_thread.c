#include "daemon/persist/wal_thread.h"
#include "base/clock.h"
#include "base/panic.h"
#include "daemon/client/worker_threads.h"
#include "daemon/os/thread.h"
#include "daemon/persist/ring_file.h"
#include "daemon/persist/wal_writer.h"
#include "node/core/node.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_hang.h"

#include <pthread.h>
#include <stdlib.h>

#define HOLD_STEP   (10 * USEC_PER_MSEC) /* polling interval under backpressure */
#define CHECK_EVERY USEC_PER_SEC         /* for removed files */

/* Request from another thread. */
enum thread_req { THREAD_REQ_NONE, THREAD_REQ_ROTATE, THREAD_REQ_SYNC };

struct wal_thread {
    struct wal_thread_config config;
    struct wal_writer     *wal_writer;
    usec_t                 checked_at; /* the files of the log */
    pthread_mutex_t        wishing; /* serializes requests */
    struct thread_worker thread; /* its lock protects the following */
    pthread_cond_t         granted;
    struct worker_threads *workers;
    enum thread_req        thread_req;
    bool                   worked; /* the requested round succeeded */
    uint64_t               segment, lacks; /* after it */
    _Atomic bool           sleeps;
    _Atomic uint64_t       most;   /* see wal_thread_bound() */
    _Atomic bool           is_busy; /* with the disk */
    _Atomic uint64_t       steps;   /* that it has begun there */
    struct wal_hang        hang;    /* of the thread that calls wal_thread_watch() */
};

static bool
any_buffer_is_urgent(const struct wal_thread *w)
{
    const struct wal_buffer *j = w->config.node->wal;

    for (unsigned i = 0; i < wal_buffer_queues(j); i++) {
        if (wal_buffer_is_urgent(j, i)) {
            return true;
        }
    }
    return false;
}

/* Sleeps until a buffer is urgent or a round is due.  The caller holds the lock. */
static void
writer_sleep(struct wal_thread *w)
{
    usec_t pause = wal_writer_idle_time(w->wal_writer, clock_now());

    atomic_store_explicit(&w->sleeps, true, memory_order_relaxed);
    /* Orders the store to sleeps before the buffer check; pairs with wal_thread_wake(). */
    atomic_thread_fence(memory_order_seq_cst);
    if (!w->thread.woken && pause > 0 && !any_buffer_is_urgent(w)) {
        thread_cond_wait(&w->thread.changed, &w->thread.lock, pause);
    }
    atomic_store_explicit(&w->sleeps, false, memory_order_relaxed);
}

/* Backs off from a failing disk, ignoring urgent buffers: all are urgent then.  The caller holds
 * the lock. */
static void
writer_rest(struct wal_thread *w)
{
    usec_t now = clock_now(), end = now + wal_writer_idle_time(w->wal_writer, now);

    for (; !w->thread.stop && now < end; now = clock_now()) {
        thread_cond_wait(&w->thread.changed, &w->thread.lock, end - now);
    }
}

/* Waits until the log may grow; clients wait once their buffers fill.  The caller holds the
 * lock. */
static void
writer_hold(struct wal_thread *w)
{
    usec_t now = clock_now(), end = now + wal_writer_max_delay(w->wal_writer, now);

    while (!w->thread.stop && w->thread_req == THREAD_REQ_NONE && clock_now() < end &&
           wal_writer_bytes(w->wal_writer) > atomic_load_explicit(&w->most, memory_order_relaxed)) {
        thread_cond_wait(&w->thread.changed, &w->thread.lock, HOLD_STEP);
    }
}

/* Wakes the workers and the requester that wait for this round.  The caller holds the lock. */
static void
writer_tell(struct wal_thread *w, enum thread_req thread_req, bool worked)
{
    uint64_t awaited = wal_writer_awaited(w->wal_writer);

    if (awaited != 0 && w->workers != NULL) {
        worker_threads_wake(w->workers, awaited);
    }
    if (thread_req != THREAD_REQ_NONE) {
        w->worked = worked;
        w->segment = wal_writer_segment(w->wal_writer);
        w->lacks = wal_writer_gaps(w->wal_writer);
        w->thread_req = THREAD_REQ_NONE;
        pthread_cond_signal(&w->granted);
    }
}

/* Does all that needs the disk.  Returns false if the log cannot be written. */
static bool
writer_work(struct wal_thread *w, enum thread_req thread_req)
{
    w->steps++;
    w->is_busy = true;
    /* The saved ring says which keys this node has, so they must reach the disk first. */
    bool precedes_ring = ring_file_take(w->config.ring) && wal_writer_syncs(w->wal_writer);
    bool worked = wal_writer_run(w->wal_writer, clock_now(), thread_req == THREAD_REQ_ROTATE,
                                 thread_req == THREAD_REQ_SYNC || precedes_ring);

    if (!worked && wal_writer_wants_stop(w->wal_writer)) {
        w->config.stop(w->config.arg);
    }
    w->steps++;
    if (clock_now() - w->checked_at >= CHECK_EVERY || thread_req == THREAD_REQ_SYNC) {
        w->checked_at = clock_now();
        wal_writer_check_files(w->wal_writer);
        w->steps++;
    }
    ring_file_step(w->config.ring);
    w->is_busy = false;
    return worked;
}

static void *
writer_main(void *arg)
{
    struct wal_thread *w = arg;

    thread_begin("mp-wal");
    pthread_mutex_lock(&w->thread.lock);
    while (!w->thread.stop) {
        enum thread_req thread_req = w->thread_req;
        bool worked;

        w->thread.woken = false;
        pthread_mutex_unlock(&w->thread.lock);
        worked = writer_work(w, thread_req);
        pthread_mutex_lock(&w->thread.lock);
        writer_tell(w, thread_req, worked);
        if (!worked && !wal_writer_goes_on(w->wal_writer)) {
            writer_rest(w);
        } else if (!w->thread.stop) {
            writer_sleep(w);
            if (worked) {
                writer_hold(w);
            }
        }
    }
    pthread_mutex_unlock(&w->thread.lock);
    (void)wal_writer_run(w->wal_writer, clock_now(), false, true);
    (void)ring_file_take(w->config.ring);
    ring_file_step(w->config.ring);
    panic_thread_stop();
    return NULL;
}

/* -- public interface -------------------------------------------------------------------------- */

err_t
wal_thread_start(const struct wal_thread_config *config, struct wal_thread **ret,
                 struct err_detail *d)
{
    struct wal_writer_config wal_writer = {
        .settings = config->node->settings,
        .store = config->node->store,
        .wal = config->node->wal,
        .dir = config->dir,
        .metrics = &config->node->disk,
        .notes = config->notes,
    };
    struct wal_thread *w = calloc(1, sizeof *w);
    err_t e;

    if (w == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the write-ahead log thread");
    }
    w->config = *config;
    w->most = UINT64_MAX;
    w->checked_at = clock_now();
    pthread_mutex_init(&w->wishing, NULL);
    thread_cond_init(&w->granted);
    e = wal_writer_new(&wal_writer, clock_now(), &w->wal_writer, d);
    if (!e) {
        wal_writer_check_files(w->wal_writer);
    }
    if (!e && !thread_worker_start(&w->thread, writer_main, w)) {
        e = err_set(d, ERR_NOMEM, "cannot start the write-ahead log thread");
    }
    if (e) {
        wal_writer_free(w->wal_writer);
        free(w);
        return e;
    }
    *ret = w;
    return ERR_OK;
}

void
wal_thread_serve(struct wal_thread *w, struct worker_threads *workers)
{
    pthread_mutex_lock(&w->thread.lock);
    w->workers = workers;
    pthread_mutex_unlock(&w->thread.lock);
}

void
wal_thread_wake(struct wal_thread *w)
{
    atomic_thread_fence(memory_order_seq_cst); /* pairs with the fence in writer_sleep() */
    if (!atomic_load_explicit(&w->sleeps, memory_order_relaxed)) {
        return; /* it checks all buffers before it sleeps */
    }
    thread_worker_wake(&w->thread);
}

void
wal_thread_watch(struct wal_thread *w, usec_t now)
{
    bool is_busy = w->is_busy;
    uint64_t progress = w->steps + wal_writer_steps(w->wal_writer);
    bool stops = wal_writer_wants_stop(w->wal_writer);

    if (wal_writer_set_hanging(w->wal_writer, wal_hang_look(&w->hang, is_busy, progress, now))) {
        pthread_mutex_lock(&w->thread.lock);
        if (w->workers != NULL) {
            worker_threads_wake(w->workers, UINT64_MAX >> (64 - w->config.node->worker_count));
        }
        pthread_mutex_unlock(&w->thread.lock);
    }
    if (!stops && wal_writer_wants_stop(w->wal_writer)) {
        w->config.stop(w->config.arg);
    }
}

struct wal_writer *
wal_thread_writer(struct wal_thread *w)
{
    return w->wal_writer;
}

/* Requests a new round and waits for it.  True if it succeeded.  The caller holds the lock. */
static bool
writer_request(struct wal_thread *w, enum thread_req thread_req)
{
    w->thread_req = thread_req;
    w->thread.woken = true;
    pthread_cond_signal(&w->thread.changed);
    while (w->thread_req != THREAD_REQ_NONE) {
        pthread_cond_wait(&w->granted, &w->thread.lock);
    }
    return w->worked;
}

uint64_t
wal_thread_rotate(struct wal_thread *w, uint64_t *ret_lacks)
{
    uint64_t segment;

    pthread_mutex_lock(&w->wishing);
    pthread_mutex_lock(&w->thread.lock);
    segment = writer_request(w, THREAD_REQ_ROTATE) ? w->segment : 0;
    *ret_lacks = w->lacks;
    pthread_mutex_unlock(&w->thread.lock);
    pthread_mutex_unlock(&w->wishing);
    return segment;
}

bool
wal_thread_sync(struct wal_thread *w)
{
    bool worked;

    pthread_mutex_lock(&w->wishing);
    pthread_mutex_lock(&w->thread.lock);
    worked = writer_request(w, THREAD_REQ_SYNC);
    pthread_mutex_unlock(&w->thread.lock);
    pthread_mutex_unlock(&w->wishing);
    return worked;
}

void
wal_thread_bound(struct wal_thread *w, uint64_t bytes)
{
    atomic_store_explicit(&w->most, bytes, memory_order_relaxed);
}

void
wal_thread_stop(struct wal_thread *w)
{
    if (w == NULL) {
        return;
    }
    wal_thread_serve(w, NULL);
    thread_worker_stop(&w->thread);
    pthread_cond_destroy(&w->granted);
    pthread_mutex_destroy(&w->wishing);
    wal_writer_free(w->wal_writer);
    free(w);
}
