#define _GNU_SOURCE /* the pthread functions that end in _np */
#include "daemon/os/thread.h"
#include "base/panic.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#define SMALL_STACK_BYTES (1u << 20)

bool
thread_start(pthread_t *id, void *(*run)(void *arg), void *arg)
{
    sigset_t all, before;
    int rc;

    /* A new thread inherits the mask it is made under. */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = pthread_create(id, NULL, run, arg);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return rc == 0;
}

void
thread_begin(const char *fmt, ...)
{
    char name[16];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(name, sizeof name, fmt, args);
    va_end(args);
    (void)pthread_setname_np(pthread_self(), name);
    panic_thread_start();
}

void
thread_shrink_stacks(void)
{
    pthread_attr_t attr;
    size_t bytes = 0;

    if (pthread_getattr_default_np(&attr) != 0) {
        return;
    }
    if (pthread_attr_getstacksize(&attr, &bytes) == 0 && bytes > SMALL_STACK_BYTES &&
        pthread_attr_setstacksize(&attr, SMALL_STACK_BYTES) == 0) {
        (void)pthread_setattr_default_np(&attr); /* on failure a later thread reports the lack */
    }
    pthread_attr_destroy(&attr);
}

void
thread_cond_init(pthread_cond_t *bed)
{
    pthread_condattr_t attr;

    pthread_condattr_init(&attr);
    pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    pthread_cond_init(bed, &attr);
    pthread_condattr_destroy(&attr);
}

void
thread_cond_wait(pthread_cond_t *bed, pthread_mutex_t *lock, usec_t time)
{
    struct timespec until;

    time = time > 0 ? time : 0;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += (long)(time % USEC_PER_SEC) * 1000;
    until.tv_sec += (time_t)(time / USEC_PER_SEC) + until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    (void)pthread_cond_timedwait(bed, lock, &until);
}

bool
thread_worker_start(struct thread_worker *t, void *(*run)(void *arg), void *arg)
{
    t->stop = false;
    t->woken = false;
    pthread_mutex_init(&t->lock, NULL);
    thread_cond_init(&t->changed);
    return thread_start(&t->id, run, arg);
}

void
thread_worker_sleep(struct thread_worker *t, usec_t time)
{
    pthread_mutex_lock(&t->lock);
    if (!t->stop && !t->woken && time > 0) {
        thread_cond_wait(&t->changed, &t->lock, time);
    }
    t->woken = false;
    pthread_mutex_unlock(&t->lock);
}

void
thread_worker_wake(struct thread_worker *t)
{
    pthread_mutex_lock(&t->lock);
    t->woken = true;
    pthread_cond_signal(&t->changed);
    pthread_mutex_unlock(&t->lock);
}

static void
worker_tell_stop(struct thread_worker *t)
{
    pthread_mutex_lock(&t->lock);
    t->stop = true;
    pthread_cond_signal(&t->changed);
    pthread_mutex_unlock(&t->lock);
}

bool
thread_worker_try_stop(struct thread_worker *t, time_t seconds)
{
    struct timespec until;

    worker_tell_stop(t);
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += seconds;
    if (pthread_timedjoin_np(t->id, NULL, &until) != 0) {
        (void)pthread_detach(t->id);
        return false;
    }
    pthread_cond_destroy(&t->changed);
    pthread_mutex_destroy(&t->lock);
    return true;
}

void
thread_worker_stop(struct thread_worker *t)
{
    worker_tell_stop(t);
    pthread_join(t->id, NULL);
    pthread_cond_destroy(&t->changed);
    pthread_mutex_destroy(&t->lock);
}
