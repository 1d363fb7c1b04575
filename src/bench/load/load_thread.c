#include "bench/load/load_thread.h"
#include "base/hash.h"
#include <assert.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define EVENTS        256
#define NSEC_PER_MSEC (NSEC_PER_SEC / 1000)
#define FAR           (INT64_MAX / 8) /* nanoseconds; effectively infinite */
#define SILENCE_MAX   (30 * NSEC_PER_SEC) /* without an answer the server counts as hung */
#define FIRST_MAX     (5 * NSEC_PER_SEC)  /* a shorter run waits this long for its first answer */

static err_t
worker_fail(struct load_thread *l, const char *what)
{
    return err_set(&l->detail, ERR_IO, "%s: %s", what, strerror(errno));
}

/* -- request generation ------------------------------------------------------------------------ */

/* Creates the next prefill request. */
static struct slot *
fill_choose(struct load_thread *l, struct load_conn *c)
{
    uint64_t keys = l->shared->plan->keys.count, id = l->fill_next;
    struct slot *s = pipeline_new(&c->line, VERB_SET, l->pool.now);

    s->counter = id >= keys;
    s->ttl = s->counter ? 0 : keyspace_pick_ttl(l->shared->keys, &l->rng);
    pipeline_add(&c->line, s, s->counter ? id - keys : id);
    l->fill_next += l->shared->count;
    l->exhausted = l->fill_next >= l->fill_end;
    return s;
}

static enum load_op
verb_pick(const struct load_options *plan, struct rng *r)
{
    double at = rng_unit(r);
    int v = 0;

    while (v + 1 < VERBS && at >= plan->share[v]) {
        at -= plan->share[v++];
    }
    while (plan->share[v] <= 0) { /* rounding remainder: use the last operation with a share */
        v--;
    }
    return (enum load_op)v;
}

/* A request of the mix, due at start. */
static struct slot *
mix_choose(struct load_thread *l, struct load_conn *c, nsec_t start)
{
    const struct load_options *plan = l->shared->plan;
    const struct keyspace *keys = l->shared->keys;
    enum load_op verb = verb_pick(plan, &l->rng);
    struct slot *s = pipeline_new(&c->line, verb, start);
    unsigned count = verb == VERB_GET ? plan->multi : 1;

    s->fills = verb == VERB_GET && plan->set_on_miss;
    s->ttl = verb == VERB_SET || s->fills ? keyspace_pick_ttl(keys, &l->rng) : 0;
    for (unsigned i = 0; i < count; i++) {
        pipeline_add(&c->line, s,
                     verb == VERB_INCR ? keyspace_pick_counter(keys, &l->rng)
                                       : keyspace_pick(keys, &l->rng));
    }
    l->exhausted = --l->left == 0;
    return s;
}

/* Adds one request, due at start, to a connection that has room. */
static err_t
worker_ask(struct load_thread *l, struct load_conn *c, nsec_t start)
{
    assert(!l->exhausted);
    return load_conn_push(&l->pool, c,
                          l->shared->fills ? fill_choose(l, c) : mix_choose(l, c, start));
}

/* -- closed loop ------------------------------------------------------------------------------- */

static err_t
closed_fill(struct load_thread *l, struct load_conn *c)
{
    err_t e = ERR_OK;

    while (!e && !l->exhausted && load_conn_has_room(&l->pool, c)) {
        e = worker_ask(l, c, l->pool.now);
    }
    return e;
}

/* -- open loop --------------------------------------------------------------------------------- */

static void
ready_add(struct load_thread *l, struct load_conn *c)
{
    if (c->queued || !load_conn_has_room(&l->pool, c)) {
        return;
    }
    c->queued = true;
    c->next = NULL;
    if (l->ready_first) {
        l->ready_last->next = c;
    } else {
        l->ready_first = c;
    }
    l->ready_last = c;
}

/* The connection that has had room for longest, or NULL. */
static struct load_conn *
ready_take(struct load_thread *l)
{
    struct load_conn *c = l->ready_first;

    if (c) {
        l->ready_first = c->next;
        c->queued = false;
    }
    return c;
}

/* Marks a connection as having data to send. */
static void
dirty_add(struct load_thread *l, struct load_conn *c)
{
    if (!c->dirty) {
        c->dirty = true;
        l->dirty[l->dirty_count++] = c;
    }
}

static err_t
dirty_send(struct load_thread *l)
{
    err_t e = ERR_OK;

    for (unsigned i = 0; i < l->dirty_count && !e; i++) {
        struct load_conn *c = l->dirty[i];

        c->dirty = false;
        e = c->waits_out ? ERR_OK : load_conn_send(&l->pool, c);
    }
    l->dirty_count = 0;
    return e;
}

