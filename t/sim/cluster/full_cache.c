#include "full_cache.h"
#include "cache_aside.h"
#include "cluster/view.h"
#include "node/stats/survival.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NODES       3u
#define ITEMS       16000u /* about so many fit into the three nodes, without copies */
#define SETTLE_GETS (24 * ITEMS)
#define RATE        20000u /* gets a second */
#define LIGHT_RATE  (ITEMS / 100)
#define ROUNDS      16u  /* of sessions; the memory turns over about twice */
#define IN_USE      300u /* sessions that are read in each round */
#define NEW         100u /* sessions that begin in a round, and are not read again */
#define SESSIONS    (IN_USE + ROUNDS * NEW)
#define PAUSE_SEC   10u
#define WAIT_MAX    (90 * USEC_PER_SEC)

struct trial {
    struct sim_clock world;
    struct sim_network paths;
    struct host host[NODES];
    struct cache_aside load;
    const char *options[5];
    uint64_t seed;
    bool trace;
    bool has_failed;
    char repeat[64];
};

/* -- the cluster ------------------------------------------------------------------------------- */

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

static unsigned
on_frame(void *arg, struct host *h, unsigned to, bool is_answer, char *bytes, size_t len)
{
    (void)arg, (void)h, (void)to, (void)is_answer, (void)bytes, (void)len;
    return 1;
}

static void
time_pass(struct trial *t, usec_t time)
{
    for (usec_t until = t->world.now + time; sim_clock_step(&t->world, until);) {
    }
}

/* True if the host sees exactly the running nodes serve, and has nothing to resync or offer. */
static bool
host_is_in_sync(const struct trial *t, const struct host *h)
{
    const struct view *v = atomic_load(&h->node->view);

    for (unsigned i = 0; v && i < NODES; i++) {
        uint16_t at = view_find(v, host_id(i));

        if (t->host[i].running != (at != VIEW_NO_NODE && v->node[at].serving)) {
            return false;
        }
    }
    return v && !h->leaving && !v->lacks && !v->waits && store_unverified(h->node->store) == 0;
}

static void
sync_await(struct trial *t)
{
    usec_t until = t->world.now + WAIT_MAX;

    for (unsigned in_sync = 0; in_sync < NODES;) {
        if (t->world.now > until) {
            sim_fail(&t->world, "the nodes do not get in sync");
        }
        time_pass(t, 100 * USEC_PER_MSEC);
        in_sync = 0;
        for (const struct host *h = t->host; h < t->host + NODES; h++) {
            in_sync += !h->running || host_is_in_sync(t, h);
        }
    }
}

/* Starts the nodes with one further setting, and runs the load until eviction has settled. */
static void
trial_begin(struct trial *t, const char *option)
{
    static const struct host_ops ops = {
        .ring = on_event, .saved = on_event, .started = on_event, .end = on_end, .frame = on_frame
    };

    t->options[0] = "join=unused.invalid"; /* seeds are given as addresses */
    t->options[1] = "memory_limit=3m";
    t->options[2] = "replicas=2";
    t->options[3] = option; /* the last value of a setting counts */
    sim_clock_init(&t->world, t->seed);
    t->world.trace = t->trace;
    t->world.repeat = t->repeat;
    sim_network_init(&t->paths, &t->world, NODES + 1);
    for (unsigned i = 0; i < NODES; i++) {
        struct host *h = &t->host[i];

        host_init(h, &t->world, &t->paths, i, &ops);
        h->options = t->options;
        h->seeds = NODES;
        h->weight = 1;
        h->has_disk = option && strncmp(option, "data_dir=", 9) == 0;
        h->disk_next = INT64_MAX; /* a snapshot only at a stop */
    }
    for (unsigned i = 0; i < NODES; i++) {
        host_start(&t->host[i]);
    }
    sync_await(t);
    cache_aside_init(&t->load, 4 * ITEMS, t->seed);
    cache_aside_connect(&t->load, &t->host[0]);
    cache_aside_run(&t->load, SETTLE_GETS, RATE);
}

static void
trial_end(struct trial *t)
{
    cache_aside_fini(&t->load);
    for (unsigned i = 0; i < NODES; i++) {
        host_fini(&t->host[i]);
    }
    sim_network_fini(&t->paths);
    sim_clock_fini(&t->world);
}

static void
node_crash(struct trial *t, unsigned index)
{
    host_crash(&t->host[index], false);
    sync_await(t);
}

static void
node_stop(struct trial *t, unsigned index, bool for_good)
{
    host_leave(&t->host[index], for_good);
    sync_await(t);
}

/* -- measuring --------------------------------------------------------------------------------- */

static const struct view *
view_of_survivor(const struct trial *t)
{
    return atomic_load(&t->host[t->host[0].running ? 0 : 1].node->view);
}

/* Returns the index of the host that serves a hit for the key; NODES: a get would miss. */
static unsigned
hit_host(const struct trial *t, char prefix, unsigned number)
{
    const struct view *v = view_of_survivor(t);
    char room[CACHE_ASIDE_KEY];
    struct slice key = cache_aside_key(prefix, number, room);
    uint64_t hash = store_hash(key);
    uint16_t primary = view_primary(v, key, hash);
    unsigned index = primary == VIEW_NO_NODE ? NODES : site_of(&v->node[primary].info.addr);
    struct store_hit hit;

    return index < NODES && t->host[index].running &&
                   store_get(t->host[index].upkeep_ctx, key, hash, STORE_PEEK | STORE_NO_VALUE,
                             &hit) == STORE_HIT
               ? index
               : NODES;
}

/* Returns the expected misses of the next get, in percent. */
static double
misses(const struct trial *t)
{
    double sum = 0;

    for (unsigned rank = 0; rank < t->load.keys; rank++) {
        sum += hit_host(t, 'z', rank) == NODES ? cache_aside_share(&t->load, rank) : 0;
    }
    return 100 * sum;
}

