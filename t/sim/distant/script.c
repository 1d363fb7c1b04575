#include "script.h"
#include "clients.h"
#include "cluster/view.h"
#include "node/stats/sync_verdict.h"
#include "store/store_replication.h"

#define STEP      MSEC(100)
#define SYNC_MAX  SECONDS(100)
#define LONG_WAIT SECONDS(85) /* longer than a store tells removals apart by itself */

enum fault {
    FAULT_NONE,
    FAULT_CRASH,
    FAULT_POWER,
    FAULT_STOP,
    FAULT_DRAIN,  /* the spare machine joins afterwards */
    FAULT_JOIN,   /* and another one drains */
    FAULT_OUTAGE, /* all nodes crash */
    FAULT_SPLIT,
    FAULT_PAUSE,
    FAULTS,
};

static struct trouble {
    enum fault fault;
    struct machine *victim; /* NULL: all of `down` */
    unsigned down;          /* the machines of an outage */
} troubles[GLOBE_REGIONS];

static bool are_pools_new; /* a cluster adopts them only while no member is dead */

static struct region *
region_any(void)
{
    return &globe.region[globe_random(globe.count)];
}

static void
clients_run(unsigned calls, usec_t pause_max)
{
    while (calls-- > 0) {
        clients_act(region_any());
        globe_run(globe_random((unsigned)pause_max));
        if (globe_random(100) == 0) { /* a load balancer resets its connections */
            tcp_break_between(&region_any()->paths, SITE_FOREIGN + globe_random(globe.count),
                              globe_random(SITE_FOREIGN));
        }
    }
}

/* -- faults within a region -------------------------------------------------------------------- */

static bool
region_is_in_sync(struct region *r)
{
    unsigned running = 0;

    EACH_MACHINE (m, r) {
        struct host *h = &m->host;
        const struct view *v = h->running ? atomic_load(&h->node->view) : NULL;

        if (h->running && (v == NULL || h->leaving || !view_is_serving(v) ||
                           !sync_verdict_of(h->node, v, host_now(h), NULL).is_in_sync)) {
            return false;
        }
        EACH_MACHINE (o, r) {
            if (h->running && o->host.running && !machine_sees(m, o)) {
                return false;
            }
        }
        running += h->running;
    }
    return running > 0 && troubles[r->index].fault == FAULT_NONE;
}

static void
split_set(struct region *r, unsigned victim, bool is_split)
{
    for (unsigned i = 0; i <= SITE_GATEWAY; i++) {
        r->paths.path[i][victim].blocks = r->paths.path[victim][i].blocks = is_split && i != victim;
    }
}

/* Starts a machine that has never run, if there is one. */
static bool
spare_start(struct region *r)
{
    EACH_MACHINE (m, r) {
        if (m->host.runs == 0) {
            host_start(&m->host);
            return true;
        }
    }
    return false;
}

/* Keeps the seeds current after a replacement, as the manual asks. */
static void
seeds_renew(struct region *r)
{
    uint32_t running = 0;

    EACH_MACHINE (m, r) {
        running |= m->host.running ? 1U << m->host.index : 0;
    }
    EACH_MACHINE (m, r) {
        host_set_seeds(&m->host, running);
    }
    if (r->has_gateway) {
        host_set_seeds(&r->gateway, running);
    }
}