/* Issues due requests while connections have room. Sets *ret_next if the next is not due yet. */
static err_t
pace_ask(struct load_thread *l, nsec_t *ret_next)
{
    while (!l->exhausted) {
        nsec_t due = pace_due(&l->pace);
        struct load_conn *c;
        err_t e;

        if (due > l->pool.now) {
            *ret_next = due;
            break;
        }
        c = ready_take(l);
        if (!c) {
            break;
        }
        e = worker_ask(l, c, due);
        if (e) {
            return e;
        }
        pace_step(&l->pace, &l->rng);
        ready_add(l, c);
        dirty_add(l, c);
    }
    return ERR_OK;
}

/* Skips to the next record that belongs to this thread. */
static err_t
trace_read(struct load_thread *l)
{
    const struct load_thread_shared *shared = l->shared;
    struct trace_record *r = &l->record;
    bool end;

    for (;;) {
        err_t e = trace_next(l->trace, r, &end, &l->detail);

        if (e || end) {
            l->exhausted = end;
            return e || l->has_base ? e
                                    : err_set(&l->detail, ERR_INVALID, "%s: contains no request",
                                              shared->plan->trace);
        }
        if (!l->has_base) {
            if (shared->plan->trace_speed > 0 && !trace_has_times(l->trace)) {
                return err_set(&l->detail, ERR_INVALID, "%s: --trace-speed needs a column \"time\"",
                               shared->plan->trace);
            }
            l->has_base = true;
            l->base = r->time;
        }
        if (r->verb == VERB_INCR && shared->plan->verify) {
            return err_set(&l->detail, ERR_INVALID, "%s: --verify does not support incr",
                           shared->plan->trace);
        }
        l->record_hash = hash_bytes(r->key.ptr, r->key.len);
        if (l->record_hash % shared->plan->connections % shared->count == l->index) {
            l->has_record = true;
            return ERR_OK;
        }
    }
}

/* Returns the send time of the current record. */
static nsec_t
trace_due(const struct load_thread *l)
{
    double speed = l->shared->plan->trace_speed;
    double wait = speed > 0 ? (double)(l->record.time - l->base) / speed : 0;

    return speed > 0 ? l->began + (wait < (double)FAR ? (nsec_t)wait : FAR) : l->pool.now;
}

/* Scales the TTL by the replay speed. Rounds up, because 0 means no expiry. */
static uint32_t
trace_ttl(const struct load_thread *l)
{
    double speed = l->shared->plan->trace_speed;
    double ttl = speed > 0 ? ceil(l->record.ttl / speed) : l->record.ttl;

    return ttl < TRACE_TTL_MAX ? (uint32_t)ttl : TRACE_TTL_MAX;
}

static err_t
trace_push(struct load_thread *l, struct load_conn *c, nsec_t due)
{
    const struct trace_record *r = &l->record;
    struct slot *s = pipeline_new(&c->line, r->verb, due);

    pipeline_add(&c->line, s, l->record_hash);
    pipeline_describe(s, r->key, r->size);
    s->ttl = trace_ttl(l);
    s->late = r->late;
    s->fills = r->verb == VERB_GET || r->verb == VERB_INCR;
    l->has_record = false;
    return load_conn_push(&l->pool, c, s);
}

/* Like pace_ask(), for trace records. Stops at the first one that its connection cannot take. */
static err_t
trace_ask(struct load_thread *l, nsec_t *ret_next)
{
    const struct load_thread_shared *shared = l->shared;

    for (;;) {
        err_t e = l->has_record || l->exhausted ? ERR_OK : trace_read(l);
        struct load_conn *c;
        nsec_t due;

        if (e || l->exhausted) {
            return e;
        }
        due = trace_due(l);
        if (due > l->pool.now) {
            *ret_next = due;
            return ERR_OK;
        }
        c = &l->pool.conns[l->record_hash % shared->plan->connections / shared->count];
        /* A get need not wait for an earlier get of the same key: see slot_finish(). */
        if (!load_conn_has_room(&l->pool, c) ||
            (l->record.verb != VERB_GET && pipeline_awaits(&c->line, l->record_hash))) {
            return ERR_OK;
        }
        e = trace_push(l, c, due);
        if (e) {
            return e;
        }
        dirty_add(l, c);
    }
}

