#include "daemon/client/worker_threads.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/client/auth_file.h"
#include "daemon/client/client_conns.h"
#include "daemon/client/client_memory.h"
#include "daemon/client/client_sweep.h"
#include "daemon/client/rights_log.h"
#include "daemon/client/slowlog.h"
#include "daemon/client/udp.h"
#include "daemon/client/verbose.h"
#include "daemon/client/wallclock.h"
#include "daemon/client/worker_rings.h"
#include "daemon/flash/flash_port.h"
#include "daemon/os/stop_deadline.h"
#include "daemon/os/thread.h"
#include "daemon/peer/link_io.h"
#include "daemon/peer/relay.h"
#include "net/mailbox.h"
#include "net/stream_batch.h"
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include "node/auth/login_check.h"
#include "node/core/app_stats.h"
#include "node/core/claim_wait.h"
#include "node/core/own_wait.h"
#include "node/core/worker.h"
#include "node/flash/flash_admit.h"
#include "node/node_setup.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "node/stats/slow_commands.h"
#include "node/stats/own_findings.h"
#include "node/stats/watch.h"
#include "node/wal/wal_upkeep.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "types/tracepoints.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define WORKERS_MAILBOX 8192 /* clients that may wait for a busy worker */
#define SLOW_MIN        100  /* usec: lower bound for slow_log */

/* Request from the main thread. */
enum thread_req { THREAD_REQ_SERVE, THREAD_REQ_DRAIN };

#define OVERTIME_SECONDS 55u /* of a stop, for commands that wait because of overload */
#define OVERTIME_RESERVE (10 * USEC_PER_SEC) /* for the rest of that stop */
#define BEHIND_CLIENTS 16u
#define BEHIND_TIME    (150 * USEC_PER_MSEC) /* exceeds the period of a CPU quota */

struct thread {
    struct worker_threads *all;
    struct worker         *worker;
    struct loop            loop;
    struct mailbox         mailbox;
    usec_t                 posted_at; /* of the oldest client in it; the main thread's */
    struct relay           relay; /* for other nodes */
    struct client_conns    clients;
    struct link_io         links; /* to the other nodes */
    struct udp_desk        udp;
    struct flash_port      flash;
    struct log_limit  slowlog;
    struct log_limit logins_log, rights_log;
    struct ev_timer        deadline; /* of draining */
    struct ev_timer        claims;   /* of claim_wait_due() */
    unsigned               overtime; /* seconds added to that */
    pthread_t              id;
    bool                   started;
    usec_t                 clock_next; /* when the time of day is checked again */
    usec_t                 review_next; /* of the findings; no reason to wake up */
    bool                   draining; /* answering the last requests of clients */
    bool                   parting;  /* ... and of other nodes */
    int64_t                verbosity; /* last value set in the log */
    uint64_t               told;      /* cluster progress last signalled to the main thread */
    int64_t                refused;   /* out-of-memory writes, as of the last iteration */
    usec_t                 short_seen; /* all->short_at, as of the last iteration */
    struct verbose         verbose;   /* of the first thread */
    _Atomic int            thread_req; /* enum thread_req */
    struct ev_async        settings; /* they have changed */
    struct ev_async        beat; /* heartbeat request from the main thread */
    _Atomic bool           beats; /* heartbeat answered */
};

struct worker_threads {
    struct worker_threads_config config;
    unsigned                     next; /* round-robin position */
    /* Time of the last out-of-memory write; updated at most once a second. */
    _Atomic usec_t               short_at;
    struct thread                thread[];
};

/* -- in the thread ------------------------------------------------------------------------- */

static usec_t
thread_turn(void *arg, usec_t now)
{
    struct thread *t = arg;

    if (now >= t->clock_next) {
        t->clock_next = now + WALLCLOCK_EVERY;
        wallclock_follow(t->worker->node);
        if (t->all->config.runs != NULL) {
            t->all->config.runs(t->all->config.arg);
        }
    }
    now = node_time(t->worker->node, now);
    worker_turn(t->worker, now);
    return now;
}

static void
thread_on_deadline(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct thread *t = w->data;
    bool is_behind = session_any_is_behind(t->worker);

    (void)events;
    if (is_behind && t->overtime++ < OVERTIME_SECONDS) {
        stop_deadline_extend(clock_now() + OVERTIME_RESERVE);
        ev_timer_set(w, 1., 0.);
        ev_timer_start(ev, w);
        return;
    }
    if (is_behind) {
        log_line(LOG_LEVEL_WARNING,
                 "workers: %zu connections still waited for overloaded nodes, closed; their "
                 "deletes and noreply writes may be lost",
                 t->clients.count - t->clients.peers);
    } else {
        log_line(LOG_LEVEL_INFO, "workers: %zu connections did not finish within %ds, closed",
                 t->clients.count, WORKER_THREADS_GRACE_SECONDS);
    }
    loop_stop(&t->loop);
}

