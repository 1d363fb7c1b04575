/*
 * sites.c - takes each site in turn from whole nodes that grant locks at level quorum.
 *
 * usage: sites [FIRST_SEED [SEEDS]]. It fails if the other site refuses a free lock, if any lock is
 * granted twice, or if the site does not rejoin. The seed chooses the order of the starts. With
 * TRACE in the environment, it prints all events.
 */
#include "cluster/sim_host.h"
#include "effort.h"
#include "judged/caller.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DISTANCE (5 * USEC_PER_MSEC) /* between two sites, each way */
#define STEP     (10 * USEC_PER_MSEC)
#define WAIT_MAX (120 * USEC_PER_SEC)
#define TAKEOVER (10 * USEC_PER_SEC)

/* The locks of one outage, by when they are first asked for. */
#define BEFORE 40u
#define DURING 40u
#define AFTER  100u
#define LOCKS  (BEFORE + DURING + AFTER)

enum outage { OUTAGE_FREEZE, OUTAGE_CUT, OUTAGE_POWER, OUTAGE_LINK, OUTAGES };

static const struct row {
    const char *zones; /* a letter for each node; w and x are witnesses */
    const char *replicas;
    const char *why;
} rows[] = {
    { "aabbw", "replicas=2", "the other node of the site becomes a replica" },
    { "aabbw", "replicas=3", "half of the keys lose most of their replicas" },
    { "aabbw", "replicas=4", "a site has too few nodes for most of the replicas" },
    { "abw", "replicas=2", "one node goes on alone" },
    { "aaabbbw", "replicas=3", "some nodes have no vote" },
    { "aaabw", "replicas=3", "one site has most nodes" },
    { "aabbwx", "replicas=3", "one witness is a spare" },
    { "aaabc", "replicas=3", "three zones need no witness" },
    { "aaaaabbbbbw", "replicas=3", "random helpers and relays would miss the witness" },
};

struct trial {
    const struct row *row;
    unsigned count;
    struct sim_clock world;
    struct sim_network paths;
    struct host host[SITES_MAX];
    struct caller caller[SITES_MAX];
    struct caller_config config;
    struct ledger ledger;
    const char *options[SITES_MAX][8];
    char zone[SITES_MAX][8], repeat[160];
    bool is_granted[LEDGER_KEYS];
};

/* -- clients ----------------------------------------------------------------------------------- */

static void
time_pass(struct trial *t, usec_t time)
{
    for (usec_t until = t->world.now + time; sim_clock_step(&t->world, until);) {
    }
}

static void
on_reply(void *arg, uint32_t number)
{
    struct trial *t = arg;
    const struct call *c = &t->ledger.call[number];

    if (c->verb != VERB_ADD || c->outcome != OUTCOME_OK) {
        return;
    }
    if (t->is_granted[c->key]) {
        sim_fail(&t->world, "node %u grants lock %u again", c->door, c->key);
    }
    t->is_granted[c->key] = true;
}

static struct call
lock_call(unsigned key)
{
    return (struct call){ .verb = VERB_ADD, .key = key, .size = 8 };
}

static enum outcome
ask(struct trial *t, unsigned node, struct call call)
{
    usec_t until = t->world.now + WAIT_MAX;

    caller_send(&t->caller[node], call);
    while (t->caller[node].count > 0 && sim_clock_step(&t->world, until)) {
    }
    return t->ledger.call[t->ledger.count].outcome;
}

/* Asks for each lock, and fails unless it is granted or held. is_free: it must be granted. */
static void
locks_ask(struct trial *t, unsigned node, unsigned first, unsigned count, bool is_free)
{
    for (unsigned key = first; key < first + count; key++) {
        enum outcome got = ask(t, node, lock_call(key));

        if (got != OUTCOME_OK && (is_free || got != OUTCOME_EXISTS)) {
            sim_fail(&t->world, "node %u refuses lock %u (outcome %d)", node, key, (int)got);
        }
    }
}

static void
sync_await(struct trial *t)
{
    usec_t until = t->world.now + WAIT_MAX;

    for (unsigned in_sync = 0; in_sync < t->count;) {
        struct call status = { .verb = VERB_STATUS, .key = LEDGER_NO_KEY };

        if (t->world.now > until) {
            sim_fail(&t->world, "the nodes do not get in sync");
        }
        time_pass(t, 10 * STEP);
        bool is_good = host_metric(&t->host[in_sync], M_CLUSTER_MEMBERS) == t->count &&
                       ask(t, in_sync, status) == OUTCOME_OK;

        in_sync = is_good ? in_sync + 1 : 0;
    }
}

/* -- outages ----------------------------------------------------------------------------------- */

/* OUTAGE_LINK separates only the sites a and b. */
static void
outage_set(struct trial *t, char site, enum outage kind, bool on)
{
    const char *zone = t->row->zones;

    for (unsigned i = 0; i < t->count; i++) {
        if (zone[i] != site) {
            continue;
        }
        if (kind == OUTAGE_FREEZE) {
            host_stop(&t->host[i], on);
        } else if (kind == OUTAGE_POWER && on) {
            host_crash(&t->host[i], true);
        } else if (kind == OUTAGE_POWER) {
            caller_hang_up(&t->caller[i]);
            host_start(&t->host[i]);
        }
        for (unsigned k = 0; k < t->count; k++) {
            bool is_cut = kind == OUTAGE_CUT || (kind == OUTAGE_LINK && zone[k] <= 'b');

            t->paths.path[i][k].blocks = on && is_cut && zone[k] != site;
            t->paths.path[k][i].blocks = t->paths.path[i][k].blocks;
        }
    }
}