static void
fault_begin(struct region *r, enum fault fault)
{
    struct trouble *t = &troubles[r->index];
    struct machine *m = region_any_node(r);
    bool needs_spare = fault == FAULT_DRAIN || fault == FAULT_JOIN;
    bool may_begin = t->fault == FAULT_NONE && m != NULL &&
                     (region_is_in_sync(r) || (globe.is_hasty && globe_random(2) == 0));

    if (!may_begin || (needs_spare && r->machine[GLOBE_MACHINES - 1].host.runs > 0) ||
        (r->nodes == 1 && (fault == FAULT_DRAIN || fault == FAULT_SPLIT))) {
        return;
    }
    r->troubled_at = globe.world.now;
    for (unsigned i = globe.kind == GLOBE_EMPTIED ? 0 : globe_random(20); i > 0; i--) {
        clients_act(r); /* these are under way, or unsent */
        globe_run(globe_random(1000));
    }
    sim_trace(&globe.world, "r%u: fault %d of node %u", r->index, fault, m->host.index);
    *t = (struct trouble){ fault, m, 0 };
    if (fault == FAULT_CRASH || fault == FAULT_POWER) {
        host_crash(&m->host, fault == FAULT_POWER);
    } else if (fault == FAULT_STOP || fault == FAULT_DRAIN) {
        host_leave(&m->host, fault == FAULT_DRAIN);
    } else if (fault == FAULT_JOIN) {
        sim_need(spare_start(r));
    } else if (fault == FAULT_SPLIT) {
        split_set(r, m->host.index, true);
    } else if (fault == FAULT_PAUSE) {
        host_stop(&m->host, true);
    }
    EACH_MACHINE (each, r) {
        if (fault == FAULT_OUTAGE && each->host.running) {
            t->down |= each->bit;
            host_crash(&each->host, false);
        }
    }
}

static void
machines_return(struct region *r, unsigned which)
{
    bool is_empty = globe.kind == GLOBE_EMPTIED || (globe.kind == GLOBE_WILD && !globe_random(3));

    sim_trace(&globe.world, "r%u: machines %03x return%s", r->index, which,
              is_empty ? " empty" : "");
    EACH_MACHINE (m, r) {
        if ((which & m->bit) && is_empty) {
            machine_wipe(m);
        }
        if (which & m->bit) {
            host_start(&m->host);
            globe_run(MSEC(20));
        }
    }
}

static void
fault_end(struct region *r)
{
    struct trouble *t = &troubles[r->index];
    enum fault fault = t->fault;

    while (fault != FAULT_NONE && t->victim->host.running && t->victim->host.leaving) {
        if (globe.world.now - t->victim->host.leaving_at > SECONDS(140)) {
            sim_fail(&globe.world, "a stop in r%u does not end", r->index);
        }
        clients_run(1, 2 * STEP);
    }
    t->fault = FAULT_NONE;
    if (fault == FAULT_CRASH || fault == FAULT_POWER || fault == FAULT_STOP) {
        machines_return(r, t->victim->bit);
    } else if (fault == FAULT_OUTAGE) {
        machines_return(r, t->down);
    } else if (fault == FAULT_DRAIN) {
        sim_need(spare_start(r));
        seeds_renew(r);
    } else if (fault == FAULT_JOIN) {
        r->nodes++;
    } else if (fault == FAULT_SPLIT) {
        sim_trace(&globe.world, "r%u: the split heals", r->index);
        split_set(r, t->victim->host.index, false);
    } else if (fault == FAULT_PAUSE) {
        sim_trace(&globe.world, "r%u: the pause ends", r->index);
        host_stop(&t->victim->host, false);
    }
}

/* -- getting in sync --------------------------------------------------------------------------- */

static bool
all_are_in_sync(usec_t past)
{
    unsigned listed = 0;

    EACH_REGION (r) {
        if (troubles[r->index].fault == FAULT_NONE && !region_is_in_sync(r)) {
            return false;
        }
        listed += r->is_listed;
    }
    return listed < 2 || checker_synced_until() > past;
}

static void
sync_await(usec_t past)
{
    usec_t until = globe.world.now + SYNC_MAX;

    while (!all_are_in_sync(past)) {
        if (globe.world.now > until) {
            checker_print_rows();
            EACH_REGION (r) {
                sim_trace(&globe.world, "r%u: in sync within: %d", r->index, region_is_in_sync(r));
            }
            sim_fail(&globe.world, "the regions do not get in sync");
        }
        globe_run(STEP);
    }
}

static bool
region_runs(struct region *r)
{
    EACH_MACHINE (m, r) {
        if (m->host.running) {
            return true;
        }
    }
    return false;
}

