/*
 * scale.c - measures what a stop, restart, join and drain cost the other nodes of a large cluster.
 *
 * Whenever a node stops serving a partition, or is its primary and waits, commands for it start at
 * random other nodes. They are routed, refused and retried by the nodes' real views, as in
 * node/forward. A command's delay is the time until its last attempt begins.
 *
 * usage: scale [--nodes N] [--seed N] [--cpu]
 *
 * --cpu makes each call of membership take the CPU time that it takes here, and only reports.
 * Without it a run is deterministic, and fails if a limit is exceeded.
 */
#include "cluster/view_quorum.h"
#include "effort.h"
#include "large/large_cluster.h"
#include "node/forward/forward_retry.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Default sizes, and the limits for them. */
#define NODES        effort(20, 70)
#define QUORUM_NODES effort(20, 120) /* 120 are too many for gossip to reach all within the limit */
#define DELAY_MAX    (5 * USEC_PER_MSEC)

#define COMMANDS   8u /* for each partition that loses its primary, */
#define SPREAD     2000u /* ... within so many usec */
#define CHANGE_MAX 600 /* seconds */
#define NO_NODE    UINT32_MAX

struct partition {
    unsigned servers;       /* nodes that execute its commands */
    unsigned server, first; /* the last that began to; that at the start of the change */
    usec_t since;           /* of this number of servers */
    usec_t delay;           /* the longest of a command */
};

struct command_model {
    unsigned partition, entry, target, named, refusals;
    usec_t began, sent;
    enum { AT_ENTRY, AT_TARGET } place;
};

static struct {
    struct large_cluster cluster;
    struct partition partition[CLUSTER_PARTITIONS];
    bool (*serves)[CLUSTER_PARTITIONS]; /* by node */
    unsigned changing;                  /* the node */
    unsigned pending;                   /* commands */
    uint64_t quiet_bytes;               /* a second; with fewer, gossip counts as idle */
    usec_t none_max, two_max;           /* longest time with no primary, and with several */
} sim;

/* -- commands ---------------------------------------------------------------------------------- */

static uint16_t
primary_of(const struct view *v, unsigned partition)
{
    return view_primary(v, SLICE(""), (uint64_t)partition << RING_PARTITION_SHIFT);
}

static unsigned
node_of(const struct view *v, unsigned partition)
{
    uint16_t at = primary_of(v, partition);

    return at == VIEW_NO_NODE ? NO_NODE : large_cluster_index(&v->node[at].info.addr);
}

/* As quorum_must_wait(). */
static bool
view_waits_for(const struct view *v, unsigned partition)
{
    return (v->waits && (!v->before || primary_of(v->before, partition) != v->before->self)) ||
           (v->quorum.is_used && primary_of(v, partition) == v->self &&
            (v->quorum.lacks_lease || !view_quorum_has(v->quorum.agreed, partition)));
}

static void
command_on_event(struct large_cluster *c, void *ptr)
{
    struct command_model *m = ptr;
    struct partition *p = &sim.partition[m->partition];
    const struct view *v = c->node[m->place == AT_ENTRY ? m->entry : m->target].used;

    if (m->place == AT_ENTRY) {
        m->target = m->named != NO_NODE ? m->named : node_of(v, m->partition);
        m->target = m->target != NO_NODE ? m->target : m->entry;
        m->sent = c->now;
        m->place = AT_TARGET;
        large_cluster_at(c, c->now + large_cluster_latency(c), m);
    } else if (sim.serves[m->target][m->partition]) {
        p->delay = m->sent - m->began > p->delay ? m->sent - m->began : p->delay;
        sim.pending--;
        free(m);
    } else {
        m->named = !v || view_waits_for(v, m->partition) ? NO_NODE : node_of(v, m->partition);
        m->place = AT_ENTRY;
        large_cluster_at(
            c, c->now + large_cluster_latency(c) + forward_retry_backoff(m->refusals++), m);
    }
}

static void
commands_start(struct large_cluster *c, unsigned partition)
{
    for (unsigned i = 0; i < COMMANDS; i++) {
        unsigned entry = (unsigned)rng_below(&c->rng, c->count);
        usec_t at = c->now + (usec_t)rng_below(&c->rng, SPREAD) * (i > 0);
        struct command_model *m =
            entry != sim.changing && c->node[entry].used ? malloc(sizeof *m) : NULL;

        if (m) {
            *m = (struct command_model){ .partition = partition, .entry = entry, .named = NO_NODE,
                                         .began = at };
            sim.pending++;
            large_cluster_at(c, at, m);
        }
    }
}

