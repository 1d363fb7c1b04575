#define _GNU_SOURCE /* POLLRDHUP */
#include "bench/load/load.h"
#include "bench/load/incr_check.h"
#include "bench/load/load_thread.h"
#include "bench/load/server_process.h"
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#define PORT                11211
#define DIAL_TIMEOUT        (5 * USEC_PER_SEC)
#define PREFILL_CONNECTIONS 8 /* few: the server may still count them when the load connects */
#define PREFILL_DEPTH       64
#define PREFILL_HEAD        300  /* bytes of a request besides its value, at most */
#define RECORD_MAX          16384 /* bytes of a TLS record */
#define DESCRIPTORS         32 /* besides connections and those of threads */
#define WORKER_DESCRIPTORS    3 /* epoll, a timer, a trace */

/* The totals at the previous line. Initially zeroed. */
struct progress {
    nsec_t      at; /* since the beginning */
    uint64_t    operations, gets, hits;
    struct hist latency;
};

struct load {
    const struct load_options *plan;
    struct connector           way;
    struct load_thread_shared  shared;
    struct load_thread              *workers;
    unsigned                   opened, started; /* thread counts */
    struct incr_check          counters;
    struct channel            *idle;
    unsigned                   idle_count;
    struct progress            progress;
    /* CPU time at the start of the measurement; afterwards, the time used. */
    usec_t                     client_cpu, server_cpu;
};

/* -- interruption ------------------------------------------------------------------------------ */

static volatile sig_atomic_t interrupt_wanted;
static volatile sig_atomic_t interrupt_fd = -1; /* stop_fd of the running load */

void
load_interrupt(void)
{
    int fd = (int)interrupt_fd;

    interrupt_wanted = 1;
    if (fd >= 0) {
        eventfd_write(fd, 1);
    }
}

/* -- setup ------------------------------------------------------------------------------------- */

/* Raises RLIMIT_NOFILE to the hard limit, because thousands of connections are common. */
static err_t
descriptors_allow(const struct load_options *p, struct err_detail *d)
{
    rlim_t want = p->connections + p->idle + p->threads * WORKER_DESCRIPTORS + DESCRIPTORS;
    struct rlimit r;

    if (getrlimit(RLIMIT_NOFILE, &r) != 0) {
        return ERR_OK; /* a low limit shows when connecting */
    }
    if (r.rlim_cur < r.rlim_max) {
        r.rlim_cur = r.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &r);
    }
    return want <= r.rlim_max
               ? ERR_OK
               : err_set(d, ERR_RANGE,
                         "%u connections need %llu open files; the limit of this program is %llu "
                         "(ulimit -n)", p->connections + p->idle,
                         (unsigned long long)want, (unsigned long long)r.rlim_max);
}

static err_t
idle_open(struct load *l, struct err_detail *d)
{
    err_t e = ERR_OK;

    l->idle = calloc(l->plan->idle + 1u, sizeof *l->idle);
    if (!l->idle) {
        return err_set(d, ERR_NOMEM, "out of memory for idle connections");
    }
    while (l->idle_count < l->plan->idle && !e) {
        e = connector_connect(&l->way, l->plan->place, PORT, DIAL_TIMEOUT, &l->idle[l->idle_count],
                              d);
        l->idle_count += !e;
    }
    return e;
}

/* Fails if the server has closed an idle connection: the run then had fewer than it reports. */
static err_t
idle_check(struct load *l, struct err_detail *d)
{
    for (unsigned i = 0; i < l->idle_count; i++) {
        struct pollfd p = { .fd = l->idle[i].fd, .events = POLLRDHUP };
        char said[80];

        if (poll(&p, 1, 0) > 0) {
            ssize_t got = channel_recv(&l->idle[i], said, sizeof said);
            int n = 0;

            while (n < got && said[n] >= ' ' && said[n] <= '~') {
                n++;
            }
            return err_set(d, ERR_IO, "%s: the server closed an idle connection%s%.*s",
                           l->plan->place, n > 0 ? ": " : "", n, said);
        }
    }
    return ERR_OK;
}

