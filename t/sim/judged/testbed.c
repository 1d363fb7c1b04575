#include "testbed.h"
#include "../cluster/host_flash.h"
#include "../cluster/sim_conn.h"
#include "../engine/sim_tcp.h"
#include "node/core/node.h"
#include <stdio.h>

#define SHARED_OPTIONS 5u                   /* the first options are settings of the cluster */
#define STOP_MAX       (130 * USEC_PER_SEC) /* twice drain_timeout, and 10 s */
#define SITE_DISTANCE  (2 * USEC_PER_MSEC)  /* each way */
#define STALL          (250 * USEC_PER_MSEC)
#define STALL_PERIOD   (300 * USEC_PER_MSEC)

/* The keys of ledger_is_near(). */
#define NEAR_ONE   "near-o prefix=o:r:3 prefix=o:c:3 prefix=o:l:3 prefix=o:s:3 level=one"
#define NEAR_ALL   "near-a prefix=a:r:3 prefix=a:c:3 prefix=a:l:3 prefix=a:s:3 level=all"
/* The registers and counters with a number that starts with 2, and the keys of stampede_act(). */
#define REFILL_ONE "refill-o prefix=o:r:2 prefix=o:c:2 prefix=hot: level=one"
#define REFILL_ALL "refill-a prefix=a:r:2 prefix=a:c:2 level=all"

/* By testbed.rules. The last two reserve enough for the keys of ledger_is_reserved(). */
static const char *const pools[] = {
    "",
    "kept-o prefix=o:l:1 prefix=o:s:1 level=one reserve=5%\n"
    "kept-a prefix=a:l:1 prefix=a:s:1 level=all reserve=5%\n"
    "kept-q prefix=q:l:1 prefix=q:s:1 level=quorum reserve=1m\n" NEAR_ONE " near=1s\n" NEAR_ALL
    " near=1s refill=20ms\n" REFILL_ONE " refill=300ms\n" REFILL_ALL " refill=50ms\n",
    "kept-o prefix=o:l:1 prefix=o:s:1 level=one reserve=1m\n"
    "lists prefix=a:l:1 level=all reserve=2%\n"
    "sessions prefix=a:s:1 level=all reserve=20%\n"
    "kept-q prefix=q:l:1 prefix=q:s:1 level=quorum reserve=5%\n"
    "pages prefix=f1 prefix=f2 level=one max=10%\n" NEAR_ONE "\n" NEAR_ALL
    " near=700ms\n" REFILL_ONE "\n" REFILL_ALL " refill=300ms\n",
};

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

/* The run watches no node. */
static const struct host_ops no_ops = { .ring = on_nothing,
                                        .end = on_end,
                                        .saved = on_nothing,
                                        .started = on_nothing,
                                        .loaded = on_nothing,
                                        .closed = on_nothing,
                                        .discards = on_nothing };

static void
on_accept(void *arg, struct tcp_end *end, int port)
{
    (void)port;
    host_accept(arg, end, HOST_PORT_CLIENT);
}

static void
options_choose(struct testbed *t)
{
    static const char *const placements[] = { "placement=native", "placement=ketama-weighted",
                                              "placement=ketama-oat" };
    /* The last two give the keys of the ledger the same levels. */
    static const char *const rules[][3] = {
        { "write_level=one", "write_levels=", "item_size_max=1m" },
        { "write_level=one", "write_levels=a:=all,q:=quorum", "item_size_max=1m" },
        { "write_level=all", "write_levels=o:=one,f=one,b=one,q:=quorum", "item_size_max=512k" },
    };
    const char **o = t->options;

    *o++ = t->replicas == 3 ? "replicas=3" : "replicas=2";
    *o++ = placements[t->placement];
    for (unsigned i = 0; i < 3; i++) {
        *o++ = rules[t->rules][i];
    }
    *o++ = "join=unused.invalid"; /* seeds are given as addresses; at SHARED_OPTIONS */
    *o++ = t->scenario->is_full ? "memory_limit=3m" : "memory_limit=8m";
    *o++ = "peer_error=error";
    if (t->scenario->is_full) {
        *o++ = "flash_path=flash:16m"; /* simulated by host_flash.h */
    }
    if (t->scenario->resync_kb != 0) {
        snprintf(t->resync_rate, sizeof t->resync_rate, "resync_rate=%uk", t->scenario->resync_kb);
        *o++ = t->resync_rate;
    }
    if (t->scenario->has_short_timers) {
        *o++ = "rereplicate_after=6s";
        *o++ = "tombstone_life=10s";
    }
    if (t->scenario->rations_flash) {
        *o++ = "flash_write_rate=1m";
    }
    *o = t->scenario->has_disks ? "data_dir=disk" : NULL;
    for (unsigned i = 0; i < t->scenario->machines; i++) {
        memcpy(t->node_options[i] + 1, t->options, sizeof t->options);
    }
}

void
testbed_run(struct testbed *t, usec_t time)
{
    for (usec_t until = t->world.now + time; sim_clock_step(&t->world, until);) {
    }
}