static void
on_view(struct large_cluster *c, unsigned i)
{
    const struct view *v = c->node[i].used;

    for (unsigned k = 0; k < CLUSTER_PARTITIONS; k++) {
        struct partition *p = &sim.partition[k];
        bool is_primary = v && v->self != VIEW_NO_NODE && primary_of(v, k) == v->self;
        bool serves = is_primary && !view_waits_for(v, k);
        usec_t *longest = p->servers == 0 ? &sim.none_max : &sim.two_max;

        if (!serves && (is_primary || sim.serves[i][k])) {
            commands_start(c, k);
        }
        if (serves == sim.serves[i][k]) {
            continue;
        }
        if (p->servers != 1 && c->now - p->since > *longest) {
            *longest = c->now - p->since;
        }
        sim.serves[i][k] = serves;
        p->servers = serves ? p->servers + 1 : p->servers - 1;
        p->server = serves ? i : p->server;
        p->since = c->now;
    }
}

/* -- changes ----------------------------------------------------------------------------------- */

enum change { STOP, RESTART, JOIN, DRAIN, CHANGES };

static bool
change_is_done(enum change change)
{
    const struct view *v = sim.cluster.node[sim.changing].used;

    return change == STOP || change == DRAIN ? !sim.cluster.node[sim.changing].control
                                             : v && view_is_serving(v) && !v->waits;
}

static uint64_t
bytes_sent(void)
{
    return sim.cluster.sent.datagram_bytes + sim.cluster.sent.state_bytes;
}

/* Runs until gossip is idle again.  Returns the seconds until the change was done. */
static int
change_await(enum change change, int *ret_seconds)
{
    struct large_cluster *c = &sim.cluster;
    int done = 0, quiet = 0, seconds = 0;

    while (quiet < 3 || sim.pending > 0) {
        uint64_t before = c->sent.datagram_bytes;

        if (++seconds > CHANGE_MAX) {
            fprintf(stderr, "scale: a change takes more than %d s\n", CHANGE_MAX);
            exit(1);
        }
        large_cluster_run(c, USEC_PER_SEC);
        done = done == 0 && change_is_done(change) ? seconds : done;
        quiet = done > 0 && c->sent.datagram_bytes - before < sim.quiet_bytes ? quiet + 1 : 0;
    }
    *ret_seconds = seconds;
    return done;
}

/* Prints a row.  Returns false if a limit is exceeded. */
static bool
change_measure(enum change change)
{
    static const char *const name[CHANGES] = { "stop", "restart", "join", "drain" };
    struct large_cluster *c = &sim.cluster;
    uint64_t datagrams = c->sent.datagrams, bytes = bytes_sent();
    usec_t delay[2] = { 0 }; /* of partitions that stay, and that move */
    unsigned moved = 0;
    int done, seconds;

    sim.none_max = sim.two_max = 0;
    for (unsigned k = 0; k < CLUSTER_PARTITIONS; k++) {
        sim.partition[k].first = sim.partition[k].server;
        sim.partition[k].delay = 0;
    }
    sim.changing = change == JOIN ? c->count - 1 : 1 + (unsigned)change / DRAIN;
    if (change == STOP || change == DRAIN) {
        large_cluster_leave(c, sim.changing, change == DRAIN);
    } else {
        large_cluster_start(c, sim.changing);
    }
    done = change_await(change, &seconds);
    for (const struct partition *p = sim.partition; p < sim.partition + CLUSTER_PARTITIONS; p++) {
        bool moves = p->server != p->first;

        moved += moves;
        delay[moves] = p->delay > delay[moves] ? p->delay : delay[moves];
    }
    printf("| %s | %d | %u | %.1f | %.1f | %.1f | %.1f | %d | %" PRIu64 " | %" PRIu64 " |\n",
           name[change], done, moved, (double)sim.none_max / 1e3, (double)sim.two_max / 1e3,
           (double)delay[1] / 1e3, (double)delay[0] / 1e3, seconds,
           (c->sent.datagrams - datagrams) / c->count, (bytes_sent() - bytes) / c->count / 1000);
    fflush(stdout);
    return moved > 0 && sim.two_max == 0 && delay[0] == 0 && delay[1] <= DELAY_MAX;
}