/* Allocates and connects everything, but does not start the load. */
static err_t
load_open(struct load *l, struct err_detail *d)
{
    struct load_thread_shared *shared = &l->shared;
    err_t e = descriptors_allow(l->plan, d);

    e = e ? e : connector_open(&l->plan->way, client_proto_hello(l->plan->dialect), &l->way, d);
    if (e) {
        return e;
    }
    shared->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    shared->done_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (shared->stop_fd < 0 || shared->done_fd < 0) {
        return err_set(d, ERR_IO, "eventfd(): %s", strerror(errno));
    }
    interrupt_fd = shared->stop_fd;
    if (interrupt_wanted) {
        eventfd_write(shared->stop_fd, 1);
    }
    if (l->plan->verify && l->plan->share[VERB_INCR] > 0 && !l->shared.fills) {
        if (incr_check_init(&l->counters, l->plan->keys.counters)) {
            return err_set(d, ERR_NOMEM, "out of memory for counters");
        }
        shared->counters = &l->counters;
    }
    e = idle_open(l, d);
    l->workers = calloc(shared->count, sizeof *l->workers);
    if (!e && !l->workers) {
        e = err_set(d, ERR_NOMEM, "out of memory for threads");
    }
    while (!e && l->opened < shared->count) {
        struct load_thread *worker = &l->workers[l->opened];

        e = load_thread_open(worker, shared, l->opened++);
        if (e) {
            *d = worker->detail;
        }
    }
    return e;
}

static void
load_close(struct load *l)
{
    interrupt_fd = -1;
    for (unsigned i = 0; i < l->opened; i++) {
        load_thread_close(&l->workers[i]);
    }
    for (unsigned i = 0; i < l->idle_count; i++) {
        channel_close(&l->idle[i]);
    }
    if (l->shared.stop_fd >= 0) {
        close(l->shared.stop_fd);
    }
    if (l->shared.done_fd >= 0) {
        close(l->shared.done_fd);
    }
    incr_check_fini(&l->counters);
    connector_close(&l->way);
    free(l->idle);
    free(l->workers);
}

/* -- while the threads run --------------------------------------------------------------------- */

