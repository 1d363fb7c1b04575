/*
 * links.c - loads a node with many workers among many whole nodes, before and after a death.
 *
 * usage: links [THREADS NODES [LARGE [SEED]]]. The first LARGE nodes have THREADS workers, and the
 * others have one. Each worker has a link to each node, and each worker of node 0 has a client.
 * It fails at a wrong reply, if buffers get scarce, or if the nodes do not get in sync. With TRACE
 * in the environment, it prints all events.
 */
#include "cluster/sim_conn.h"
#include "cluster/sim_host.h"
#include "node/stats/sync_verdict.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STEP     (100 * USEC_PER_MSEC)
#define WAIT_MAX (120 * USEC_PER_SEC)

/* Each client writes MULTIGET small values, and one large value after them. */
#define MULTIGET    60u
#define SMALL_BYTES 1000u
#define LARGE_BYTES 20000u
#define ROUNDS      5u

struct client {
    struct trial *trial;
    struct tcp_end *tcp;
    struct buf unsent, expected;
};

struct trial {
    unsigned threads, nodes, large;
    struct sim_clock world;
    struct sim_network paths;
    struct host *host;
    struct client client[HOST_WORKERS_MAX];
    unsigned round; /* of the large values that are stored */
    unsigned commands;
    char repeat[80];
};

static void
time_pass(struct trial *t, usec_t time)
{
    for (usec_t until = t->world.now + time; sim_clock_step(&t->world, until);) {
    }
}

/* -- clients ----------------------------------------------------------------------------------- */

static void
client_on_ready(void *arg)
{
    struct client *c = arg;
    char got[4096];
    ssize_t n;

    while (c->unsent.len > 0 &&
           (n = tcp_send(c->tcp, &(struct iovec){ c->unsent.ptr, c->unsent.len }, 1)) > 0) {
        buf_shift(&c->unsent, (size_t)n);
    }
    while ((n = tcp_recv(c->tcp, got, sizeof got)) > 0) {
        if ((size_t)n > c->expected.len || memcmp(got, c->expected.ptr, (size_t)n) != 0) {
            sim_fail(&c->trial->world, "a client gets a wrong reply: %.*s", (int)n, got);
        }
        buf_shift(&c->expected, (size_t)n);
    }
    if (n != TCP_AGAIN) {
        sim_fail(&c->trial->world, "node 0 closes a client");
    }
}

/* Appends the size and the value, which end both a set and a hit. */
static void
value_write(const struct trial *t, struct buf *to, unsigned writer, unsigned key)
{
    int size = key < MULTIGET ? SMALL_BYTES : LARGE_BYTES;
    unsigned number = (key < MULTIGET ? key : key + t->round) * t->threads + writer;

    sim_need(buf_printf(to, "%d\r\n%0*u\r\n", size, size, number));
}

static void
replies_await(struct trial *t)
{
    usec_t until = t->world.now + WAIT_MAX;

    for (unsigned i = 0; i < t->threads; i++) {
        client_on_ready(&t->client[i]);
    }
    for (unsigned i = 0; i < t->threads; i++) {
        while (t->client[i].expected.len > 0) {
            if (!sim_clock_step(&t->world, until)) {
                sim_fail(&t->world, "client %u gets no reply", i);
            }
        }
    }
    t->commands += t->threads;
}

static void
clients_set(struct trial *t, unsigned key)
{
    for (unsigned i = 0; i < t->threads; i++) {
        struct client *c = &t->client[i];

        sim_need(buf_printf(&c->unsent, "set k:%u:%u 0 0 ", i, key));
        value_write(t, &c->unsent, i, key);
        sim_need(buf_printf(&c->expected, "STORED\r\n"));
    }
    replies_await(t);
}

/* A client reads the keys of another one in each round, and so uses other links. */
static void
clients_get(struct trial *t, unsigned first, unsigned count)
{
    for (unsigned i = 0; i < t->threads; i++) {
        struct client *c = &t->client[i];
        unsigned writer = (i + 1 + t->round) % t->threads;

        sim_need(buf_printf(&c->unsent, "get"));
        for (unsigned key = first; key < first + count; key++) {
            sim_need(buf_printf(&c->unsent, " k:%u:%u", writer, key));
            sim_need(buf_printf(&c->expected, "VALUE k:%u:%u 0 ", writer, key));
            value_write(t, &c->expected, writer, key);
        }
        sim_need(buf_printf(&c->unsent, "\r\n") && buf_printf(&c->expected, "END\r\n"));
    }
    replies_await(t);
}

static void
load_run(struct trial *t)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        clients_get(t, 0, MULTIGET);
        clients_get(t, MULTIGET, 1);
        t->round++;
        clients_set(t, MULTIGET);
    }
}

/* -- nodes ------------------------------------------------------------------------------------- */

/* Waits until all running nodes say at once that they are in sync, with so many in the ring. While
 * a member is dead, "settled" is the best verdict. */