static void
thread_drain(struct thread *t)
{
    if (!t->draining) {
        t->draining = true;
        ev_timer_start(t->loop.ev, &t->deadline);
        udp_stop(&t->udp);
        client_conns_drain(&t->clients, false);
    }
    if (t->clients.count == t->clients.peers && !t->parting) {
        /* Peers close last: other stopping nodes may need this one to answer their clients. */
        t->parting = true;
        client_conns_drain(&t->clients, true);
    }
    if (t->clients.count == 0) {
        loop_stop(&t->loop);
    }
}

static void
thread_obey(struct thread *t)
{
    if (atomic_load_explicit(&t->thread_req, memory_order_acquire) == THREAD_REQ_DRAIN) {
        thread_drain(t);
    }
}

/* Resumes a session from session_next_woken(). */
static void
thread_push(struct session *s)
{
    if (session_is_datagram(s)) {
        udp_push(s);
    } else {
        client_conns_push(s);
    }
}

/* Worker 0 logs client commands (-vv). */
static void
thread_verbose(struct thread *t)
{
    struct node *n = t->worker->node;

    if (t->worker->index == 0 &&
        verbose_turn(&t->verbose, n, 0, SETTINGS_LIVE(n->settings->admin.verbosity))) {
        loop_wake(&t->loop);
    }
}

/* True if this thread or the maintenance thread has made cluster progress since the last call. */
static bool
thread_has_news(struct thread *t)
{
    const struct worker *w = t->worker;
    uint64_t done = atomic_load_explicit(&w->view_seen, memory_order_relaxed) +
                    atomic_load_explicit(&w->applied_view, memory_order_relaxed) +
                    (atomic_load_explicit(&w->copied, memory_order_relaxed) << 32) +
                    ((uint64_t)w->unverified << 63) +
                    atomic_load_explicit(&w->node->swept, memory_order_relaxed) +
                    atomic_load_explicit(&w->node->maintenance_seen, memory_order_relaxed) +
                    ((uint64_t)atomic_load_explicit(&w->node->slow.device, memory_order_relaxed)
                     << 60) +
                    atomic_load_explicit(&w->node->gap, memory_order_relaxed);
    bool news = done != t->told;

    t->told = done;
    return news;
}

/* Triggers pending user lookups. */
static void
thread_ask_users(struct thread *t)
{
    struct auth_lookup *i = auth_get_lookup(t->worker->node->auth);

    if (i != NULL && auth_lookup_is_pending(i)) {
        t->all->config.inquired(t->all->config.arg);
    }
}

/* Logs a refused Redis script, once a minute for all threads. */
static void
script_log(struct thread *t)
{
    static _Atomic usec_t next;
    usec_t due = atomic_load(&next);
    char from[140];

    t->worker->has_script = false;
    if (t->loop.now >= due &&
        atomic_compare_exchange_strong(&next, &due, t->loop.now + 60 * USEC_PER_SEC)) {
        conn_addr_print(&t->worker->script_client, from, sizeof from);
        log_line(LOG_LEVEL_WARNING,
                 "redis: refused a script from client %s, because there are no scripts; release "
                 "locks with DELIFEQ, renew them with SET IFEQ, and count with MULTI on one key",
                 from);
    }
}

/* Sheds stalled clients in all workers when a write finds no memory despite eviction, because
 * connections hold it.  Does the same when buffers are scarce. */
static void
thread_relieve(struct thread *t)
{
    struct worker_threads *all = t->all;
    int64_t refused = metric_get(&t->worker->metrics, M_NO_MEMORY);
    usec_t at = atomic_load_explicit(&all->short_at, memory_order_relaxed);

    if (refused != t->refused && t->loop.now - at >= USEC_PER_SEC &&
        all->config.node->settings->store.evict) {
        at = t->loop.now;
        atomic_store_explicit(&all->short_at, at, memory_order_relaxed);
        worker_threads_wake(all, UINT64_MAX >> (NODE_WORKERS_MAX - all->config.count));
    }
    t->refused = refused;
    if (at != t->short_seen) {
        t->short_seen = at;
        client_memory_shed_items(&t->clients);
    }
    if (t->worker->has_script) {
        script_log(t);
    }
    if (t->worker->buffers.needs_driver && client_memory_step(&t->clients)) {
        worker_threads_wake(all, UINT64_MAX >> (NODE_WORKERS_MAX - all->config.count));
    }
}

