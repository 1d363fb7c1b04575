#include "testbed.h"
#include "../cluster/host_flash.h"
#include "../cluster/sim_conn.h"
#include "../engine/sim_tcp.h"
#include "node/core/node.h"
#include <stdio.h>

#define SHARED_OPTIONS 5u                   /* the first options are settings of the cluster */
#define STOP_MAX       (130 * USEC_PER_SEC) /* twice drain_timeout, and 10 s */
#define FORGET_MAX     (70 * USEC_PER_SEC)  /* an isolated node suspects others for a minute */
#define SITE_DISTANCE  (2 * USEC_PER_MSEC)  /* each way */
#define LOCKED_OUT     (3 * USEC_PER_SEC)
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
on_started(void *arg, struct host *h)
{
    struct testbed *t = arg;

    if (h == &t->gateway || t->machines.running == 0) {
        t->machines.upset_at = t->world.now;
    }
    if (h != &t->gateway && !scenario_is_witness(t->scenario, h->index)) {
        t->machines.began_at[h->index] = t->world.now;
        t->machines.running |= 1u << h->index;
    }
    t->machines.stopped &= ~(1u << h->index);
    t->machines.started_at = t->machines.changed_at = t->world.now;
}

static void
on_end(void *arg, struct host *h, bool in_peace)
{
    struct testbed *t = arg;

    (void)in_peace;
    t->machines.running &= ~(1u << h->index);
    t->machines.upset_at = t->machines.changed_at = t->world.now;
}

/* The run watches only which processes run. */
static const struct host_ops ops = { .ring = on_nothing,
                                     .end = on_end,
                                     .saved = on_nothing,
                                     .started = on_started,
                                     .loaded = on_nothing,
                                     .closed = on_nothing,
                                     .discards = on_nothing };

static void
on_accept(void *arg, struct tcp_end *end, int port)
{
    (void)port;
    host_accept(arg, end, HOST_PORT_CLIENT);
}

/* Copies the text, with no level above the top level of the cluster. */
static const char *
levels_lower(const struct testbed *t, const char *text, char *room, size_t size)
{
    static const char *const word[LEVELS] = { "=one", "=all", "=quorum" };
    enum level top = t->scenario->top_level;
    size_t len = 0;

    for (room[0] = '\0'; *text != '\0'; sim_need(len < size)) {
        unsigned level = top + 1;

        while (level < LEVELS && strncmp(text, word[level], strlen(word[level])) != 0) {
            level++;
        }
        len += (size_t)snprintf(room + len, size - len, "%.*s", level < LEVELS ? 8 : 1,
                                level < LEVELS ? word[top] : text);
        text += level < LEVELS ? strlen(word[level]) : 1;
    }
    return room;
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
    *o++ = levels_lower(t, rules[t->rules][0], t->write_level, sizeof t->write_level);
    *o++ = levels_lower(t, rules[t->rules][1], t->write_levels, sizeof t->write_levels);
    *o++ = rules[t->rules][2];
    (void)levels_lower(t, pools[t->rules], t->pools, sizeof t->pools);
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
    if (t->scenario->top_level != LEVEL_QUORUM) {
        *o++ = "remove_dead_after=60s"; /* SCENARIO_REMOVE_DEAD_AFTER */
    }
    if (t->scenario->syncs_always) {
        *o++ = "fsync=always";
    }
    *o = t->scenario->files >= FILES_DUMP ? "data_dir=disk" : NULL;
    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        memcpy(t->node_options[i] + 1, t->options, sizeof t->options);
        if ((t->unseeded >> i & 1) != 0) {
            t->node_options[i][1 + SHARED_OPTIONS] = "cluster=yes";
        }
    }
}

void
testbed_run(struct testbed *t, usec_t time)
{
    for (usec_t until = t->world.now + time; sim_clock_step(&t->world, until);) {
    }
}

/* Gives a machine its zone, and its distances. */
static void
machine_place(struct testbed *t, unsigned machine)
{
    static const char *const zones[] = { "zone=a", "zone=b", "zone=c" };
    const struct scenario *s = t->scenario;
    unsigned zone = scenario_is_witness(s, machine) ? 2 : s->zone[machine];

    t->node_options[machine][0] = s->layout == LAYOUT_FLAT ? "zone=" : zones[zone];
    for (unsigned i = 0; s->layout == LAYOUT_SITES && i < machine; i++) {
        bool is_near = !scenario_is_witness(s, i) && s->zone[i] == zone;
        usec_t delay = t->paths.path[machine][machine].delay + (is_near ? 0 : SITE_DISTANCE);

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

    host_init(h, &t->world, &t->paths, i, &t->ops);
    h->worker_count = is_witness ? 1 : s->workers;
    h->options = is_witness ? witness : t->node_options[i];
    h->pools = is_witness ? NULL : t->pools;
    h->weight = 1;
    h->has_disk = s->files >= FILES_DUMP;
    h->has_log = s->files == FILES_LOG;
    h->has_memfile = s->files == FILES_MEMORY;
    h->disk_every = 8 * USEC_PER_SEC;
    h->compresses = s->is_full && !is_witness;
    t->paths.site[i].powered = i % 2 == 0; /* a seed that is gone refuses, or is silent */
}

void
testbed_launch(struct testbed *t, unsigned machines, unsigned seeds)
{
    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
        if ((machines >> h->index & 1) == 0) {
            continue;
        }
        if (h->compresses) {
            host_flash_new(h, SCENARIO_FLASH);
        }
        machine_place(t, h->index);
        h->seed_set = seeds;
        host_start(h);
    }
}

