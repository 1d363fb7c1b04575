/*
 * overload.c - offers more than whole nodes of limited speed or bandwidth can do.
 *
 * usage: overload [FIRST_SEED [SEEDS]]. Each row measures its capacity with clients that wait. Then
 * clients that give up and retry offer 0.7 of it, and something happens. It fails unless they are
 * served meanwhile and recover within 3 s, or if overload has made a node compare its replicas.
 * Another client writes sessions and locks throughout, and none of those may fail.
 */
#include "cluster/sim_conn.h"
#include "cluster/sim_host.h"
#include "effort.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NODES     3u
#define GATEWAY   NODES /* the site of the gateway; the clients have the next one */
#define TICK      (2 * USEC_PER_MSEC)
#define SECOND    USEC_PER_SEC
#define KEYS      300u
#define DEPTH_MAX 512u
#define USUAL     0.7 /* of the capacity */

enum event { EVENT_BURST, EVENT_BULK, EVENT_CRASH, EVENT_PAUSE };

static const struct row {
    enum event event;
    bool is_network; /* the bandwidth is limited, and not the speed */
    bool is_direct;  /* the clients use no gateway */
    unsigned size, conns, depth, timeout_ms;
    const char *why;
} rows[] = {
    { EVENT_BURST, false, false, 2000, 12, 400, 1000, "pipelines, three times the speed" },
    { EVENT_BURST, false, false, 2000, 1500, 1, 250, "plain clients, three times the speed" },
    { EVENT_BULK, true, false, 30000, 1, 100, 30000, "a bulk writer fills the network" },
    { EVENT_PAUSE, false, false, 2000, 12, 400, 3000, "a node pauses for half a second" },
    /* The short check ends here. */
    { EVENT_CRASH, false, false, 2000, 12, 400, 1000, "a node crashes and restarts" },
    { EVENT_PAUSE, false, false, 2000, 1500, 1, 3000, "plain clients, and a pause" },
    { EVENT_BURST, true, false, 20000, 12, 100, 1000, "pipelines, three times the bandwidth" },
    { EVENT_BURST, true, false, 100000, 300, 1, 1000, "long values, three times the bandwidth" },
    { EVENT_BULK, true, true, 30000, 1, 100, 30000, "a bulk writer without a gateway" },
    { EVENT_BULK, true, true, 300000, 4, 10, 30000, "a bulk writer of long values" },
};

struct counts {
    unsigned good, stored, failed, late;
};

struct user {
    struct load *load;
    struct tcp_end *tcp;
    struct buf in, out;
    usec_t began[DEPTH_MAX];
    bool is_retry[DEPTH_MAX];
    unsigned first, open;
};

/* Clients that send at a fixed rate, as far as they have room. Half of their requests are sets. */
struct load {
    struct trial *trial;
    struct row shape;
    const char *prefix;
    double rate, due; /* requests a second, and those not sent yet */
    unsigned retries, next;
    struct counts counts;
    struct user *user;
};

struct trial {
    struct sim_clock world;
    struct sim_network paths;
    struct rng rng;
    struct host host[NODES + 1];
    struct load load[3]; /* that of the row, sessions, locks */
    char repeat[160];
};

/* -- clients ----------------------------------------------------------------------------------- */

static void
user_close(struct user *u)
{
    if (u->tcp != NULL) {
        tcp_close(u->tcp);
    }
    buf_free(&u->in);
    buf_free(&u->out);
    u->tcp = NULL;
    u->open = 0;
}

static void
user_read(struct user *u)
{
    char room[16384];
    size_t at = 0;

    for (ssize_t n; (n = tcp_recv(u->tcp, room, sizeof room)) > 0;) {
        sim_need(buf_add(&u->in, room, (size_t)n));
    }
    for (const char *end; at < u->in.len && (end = memchr(u->in.ptr + at, '\n', u->in.len - at));) {
        bool is_hit = u->in.ptr[at] == 'V';
        size_t len = (size_t)(end + 1 - u->in.ptr) - at + (is_hit ? u->load->shape.size + 7 : 0);

        if (at + len > u->in.len) {
            break;
        }
        if (u->open-- == 0) {
            sim_fail(&u->load->trial->world, "a reply belongs to no request");
        }
        bool is_good = is_hit || memcmp(u->in.ptr + at, "STO", 3) == 0;

        *(is_good ? &u->load->counts.good : &u->load->counts.failed) += 1;
        u->load->counts.stored += is_good && !is_hit;
        u->first = (u->first + 1) % DEPTH_MAX;
        at += len;
    }
    buf_shift(&u->in, at);
}

static void
user_on_ready(void *arg)
{
    struct user *u = arg;

    user_read(u);
    if (u->out.len > 0 && tcp_is_open(u->tcp)) {
        ssize_t n = tcp_send(u->tcp, &(struct iovec){ u->out.ptr, u->out.len }, 1);

        buf_shift(&u->out, n > 0 ? (size_t)n : 0);
    }
}