static void
sync_await(struct trial *t, unsigned count, const char *event)
{
    usec_t began = t->world.now;

    for (unsigned i = 0; i < count;) {
        struct host *h = &t->host[i];
        const struct view *v = atomic_load(&h->node->view);
        struct sync_verdict verdict = sync_verdict_of(h->node, v, host_now(h), NULL);
        unsigned in_ring = 0;

        for (unsigned k = 0; k < v->count; k++) {
            in_ring += v->node[k].in_ring;
        }
        if (in_ring == count && (count < t->nodes ? verdict.is_settled : verdict.is_in_sync)) {
            i++;
            continue;
        }
        if (t->world.now - began > WAIT_MAX) {
            sim_fail(&t->world, "node %u is not in sync after %s: %u in the ring, fault %d", i,
                     event, in_ring, (int)verdict.fault);
        }
        time_pass(t, STEP);
        i = 0;
    }
    printf("links: %u nodes are %s %.1f s after %s\n", count,
           count < t->nodes ? "settled" : "in sync", (double)(t->world.now - began) / 1e6, event);
}

static void
buffers_check(struct trial *t)
{
    int64_t total = (int64_t)settings_buffer_total(&t->host[0].settings), most = 0;
    unsigned out = 0, in = 0;

    for (unsigned i = 0; i < t->nodes; i++) {
        int64_t peak = atomic_load(&t->host[i].node->buffers.peak);

        most = peak > most ? peak : most;
    }
    for (const struct conn *c = t->host[0].conns; c; c = c->next) {
        out += c->kind == CONN_LINK;
        in += c->kind == CONN_PEER;
    }
    printf("links: %u commands at a node with %u outgoing and %u incoming links; buffers took at "
           "most %" PRId64 " of %" PRId64 " KiB\n",
           t->commands, out, in, most >> 10, total >> 10);
    if (most >= total / 8 * 5) { /* BUFFER_SCARCE */
        sim_fail(&t->world, "buffers have been scarce");
    }
}

static void
on_event(void *arg, struct host *h)
{
    (void)arg, (void)h;
}

static void
on_end(void *arg, struct host *h, bool in_peace)
{
    (void)arg, (void)h, (void)in_peace;
}

static void
nodes_start(struct trial *t)
{
    static const struct host_ops ops = {
        .ring = on_event, .saved = on_event, .started = on_event, .end = on_end
    };
    static const char *const options[] = { "join=unused.invalid", /* seeds are given as addresses */
                                           "memory_limit=64m", "rereplicate_after=2s", NULL };

    for (unsigned i = 0; i < t->nodes; i++) {
        struct host *h = &t->host[i];

        host_init(h, &t->world, &t->paths, i, &ops);
        h->options = options;
        h->seeds = 3;
        h->weight = 1;
        h->has_many_links = true;
        h->worker_count = i < t->large ? t->threads : 1;
        host_start(h);
    }
}

static void
trial_run(struct trial *t)
{
    struct host *victim = &t->host[t->nodes - 1];

    nodes_start(t);
    sync_await(t, t->nodes, "the start");
    for (struct client *c = t->client; c < t->client + t->threads; c++) {
        c->trial = t;
        c->tcp = tcp_connect(&t->paths, t->nodes, 0, HOST_PORT_CLIENT, client_on_ready, c);
    }
    for (unsigned key = 0; key <= MULTIGET; key++) {
        clients_set(t, key);
    }
    load_run(t);
    time_pass(t, STEP); /* replication is asynchronous */
    host_crash(victim, true);
    load_run(t);
    sync_await(t, t->nodes - 1, "the load that follows a death");
    load_run(t);
    host_start(victim);
    sync_await(t, t->nodes, "the return");
    load_run(t);
    buffers_check(t);
    for (struct client *c = t->client; c < t->client + t->threads; c++) {
        tcp_close(c->tcp);
        buf_free(&c->unsent);
        buf_free(&c->expected);
    }
    for (unsigned i = 0; i < t->nodes; i++) {
        host_fini(&t->host[i]);
    }
}

int
main(int argc, char **argv)
{
    static struct trial t;
    uint64_t seed = argc > 4 ? strtoull(argv[4], NULL, 10) : 1;

    t.threads = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : HOST_WORKERS_MAX;
    t.nodes = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 8;
    t.large = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : 1;
    if (t.threads < 1 || t.threads > HOST_WORKERS_MAX || t.nodes < 3 ||
        t.nodes >= NETWORK_SITES_MAX || t.large < 1) {
        fprintf(stderr, "usage: links [THREADS (1 to %d) NODES (3 to %d) [LARGE [SEED]]]\n",
                HOST_WORKERS_MAX, NETWORK_SITES_MAX - 1);
        return 2;
    }
    snprintf(t.repeat, sizeof t.repeat, "t/sim/links %u %u %u %" PRIu64, t.threads, t.nodes,
             t.large, seed);
    sim_clock_init(&t.world, seed);
    t.world.repeat = t.repeat;
    t.world.trace = getenv("TRACE") != NULL;
    sim_network_init(&t.paths, &t.world, t.nodes + 1);
    t.host = sim_alloc(t.nodes * sizeof *t.host);
    trial_run(&t);
    sim_network_fini(&t.paths);
    sim_clock_fini(&t.world);
    free(t.host);
    return 0;
}
