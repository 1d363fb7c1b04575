#include "episode.h"
#include "mutants.h"
#include "outage.h"
#include "turnover.h"

#define SECONDS(n)   ((n) * USEC_PER_SEC)
#define STEP         (100 * USEC_PER_MSEC)
#define DEMOTION_MAX SECONDS(45)

static usec_t
now_of(const struct workload *w)
{
    return w->testbed->world.now;
}

static void
sync_await(struct workload *w)
{
    w->pace = WORKLOAD_IDLES;
    workload_await_sync(w);
    testbed_assert_settings(w->testbed);
}

/* The judge knows of no failure yet, so it lets no error and no older value pass. */
void
episode_change_settings(struct workload *w, unsigned changes, usec_t lead)
{
    testbed_change(w->testbed, changes, rng_next(&w->rng));
    workload_play(w, lead != 0 ? lead : SECONDS(1));
    if (lead == 0) {
        sync_await(w);
    }
}

static void
failure_begin(struct workload *w, struct episode *e)
{
    e->began = now_of(w);
    testbed_fail(w->testbed, e);
    mutant_on_failure(w->testbed);
}

/* -- failures of some nodes -------------------------------------------------------------------- */

/* No value is written meanwhile, so no node has a reason to evict. */
static void
audit_play(struct workload *w, struct episode *e)
{
    workload_rest(w);
    testbed_run(w->testbed, 1500 * USEC_PER_MSEC);
    workload_audit(w, LEVEL_ALL, false);
    failure_begin(w, e);
    workload_audit(w, LEVEL_ALL, scenario_is_of_device(e->failure));
    w->ledger.written++; /* an audit says nothing about later times */
    workload_audit(w, LEVEL_QUORUM, true);
    testbed_run(w->testbed, e->span);
}

static void
load_play(struct workload *w, struct episode *e)
{
    const struct scenario *s = w->testbed->scenario;
    bool is_late = e->span > SECONDS(6) && scenario_splits(e->failure);
    usec_t first = is_late ? SECONDS(5) + 500 * USEC_PER_MSEC : 0;

    failure_begin(w, e);
    if (e->failure == FAILURE_LOST_REPLIES) {
        workload_burst(w, e->other, s->burst);
    }
    if (e->flushes && !is_late) {
        workload_flush(w, e->span % 2000 == 0 ? e->other : SCENARIO_GATEWAY);
    }
    w->pace = WORKLOAD_HURRIES;
    testbed_run(w->testbed, 200 * USEC_PER_MSEC);
    workload_play(w, first);
    if (e->flushes && is_late) {
        workload_flush(w, e->victim);
    }
    workload_play(w, e->span - first);
}

/* Only the load of a busy cluster keeps a slow node from its demotion, so this one idles. */
static void
stalls_play(struct workload *w, struct episode *e)
{
    struct testbed *t = w->testbed;

    failure_begin(w, e);
    w->pace = WORKLOAD_IDLES;
    while (host_metric(&t->host[e->victim], M_CLUSTER_DEMOTIONS) == 0 &&
           now_of(w) < e->began + DEMOTION_MAX) {
        testbed_run(t, STEP);
    }
}

static void
lone_join_play(struct workload *w, struct episode *e)
{
    failure_begin(w, e);
    workload_play(w, e->span);
    if (!e->is_unseeded) {
        workload_ask_stranger(w, e->victim);
    }
    workload_clear_stranger(w, e->victim);
    workload_play(w, (usec_t)rng_below(&w->rng, SECONDS(2)) + STEP);
}

/* -- an episode -------------------------------------------------------------------------------- */

static void
failure_play(struct workload *w, struct episode *e)
{
    if (scenario_is_outage(e->failure)) {
        outage_play(w, e);
        return;
    }
    if (scenario_is_turnover(e->failure)) {
        turnover_play(w, e);
        return;
    }
    if (e->failure == FAILURE_STALLS) {
        stalls_play(w, e);
    } else if (e->failure == FAILURE_LONE_JOIN) {
        lone_join_play(w, e);
    } else {
        (e->is_audited ? audit_play : load_play)(w, e);
    }
    testbed_mend(w->testbed, e);
}

void
episode_run(struct workload *w, struct scenario *s, struct episode *e)
{
    struct testbed *t = w->testbed;

    w->pace = WORKLOAD_HURRIES;
    testbed_run(t, 300 * USEC_PER_MSEC);
    if (e->changes != 0) {
        episode_change_settings(w, e->changes, e->lead);
    }
    e->replicas = (e->changes & CHANGES_REPLICAS) && e->lead != 0 ? 2 : t->replicas;
    e->replicas = e->kind == FAILURE_DEMOTED ? e[-1].replicas : e->replicas;
    failure_play(w, e);
    e->ended = now_of(w);
    if (e + 1 < s->episode + s->count && e[1].kind == FAILURE_DEMOTED) {
        w->pace = WORKLOAD_IDLES;
        testbed_run(t, e->span);
        return;
    }
    if (scenario_is_outage(e->failure) && e->is_audited) {
        workload_await_sync(w);
    } else {
        workload_play(w, SECONDS(1));
    }
    sync_await(w);
    if (scenario_is_turnover(e->failure) || e->loses_below != LEVEL_ONE) {
        workload_take_stock(w);
    }
    e->healed = now_of(w);
    if (e->kind == FAILURE_DEMOTED) {
        e[-1].healed = e->healed;
    }
}