/* Gives a machine the zone of that node, and its distances. */
static void
machine_place(struct testbed *t, unsigned machine, unsigned node)
{
    static const char *const zones[] = { "zone=a", "zone=b", "zone=c" };
    const struct scenario *s = t->scenario;

    t->node_options[machine][0] = s->layout == LAYOUT_FLAT ? "zone=" : zones[node / 2];
    for (unsigned i = 0; s->layout == LAYOUT_SITES && i < machine; i++) {
        usec_t delay = t->paths.path[machine][machine].delay +
                       (i < s->nodes && i / 2 == node / 2 ? 0 : SITE_DISTANCE);

        t->paths.path[i][machine].delay = t->paths.path[machine][i].delay = delay;
    }
}

static void
machine_init(struct testbed *t, unsigned i)
{
    static const char *const witness[] = { "witness=yes",         "zone=c",
                                           "join=unused.invalid", "memory_limit=3m",
                                           "data_dir=disk",       NULL };
    const struct scenario *s = t->scenario;
    struct host *h = &t->host[i];
    bool is_witness = scenario_is_witness(s, i);

    host_init(h, &t->world, &t->paths, i, &no_ops);
    h->worker_count = is_witness ? 1 : s->workers;
    h->options = is_witness ? witness : t->node_options[i];
    h->pools = is_witness ? NULL : pools[t->rules];
    h->seeds = s->nodes;
    h->weight = 1;
    h->has_disk = s->has_disks;
    h->disk_every = 8 * USEC_PER_SEC;
    h->compresses = s->is_full && !is_witness;
    if (h->compresses) {
        host_flash_new(h, SCENARIO_FLASH);
    }
    machine_place(t, i, i == s->nodes ? 0 : i);
}

void
testbed_start(struct testbed *t, const struct scenario *s, uint64_t seed)
{
    t->scenario = s;
    t->replicas = s->replicas;
    t->rules = !s->gets_levels_late;
    sim_clock_init(&t->world, seed);
    sim_network_init(&t->paths, &t->world, s->machines + 2);
    options_choose(t);
    for (unsigned i = 0; i < s->machines; i++) {
        machine_init(t, i);
        if (i != s->nodes) {
            host_start(&t->host[i]);
            testbed_run(t, 20 * USEC_PER_MSEC);
        }
    }
    host_init_gateway(&t->gateway, &t->host[0], 0, &no_ops);
    t->gateway.index = s->machines;
    t->gateway.options = t->options;
    t->paths.site[s->machines] =
        (struct site){ .powered = true, .accept_gateway = on_accept, .gateways = &t->gateway };
    host_start(&t->gateway);
}

static const struct setting *
option_row(const char *option)
{
    char name[32];

    snprintf(name, sizeof name, "%.*s", (int)strcspn(option, "="), option);
    return settings_find(name);
}

void
testbed_change(struct testbed *t, unsigned changes, uint64_t random)
{
    t->replicas = changes & CHANGES_REPLICAS ? 5 - t->replicas : t->replicas;
    t->placement =
        (t->placement + (changes & CHANGES_PLACEMENT ? 1 + (unsigned)(random % 2) : 0)) % 3;
    t->rules = changes & CHANGES_RULES ? 1 + (t->rules == 1) : t->rules;
    options_choose(t);
    sim_trace(&t->world, "change: %s %s %s", t->options[0], t->options[1], t->options[3]);
    for (struct host *h = t->host; h < t->host + t->scenario->machines; h++) {
        h->pools = pools[t->rules];
        if (!h->running) {
            continue;
        }
        struct settings *draft = node_config_begin(h->node);

        for (const char **o = t->options; o < t->options + SHARED_OPTIONS; o++) {
            sim_need(!settings_set_live(draft, option_row(*o)->name, strchr(*o, '=') + 1, NULL));
        }
        sim_need(!settings_set_pools(draft, h->pools, NULL));
        sim_need(!node_config_commit(h->node, NULL, NULL));
        node_config_end(h->node);
    }
}

void
testbed_assert_settings(struct testbed *t)
{
    for (unsigned i = 0; i <= t->scenario->machines; i++) {
        const struct host *h = i < t->scenario->machines ? &t->host[i] : &t->gateway;
        char value[SETTINGS_TEXT_MAX];

        for (const char **o = t->options; h->running && o < t->options + SHARED_OPTIONS; o++) {
            settings_print(h->node->settings, option_row(*o), value, sizeof value);
            if (strcmp(value, strchr(*o, '=') + 1) != 0) {
                scenario_print(t->scenario);
                sim_fail(&t->world, "all say \"in sync\", but door %u lacks %s", i, *o);
            }
        }
    }
}

static void
paths_set(struct testbed *t, const struct episode *e, bool fails)
{
    unsigned gateway = t->scenario->machines;
    bool splits = fails && (e->failure == FAILURE_SPLIT || e->failure == FAILURE_LONE_JOIN);

    for (unsigned victim = 0; victim < gateway; victim++) {
        for (unsigned i = 0; scenario_hits(e, victim) && i <= gateway; i++) {
            struct path *in = &t->paths.path[i][victim], *out = &t->paths.path[victim][i];

            if (!scenario_hits(e, i)) {
                in->rejects = fails && e->failure == FAILURE_REJECT;
                in->blocks = splits || in->rejects;
                out->blocks =
                    splits || (fails && i == gateway && e->failure == FAILURE_LOST_REPLIES);
            }
        }
    }
}