static err_t
timer_arm(struct load_thread *l, nsec_t at)
{
    nsec_t when = at == LOAD_THREAD_FOR_EVER ? 0 : at;
    struct itimerspec t = { .it_value = { .tv_sec = (time_t)(when / NSEC_PER_SEC),
                                          .tv_nsec = (long)(when % NSEC_PER_SEC) } };

    if (when == l->timer_at) {
        return ERR_OK;
    }
    l->timer_at = when;
    return timerfd_settime(l->timer_fd, TFD_TIMER_ABSTIME, &t, NULL) == 0 ? ERR_OK
                                                                         : worker_fail(l, "timer");
}

static bool
worker_is_open(const struct load_thread *l)
{
    return !l->shared->fills && (l->shared->plan->trace || l->shared->plan->rate > 0);
}

/* Sends all requests that are due. */
static err_t
open_ask(struct load_thread *l)
{
    nsec_t next = LOAD_THREAD_FOR_EVER;
    err_t e = l->trace ? trace_ask(l, &next) : pace_ask(l, &next);

    e = e ? e : timer_arm(l, next);
    return e ? e : dirty_send(l);
}

/* -- serving ----------------------------------------------------------------------------------- */

static err_t
conn_serve(struct load_thread *l, struct load_conn *c, uint32_t events)
{
    err_t e = ERR_OK;

    if (events & (EPOLLIN | EPOLLERR | EPOLLHUP)) {
        e = load_conn_receive(&l->pool, c);
    }
    if (!e && c->waits_out) {
        e = load_conn_send(&l->pool, c);
    }
    if (e) {
        return e;
    }
    if (worker_is_open(l)) { /* open_ask() follows */
        ready_add(l, c);
        dirty_add(l, c);
        return ERR_OK;
    }
    e = closed_fill(l, c);
    return e || c->waits_out ? e : load_conn_send(&l->pool, c);
}

static err_t
events_serve(struct load_thread *l, const struct epoll_event *ready, int count)
{
    err_t e = ERR_OK;

    for (int i = 0; i < count && !e; i++) {
        if (ready[i].data.ptr == l->shared) {
            l->stopped = true;
        } else if (ready[i].data.ptr != l) { /* l marks the timer, which needs no handling */
            e = conn_serve(l, ready[i].data.ptr, ready[i].events);
        }
    }
    return e;
}

/* Runs the event loop until the deadline, a stop request or the last reply. */
static err_t
worker_serve(struct load_thread *l, nsec_t until)
{
    struct load_conn_pool *p = &l->pool;
    struct epoll_event ready[EVENTS];
    err_t e = ERR_OK;

    while (!e && !l->stopped && p->now < until && !(l->exhausted && p->busy == 0)) {
        nsec_t left = until - p->now < NSEC_PER_SEC ? until - p->now : NSEC_PER_SEC;
        int n = epoll_wait(p->epoll, ready, EVENTS,
                           (int)((left + NSEC_PER_MSEC - 1) / NSEC_PER_MSEC));

        if (n < 0 && errno != EINTR) {
            return worker_fail(l, "epoll");
        }
        p->now = clock_nsec();
        e = events_serve(l, ready, n);
        if (!e && worker_is_open(l)) {
            e = open_ask(l);
        }
        if (!e && p->busy > 0 && p->now - p->answered > SILENCE_MAX) {
            e = err_set(&l->detail, ERR_TIMEOUT, "%s: no answer for 30 s", l->shared->plan->place);
        }
        if (p->busy == 0) {
            p->answered = p->now;
        }
    }
    return e;
}

/* -- a run ------------------------------------------------------------------------------------- */

/* Sends the first requests. They are due from l->pool.now on. */
static err_t
worker_start(struct load_thread *l, uint64_t requests)
{
    const struct load_options *plan = l->shared->plan;
    struct load_conn_pool *p = &l->pool;
    err_t e = ERR_OK;

    p->answered = p->now;
    l->left = requests;
    l->exhausted = requests == 0;
    if (l->shared->fills) {
        load_options_fill_range(plan, &l->fill_next, &l->fill_end);
        l->fill_next += l->index;
        l->exhausted = l->fill_next >= l->fill_end;
    }
    if (!worker_is_open(l)) {
        for (unsigned i = 0; i < p->count && !e; i++) {
            e = closed_fill(l, &p->conns[i]);
            e = e ? e : load_conn_send(p, &p->conns[i]);
        }
        return e;
    }
    if (!l->trace) {
        pace_init(&l->pace, plan->rate / l->shared->count, plan->poisson, p->now,
                  (double)l->index / l->shared->count);
        for (unsigned i = 0; i < p->count; i++) {
            ready_add(l, &p->conns[i]);
        }
    }
    return open_ask(l);
}

static nsec_t
thread_cpu(void)
{
    struct timespec t = { 0 };

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return t.tv_sec * NSEC_PER_SEC + t.tv_nsec;
}

