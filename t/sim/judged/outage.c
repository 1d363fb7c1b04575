#include "outage.h"
#include "cluster/ring_plan.h"
#include "cluster/view.h"

#define SECONDS(n) ((n) * USEC_PER_SEC)
#define STEP       (100 * USEC_PER_MSEC)
#define SAVED      SECONDS(10) /* every data directory has all writes by then */
#define OBSERVED   SECONDS(40) /* beyond the longest wait that is promised to end */

static usec_t
now_of(const struct workload *w)
{
    return w->testbed->world.now;
}

static void
idle(struct workload *w, usec_t time)
{
    w->pace = WORKLOAD_IDLES;
    testbed_run(w->testbed, time);
}

/* -- going down -------------------------------------------------------------------------------- */

/* True if the drains of the other nodes have left this one alone in the ring. */
static bool
is_sole_heir(const struct host *h)
{
    return ring_plan_size(atomic_load(&h->node->view)->entries) == 1;
}

/* True if this node's ring has lost some of the episode's members. */
static bool
ring_has_shrunk(const struct host *h, const struct episode *e)
{
    const struct view *v = atomic_load(&h->node->view);
    unsigned placed = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        placed += n->in_ring && n->in_next && n->info.weight > 0;
    }
    return placed < scenario_count(e->members);
}

/* The writers stop before the last nodes do, as doc/operations.md asks. */
static void
stops_play(struct workload *w, struct episode *e)
{
    struct testbed *t = w->testbed;

    if (e->is_audited || e->pace == 0) {
        workload_rest(w);
        testbed_run(t, 1500 * USEC_PER_MSEC);
    }
    e->began = now_of(w);
    for (unsigned i = 0; i < e->order_count; i++) {
        bool is_lost = ((e->gone | e->wiped) >> e->order[i] & 1) != 0;

        if (is_lost && e->pace != 0 && e->replicas > 2 && is_sole_heir(&t->host[e->order[i]])) {
            e->loses_below = LEVELS;
        }
        e->shrinks_ring |= e->pace != 0 && ring_has_shrunk(&t->host[e->order[i]], e);
        e->second = i == 1 ? now_of(w) : e->second;
        testbed_stop(t, e->order[i]);
        if (e->pace != 0) {
            w->pace = e->is_audited || i + 2 >= e->order_count ? WORKLOAD_RESTS : WORKLOAD_IDLES;
            testbed_await_exits(t);
            e->stopped_at = now_of(w);
            e->kept_until = is_lost ? e->kept_until : now_of(w);
            w->pace = w->pace == WORKLOAD_IDLES ? WORKLOAD_RUNS : w->pace;
            testbed_run(t, e->pace);
        }
    }
    testbed_await_exits(t);
}

/* What a crash of all nodes loses depends on fsync, so the writers rest before it. */
static void
power_cut(struct workload *w, struct episode *e)
{
    if (e->failure == FAILURE_BLACKOUT) {
        workload_rest(w);
        testbed_run(w->testbed, SAVED);
    }
    e->began = e->second = now_of(w);
    for (unsigned i = 0; i < e->order_count; i++) {
        host_crash(&w->testbed->host[e->order[i]], true);
    }
}

/* Each machine stops at its time, and starts a span after its process has ended. */
static void
reboots_play(struct workload *w, struct episode *e)
{
    struct testbed *t = w->testbed;
    usec_t down_at[SCENARIO_MACHINES] = { 0 };
    unsigned stopped = 0, back = 0;

    e->began = now_of(w);
    while (back != e->victims) {
        unsigned down = 0;

        if (stopped < e->order_count && now_of(w) >= e->began + stopped * e->pace) {
            e->second = stopped == 1 ? now_of(w) : e->second;
            testbed_stop(t, e->order[stopped++]);
        }
        for (unsigned i = 0; i < stopped; i++) {
            struct host *h = &t->host[e->order[i]];

            down += !h->running;
            down_at[i] = down_at[i] == 0 && !h->running ? now_of(w) : down_at[i];
            if (down_at[i] != 0 && (e->gone >> h->index & 1) != 0) {
                back |= 1U << h->index;
            } else if (down_at[i] != 0 && !h->running && now_of(w) >= down_at[i] + e->span) {
                e->alone = e->alone < now_of(w) ? e->alone : now_of(w);
                back |= 1U << h->index;
                host_start(h);
            }
        }
        e->leaves_one |= down + 1 == scenario_count(e->members);
        testbed_assert_stops_end(t);
        idle(w, STEP);
    }
}

/* -- coming back ------------------------------------------------------------------------------- */

static void
starts_play(struct workload *w, struct episode *e, unsigned machines, usec_t pace)
{
    for (unsigned i = 0; i < e->order_count; i++) {
        struct host *h = &w->testbed->host[e->order[i]];

        if ((machines >> h->index & 1) != 0 && !h->running) {
            host_start(h);
            if (pace != 0 || machines == e->early) {
                e->alone = e->alone < now_of(w) ? e->alone : now_of(w);
            }
            if (pace != 0) {
                idle(w, pace);
            }
        }
    }
}