static const char page_text[] =
    "## Ring changes in a large cluster\n\n"
    "Generated by `make sim-scale`, part of `make sim`. src/membership, SWIM, views and rings are "
    "the real code, with default settings. Workers are models and copy no data. Packets take 0.1 "
    "to 0.25 ms one way. Each call of membership takes the CPU time that it took in the "
    "simulation, so the figures vary. `contrib/check seeds` runs 70 nodes without that, and "
    "allows 5 ms.\n\n"
    "One node changes at a time. Commands for each partition that loses its primary start at "
    "random other nodes. Their delay is the time until the attempt that succeeds. Traffic includes "
    "idle gossip. At a join or drain, most of it is every node announcing that its copy is "
    "complete.\n\n";

static const char quorum_text[] =
    "\nAt level `quorum`, with three replicas, every node also renews a lease. That check runs "
    "120 nodes, with the same limit.\n\n";

/* Prints what the data links cost, calculated from a view as node/peer/peers.c uses it. */
static void
links_print(const struct view *v)
{
    unsigned workers = v->node[v->self].info.workers, links = workers * (v->count - 1u);
    double pings = links / (5. * (1 + (v->count >> 6)));

    printf("With %u workers it has %u descriptors for data links, half of them outgoing. Their "
           "keepalives add %.0f frames and %.0f bytes a second; these three are calculated.\n\n",
           workers, 2 * links, 2 * pings, 2 * pings * PEER_HEADER);
}

static void
idle_measure(int seconds)
{
    struct large_cluster *c = &sim.cluster;
    double node_seconds = (double)(c->count - 1) * seconds;
    uint64_t datagrams, bytes;

    large_cluster_run(c, 3 * USEC_PER_SEC);
    datagrams = c->sent.datagrams;
    bytes = bytes_sent();
    large_cluster_run(c, seconds * USEC_PER_SEC);
    printf("On average each of %u idle nodes sends %.1f datagrams and %.0f bytes a second. ",
           c->count - 1, (double)(c->sent.datagrams - datagrams) / node_seconds,
           (double)(bytes_sent() - bytes) / node_seconds);
    sim.quiet_bytes =
        c->count * (130 + (uint64_t)(1.2 * (double)(bytes_sent() - bytes) / node_seconds));
    if (c->at_quorum) {
        printf("The five voters send nearly half of them.\n\n");
    } else {
        links_print(c->node[0].used);
    }
}

/* Prints a table.  Returns false if a limit is exceeded. */
static bool
changes_measure(unsigned nodes, uint64_t seed, bool counts_cpu, bool at_quorum)
{
    struct large_cluster *c = &sim.cluster;
    bool good = true;

    memset(&sim, 0, sizeof sim);
    sim.serves = calloc(nodes + 1, sizeof *sim.serves);
    if (!sim.serves) {
        return false;
    }
    c->counts_cpu = counts_cpu;
    c->at_quorum = at_quorum;
    c->on_view = on_view;
    c->on_event = command_on_event;
    large_cluster_init(c, nodes + 1, nodes, seed);
    fputs(at_quorum ? quorum_text : "", stdout);
    idle_measure(5);
    printf("| change | takes, s | partitions that move | longest without a primary, ms | with two "
           "| longest delay of their commands, ms | of other commands | gossip lasts, s "
           "| datagrams per node | kB per node |\n|---|---|---|---|---|---|---|---|---|---|\n");
    for (int change = 0; change < CHANGES; change++) {
        good = change_measure((enum change)change) && good;
    }
    large_cluster_fini(c);
    free(sim.serves);
    return good;
}

int
main(int argc, char **argv)
{
    unsigned nodes = 0;
    uint64_t seed = 1;
    bool counts_cpu = false, good = true;

    for (int i = 1; i < argc && good; i++) {
        if (strcmp(argv[i], "--cpu") == 0) {
            counts_cpu = true;
        } else if (strcmp(argv[i], "--nodes") == 0 && argv[i + 1]) {
            nodes = (unsigned)strtoul(argv[++i], NULL, 10);
            good = nodes >= 4 && nodes <= 5000;
        } else if (strcmp(argv[i], "--seed") == 0 && argv[i + 1]) {
            seed = strtoull(argv[++i], NULL, 10);
        } else {
            good = false;
        }
    }
    if (!good) {
        fprintf(stderr, "usage: scale [--nodes 4..5000] [--seed N] [--cpu]\n");
        return 2;
    }
    fputs(counts_cpu ? page_text : "", stdout);
    good = changes_measure(nodes ? nodes : NODES, seed, counts_cpu, false);
    good = changes_measure(nodes ? nodes : QUORUM_NODES, seed, counts_cpu, true) && good;
    return good || counts_cpu ? 0 : 1;
}