static void
regions_calm(void)
{
    EACH_REGION (r) {
        if (r->troubled_at != INT64_MAX && region_is_in_sync(r)) {
            r->troubled_at = INT64_MAX;
            r->calm_since = globe.world.now + SECONDS(2); /* its gateway reconnects */
        }
    }
}

/* Ends the faults, and reads all keys as soon as the regions say that they are in sync.
 * keeps_dead: a crashed node may stay away, and return later. */
static void
regions_settle(bool keeps_dead)
{
    EACH_REGION (r) {
        enum fault fault = troubles[r->index].fault;
        bool is_dead = fault == FAULT_CRASH || fault == FAULT_POWER;

        if (!keeps_dead || !is_dead || !region_runs(r)) {
            fault_end(r);
        }
    }
    for (unsigned i = 0, first = globe_random(9); i < globe.count * globe.count; i++) {
        struct region *from = &globe.region[(first + i) % globe.count];
        struct region *to = &globe.region[(first + i) / globe.count % globe.count];

        if (globe_is_cut(from, to) && globe_random(2) == 0) {
            globe_run(globe_random(SECONDS(6)));
        }
        globe_cut(from, to, false);
    }
    sync_await(globe.world.now + MSEC(20));
    sim_trace(&globe.world, "the regions are in sync");
    clients_audit(KEY_POOLS);
    sync_await(globe.world.now + GLOBE_LAG + 2 * STEP);
    clients_audit("d");
    regions_calm();
}

/* -- runs -------------------------------------------------------------------------------------- */

static void
cut_toggle(struct region *a)
{
    struct region *b = &globe.region[(a->index + 1 + globe_random(globe.count - 1)) % globe.count];
    bool is_cut = !globe_is_cut(a, b);

    globe_cut(a, b, is_cut);
    if (globe_random(4) != 0) {
        globe_cut(b, a, is_cut);
    }
}

/* The regions get the change one after the other. */
static void
setup_change(void)
{
    struct region *last = &globe.region[globe.count - 1];
    bool is_of_pools = last->is_listed && globe_random(2) == 0;

    are_pools_new |= is_of_pools;
    last->is_listed ^= !is_of_pools;
    EACH_REGION (r) {
        r->shares_x ^= is_of_pools;
        globe_configure(r);
        clients_run(globe_random(10), MSEC(100));
    }
}

static void
wild_step(void)
{
    static const enum fault faults[] = { FAULT_CRASH, FAULT_CRASH,  FAULT_CRASH,  FAULT_POWER,
                                         FAULT_STOP,  FAULT_STOP,   FAULT_DRAIN,  FAULT_JOIN,
                                         FAULT_SPLIT, FAULT_OUTAGE, FAULT_OUTAGE, FAULT_PAUSE };
    struct region *r = region_any();
    unsigned dice = globe_random(100);

    if (dice < 30) {
        cut_toggle(r);
    } else if (dice < 65 && troubles[r->index].fault != FAULT_NONE) {
        fault_end(r);
        if (globe.is_hasty && globe_random(2) == 0) { /* the next one meets the comparison */
            clients_run(20 + globe_random(40), MSEC(80));
            fault_begin(region_any(), faults[globe_random(sizeof faults / sizeof *faults)]);
        }
    } else if (dice < 65) {
        fault_begin(r, faults[globe_random(sizeof faults / sizeof *faults)]);
    } else if (dice < 75) {
        clients_flush(r);
    } else if (dice < 85) {
        clients_flood(r);
    } else if (dice < 87) {
        globe_run(LONG_WAIT);
    } else if (dice < 91 || !globe.region[globe.count - 1].is_listed) {
        setup_change();
    } else {
        globe_run(globe_random(SECONDS(12)));
    }
}

static uint64_t
comparisons_of(struct machine *m)
{
    struct regions_row row[REGIONS_MAX];
    uint64_t sum = 0;

    for (unsigned i = m->host.running ? regions_rows(m->host.node, row) : 0; i-- > 0;) {
        sum += row[i].gaps;
    }
    return sum;
}