static void
device_set(struct host *h, unsigned faults)
{
    h->flash->device.faults = faults;
    h->flash->device.share = 1;
}

static void
host_fail(struct testbed *t, struct host *h, enum failure failure)
{
    struct host *next = &t->host[(h->index + 1) % t->scenario->nodes];

    if (failure == FAILURE_CRASH || failure == FAILURE_POWER) {
        host_crash(h, failure == FAILURE_POWER);
    } else if (failure == FAILURE_FREEZE) {
        host_stop(h, true);
    } else if (failure == FAILURE_STALLS) {
        h->slowness = STALL;
        h->slow_period = STALL_PERIOD;
    } else if (failure == FAILURE_JOIN || failure == FAILURE_LONE_JOIN) {
        host_start(h);
    } else if (failure == FAILURE_DEVICE_PAUSES) {
        host_crash(next, true);
        testbed_run(t, 2 * USEC_PER_SEC);
        device_set(h, DEVICE_HANGS);
        host_start(next);
    } else if (scenario_is_of_device(failure)) {
        device_set(h, failure == FAILURE_DEVICE_SLOW ? DEVICE_DELAYS
                                                     : DEVICE_FAILS_READS | DEVICE_FAILS_WRITES);
    }
    if (failure == FAILURE_RESTART || failure == FAILURE_DEVICE_DRAIN || failure == FAILURE_DRAIN) {
        host_leave(h, failure != FAILURE_RESTART);
    }
}

void
testbed_fail(struct testbed *t, const struct episode *e)
{
    sim_trace(&t->world, "failure: %s of node %u", scenario_word(e->failure), e->victim);
    paths_set(t, e, true);
    if (e->is_unseeded) {
        t->node_options[e->victim][1 + SHARED_OPTIONS] = "cluster=yes";
        t->host[e->victim].seeds = 0;
        t->spare_is_alone_until = INT64_MAX;
    }
    for (unsigned i = 0; i < t->scenario->machines; i++) {
        if (scenario_hits(e, i)) {
            host_fail(t, &t->host[i], e->failure);
        }
    }
}

void
testbed_stop(struct testbed *t, unsigned machine)
{
    host_leave(&t->host[machine], false);
}

usec_t
testbed_copy_time(const struct testbed *t)
{
    unsigned rate = t->scenario->resync_kb << 10;

    /* Values travel uncompressed. */
    return rate != 0 ? 2 * (SCENARIO_MEMORY + SCENARIO_FLASH) / rate * USEC_PER_SEC : 0;
}

void
testbed_await_exits(struct testbed *t)
{
    for (struct host *h = t->host; h < t->host + t->scenario->machines; h++) {
        while (h->running && h->leaving) {
            if (t->world.now - h->leaving_at > STOP_MAX + testbed_copy_time(t)) {
                scenario_print(t->scenario);
                sim_fail(&t->world, "the stop of node %u does not end", h->index);
            }
            testbed_run(t, 100 * USEC_PER_MSEC);
        }
    }
}

static void
victim_replace(struct testbed *t, const struct episode *e)
{
    struct host *other = &t->host[(e->victim + 1) % t->scenario->nodes];
    struct membership_out out = { 0 };

    /* The operator repeats the command while the node counts as alive. */
    while (e->forgets && membership_remove_dead(other->control, host_id(e->victim), host_now(other),
                                                &out) == ERR_DENIED) {
        testbed_run(t, 100 * USEC_PER_MSEC);
    }
    if (e->forgets) {
        host_obey(other, &out);
    }
    machine_place(t, t->scenario->nodes, e->victim);
    host_start(&t->host[t->scenario->nodes]);
}

void
testbed_mend(struct testbed *t, const struct episode *e)
{
    testbed_await_exits(t);
    sim_trace(&t->world, "failure: ends");
    paths_set(t, e, false);
    if (e->is_unseeded) {
        struct host *h = &t->host[e->victim];
        struct membership_out out = { 0 };
        struct addr seed = site_addr(0);

        membership_seeds_add(h->control, &seed, 1, host_now(h), &out);
        host_obey(h, &out);
        t->spare_is_alone_until = t->world.now + USEC_PER_SEC;
    }
    if (e->kind == FAILURE_REPLACE) {
        victim_replace(t, e);
    }
    for (struct host *h = t->host; h < t->host + t->scenario->machines; h++) {
        if (!scenario_hits(e, h->index) || e->is_final || h->runs == 0) {
            continue;
        }
        h->slowness = h->slow_period = 0;
        if (scenario_is_of_device(e->failure)) {
            device_set(h, 0);
        }
        if (e->failure == FAILURE_LOST_REPLIES) {
            tcp_break_between(&t->paths, e->victim, t->scenario->machines);
        } else if (e->failure == FAILURE_FREEZE) {
            host_stop(h, false);
        } else if (!h->running) {
            host_start(h);
        }
    }
}