void
testbed_set_seeds(struct testbed *t, unsigned machines, unsigned seeds)
{
    t->unseeded &= ~machines;
    options_choose(t);
    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        t->host[i].seed_set = (machines >> i & 1) != 0 ? seeds : t->host[i].seed_set;
    }
    host_set_seeds(&t->gateway, seeds);
}

void
testbed_wipe(struct testbed *t, unsigned machines)
{
    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
        if ((machines >> h->index & 1) == 0) {
            continue;
        }
        t->wiped |= 1u << h->index;
        host_wipe(h);
        if (h->flash != NULL) {
            host_flash_free(h);
            host_flash_new(h, SCENARIO_FLASH);
        }
    }
}

void
testbed_start(struct testbed *t, const struct scenario *s, uint64_t seed)
{
    t->scenario = s;
    t->ops = ops;
    t->ops.arg = t;
    t->unseeded = s->seeds == SEEDS_FIRST;
    t->replicas = s->replicas;
    t->rules = !s->gets_levels_late;
    sim_clock_init(&t->world, seed);
    sim_network_init(&t->paths, &t->world, SCENARIO_GATEWAY + 2);
    options_choose(t);
    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        machine_init(t, i);
    }
    for (unsigned i = 0; i < s->nodes || scenario_is_witness(s, i); i++) {
        testbed_launch(t, 1u << i, scenario_first_seeds(s));
        testbed_run(t, 20 * USEC_PER_MSEC);
    }
    host_init_gateway(&t->gateway, &t->host[0], 0, &t->ops);
    t->gateway.index = SCENARIO_GATEWAY;
    t->gateway.options = t->options;
    t->paths.site[SCENARIO_GATEWAY] =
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
    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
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
    for (unsigned i = 0; i <= SCENARIO_GATEWAY; i++) {
        const struct host *h = i < SCENARIO_MACHINES ? &t->host[i] : &t->gateway;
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

static bool
failure_cuts(enum failure f)
{
    return f == FAILURE_SPLIT || f == FAILURE_LONE_JOIN || scenario_is_pause(f);
}

/* Only a pause of the switch separates the victims from each other. */
static void
paths_set(struct testbed *t, const struct episode *e, bool fails)
{
    bool splits = fails && failure_cuts(e->failure);

    for (unsigned victim = 0; victim <= SCENARIO_GATEWAY; victim++) {
        for (unsigned i = 0; scenario_hits(e, victim) && i <= SCENARIO_GATEWAY; i++) {
            struct path *in = &t->paths.path[i][victim], *out = &t->paths.path[victim][i];

            if (!scenario_hits(e, i) || (e->failure == FAILURE_SWITCH_PAUSES && i != victim)) {
                in->rejects = fails && e->failure == FAILURE_REJECT;
                in->blocks = splits || in->rejects;
                out->blocks = splits || (fails && i == SCENARIO_GATEWAY &&
                                         e->failure == FAILURE_LOST_REPLIES);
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
host_fail(struct testbed *t, struct host *h, const struct episode *e)
{
    struct host *next = &t->host[e->other];
    enum failure failure = e->failure;

    if (failure == FAILURE_CRASH || failure == FAILURE_POWER) {
        host_crash(h, failure == FAILURE_POWER);
    } else if (failure == FAILURE_FREEZE) {
        host_stop(h, true);
    } else if (failure == FAILURE_STALLS) {
        h->slowness = STALL;
        h->slow_period = STALL_PERIOD;
    } else if (failure == FAILURE_JOIN || failure == FAILURE_LONE_JOIN) {
        testbed_launch(t, 1u << h->index, e->seeds);
    } else if (failure == FAILURE_DISK_STALLS) {
        host_stall_disk(h, true);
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
        t->unseeded |= e->victims;
        options_choose(t);
        t->spare_is_alone_until = INT64_MAX;
    }
    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        if (scenario_hits(e, i)) {
            host_fail(t, &t->host[i], e);
        }
    }
}

void
testbed_stop(struct testbed *t, unsigned machine)
{
    t->machines.stopped |= 1u << machine;
    t->machines.upset_at = t->machines.changed_at = t->world.now;
    host_leave(&t->host[machine], false);
}

/* Returns true if a stop is under way. */
static bool
stops_check(struct testbed *t)
{
    bool goes_on = false;

    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
        if (h->running && h->leaving &&
            t->world.now - h->leaving_at > STOP_MAX + scenario_copy_time(t->scenario)) {
            scenario_print(t->scenario);
            sim_fail(&t->world, "the stop of node %u does not end", h->index);
        }
        goes_on |= h->running && h->leaving;
    }
    return goes_on;
}

bool
testbed_has_repaired(struct testbed *t)
{
    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
        if (h->running && host_metric(h, M_REPAIR_DELETIONS) > 0) {
            return true;
        }
    }
    return false;
}

void
testbed_assert_stops_end(struct testbed *t)
{
    (void)stops_check(t);
}

void
testbed_await_exits(struct testbed *t)
{
    while (stops_check(t)) {
        testbed_run(t, 100 * USEC_PER_MSEC);
    }
}

/* Tries the running nodes until one knows the machine. */
static err_t
forget_send(struct testbed *t, unsigned machine)
{
    err_t e = ERR_UNKNOWN;

    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES && e == ERR_UNKNOWN; h++) {
        struct membership_out out;

        if (h->running) {
            e = membership_remove_dead(h->control, host_id(machine), host_now(h), &out);
            host_obey(h, &out);
        }
    }
    return e;
}

void
testbed_forget(struct testbed *t, unsigned machines)
{
    usec_t until = t->world.now + FORGET_MAX;

    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        while ((machines >> i & 1) != 0 && forget_send(t, i) == ERR_DENIED) {
            if (t->world.now > until) {
                scenario_print(t->scenario);
                sim_fail(&t->world, "dead node %u cannot be forgotten", i);
            }
            testbed_run(t, 100 * USEC_PER_MSEC);
        }
    }
    sim_trace(&t->world, "operator: has sent forget");
}