/* Some machines start long before the others, and clients use them meanwhile. */
static void
early_play(struct workload *w, struct episode *e)
{
    testbed_run(w->testbed, SECONDS(1));
    starts_play(w, e, e->early, 0);
    w->pace = e->is_audited ? WORKLOAD_RESTS : WORKLOAD_IDLES;
    testbed_run(w->testbed, e->span);
    workload_rest(w);
    workload_audit(w, LEVEL_ALL, true);
    w->pace = e->is_audited ? WORKLOAD_RESTS : WORKLOAD_RUNS;
    testbed_run(w->testbed, SECONDS(2));
}

/* A machine without files finds the cluster only by its seeds, so a new disk has current ones. */
static void
seeds_renew(struct workload *w, const struct episode *e)
{
    struct host *h = &w->testbed->host[__builtin_ctz(e->wiped)];
    unsigned others = h->seed_set & ~e->wiped;

    if (others != 0 && (others & e->members) == 0) {
        host_set_seeds(h, e->seeds);
    }
}

static void
returns_play(struct workload *w, struct episode *e)
{
    testbed_wipe(w->testbed, e->wiped);
    if (e->failure == FAILURE_FRESH_START) {
        testbed_set_seeds(w->testbed, e->members, e->seeds);
    } else if (e->failure == FAILURE_WIPED) {
        seeds_renew(w, e);
    }
    if (e->early != 0) {
        early_play(w, e);
    } else {
        testbed_run(w->testbed, e->span);
    }
    starts_play(w, e, e->victims & ~e->gone, e->start_pace);
}

/* -- machines that never return ---------------------------------------------------------------- */

static void
gone_replace(struct workload *w, struct episode *e)
{
    const struct scenario *s = w->testbed->scenario;
    unsigned lost = e->gone | e->wiped;
    bool has_majority =
        scenario_keeps_majority(e, lost) && !scenario_outlasts(w->testbed->scenario, e, lost);
    usec_t may_join_at = 0;

    workload_observe(w, OBSERVED);
    if (e->forgets || (!has_majority && s->top_level == LEVEL_QUORUM)) {
        e->forgets = true;
        e->lost_at = has_majority ? e->lost_at : INT64_MAX;
        testbed_forget(w->testbed, e->gone);
    } else if (!has_majority) {
        may_join_at = e->began + SCENARIO_REMOVE_DEAD_AFTER;
    }
    testbed_launch(w->testbed, e->newcomers, e->seeds);
    workload_await_ready(w, e->newcomers, may_join_at);
}

/* Nodes that reach too few seeds refuse quorum keys, until the operator corrects join. */
static void
fresh_start_finish(struct workload *w, struct episode *e)
{
    bool lacks_seeds = 2 * __builtin_popcount(e->members) <= __builtin_popcount(e->seeds);

    workload_await_ready(w, e->members, 0);
    if (lacks_seeds && w->testbed->scenario->top_level == LEVEL_QUORUM) {
        for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
            if ((e->members >> i & 1) != 0) {
                host_set_seeds(&w->testbed->host[i], e->members);
            }
        }
        e->together = now_of(w);
    }
}

/* Returns the lowest level at which all acknowledged writes have to outlast the episode. */
static enum level
level_that_stays(const struct scenario *s, const struct episode *e)
{
    unsigned lost = e->gone | e->wiped;
    /* A node that has stopped later may have the only copy of a newer value. */
    unsigned first = e->failure == FAILURE_REBOOTS ? 0 : 1U << e->order[0]; /* it may exit last */
    bool later_is_lost = e->pace != 0 && (lost & ~first) != 0;

    if (!scenario_keeps_majority(e, lost) || (e->failure == FAILURE_BLACKOUT && s->is_full)) {
        return LEVELS; /* a power cut empties the flash files */
    }
    return later_is_lost ? LEVEL_QUORUM : lost != 0 ? LEVEL_ALL : LEVEL_ONE;
}

void
outage_play(struct workload *w, struct episode *e)
{
    e->loses_below = level_that_stays(w->testbed->scenario, e);
    if (e->failure == FAILURE_REBOOTS) {
        reboots_play(w, e);
        e->lost_at = now_of(w);
    } else {
        (e->failure >= FAILURE_BLACKOUT ? power_cut : stops_play)(w, e);
        e->lost_at = now_of(w);
        returns_play(w, e);
    }
    e->together =
        w->testbed->machines.started_at > e->began ? w->testbed->machines.started_at : now_of(w);
    if (e->gone != 0) {
        gone_replace(w, e);
    } else if (e->failure == FAILURE_FRESH_START) {
        fresh_start_finish(w, e);
    }
    e->lost_at = e->lost_at < now_of(w) ? e->lost_at : now_of(w);
}