static err_t
workers_start(struct load *l, struct err_detail *d)
{
    sigset_t all, before;
    err_t e = ERR_OK;

    sigfillset(&all); /* only the calling thread handles signals */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    for (unsigned i = 0; i < l->shared.count && !e; i++) {
        int error = pthread_create(&l->workers[i].thread, NULL, load_thread_run, &l->workers[i]);

        if (error != 0) {
            e = err_set(d, ERR_IO, "a thread: %s", strerror(error));
        } else {
            l->started++;
        }
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (e) {
        eventfd_write(l->shared.stop_fd, 1);
    }
    return e;
}

/* Returns true if all threads finish before the deadline. */
static bool
lanes_wait(const struct load *l, nsec_t until, unsigned *over)
{
    while (*over < l->started) {
        nsec_t now = clock_nsec(), left = until - now;
        struct pollfd p = { .fd = l->shared.done_fd, .events = POLLIN };
        eventfd_t n;

        if (left <= 0) {
            return false;
        }
        left = left < NSEC_PER_SEC ? left : NSEC_PER_SEC;
        if (poll(&p, 1, (int)(left / 1000000) + 1) > 0 && eventfd_read(p.fd, &n) == 0) {
            *over += (unsigned)n;
        }
    }
    return true;
}

/* Reads client and server CPU time. The second call stores the difference from the first. */
static err_t
load_meter(struct load *l, struct err_detail *d)
{
    usec_t user, system, server = 0;
    err_t e = l->plan->pid ? server_process_cpu(l->plan->pid, &server, d) : ERR_OK;

    clock_cpu(&user, &system);
    l->client_cpu = user + system - l->client_cpu;
    l->server_cpu = server - l->server_cpu;
    return e;
}

/* Returns the increase since the last call, allowing for a counter reset. */
static uint64_t
since(uint64_t *last, uint64_t now)
{
    uint64_t n = now >= *last ? now - *last : now;

    *last = now;
    return n;
}

/* Prints the change since the previous line. now: time since the start. r: the totals. */
static void
progress_print(struct progress *p, const char *phase, nsec_t now, const struct load_result *r)
{
    double seconds = (double)(now > p->at ? now - p->at : 1) / (double)NSEC_PER_SEC;
    struct hist all = { 0 }, recent;
    uint64_t operations = since(&p->operations, result_operations(r));
    uint64_t gets = since(&p->gets, r->keys[VERB_GET]);
    uint64_t hits = since(&p->hits, r->found[VERB_GET]);

    result_latency(r, &all);
    recent = all;
    hist_subtract(&recent, &p->latency);
    fprintf(stderr, "%-8s %4.0f s  %9.0f operations/s", phase, (double)now / (double)NSEC_PER_SEC,
            (double)operations / seconds);
    if (gets > 0) {
        fprintf(stderr, "  %6.2f %% hits", 100 * (double)hits / (double)gets);
    }
    fprintf(stderr, "  p99 %.0f us", (double)hist_percentile(&recent, 99) / 1e3);
    if (r->errors + r->wrong > 0) {
        fprintf(stderr, "  %llu errors, %llu wrong", (unsigned long long)r->errors,
                (unsigned long long)r->wrong);
    }
    fputs("\n", stderr);
    p->at = now;
    p->latency = all;
}

static void
progress_make(struct load *l, const char *phase)
{
    struct load_result *sum = calloc(1, sizeof *sum);

    for (unsigned i = 0; sum && i < l->started; i++) {
        result_merge(sum, &l->workers[i].result);
    }
    if (sum) {
        progress_print(&l->progress, phase, clock_nsec() - l->shared.begin, sum);
    }
    free(sum);
}

/* Waits for the end of a phase and prints progress. */
static bool
phase_wait(struct load *l, const char *phase, nsec_t until, unsigned *over)
{
    nsec_t mark = clock_nsec();

    for (;;) {
        mark += NSEC_PER_SEC;
        if (lanes_wait(l, mark < until ? mark : until, over)) {
            return true;
        }
        if (mark >= until) {
            return false;
        }
        if (l->plan->progress) {
            progress_make(l, phase);
        }
    }
}

/* Waits through warm-up and measurement, and measures CPU time. */
static err_t
load_watch(struct load *l, struct err_detail *d)
{
    unsigned over = 0;
    err_t e;

    if (l->shared.measure > l->shared.begin) {
        (void)phase_wait(l, "warm-up", l->shared.measure, &over);
    }
    e = load_meter(l, d);
    if (e) {
        eventfd_write(l->shared.stop_fd, 1);
    }
    (void)phase_wait(l, l->shared.fills ? "prefill" : "measured", LOAD_THREAD_FOR_EVER, &over);
    return e ? e : load_meter(l, d);
}

/* Starts and joins the threads. */
static err_t
load_make(struct load *l, struct err_detail *d)
{
    const struct load_options *p = l->plan;
    struct load_thread_shared *shared = &l->shared;
    err_t e;

    shared->begin = clock_nsec();
    shared->measure = shared->begin + p->warmup * NSEC_PER_USEC;
    shared->end =
        p->duration > 0 ? shared->measure + p->duration * NSEC_PER_USEC : LOAD_THREAD_FOR_EVER;
    e = workers_start(l, d);
    e = e ? e : load_watch(l, d);
    for (unsigned i = 0; i < l->started; i++) {
        pthread_join(l->workers[i].thread, NULL);
        if (!e && l->workers[i].error) {
            e = l->workers[i].error;
            *d = l->workers[i].detail;
        }
    }
    return e;
}

/* Merges the threads' results. */
static void
load_sum(const struct load *l, struct load_result *ret)
{
    nsec_t began = LOAD_THREAD_FOR_EVER, ended = 0;

    for (unsigned i = 0; i < l->started; i++) {
        const struct load_thread *worker = &l->workers[i];
        double busy = worker->ended > worker->began
                          ? (double)worker->cpu / (double)(worker->ended - worker->began)
                          : 0;

        result_merge(ret, &worker->result);
        ret->unanswered += worker->result.unanswered;
        ret->pending += worker->result.pending;
        ret->client_busiest = busy > ret->client_busiest ? busy : ret->client_busiest;
        if (ret->complaint[0] == '\0') {
            memcpy(ret->complaint, worker->result.complaint, sizeof ret->complaint);
        }
        began = worker->began < began ? worker->began : began;
        ended = worker->ended > ended ? worker->ended : ended;
    }
    ret->elapsed = ended > began ? ended - began : 0;
    ret->client_cpu = l->client_cpu;
    ret->server_cpu = l->plan->pid ? l->server_cpu : -1;
}

/* -- public functions -------------------------------------------------------------------------- */

static err_t
load_perform(const struct load_options *p, const struct keyspace *k, bool fills,
             struct load_result *ret, struct err_detail *d)
{
    struct load *l = calloc(1, sizeof *l);
    err_t e;

    memset(ret, 0, sizeof *ret);
    ret->server_cpu = -1;
    if (!l) {
        return err_set(d, ERR_NOMEM, "out of memory for a load");
    }
    l->plan = p;
    l->shared = (struct load_thread_shared){ .plan = p,
                                             .way = &l->way,
                                             .keys = k,
                                             .count = p->threads,
                                             .fills = fills,
                                             .stop_fd = -1,
                                             .done_fd = -1 };
    e = load_open(l, d);
    if (!e) {
        e = load_make(l, d);
        e = e ? e : idle_check(l, d);
        load_sum(l, ret);
    }
    load_close(l);
    free(l);
    return e;
}

err_t
load_run(const struct load_options *p, const struct keyspace *k, struct load_result *ret,
         struct err_detail *d)
{
    return load_perform(p, k, false, ret, d);
}

/* With TLS, the requests in flight on a connection must fit into one record. Otherwise memcached
 * 1.6.18 leaves bytes unread in OpenSSL and never replies. */
static unsigned
prefill_depth(const struct load_options *p)
{
    uint32_t fit = RECORD_MAX / (PREFILL_HEAD + p->keys.value_len.max);

    return !p->way.tls || fit >= PREFILL_DEPTH ? PREFILL_DEPTH : fit > 0 ? fit : 1;
}

err_t
load_prefill(const struct load_options *p, const struct keyspace *k, struct err_detail *d)
{
    struct load_result *result = malloc(sizeof *result);
    struct load_options plan = *p;
    uint64_t stored, from, end;
    err_t e;

    if (!result) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    plan.multi = 1;
    plan.connections = PREFILL_CONNECTIONS;
    plan.threads = plan.threads < plan.connections ? plan.threads : plan.connections;
    plan.depth = prefill_depth(p);
    plan.idle = 0;
    plan.warmup = plan.duration = 0;
    plan.set_on_miss = false;
    plan.pid = 0;
    e = load_perform(&plan, k, true, result, d);
    if (e && result->complaint[0] != '\0') {
        struct err_detail why = *d;

        (void)err_set(d, e, "%s; before that %s", why.text, result->complaint);
    }
    load_options_fill_range(p, &from, &end);
    stored = result->keys[VERB_SET] - result->errors;
    if (!e && interrupt_wanted) {
        e = err_set(d, ERR_IO, "interrupted while storing the keys");
    } else if (!e && stored == 0) {
        e = err_set(d, ERR_IO, "%s: no key was stored: %s", p->place, result->complaint);
    } else if (!e && stored < end - from) {
        fprintf(stderr, "magpie-bench: %llu of %llu keys were not stored: %s\n",
                (unsigned long long)(end - from - stored), (unsigned long long)(end - from),
                result->complaint);
    }
    free(result);
    return e;
}