static void
thread_drive_flash(struct thread *t)
{
    if (flash_read_is_starved(t->worker)) {
        client_memory_shed_flash(&t->clients);
    }
    flash_port_turn_end(&t->flash);
    if (flash_admit_take_ask(t->worker)) {
        t->all->config.flash_asked(t->all->config.arg);
    }
}

/* Only wakes the loop; session_poll() follows. */
static void
thread_on_claims(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)w;
    (void)events;
}

static void
thread_turn_end(void *arg)
{
    struct thread *t = arg;
    struct node *n = t->worker->node;
    int64_t verbosity = SETTINGS_LIVE(n->settings->admin.verbosity);

    thread_verbose(t);
    thread_relieve(t);
    if (t->worker->flash != NULL) {
        flash_port_receive(&t->flash);
    }
    session_poll(t->worker);
    link_io_push_woken(&t->links);
    if (n->auth != NULL) {
        thread_ask_users(t);
    }
    if (t->worker->watching != NULL) {
        client_conns_push_watchers(&t->clients);
    }
    thread_obey(t); /* before the links: drained clients may forward commands */
    link_io_turn_end(&t->links);
    if (t->clients.held != NULL) {
        client_conns_send_held(&t->clients);
        link_io_turn_end(&t->links);
    }
    thread_obey(t);
    if (t->worker->flash != NULL) {
        thread_drive_flash(t);
    }
    if (wal_upkeep_turn_end(t->worker)) { /* after all steps that may write */
        t->all->config.wal(t->all->config.arg);
    }
    t->worker->wakes |= (uint64_t)(t->clients.held != NULL) << t->worker->index;
    worker_threads_wake(t->all, watches_take_ready(n->watches) | t->worker->wakes);
    t->worker->wakes = 0;
    if (t->worker->claims.first != NULL) {
        usec_t left = claim_wait_due(t->worker) - t->worker->now;

        loop_set_timer(&t->loop, &t->claims, left > 0 ? left : 0);
    }

    if (verbosity != t->verbosity) {
        /* The "verbosity" command is applied here, because node code must not use the log. */
        t->verbosity = verbosity;
        log_set_verbosity((int)verbosity);
        worker_threads_wake(t->all, 1); /* worker 0 logs client commands */
    }
    if (node_is_asked(n) || store_is_asked(n->store) ||
        (t->worker->view != NULL && thread_has_news(t))) {
        t->all->config.requested(t->all->config.arg);
    }
}

static __attribute__((noinline)) void
thread_rest_with_waits(struct thread *t, usec_t took)
{
    struct worker *w = t->worker;

    if (w->slow->count > 0 ||
        (took >= SLOW_MIN && (slow_commands_is(w, took) || took >= APP_STATS_DELAY_MIN))) {
        slowlog_turn(&t->slowlog, w, took);
    }
    if (w->unblocked > 0) {
        own_wait_unblocked(w, took);
    }
    if (w->indirect > 0) {
        uint32_t all = worker_key_commands(w);

        hist_add(&w->latency->indirect, (uint64_t)took, w->indirect < all ? w->indirect : all);
        w->indirect = 0;
    }
    w->is_plain_turn = !settings_has_cluster(w->node->settings); /* w->peers may come later */
}

static void
finding_log(const char *text)
{
    log_line(LOG_LEVEL_WARNING, "warning: %s", text);
}

static __attribute__((cold, noinline)) void
thread_review(struct thread *t)
{
    t->review_next = t->loop.now + OWN_FINDINGS_EVERY;
    if (t->worker->index == 0) {
        own_findings_review(t->worker, finding_log);
    }
}

/* Runs after all replies of a loop iteration are sent. */
static void
thread_rest(void *arg, usec_t took)
{
    struct thread *t = arg;

    if (!t->worker->is_plain_turn) {
        thread_rest_with_waits(t, took);
    } else if (took >= SLOW_MIN) {
        slowlog_turn(&t->slowlog, t->worker, took);
    }
    if (t->worker->login_state->has_notes) {
        t->worker->login_state->has_notes = false;
        rights_log_refusals(&t->rights_log, t->worker);
        auth_file_turn(&t->logins_log, t->worker);
    }
    latency_turn(t->worker, took);
    PROBE(turn, t->worker->index, took);
    if (t->loop.now >= t->review_next) {
        thread_review(t);
    }
}