/* Restarts a node while all regions are connected, or cuts them. No node may compare. */
static void
gentle_round(void)
{
    uint64_t before[GLOBE_REGIONS][GLOBE_MACHINES];
    struct region *victim = region_any();
    bool restarts = victim->nodes > 1 && globe_random(3) != 0;

    EACH_REGION (r) {
        EACH_MACHINE (m, r) {
            before[r->index][m->host.index] = comparisons_of(m);
        }
    }
    if (restarts) {
        fault_begin(victim, FAULT_STOP);
    }
    if (troubles[victim->index].fault != FAULT_NONE) {
        before[victim->index][troubles[victim->index].victim->host.index] = 0;
    }
    for (unsigned i = 0; i < 3; i++) {
        if (!restarts) {
            cut_toggle(region_any());
        }
        if (globe_random(10) == 0) {
            clients_flush(region_any());
        }
        clients_run(40, MSEC(60));
        globe_run(globe_random(20) == 0 ? LONG_WAIT : 0);
    }
    regions_settle(false);
    EACH_REGION (r) {
        EACH_MACHINE (m, r) {
            if (comparisons_of(m) > before[r->index][m->host.index]) {
                sim_fail(&globe.world, "node %u of r%u compares without a gap", m->host.index,
                         r->index);
            }
        }
    }
}

static void
emptied_round(void)
{
    struct region *r = region_any();

    fault_begin(r, FAULT_OUTAGE);
    clients_run(globe_random(60), MSEC(100));
    globe_run(globe_random(8) == 0 ? LONG_WAIT : 0);
    fault_end(r);
    clients_run(globe_random(60), MSEC(100));
    regions_settle(false);
}

/* A region loses changes that only some of the others have got. */
static void
loss_play(struct region *r)
{
    cut_toggle(r);
    for (unsigned i = 0; i < 80; i++) {
        clients_act(i % 4 != 0 ? r : region_any());
        globe_run(globe_random(MSEC(10)));
    }
    if (globe_random(2) == 0) {
        cut_toggle(region_any());
    }
    fault_begin(r, globe_random(2) == 0 ? FAULT_CRASH : FAULT_OUTAGE);
}

/* The region with the slowest clock restarts from older files, and declares its gap alone. */
static void
lone_gap_play(void)
{
    struct region *slowest = globe.region;

    EACH_REGION (r) {
        slowest = r->offset < slowest->offset ? r : slowest;
    }
    clients_run(60, MSEC(20));
    EACH_REGION (r) {
        globe_cut(r, slowest, r != slowest);
        globe_cut(slowest, r, r != slowest);
    }
    fault_begin(slowest, FAULT_OUTAGE);
    fault_end(slowest);
    globe_run(SECONDS(2));
    regions_settle(false);
}

static void
wild_round(bool is_last)
{
    bool loses = globe_random(2) == 0;

    if (globe.skew >= SECONDS(3) && globe_random(4) == 0) {
        lone_gap_play();
    }
    if (loses) {
        loss_play(region_any());
    }
    for (unsigned steps = (loses ? 0 : 2) + globe_random(7); steps > 0; steps--) {
        wild_step();
        clients_run(globe_random(40), globe_random(2) == 0 ? MSEC(10) : MSEC(100));
    }
    regions_settle(!is_last && !are_pools_new && globe_random(2) == 0);
    are_pools_new = false;
}

/* Stands for evictions that the replicas do not follow. A flood would evict the copies too. */
static void
primaries_evict(struct region *r, const char *pools)
{
    EACH_MACHINE (m, r) {
        for (unsigned key = 0; m->host.running && key < KEYS; key++) {
            struct slice name = slice_of(key_name(key), strlen(key_name(key)));

            if (strchr(pools, name.ptr[0]) != NULL && machine_is_primary(m, name)) {
                (void)store_drop_foreign(m->host.loop[1].worker->ctx, name, store_hash(name),
                                         UINT64_MAX);
            }
        }
    }
}

/* A full queue loses the deletes of values that only replicas hold. A primary dies after the
 * comparison, so that its replicas serve what they have kept. */
