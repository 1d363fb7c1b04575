#include "daemon/pause_watch.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/os/log_limit.h"
#include "daemon/os/thread.h"
#include "node/core/app_stats.h"
#include "node/core/delay_cause.h"
#include "node/core/worker.h"

#include <signal.h>
#include <stdlib.h>

#define PAUSE_MIN    (200 * USEC_PER_MSEC) /* a busy machine causes shorter ones */
#define REST_TICKS   25u                   /* without a running worker */
#define SETTLE_TICKS 2u                    /* for the other threads to catch up after a pause */
#define LINES_MAX    10u                   /* a minute */

struct pause_watch {
    struct node *node;
    struct loop *loop;
    struct ev_signal signal;
    struct thread_worker thread;
    atomic_uint idle_ticks; /* REST_TICKS: the thread rests */
    atomic_bool was_continued;
    _Atomic int64_t commands_seen;

    /* The thread's: */
    struct log_limit limit;
    struct app_slow pause; /* the last one */
    int64_t commands;      /* at the last tick before it */
    unsigned settling;     /* ticks until it is known whether commands have waited */
};

/* Returns a number that grows with each command that has a key. */
static int64_t
commands_count(const struct node *n)
{
    static const enum metric counters[] = {
        M_CMD_GET,     M_CMD_SET,   M_CMD_TOUCH,   M_DELETE_HITS, M_DELETE_MISSES, M_INCR_HITS,
        M_INCR_MISSES, M_DECR_HITS, M_DECR_MISSES, M_FORWARDED,   M_NEAR_HITS,     M_NEAR_MISSES,
    };
    int64_t sum = 0;

    for (unsigned i = 0; i < n->worker_count; i++) {
        for (size_t k = 0; k < sizeof counters / sizeof *counters; k++) {
            sum += metric_get(&n->workers[i]->metrics, counters[k]);
        }
    }
    return sum;
}

/* took: 0 if it is not known. */
static void
pause_log(struct pause_watch *p, usec_t took)
{
    uint64_t missed;

    if (!log_limit_allow(&p->limit, clock_now() / 60, LINES_MAX, &missed)) {
        return;
    }
    struct log_field field = { .name = "not_logged", .number = (int64_t)missed };

    if (took == 0) {
        log_fields(LOG_LEVEL_NOTICE, &field, missed > 0,
                   "process: continued by SIGCONT; it was paused while idle, for an unknown time");
    } else {
        log_fields(LOG_LEVEL_WARNING, &field, missed > 0,
                   "process: paused for about %lld ms; check its CPU quota, swap and host",
                   (long long)(took / USEC_PER_MSEC));
    }
}

/* gap: the time since the last tick. */
static void
watch_tick(struct pause_watch *p, usec_t now, usec_t gap)
{
    struct node *n = p->node;
    usec_t took = gap - DELAY_CAUSE_TICK / 2; /* it began at some time during the sleep */

    if (gap >= DELAY_CAUSE_GAP) {
        n->gaps.began = now - gap;
        n->gaps.ended = now;
    }
    n->gaps.ticked = now;
    if (took >= PAUSE_MIN) {
        pause_log(p, took);
        p->pause = (struct app_slow){ .ended = now, .commands = 1, .command = "(pause)" };
        p->pause.took = gap - DELAY_CAUSE_TICK; /* at least, so that a measured wait prevails */
        p->settling = 1 + SETTLE_TICKS;
    }
    if (p->settling > 0 && commands_count(n) != p->commands) {
        delay_cause_note_own(n, APP_CAUSE_PAUSE, p->pause.ended, p->pause.took);
        app_stats_add_slow(n->apps, &p->pause);
        p->settling = 0;
    }
    if (p->settling == 0 || --p->settling == 0) {
        p->commands = commands_count(n);
    }
}

/* Ticks until the workers are idle. */
static void
watch_run(struct pause_watch *p)
{
    usec_t began = clock_now();
    usec_t last = began;

    watch_tick(p, node_time(p->node, last), 0);
    while (!p->thread.stop && atomic_fetch_add(&p->idle_ticks, 1) + 1 < REST_TICKS) {
        thread_cond_wait(&p->thread.changed, &p->thread.lock, DELAY_CAUSE_TICK);
        usec_t now = clock_now();

        watch_tick(p, node_time(p->node, now), now - last);
        last = now;
        if (atomic_exchange(&p->was_continued, false) && now - began < PAUSE_MIN) {
            pause_log(p, 0);
        }
    }
    p->node->gaps.ticked = 0;
}

static void *
watch_main(void *arg)
{
    struct pause_watch *p = arg;

    thread_begin("mp-pause");
    pthread_mutex_lock(&p->thread.lock);
    while (!p->thread.stop) {
        if (p->idle_ticks < REST_TICKS) {
            watch_run(p);
        } else {
            pthread_cond_wait(&p->thread.changed, &p->thread.lock);
        }
    }
    pthread_mutex_unlock(&p->thread.lock);
    panic_thread_stop();
    return NULL;
}

static void
watch_wake(struct pause_watch *p)
{
    if (atomic_exchange(&p->idle_ticks, 0) >= REST_TICKS) {
        thread_worker_wake(&p->thread);
    }
}

/* True if a client is connected, or has sent a command since the last call. */
static bool
watch_sees_clients(struct pause_watch *p)
{
    const struct node *n = p->node;
    int64_t commands = commands_count(n);
    int64_t connections = metric_get(&n->shared, M_CURR_CONNS);

    for (unsigned i = 0; i < n->worker_count; i++) {
        connections += metric_get(&n->workers[i]->metrics, M_CURR_CONNS);
    }
    return atomic_exchange(&p->commands_seen, commands) != commands || connections > 0;
}

void
pause_watch_keep(struct pause_watch *p)
{
    /* The workers of a gateway also run for its pings. */
    if (p != NULL && (!settings_is_gateway(p->node->settings) || watch_sees_clients(p))) {
        watch_wake(p);
    }
}

static void
watch_on_signal(struct ev_loop *ev, struct ev_signal *w, int events)
{
    struct pause_watch *p = w->data;

    (void)ev;
    (void)events;
    p->was_continued = true;
    watch_wake(p);
}

struct pause_watch *
pause_watch_start(struct node *n, struct loop *loop)
{
    struct pause_watch *p = calloc(1, sizeof *p);

    if (p == NULL) {
        return NULL;
    }
    p->node = n;
    p->loop = loop;
    if (!thread_worker_start(&p->thread, watch_main, p)) {
        free(p);
        return NULL;
    }
    ev_signal_init(&p->signal, watch_on_signal, SIGCONT);
    p->signal.data = p;
    ev_signal_start(loop->ev, &p->signal);
    return p;
}

void
pause_watch_stop(struct pause_watch *p)
{
    if (p != NULL) {
        ev_signal_stop(p->loop->ev, &p->signal);
        thread_worker_stop(&p->thread);
        free(p);
    }
}