static void
outage_run(struct trial *t, char site, enum outage kind)
{
    unsigned lost = (unsigned)strcspn(t->row->zones, site == 'a' ? "a" : "b");
    unsigned other = (unsigned)strcspn(t->row->zones, site == 'a' ? "b" : "a");
    unsigned first = site == 'a' ? 0 : LOCKS;

    locks_ask(t, lost, first, BEFORE, true);
    for (unsigned i = 0; i < DURING; i++) {
        caller_send(&t->caller[lost], lock_call(first + BEFORE + i));
        caller_send(&t->caller[other], lock_call(first + BEFORE + i));
        caller_send(&t->caller[other], lock_call(first + i % BEFORE));
        time_pass(t, i <= DURING / 4 ? DISTANCE / 2 : TAKEOVER / DURING);
        if (i == DURING / 4) {
            outage_set(t, site, kind, true);
        }
    }
    time_pass(t, TAKEOVER / 4);
    locks_ask(t, other, first + BEFORE + DURING, AFTER, true);
    locks_ask(t, other, first, BEFORE + DURING, false);
    outage_set(t, site, kind, false);
    for (unsigned i = 0; i < DURING; i++) {
        caller_send(&t->caller[lost], lock_call(first + LOCKS - 1 - i));
        time_pass(t, 5 * STEP);
    }
    sync_await(t);
    locks_ask(t, lost, 0, first + LOCKS, false);
}

/* A planned restart changes the voters, but no other node may refuse a lock. */
static void
restart_run(struct trial *t, unsigned node)
{
    unsigned other = (node + 1) % t->count, key = 0;

    caller_hang_up(&t->caller[node]);
    host_leave(&t->host[node], false);
    while (t->host[node].running) {
        locks_ask(t, other, key++ % LEDGER_KEYS, 1, false);
        time_pass(t, STEP);
    }
    host_start(&t->host[node]);
    for (usec_t until = t->world.now + 2 * USEC_PER_SEC; t->world.now < until;) {
        locks_ask(t, other, key++ % LEDGER_KEYS, 1, false);
        time_pass(t, STEP);
    }
    sync_await(t);
}

/* -- a trial ----------------------------------------------------------------------------------- */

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
node_init(struct trial *t, unsigned i, bool has_disk)
{
    static const struct host_ops ops = {
        .ring = on_event, .saved = on_event, .started = on_event, .end = on_end
    };
    const char *zone = t->row->zones, **option = t->options[i];
    struct host *h = &t->host[i];

    host_init(h, &t->world, &t->paths, i, &ops);
    h->options = option;
    h->seeds = t->count;
    h->weight = 1;
    h->has_disk = has_disk && zone[i] < 'w';
    snprintf(t->zone[i], sizeof t->zone[i], "zone=%c", zone[i]);
    *option++ = t->zone[i];
    *option++ = "join=unused.invalid"; /* seeds are given as addresses */
    *option++ = "memory_limit=4m";
    if (zone[i] >= 'w') {
        *option = "witness=yes";
    } else {
        *option++ = t->row->replicas;
        *option++ = "write_level=quorum";
        *option = has_disk ? "data_dir=disk" : NULL;
    }
    for (unsigned k = 0; k < t->count; k++) {
        t->paths.path[i][k].delay += zone[i] != zone[k] ? DISTANCE : 0;
    }
    caller_init(&t->caller[i], &t->config, i);
}

static void
trial_run(uint64_t seed)
{
    const size_t row_count = sizeof rows / sizeof *rows;
    struct trial *t = sim_alloc(sizeof *t);
    struct rng rng;

    t->row = &rows[seed % row_count];
    t->count = (unsigned)strlen(t->row->zones);
    t->config = (struct caller_config){ &t->paths, &t->ledger, t->count, on_reply, t };
    snprintf(t->repeat, sizeof t->repeat, "t/sim/sites %" PRIu64 " # %s", seed, t->row->why);
    rng_init(&rng, seed);
    sim_clock_init(&t->world, seed);
    t->world.repeat = t->repeat;
    t->world.trace = getenv("TRACE") != NULL;
    sim_network_init(&t->paths, &t->world, t->count + 1);
    for (unsigned i = 0, has_disk = (unsigned)rng_below(&rng, 2); i < t->count; i++) {
        node_init(t, i, has_disk);
    }
    for (unsigned i = 0, first = (unsigned)rng_below(&rng, t->count); i < t->count; i++) {
        host_start(&t->host[(first + i) % t->count]);
        time_pass(t, rng_below(&rng, 2) == 0 ? STEP : 2 * USEC_PER_SEC);
    }
    sync_await(t);
    outage_run(t, 'a', (enum outage)(seed / row_count % OUTAGES));
    outage_run(t, 'b', (enum outage)rng_below(&rng, OUTAGES));
    restart_run(t, (unsigned)rng_below(&rng, t->count));
    for (unsigned i = 0; i < t->count; i++) {
        caller_hang_up(&t->caller[i]);
        host_fini(&t->host[i]);
    }
    sim_network_fini(&t->paths);
    sim_clock_fini(&t->world);
    free(t->ledger.call);
    free(t);
}

int
main(int argc, char **argv)
{
    uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 0;
    uint64_t count = argc > 2 ? strtoull(argv[2], NULL, 10) : argc > 1 ? 1 : effort(4, 36);

    for (uint64_t seed = first; seed < first + count; seed++) {
        trial_run(seed);
    }
    printf("good: %" PRIu64 " seeds from %" PRIu64 "\n", count, first);
    return 0;
}