static void
thread_receive(void *arg, void *message)
{
    struct thread *t = arg;

    client_conns_add(&t->clients, message);
    if (t->draining) {
        client_conns_drain(&t->clients, false);
    }
    if (t->parting) {
        client_conns_drain(&t->clients, true);
    }
}

static void *
thread_main(void *arg)
{
    struct thread *t = arg;

    thread_begin("mp-worker-%u", t->worker->index);
    thread_verbose(t); /* before the first iteration, so that new lines wake this thread */
    loop_run(&t->loop);
    ev_timer_stop(t->loop.ev, &t->deadline);
    ev_timer_stop(t->loop.ev, &t->claims);
    client_conns_fini(&t->clients);
    udp_stop(&t->udp);
    link_io_fini(&t->links); /* after the sessions that wait for links */
    panic_thread_stop();
    return NULL;
}

static void
thread_on_settings(struct ev_loop *ev, struct ev_async *w, int events)
{
    struct thread *t = w->data;

    (void)ev;
    (void)events;
    client_sweep_follow_settings(&t->clients);
    t->review_next = 0;
}

static void
thread_on_beat(struct ev_loop *ev, struct ev_async *w, int events)
{
    struct thread *t = w->data;

    (void)ev;
    (void)events;
    atomic_store_explicit(&t->beats, true, memory_order_relaxed);
}

/* -- in main ------------------------------------------------------------------------------- */

static void
thread_init_links(struct thread *t)
{
    struct link_io_config config = {
        .worker = t->worker,
        .loop = &t->loop,
        .peer_auth = t->all->config.peer_auth,
        .push = thread_push,
        .evidence = t->all->config.evidence,
        .arg = t->all->config.arg,
    };

    link_io_init(&t->links, &config);
}

static err_t
thread_init(struct thread *t, struct worker_threads *all, struct uring *ring)
{
    err_t e;

    t->all = all;
    t->verbosity = SETTINGS_LIVE(all->config.node->settings->admin.verbosity);
    t->worker = node_add_worker(all->config.node);
    if (t->worker == NULL) {
        return ERR_NOMEM;
    }
    t->worker->time_slice.clock = clock_nsec;
    t->loop.turn = thread_turn;
    t->loop.turn_end = thread_turn_end;
    t->loop.rest = thread_rest;
    t->loop.arg = t;
    e = loop_init(&t->loop);
    if (!e) {
        e = stream_batch_start(&t->loop, ring);
    }
    if (e) {
        return e;
    }
    thread_verbose(t); /* early: another worker may start before worker 0 */
    client_conns_init(&t->clients, t->worker, &t->loop, all->config.left, all->config.arg);
    thread_init_links(t);
    if (all->config.read_pool != NULL) {
        flash_port_init(&t->flash, t->worker, &t->loop, all->config.read_pool);
    }
    ev_timer_init(&t->deadline, thread_on_deadline, WORKER_THREADS_GRACE_SECONDS, 0.);
    t->deadline.data = t;
    ev_timer_init(&t->claims, thread_on_claims, 0., 0.);
    ev_async_init(&t->settings, thread_on_settings);
    t->settings.data = t;
    ev_async_start(t->loop.ev, &t->settings);
    ev_async_init(&t->beat, thread_on_beat);
    t->beat.data = t;
    t->beats = true;
    ev_async_start(t->loop.ev, &t->beat);
    e = udp_start(&t->udp, all->config.udp, t->worker, &t->loop);
    if (!e && all->config.tls) {
        e = client_conns_start_handshakes(&t->clients);
    }
    if (!e) {
        e = relay_init(&t->relay, t->worker, &t->loop);
    }
    if (e) {
        return e;
    }
    return mailbox_init(&t->mailbox, &t->loop, WORKERS_MAILBOX, thread_receive, t);
}

err_t
worker_threads_start(const struct worker_threads_config *config, struct worker_threads **ret,
                     struct err_detail *d)
{
    size_t size = sizeof(struct worker_threads) + config->count * sizeof(struct thread);
    /* Mailboxes need cache line alignment. */
    struct worker_threads *w = aligned_alloc(_Alignof(struct thread),
                                             (size + _Alignof(struct thread) - 1) /
                                                 _Alignof(struct thread) * _Alignof(struct thread));
    err_t e = ERR_OK;