/* Returns false if all connections are full. */
static bool
load_send(struct load *l, unsigned key, bool is_set, bool is_retry)
{
    static char value[300000];
    struct trial *t = l->trial;
    struct user *u;
    unsigned tries = 0;

    do {
        u = &l->user[l->next++ % l->shape.conns];
    } while (u->open == l->shape.depth && ++tries < l->shape.conns);
    if (u->open == l->shape.depth) {
        return false;
    }
    if (u->tcp == NULL) {
        u->tcp = tcp_connect(&t->paths, GATEWAY + 1, l->shape.is_direct ? l->next % NODES : GATEWAY,
                             l->shape.is_direct ? HOST_PORT_CLIENT : SITE_PORT_GATEWAYS,
                             user_on_ready, u);
    }
    sim_need(is_set ? buf_printf(&u->out, "set %s%u 0 0 %u\r\n", l->prefix, key, l->shape.size) &&
                          buf_add(&u->out, value, l->shape.size) && buf_add(&u->out, "\r\n", 2)
                    : buf_printf(&u->out, "get %s%u\r\n", l->prefix, key));
    u->began[(u->first + u->open) % DEPTH_MAX] = t->world.now;
    u->is_retry[(u->first + u->open++) % DEPTH_MAX] = is_retry;
    user_on_ready(u);
    return true;
}

static void
load_tick(struct load *l)
{
    struct trial *t = l->trial;
    bool only_sets = l->shape.event == EVENT_BULK;

    for (struct user *u = l->user; u < l->user + l->shape.conns; u++) {
        if (u->open > 0 &&
            t->world.now - u->began[u->first] > l->shape.timeout_ms * USEC_PER_MSEC) {
            for (unsigned i = 0; i < u->open; i++) {
                l->retries += !u->is_retry[(u->first + i) % DEPTH_MAX];
            }
            l->counts.late += u->open;
            user_close(u);
        }
    }
    l->due += l->rate * TICK / SECOND;
    while (l->retries > 0 || l->due >= 1) {
        bool is_retry = l->retries > 0;

        l->retries -= is_retry;
        l->due -= !is_retry;
        if (!load_send(l, (unsigned)rng_below(&t->rng, KEYS), only_sets || rng_below(&t->rng, 2),
                       is_retry)) {
            l->due = l->retries = 0;
        }
    }
}

/* -- runs -------------------------------------------------------------------------------------- */

/* Offers the row's load at that rate, and returns what its clients have seen meanwhile. */
static struct counts
offer(struct trial *t, double rate, usec_t time)
{
    t->load[0].rate = rate;
    t->load[0].counts = (struct counts){ 0 };
    for (usec_t end = t->world.now + time; t->world.now < end;) {
        for (unsigned i = 0; i < 3; i++) {
            load_tick(&t->load[i]);
        }
        for (usec_t until = t->world.now + TICK; sim_clock_step(&t->world, until);) {
        }
    }
    return t->load[0].counts;
}

static void
on_nothing(void *arg, struct host *h)
{
    (void)arg;
    (void)h;
}

static void
on_end(void *arg, struct host *h, bool in_peace)
{
    (void)in_peace;
    on_nothing(arg, h);
}

static void
on_accept(void *arg, struct tcp_end *end, int port)
{
    (void)port;
    host_accept(arg, end, HOST_PORT_CLIENT);
}

static void
trial_start(struct trial *t, const struct row *row, uint64_t seed)
{
    static const struct host_ops ops = {
        .ring = on_nothing, .end = on_end, .saved = on_nothing, .started = on_nothing
    };
    static const char *const options[] = { "join=unused.invalid", "memory_limit=256m",
                                           "write_levels=sess:=all,lock:=quorum", NULL };
    static const struct row light = { EVENT_BULK, false, false, 100, 20, 1, 1000, NULL };
    static const char *const prefixes[] = { "page:", "sess:", "lock:" };

    sim_clock_init(&t->world, seed);
    snprintf(t->repeat, sizeof t->repeat, "t/sim/overload %" PRIu64 " 1 (%s)", seed, row->why);
    t->world.repeat = t->repeat;
    rng_init(&t->rng, seed);
    sim_network_init(&t->paths, &t->world, NODES + 2);
    for (unsigned i = 0; i < NODES; i++) {
        host_init(&t->host[i], &t->world, &t->paths, i, &ops);
        t->host[i].worker_count = t->host[i].weight = 1;
        t->host[i].options = options;
        t->host[i].seeds = NODES;
        host_start(&t->host[i]);
    }
    host_init_gateway(&t->host[GATEWAY], &t->host[0], 0, &ops);
    t->host[GATEWAY].index = GATEWAY;
    t->paths.site[GATEWAY] = (struct site){ .powered = true,
                                            .accept_gateway = on_accept,
                                            .gateways = &t->host[GATEWAY] };
    host_start(&t->host[GATEWAY]);
    for (unsigned i = 0; i < 3; i++) {
        struct load *l = &t->load[i];

        *l = (struct load){ .trial = t, .shape = i == 0 ? *row : light, .prefix = prefixes[i] };
        l->user = sim_alloc(l->shape.conns * sizeof *l->user);
        for (unsigned k = 0; k < l->shape.conns; k++) {
            l->user[k].load = l;
        }
    }
    (void)offer(t, 0, 15 * SECOND);
}