static void
copies_round(struct region *holder)
{
    static const char pools[] = "wad";
    struct region *deleter = &globe.region[(holder->index + 1) % globe.count];
    size_t queue_limit = globe.queue_limit;

    if (holder->nodes == 1 || !holder->is_listed || !deleter->is_listed) {
        return;
    }
    clients_change_all(holder, CALL_SET, pools);
    sync_await(globe.world.now + globe.skew + MSEC(20)); /* the deletes are later by all clocks */
    sim_trace(&globe.world, "r%u: the primaries evict their keys", holder->index);
    holder->troubled_at = globe.world.now;
    primaries_evict(holder, pools);
    globe_cut(deleter, holder, true);
    globe.queue_limit = 1;
    clients_change_all(deleter, CALL_DELETE, pools);
    globe_run(STEP);
    globe.queue_limit = queue_limit;
    globe_cut(deleter, holder, false);
    sync_await(globe.world.now + MSEC(20));
    fault_begin(holder, FAULT_CRASH);
    clients_audit(pools); /* the crash causes another comparison, which would hide the values */
    regions_settle(true);
}

/* A region is lost and removed, and is added again when it has returned empty. */
static void
removal_play(struct region *victim)
{
    sync_await(globe.world.now + MSEC(20));
    fault_begin(victim, FAULT_OUTAGE);
    for (unsigned turn = 0; turn < 2; turn++) {
        victim->is_listed = turn != 0;
        EACH_REGION (r) {
            if (r != victim) {
                globe_configure(r);
            }
            clients_run(20, MSEC(100));
        }
        globe_run(turn == 0 && globe_random(4) == 0 ? LONG_WAIT : 0);
    }
    EACH_MACHINE (m, victim) {
        if (troubles[victim->index].down & m->bit) {
            machine_wipe(m);
        }
    }
}

/* One region has one kind of trouble, while all take clients. The others miss no delete. */
static void
bystander_round(struct region *victim)
{
    static const enum fault faults[] = { FAULT_CRASH, FAULT_POWER, FAULT_STOP, FAULT_PAUSE };
    struct region *last = &globe.region[globe.count - 1];
    bool is_removed = last->is_listed && globe_random(4) == 0;
    size_t queue_limit = globe.queue_limit;

    victim = is_removed ? last : victim;
    if (!is_removed && victim->nodes == 1) {
        return;
    }
    regions_settle(false);
    globe.queue_limit = 0;
    globe_run(SECONDS(15)); /* the repeats of earlier rounds end */
    regions_settle(false);
    EACH_REGION (r) {
        r->missed_at = r != victim ? globe.world.now : INT64_MAX;
        clients_change_all(r, CALL_SET, "d");
    }
    sim_trace(&globe.world, "r%u has trouble, and the others are bystanders", victim->index);
    if (is_removed) {
        removal_play(victim);
    } else {
        if (globe_random(2) == 0) {
            cut_toggle(victim);
        }
        clients_run(globe_random(100), MSEC(50));
        fault_begin(victim, faults[globe_random(sizeof faults / sizeof *faults)]);
    }
    clients_run(100, MSEC(100));
    regions_settle(false);
    globe.queue_limit = queue_limit;
    EACH_REGION (r) {
        r->missed_at = INT64_MAX;
    }
}

void
script_play(void)
{
    checker_start();
    sync_await(0);
    regions_calm();
    if (globe.kind == GLOBE_GENTLE) {
        globe_run(SECONDS(10)); /* the first meeting is a gap, and max_clock_ahead extends it */
    }
    clients_run(300, MSEC(2));
    sync_await(globe.world.now + MSEC(20));
    for (unsigned round = 0; round < 3; round++) {
        if (globe.kind == GLOBE_GENTLE) {
            gentle_round();
        } else if (globe.kind == GLOBE_EMPTIED) {
            emptied_round();
        } else {
            wild_round(round == 2);
        }
    }
    if (globe.kind == GLOBE_WILD && globe_random(2) == 0) {
        copies_round(region_any());
    } else if (globe.kind == GLOBE_WILD) {
        bystander_round(region_any());
    }
}