/* Runs magpiectl join on the node, and then corrects its setting, as the manual asks. */
static void
unseeded_join(struct testbed *t, const struct episode *e)
{
    struct host *h = &t->host[e->victim];
    struct membership_out out = { 0 };
    struct addr seed = site_addr(e->other);

    membership_seeds_add(h->control, &seed, 1, host_now(h), &out);
    host_obey(h, &out);
    membership_join(h->control, &seed, 1, host_now(h), &out);
    host_obey(h, &out);
    t->unseeded &= ~e->victims;
    options_choose(t);
    sim_need(!settings_set_live(node_config_begin(h->node), "join",
                                strchr(t->options[SHARED_OPTIONS], '=') + 1, NULL));
    sim_need(!node_config_commit(h->node, NULL, NULL));
    node_config_end(h->node);
    t->spare_is_alone_until = t->world.now + USEC_PER_SEC;
}

void
testbed_mend(struct testbed *t, const struct episode *e)
{
    testbed_await_exits(t);
    sim_trace(&t->world, "failure: ends");
    paths_set(t, e, false);
    if (e->is_unseeded) {
        unseeded_join(t, e);
    }
    if (e->kind == FAILURE_REPLACE) {
        testbed_forget(t, e->forgets ? e->gone : 0);
        testbed_launch(t, e->newcomers, e->seeds);
    }
    for (struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
        if (!scenario_hits(e, h->index) || e->gone != 0 || scenario_is_pause(e->failure)) {
            continue;
        }
        h->slowness = h->slow_period = 0;
        if (scenario_is_of_device(e->failure)) {
            device_set(h, 0);
        }
        if (e->failure == FAILURE_LOST_REPLIES) {
            tcp_break_between(&t->paths, e->victim, SCENARIO_GATEWAY);
        } else if (e->failure == FAILURE_FREEZE) {
            host_stop(h, false);
        } else if (e->failure == FAILURE_DISK_STALLS) {
            host_stall_disk(h, false);
        } else if (!h->running) {
            bool has_drained = e->failure == FAILURE_DRAIN || e->failure == FAILURE_DEVICE_DRAIN;
            unsigned self = 1U << h->index;
            bool lacks_seeds = h->seed_set != self && (h->seed_set & e->members & ~self) == 0;

            /* Like a new machine, it finds the cluster only by its seeds. */
            h->seed_set = has_drained && lacks_seeds ? e->seeds : h->seed_set;
            t->paths.site[h->index].has_wrong_keys = e->has_wrong_keys;
            host_start(h);
        }
    }
    if (e->has_wrong_keys) {
        testbed_run(t, LOCKED_OUT);
        t->paths.site[e->victim].has_wrong_keys = false;
    }
}