static void
trial_end(struct trial *t)
{
    for (unsigned i = 0; i < 3; i++) {
        for (unsigned k = 0; k < t->load[i].shape.conns; k++) {
            user_close(&t->load[i].user[k]);
        }
        free(t->load[i].user);
    }
    for (unsigned i = 0; i <= NODES; i++) {
        host_fini(&t->host[i]);
    }
    sim_network_fini(&t->paths);
    sim_clock_fini(&t->world);
    free(t);
}

/* Stores all keys, limits the machines, and returns the requests a second that they can do. */
static double
capacity_measure(struct trial *t, const struct row *row)
{
    struct load *l = &t->load[0];

    for (unsigned key = 0; key < KEYS; key += load_send(l, key, true, false)) {
        (void)offer(t, 0, TICK);
    }
    (void)offer(t, 0, SECOND);
    for (unsigned i = 0; i < NODES; i++) {
        t->paths.site[i].bytes_per_sec = row->is_network ? 50000000 / 8 : 0;
        t->host[i].nsec_per_byte = row->is_network ? 0 : 800;
    }
    l->shape.timeout_ms = 30000;
    l->shape.conns = row->conns < 60 ? row->conns : 60;
    l->shape.depth = row->depth < 30 ? row->depth : 30;
    (void)offer(t, 1e5, SECOND);
    double capacity = offer(t, 1e5, 2 * SECOND).good / 2.0;

    (void)offer(t, 0, 4 * SECOND);
    l->shape = *row;
    return capacity;
}

static void
demand(struct trial *t, bool holds, const char *what, struct counts c)
{
    if (!holds) {
        sim_fail(&t->world, "%s: %u good, %u failed, %u late", what, c.good, c.failed, c.late);
    }
}

/* Returns the share of the capacity that was served during the event. */
static double
event_run(struct trial *t, const struct row *row, double capacity)
{
    struct counts c;

    if (row->event == EVENT_CRASH) {
        host_crash(&t->host[2], false);
        (void)offer(t, USUAL * capacity, 3 * SECOND);
        host_start(&t->host[2]);
        c = offer(t, USUAL * capacity, 6 * SECOND);
        demand(t, c.good > 0.5 * 6 * capacity, "too little is served beside a resync", c);
    } else if (row->event == EVENT_PAUSE) {
        host_stop(&t->host[2], true);
        c = offer(t, USUAL * capacity, SECOND / 2);
        demand(t, c.failed + c.late == 0, "requests fail during a pause", c);
        host_stop(&t->host[2], false);
        c = offer(t, USUAL * capacity, 6 * SECOND);
        demand(t, c.failed + c.late == 0, "requests fail after a pause", c);
    } else {
        c = offer(t, 3 * capacity, 6 * SECOND);
        if (row->event == EVENT_BURST) { /* cheap gets must not make up for refused sets */
            c.good = 2 * (c.stored < c.good - c.stored ? c.stored : c.good - c.stored);
        }
        demand(t, c.good > 0.8 * 6 * capacity, "too little is served in time", c);
        demand(t, row->event != EVENT_BULK || c.failed == 0, "a client that waits is refused", c);
    }
    return c.good / 6.0 / capacity;
}

static int64_t
records_pulled(struct trial *t)
{
    int64_t sum = 0;

    for (unsigned i = 0; i < NODES; i++) {
        sum += host_metric(&t->host[i], M_PULLED);
    }
    return sum;
}

static void
trial_run(const struct row *row, uint64_t seed)
{
    struct trial *t = sim_alloc(sizeof *t);

    trial_start(t, row, seed);
    int64_t pulled = records_pulled(t);
    double capacity = capacity_measure(t, row);

    t->load[1].rate = t->load[2].rate = 20;
    struct counts c = offer(t, USUAL * capacity, 2 * SECOND);

    demand(t, c.good > 0 && c.failed + c.late == 0, "requests fail below the capacity", c);
    double served = event_run(t, row, capacity);

    (void)offer(t, USUAL * capacity, 3 * SECOND);
    c = offer(t, USUAL * capacity, 2 * SECOND);
    demand(t, c.failed + c.late == 0 && c.good > 0.65 * 2 * capacity, "it does not recover", c);
    for (unsigned i = 1; i < 3 && row->event != EVENT_CRASH; i++) {
        c = t->load[i].counts;
        demand(t, c.good > 0 && c.failed + c.late == 0, "sessions or locks fail", c);
        demand(t, records_pulled(t) == pulled, "a node has compared its replicas", c);
    }
    printf("seed %" PRIu64 ", %s: %.2f of %.0f a second\n", seed, row->why, served, capacity);
    trial_end(t);
}

int
main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
    uint64_t seeds = argc > 2 ? strtoull(argv[2], NULL, 10) : effort(1, 3);
    size_t all = sizeof rows / sizeof *rows, count = argc > 1 ? all : effort(4, all);

    for (uint64_t seed = first; seed < first + seeds; seed++) {
        for (size_t i = 0; i < count; i++) {
            trial_run(&rows[i], seed);
        }
    }
    return 0;
}
