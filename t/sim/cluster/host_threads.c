#include "host_threads.h"
#include "base/log.h"
#include "coroutine.h"
#include "daemon/os/thread.h"
#include "sim_host.h"

#include <assert.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define LOOK_EVERY  (10 * USEC_PER_MSEC) /* at a suspended process, or a lock that is held */
#define WAKE_TIME   50u                  /* at most, until a woken thread runs */
#define EARLY_WAKES 100u                 /* in a call, before the threads' clock moves */
#define CPUS        64

struct host_thread {
    struct host_thread *next;
    struct host *host;
    struct coroutine *coroutine;
    void *(*run)(void *arg);
    void *arg;
    struct timer resume;
    const void *event; /* that it waits for, or NULL */
    bool has_ended;
};

struct call {
    struct host *host; /* NULL: no call is under way */
    void (*body)(struct host *h);
    usec_t lag; /* by which the threads' clock leads */
};

static struct host_thread *threads; /* of all hosts */
static struct host_thread *running;
static struct call call;

/* -- scheduling -------------------------------------------------------------------------------- */

static void
thread_make_ready(struct host_thread *t)
{
    struct host *h = t->host;
    usec_t delay = call.host ? call.lag : 1 + (usec_t)rng_below(&h->rng, WAKE_TIME);

    t->event = NULL;
    timer_hasten(h->world, &t->resume, h->world->now + delay);
}

void
host_threads_wake(const void *event)
{
    for (struct host_thread *t = threads; t; t = t->next) {
        if (t->event == event) {
            thread_make_ready(t);
        }
    }
}

void
host_threads_wait(const void *event, usec_t time)
{
    struct host_thread *t = running;

    assert(t);
    t->event = event;
    if (time != HOST_THREADS_FOREVER) { /* late rather than early, whatever the clock's drift */
        timer_set(t->host->world, &t->resume,
                  t->host->world->now + call.lag + time + time / 1000 + 1);
    }
    coroutine_yield(t->coroutine);
}

static void
thread_resume(struct host_thread *t)
{
    assert(!running);
    running = t;
    t->event = NULL;
    t->has_ended = !coroutine_resume(t->coroutine);
    running = NULL;
    if (t->has_ended) {
        host_threads_wake(t);
    }
}

static void
thread_on_resume(void *arg)
{
    struct host_thread *t = arg;

    if (t->host->stopped > 0) {
        timer_set(t->host->world, &t->resume, t->host->world->now + LOOK_EVERY);
    } else {
        thread_resume(t);
    }
}

static void
thread_main(void *arg)
{
    const struct host_thread *t = arg;

    (void)t->run(t->arg);
}

static struct host_thread *
thread_new(struct host *h, void *(*run)(void *arg), void *arg)
{
    struct host_thread *t = sim_alloc(sizeof *t);

    *t = (struct host_thread){ .next = threads, .host = h, .run = run, .arg = arg };
    threads = t;
    t->coroutine = coroutine_new(thread_main, t);
    timer_init(&t->resume, thread_on_resume, t);
    thread_make_ready(t);
    return t;
}

static void
thread_free(struct host_thread *t)
{
    struct host_thread **at = &threads;

    while (*at != t) {
        at = &(*at)->next;
    }
    *at = t->next;
    coroutine_free(t->coroutine);
    free(t);
}

/* Returns the host's thread with the earliest timer. */
static struct host_thread *
thread_next(const struct host *h)
{
    struct host_thread *first = NULL;

    for (struct host_thread *t = threads; t; t = t->next) {
        if (t->host == h && t->resume.place != 0 &&
            (!first || t->resume.at < first->resume.at ||
             (t->resume.at == first->resume.at && t->resume.order < first->resume.order))) {
            first = t;
        }
    }
    if (!first) {
        sim_fail(h->world, "node %u: its threads wait for each other", h->index);
    }
    return first;
}

static void *
call_main(void *arg)
{
    call.body(arg);
    return NULL;
}

/* Sleeping threads wake early, because a clock that leads would date the files in the future. Only
 * the retries after a disk error insist on their time. */
void
host_threads_call(struct host *h, void (*body)(struct host *h))
{
    unsigned early_wakes = 0;

    assert(!call.host);
    call = (struct call){ .host = h, .body = body };
    struct host_thread *main = thread_new(h, call_main, h);

    while (!main->has_ended) {
        struct host_thread *t = thread_next(h);
        usec_t lead = t->resume.at - h->world->now;

        if (lead > call.lag && ++early_wakes > EARLY_WAKES) {
            call.lag = lead;
        }
        timer_stop(h->world, &t->resume);
        thread_resume(t);
    }
    thread_free(main);
    call = (struct call){ 0 };
}

bool
host_threads_are_called(void)
{
    return call.host != NULL;
}

struct host *
host_threads_host(void)
{
    return running ? running->host : NULL;
}