/* Returns the first node's estimate, with `worst` as the index of a host. */
static struct survival
survival_reported(struct trial *t)
{
    const struct host *h = &t->host[0];
    const struct view *v = view_of_survivor(t);
    struct survival_member members[NODES];
    struct survival s;

    survival_collect(h->node, v, host_now(h), members);
    s = survival_of(v, members);
    if (!s.is_known || s.worst == VIEW_NO_NODE) {
        sim_fail(&t->world, "node 0 reports no share of surviving hits, or no worst node");
    }
    s.worst = (uint16_t)site_of(&v->node[s.worst].info.addr);
    return s;
}

/* Prints a figure. The run goes on if it is too high, to show the others. */
static void
figure_check(struct trial *t, const char *name, double figure, double most)
{
    bool is_met = figure <= most;

    printf("nodes: full cache: %s: %.2f, %s %.2f\n", name, figure,
           is_met ? "at most" : "FAILED: more than", most);
    t->has_failed |= !is_met;
}

static void
ratio_check(struct trial *t, const char *what, double is, double base, double most)
{
    char name[160];

    snprintf(name, sizeof name, "%s (%.1f by %.1f %%)", what, is, base);
    figure_check(t, name, is / base, most);
}

/* -- the cases --------------------------------------------------------------------------------- */

/* The same cluster with replicas=1 stands in for sharded memcached. */
static void
check_crash(struct trial *t)
{
    double before, after, sharded_before, hint_bytes = 0;
    struct survival said;

    trial_begin(t, NULL);
    for (unsigned i = 0; i < NODES; i++) {
        hint_bytes += (double)host_metric(&t->host[i], M_HINT_BYTES);
    }
    figure_check(t, "bytes of hints, in percent of those that clients read",
                 100 * hint_bytes / (double)t->load.bytes_read, 2);
    said = survival_reported(t);
    before = misses(t);
    node_crash(t, said.worst);
    after = misses(t);
    figure_check(t, "error of the reported share of surviving hits, in points",
                 100 * fabs(said.share - (100 - after) / (100 - before)), 3);
    trial_end(t);

    trial_begin(t, "replicas=1");
    sharded_before = misses(t);
    node_crash(t, said.worst);
    ratio_check(t, "rise in misses after a crash, by that with replicas=1", after - before,
                misses(t) - sharded_before, 0.6);
    trial_end(t);
}

/* A session is live while its primary has it. The unread ones get no hints. */
static void
check_sessions(struct trial *t)
{
    unsigned live = 0, lost = 0;
    bool was_there[SESSIONS];

    trial_begin(t, "write_levels=s=all");
    for (unsigned round = 0; round < ROUNDS; round++) {
        cache_aside_read_each(&t->load, 's', 0, IN_USE);
        cache_aside_read_each(&t->load, 's', IN_USE + round * NEW, NEW);
        cache_aside_run(&t->load, ITEMS / 2, RATE);
    }
    for (unsigned i = 0; i < SESSIONS; i++) {
        was_there[i] = hit_host(t, 's', i) == 1;
        live += was_there[i];
    }
    if (live < IN_USE / NODES / 2) {
        sim_fail(&t->world, "only %u sessions are left on a node before its crash", live);
    }
    node_crash(t, 1);
    for (unsigned i = 0; i < SESSIONS; i++) {
        lost += was_there[i] && hit_host(t, 's', i) == NODES;
    }
    figure_check(t, "live sessions of a crashed node that are lost at level all, in percent",
                 100. * lost / live, 5);
    trial_end(t);
}

/* No client refills the cache between the restarts. */
static void
check_restart(struct trial *t, const char *option, const char *what, double most)
{
    double before;

    trial_begin(t, option);
    before = misses(t);
    for (unsigned i = 0; i < NODES; i++) {
        node_stop(t, i, false);
        host_start(&t->host[i]);
        sync_await(t);
    }
    ratio_check(t, what, misses(t), before, most);
    trial_end(t);
}

static void
check_pause(struct trial *t)
{
    double before;

    trial_begin(t, NULL);
    before = misses(t);
    host_stop(&t->host[1], true);
    cache_aside_run(&t->load, PAUSE_SEC * LIGHT_RATE, LIGHT_RATE);
    host_stop(&t->host[1], false);
    cache_aside_run(&t->load, LIGHT_RATE, LIGHT_RATE);
    sync_await(t);
    ratio_check(t, "misses after a pause of 10 s, by before", misses(t), before, 1.12);
    trial_end(t);
}

static void
check_drain(struct trial *t)
{
    double after;

    trial_begin(t, NULL);
    node_stop(t, NODES - 1, true);
    after = misses(t);
    cache_aside_run(&t->load, SETTLE_GETS / 2, RATE);
    ratio_check(t, "misses after a drain, by those of the settled cluster", after, misses(t), 1.12);
    trial_end(t);
}

void
full_cache_check(uint64_t first_seed, uint64_t seeds, bool trace)
{
    struct trial *t = sim_alloc(sizeof *t);

    t->trace = trace;
    for (t->seed = first_seed; t->seed < first_seed + seeds; t->seed++) {
        snprintf(t->repeat, sizeof t->repeat, "t/sim/nodes --full --seed %" PRIu64, t->seed);
        check_crash(t);
        check_sessions(t);
        check_restart(t, NULL, "misses after a rolling restart, by before", 1.3);
        check_restart(t, "data_dir=disk", "the same with disks", 1.12);
        check_pause(t);
        check_drain(t);
        if (t->has_failed) {
            sim_fail(&t->world, "a figure of the full cache is beyond its limit");
        }
    }
    free(t);
}