    assert(config->count >= 1 && config->count <= NODE_WORKERS_MAX);
    if (w == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the workers");
    }
    memset(w, 0, size);
    w->config = *config;
    for (unsigned i = 0; i < config->count && !e; i++) {
        e = thread_init(&w->thread[i], w, config->rings->of[i]);
    }
    for (unsigned i = 0; i < config->count && !e; i++) {
        w->thread[i].started = thread_start(&w->thread[i].id, thread_main, &w->thread[i]);
        e = w->thread[i].started ? ERR_OK : ERR_NOMEM;
    }
    if (e) {
        worker_threads_stop(w, false);
        return err_set(d, e, "cannot start %u worker threads (-t): %s; lower threads or "
                       "memory_limit, or raise ulimit -u, ulimit -v or pids.max", config->count,
                       err_text(e));
    }
    *ret = w;
    return ERR_OK;
}

bool
worker_threads_assign_to(struct worker_threads *w, unsigned index, struct client_conn **c)
{
    assert(index < w->config.count);
    if (mailbox_count(&w->thread[index].mailbox) == 0) {
        w->thread[index].posted_at = clock_now();
    }
    if (!mailbox_put(&w->thread[index].mailbox, *c)) {
        return false;
    }
    *c = NULL;
    return true;
}

void
worker_threads_relay(struct worker_threads *w, unsigned index, int fd, node_id target,
                     bool is_tenant)
{
    assert(index < w->config.count);
    relay_post(&w->thread[index].relay, fd, target, is_tenant);
}

bool
worker_threads_assign(struct worker_threads *w, struct client_conn **c)
{
    if (!worker_threads_assign_to(w, w->next, c)) {
        return false;
    }
    w->next = (w->next + 1) % w->config.count;
    return true;
}

bool
worker_threads_are_behind(const struct worker_threads *w, usec_t now)
{
    const struct thread *t = &w->thread[w->next];

    return mailbox_count(&t->mailbox) >= BEHIND_CLIENTS && now - t->posted_at >= BEHIND_TIME;
}

void
worker_threads_wake(struct worker_threads *w, uint64_t set)
{
    for (; set != 0; set &= set - 1) {
        loop_wake(&w->thread[__builtin_ctzll(set)].loop);
    }
}

void
worker_threads_follow_settings(struct worker_threads *w)
{
    for (unsigned i = 0; i < w->config.count; i++) {
        ev_async_send(w->thread[i].loop.ev, &w->thread[i].settings);
    }
}

bool
worker_threads_check(struct worker_threads *w)
{
    bool all = true;

    for (unsigned i = 0; i < w->config.count; i++) {
        struct thread *t = &w->thread[i];

        if (!atomic_exchange_explicit(&t->beats, false, memory_order_relaxed)) {
            all = false;
        }
        ev_async_send(t->loop.ev, &t->beat);
    }
    return all;
}

static void
thread_fini(struct thread *t)
{
    void *message;

    verbose_end(&t->verbose);
    if (t->mailbox.ring != NULL) {
        while ((message = mailbox_take(&t->mailbox)) != NULL) {
            client_free(t->worker->node, message);
        }
    }
    mailbox_fini(&t->mailbox);
    relay_fini(&t->relay);
    flash_port_fini(&t->flash);
    udp_stop(&t->udp); /* of a thread that never ran */
    if (t->clients.loop != NULL) {
        client_conns_fini(&t->clients); /* likewise */
    }
    stream_batch_stop(&t->loop);
    loop_fini(&t->loop);
}

void
worker_threads_stop(struct worker_threads *w, bool graceful)
{
    if (w == NULL) {
        return;
    }
    for (unsigned i = 0; i < w->config.count; i++) {
        struct thread *t = &w->thread[i];

        if (t->started && graceful) {
            atomic_store_explicit(&t->thread_req, THREAD_REQ_DRAIN, memory_order_release);
            loop_wake(&t->loop);
        } else if (t->started) {
            loop_stop(&t->loop);
        }
    }
    for (unsigned i = 0; i < w->config.count; i++) {
        if (w->thread[i].started) {
            pthread_join(w->thread[i].id, NULL);
        }
    }
    if (w->config.ended != NULL) {
        w->config.ended(w->config.arg);
    }
    /* Only after all have stopped: workers wake each other for watchers. */
    for (unsigned i = 0; i < w->config.count; i++) {
        thread_fini(&w->thread[i]);
    }
    free(w);
}