/* -- the replaced functions -------------------------------------------------------------------- */

typeof(pthread_create) __wrap_pthread_create;
typeof(pthread_join) __wrap_pthread_join;
typeof(pthread_mutex_lock) __wrap_pthread_mutex_lock;
typeof(pthread_cond_wait) __wrap_pthread_cond_wait;
typeof(pthread_cond_signal) __wrap_pthread_cond_signal, __wrap_pthread_cond_broadcast;
typeof(thread_cond_wait) __wrap_thread_cond_wait;
typeof(thread_worker_sleep) __wrap_thread_worker_sleep;
typeof(sem_wait) __wrap_sem_wait, __wrap_sem_post, __real_sem_post;
typeof(usleep) __wrap_usleep;
int __wrap_setpriority(int which, id_t id, int priority);
typeof(sysconf) __wrap_sysconf, __real_sysconf;
typeof(clock_now) __wrap_clock_now, __real_clock_now, __wrap_clock_wall, __real_clock_wall;
typeof(clock_step) __wrap_clock_step, __real_clock_step;
PRINTF(1, 2) void __wrap_thread_begin(const char *fmt, ...);
PRINTF(2, 3) void __wrap_log_line(enum log_level level, const char *fmt, ...);

int
__wrap_pthread_create(pthread_t *id, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
    (void)attr;
    assert(running); /* a simulator has no real threads */
    *id = (pthread_t)thread_new(running->host, run, arg);
    return 0;
}

int
__wrap_pthread_join(pthread_t id, void **result)
{
    struct host_thread *t = threads;

    (void)result;
    while ((pthread_t)t != id) {
        t = t->next;
    }
    while (!t->has_ended) {
        host_threads_wait(t, HOST_THREADS_FOREVER);
    }
    thread_free(t);
    return 0;
}

/* The holder waits for the disk or for another thread. A loop of the host must never meet that. */
int
__wrap_pthread_mutex_lock(pthread_mutex_t *lock)
{
    while (pthread_mutex_trylock(lock) != 0) {
        host_threads_wait(NULL, LOOK_EVERY);
    }
    return 0;
}

void
__wrap_thread_cond_wait(pthread_cond_t *bed, pthread_mutex_t *lock, usec_t time)
{
    pthread_mutex_unlock(lock);
    host_threads_wait(bed, time > 0 ? time : 0);
    pthread_mutex_lock(lock);
}

int
__wrap_pthread_cond_wait(pthread_cond_t *bed, pthread_mutex_t *lock)
{
    __wrap_thread_cond_wait(bed, lock, HOST_THREADS_FOREVER);
    return 0;
}

int
__wrap_pthread_cond_signal(pthread_cond_t *bed)
{
    host_threads_wake(bed);
    return 0;
}

int
__wrap_pthread_cond_broadcast(pthread_cond_t *bed)
{
    host_threads_wake(bed);
    return 0;
}

/* The linker cannot replace the original's call of thread_cond_wait(), which is in its own file. */
void
__wrap_thread_worker_sleep(struct thread_worker *t, usec_t time)
{
    if (!t->stop && !t->woken && time > 0) {
        host_threads_wait(&t->changed, time);
    }
    t->woken = false;
}

int
__wrap_sem_wait(sem_t *s)
{
    while (sem_trywait(s) != 0) {
        host_threads_wait(s, HOST_THREADS_FOREVER);
    }
    return 0;
}

int
__wrap_sem_post(sem_t *s)
{
    host_threads_wake(s);
    return __real_sem_post(s);
}

int
__wrap_usleep(useconds_t time)
{
    host_threads_wait(NULL, time);
    return 0;
}

void
__wrap_thread_begin(const char *fmt, ...)
{
    (void)fmt;
}

int
__wrap_setpriority(int which, id_t id, int priority)
{
    (void)which;
    (void)id;
    (void)priority;
    return 0;
}

/* A seed gives the same run on every machine. */
long
__wrap_sysconf(int name)
{
    return running && name == _SC_NPROCESSORS_ONLN ? CPUS : __real_sysconf(name);
}

usec_t
__wrap_clock_now(void)
{
    return running ? host_now(running->host) + call.lag : __real_clock_now();
}

usec_t
__wrap_clock_wall(void)
{
    return running ? __wrap_clock_now() : __real_clock_wall();
}

usec_t
__wrap_clock_step(void)
{
    return running ? 0 : __real_clock_step();
}

void
__wrap_log_line(enum log_level level, const char *fmt, ...)
{
    char line[LOG_LINE_MAX];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(line, sizeof line, fmt, args);
    va_end(args);
    if (!running) {
        log_fields(level, NULL, 0, "%s", line);
    } else if (running->host->running || running->host->has_left) { /* else it was killed */
        sim_trace(running->host->world, "node %u: %s", running->host->index, line);
    }
}
