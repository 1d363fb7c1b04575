#include "net/loop.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

#define STRINGIFY(x) #x
#define STRING(x)    STRINGIFY(x)

static void
loop_on_check(struct ev_loop *ev, struct ev_check *w, int events)
{
    struct loop *l = w->data;

    (void)events;
    l->now = clock_now();
    l->woke = l->now;
    l->woke_ev = ev_now(ev);
    if (l->turn != NULL) {
        l->now = l->turn(l->arg, l->now);
    }
}

#define TOOK_TRUSTED 500u /* usec: a longer iteration is measured again */

/* libev reads its clock before waiting, which gives the iteration's duration for free.  Fall
 * back to clock_now() if jobs are queued (libev skips the read) or its clock may have jumped. */
static void
loop_on_rest(struct ev_loop *ev)
{
    struct loop *l = ev_userdata(ev);
    usec_t took = (usec_t)((ev_now(ev) - l->woke_ev) * (double)USEC_PER_SEC);

    if (__builtin_expect((uint64_t)took - 1 >= TOOK_TRUSTED, 0)) {
        took = clock_now() - l->woke;
    }
    l->rest(l->arg, took);
}

/* Only wakes the loop; turn_end() checks for work. */
static void
loop_on_wake(struct ev_loop *ev, struct ev_async *w, int events)
{
    (void)ev;
    (void)w;
    (void)events;
}

err_t
loop_init(struct loop *l)
{
    assert(l->ev == NULL);
    /* LIBEV_FLAGS must not select another backend. */
    l->ev = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV | EVFLAG_NOTIMERFD);
    if (l->ev == NULL) {
        return ERR_NOMEM;
    }
    l->jobs.next = &l->jobs;
    l->jobs.prev = &l->jobs;
    l->now = clock_now();
    l->woke = l->now;
    l->woke_ev = ev_now(l->ev);
    atomic_store(&l->stop, false);
    if (l->rest != NULL) {
        ev_set_userdata(l->ev, l);
        ev_set_loop_release_cb(l->ev, loop_on_rest, NULL);
    }

    /* Called right after the wait and, at the highest priority, before any event. */
    ev_check_init(&l->check, loop_on_check);
    ev_set_priority(&l->check, EV_MAXPRI);
    l->check.data = l;
    ev_check_start(l->ev, &l->check);
    ev_async_init(&l->wake, loop_on_wake);
    ev_async_start(l->ev, &l->wake);
    return ERR_OK;
}

void
loop_fini(struct loop *l)
{
    if (l->ev == NULL) {
        return;
    }
    ev_async_stop(l->ev, &l->wake);
    ev_check_stop(l->ev, &l->check);
    ev_loop_destroy(l->ev);
    l->ev = NULL;
}

/* Runs the jobs before mark, at least one.  They get as much time as the events took, but at
 * least LOOP_JOBS_USEC.  The rest stay queued. */
static void
loop_run_jobs(struct loop *l, const struct loop_job *mark)
{
    usec_t now = clock_now(), events = now - l->woke;
    usec_t end = now + (events > LOOP_JOBS_USEC ? events : LOOP_JOBS_USEC);

    for (; l->jobs.next != mark && now < end; now = clock_now()) {
        struct loop_job *job = l->jobs.next;

        loop_cancel(job);
        job->run(job);
    }
}

void
loop_run(struct loop *l)
{
    while (!atomic_load_explicit(&l->stop, memory_order_acquire)) {
        if (l->jobs.next == &l->jobs) {
            ev_run(l->ev, EVRUN_ONCE);
        } else {
            loop_defer(l, &l->mark);
            ev_run(l->ev, EVRUN_NOWAIT);
            loop_run_jobs(l, &l->mark);
            loop_cancel(&l->mark);
        }
        if (l->turn_end != NULL) {
            l->turn_end(l->arg);
        }
    }
}

void
loop_stop(struct loop *l)
{
    atomic_store_explicit(&l->stop, true, memory_order_release);
    ev_async_send(l->ev, &l->wake);
}

void
loop_wake(struct loop *l)
{
    ev_async_send(l->ev, &l->wake);
}

void
loop_defer(struct loop *l, struct loop_job *job)
{
    if (job->prev != NULL) {
        return;
    }
    job->prev = l->jobs.prev;
    job->next = &l->jobs;
    job->prev->next = job;
    l->jobs.prev = job;
}

void
loop_cancel(struct loop_job *job)
{
    if (job->prev == NULL) {
        return;
    }
    job->prev->next = job->next;
    job->next->prev = job->prev;
    job->next = NULL;
    job->prev = NULL;
}

bool
loop_is_due(const struct loop *l, usec_t *next, usec_t interval)
{
    if (l->now < *next) {
        return false;
    }
    *next = l->now + interval;
    return true;
}

const char *
loop_library(void)
{
    return "libev-" STRING(EV_VERSION_MAJOR) "." STRING(EV_VERSION_MINOR);
}

void
loop_set_timer(const struct loop *l, struct ev_timer *timer, usec_t delay)
{
    ev_timer_stop(l->ev, timer);
    ev_timer_set(timer, (double)delay / (double)USEC_PER_SEC, 0.);
    ev_timer_start(l->ev, timer);
}