/* Counts requests that were due before the end and have no reply. */
static uint64_t
worker_unanswered(const struct load_thread *l)
{
    nsec_t late = l->pool.now - pace_due(&l->pace);
    bool more = !l->exhausted && late >= 0;

    return l->pool.busy + (more ? 1 + (uint64_t)((double)late / l->pace.interval) : 0);
}

/* Prolongs a run that has no answer yet: it may have been shorter than one round trip. */
static err_t
worker_await_first(struct load_thread *l)
{
    const struct load_conn_pool *p = &l->pool;
    err_t e = ERR_OK;

    while (!e && !l->stopped && l->result.requests == 0 && p->busy > 0 &&
           p->now - l->began < FIRST_MAX) {
        e = worker_serve(l, p->now + NSEC_PER_MSEC);
    }
    return e;
}

/* Runs the warm-up and the measurement. */
static err_t
worker_measure(struct load_thread *l)
{
    const struct load_thread_shared *shared = l->shared;
    uint64_t all = shared->plan->requests;
    bool limited = all > 0 && !shared->fills, warm = shared->measure > shared->begin;
    uint64_t share = all / shared->count + (l->index < all % shared->count);
    err_t e = ERR_OK;

    if (warm) {
        l->pool.now = clock_nsec();
        e = worker_start(l, UINT64_MAX);
        e = e ? e : worker_serve(l, shared->measure);
    }
    if (warm && limited) { /* drain first, so that the request count is exact */
        l->exhausted = true;
        e = e ? e : worker_serve(l, LOAD_THREAD_FOR_EVER);
    }
    result_clear(&l->result);
    l->began = l->pool.now = clock_nsec();
    l->cpu = -thread_cpu();
    if (limited || !warm) {
        e = e ? e : worker_start(l, limited ? share : UINT64_MAX);
    }
    e = e ? e : worker_serve(l, shared->end);
    e = e ? e : worker_await_first(l);
    l->ended = l->pool.now = clock_nsec();
    l->cpu += thread_cpu();
    l->result.pending = l->pool.busy;
    l->result.unanswered = shared->plan->rate > 0 ? worker_unanswered(l) : 0;
    return e;
}

void *
load_thread_run(void *worker)
{
    struct load_thread *l = worker;

    l->error = worker_measure(l);
    if (l->error) {
        eventfd_write(l->shared->stop_fd, 1);
    }
    eventfd_write(l->shared->done_fd, 1);
    return l;
}

static err_t
descriptor_watch(struct load_thread *l, int fd, void *mark)
{
    struct epoll_event ev = { .events = EPOLLIN, .data.ptr = mark };

    return epoll_ctl(l->pool.epoll, EPOLL_CTL_ADD, fd, &ev) == 0 ? ERR_OK : worker_fail(l, "epoll");
}

err_t
load_thread_open(struct load_thread *l, struct load_thread_shared *shared, unsigned index)
{
    const struct load_options *plan = shared->plan;
    unsigned count =
        plan->connections / shared->count + (index < plan->connections % shared->count);
    err_t e;

    *l = (struct load_thread){ .shared = shared, .index = index, .timer_fd = -1 };
    l->pool = (struct load_conn_pool){ .plan = plan, .way = shared->way, .keys = shared->keys,
                                       .counters = shared->counters, .result = &l->result,
                                       .detail = &l->detail };
    rng_init(&l->rng, plan->seed + index * UINT64_C(0x9e3779b97f4a7c15));
    l->pool.epoll = epoll_create1(EPOLL_CLOEXEC);
    l->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    l->dirty = calloc(count, sizeof *l->dirty);
    if (!l->dirty) {
        return err_set(&l->detail, ERR_NOMEM, "out of memory for %u connections", count);
    }
    if (l->pool.epoll < 0 || l->timer_fd < 0) {
        return worker_fail(l, "epoll");
    }
    e = descriptor_watch(l, shared->stop_fd, shared);
    e = e ? e : descriptor_watch(l, l->timer_fd, l);
    if (!e && plan->trace && !shared->fills) {
        e = trace_open(plan->trace, plan->trace_warmup, &l->trace, &l->detail);
    }
    e = e ? e : load_conn_pool_init(&l->pool, count);
    for (unsigned i = 0; i < count && !e; i++) {
        e = load_conn_open(&l->pool, &l->pool.conns[i]);
    }
    return e;
}

void
load_thread_close(struct load_thread *l)
{
    load_conn_pool_fini(&l->pool);
    trace_close(l->trace);
    if (l->pool.epoll >= 0) {
        close(l->pool.epoll);
    }
    if (l->timer_fd >= 0) {
        close(l->timer_fd);
    }
    free(l->dirty);
}
