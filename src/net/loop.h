/*
 * loop.h - runs one thread's event loop (libev), with deferred jobs and a cached time.
 *
 * Each iteration waits for events, reads the clock, handles the events, and runs earlier deferred
 * jobs for a limited time.  The loop does not sleep while jobs are queued, so a long task can yield
 * without an idle watcher.
 *
 * Call loop_init() and loop_fini() while no other thread uses the loop.  Other calls: the thread of
 * loop_run(), unless noted.  Tested in t/unit/net/stream.c and t/stress/mailbox.c.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <ev.h>
#include <stdatomic.h>
#include <stdbool.h>

#define LOOP_JOBS_USEC 150 /* after this time no further job begins before the next poll */
#define LOOP_KEEPERS   61  /* a prime, because workers get descriptors in turn */

/* Work that runs after the ready events.  Zeroed: idle. */
struct loop_job {
    struct loop_job *next, *prev; /* prev is NULL while idle */
    void (*run)(struct loop_job *job);
};

struct stream_batch;
struct tls;

/* A busy TLS stream that keeps its buffers, see stream.h. */
struct loop_keeper {
    struct tls *tls; /* NULL: none */
    usec_t read_at;
};

struct loop {
    struct ev_loop *ev;
    struct stream_batch *batch; /* NULL: each stream makes its own system calls */
    usec_t          now; /* cached time of this iteration */
    /* Called before the first event, with clock_now().  Returns the time to cache.  May be NULL. */
    usec_t (*turn)(void *arg, usec_t now);
    /* Called at the end of each iteration.  May be NULL. */
    void (*turn_end)(void *arg);
    /* Called before the next wait, with the time since the first event.  Set it before
     * loop_init(); may be NULL. */
    void (*rest)(void *arg, usec_t took);
    void            *arg;  /* for all three callbacks; not owned */
    usec_t          woke;  /* clock_now() at the start of the iteration */
    double          woke_ev; /* libev's time at that moment, in seconds */
    struct loop_job  jobs; /* head of a circular list */
    struct loop_job  mark; /* precedes the jobs deferred in this iteration */
    struct ev_check  check;
    struct ev_async  wake;
    _Atomic bool     stop;
    struct loop_keeper keepers[LOOP_KEEPERS]; /* by descriptor */
};

/* Fails with ERR_NOMEM if the kernel gives no epoll or event descriptor. */
MUST_CHECK err_t loop_init(struct loop *l);
/* Every watcher must be stopped already. */
void loop_fini(struct loop *l);

/* Serves events until loop_stop(). */
void loop_run(struct loop *l);
/* Ends loop_run() after its current iteration.  Any thread. */
void loop_stop(struct loop *l);
/* Forces an iteration, even if nothing is ready.  Any thread. */
void loop_wake(struct loop *l);

/* Runs the job once, after the events of a later iteration.  No-op if already queued. */
void loop_defer(struct loop *l, struct loop_job *job);
/* Dequeues a job.  No-op if idle. */
void loop_cancel(struct loop_job *job);

/* Starts or restarts a timer that fires once.  delay counts from libev's cached time. */
void loop_set_timer(const struct loop *l, struct ev_timer *timer, usec_t delay);

/* Limits an action to one per interval.  True if *next has come, and then advances it. */
bool loop_is_due(const struct loop *l, usec_t *next, usec_t interval);

/* Returns a static string such as "libev-4.33". */
const char *loop_library(void);
