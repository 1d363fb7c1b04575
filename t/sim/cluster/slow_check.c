/*
 * slow_check.c - checks which nodes are demoted, and that service recovers while one stays slow.
 */
#include "cluster/view.h"
#include "run_impl.h"

#define RECOVERY     (20 * USEC_PER_SEC) /* after the fault has begun */
#define LATE_PERCENT 5u

/* True if a fault of the plan can delay the host's answers. A single link cannot, unless the faults
 * of several add up. */
static bool
host_may_be_slow(const struct plan *p, unsigned host)
{
    unsigned links = 0;

    for (const struct fault *t = p->fault; t < p->fault + p->faults; t++) {
        bool is_of_host = t->kind == FAULT_SLOW || t->kind == FAULT_STOP || t->kind == FAULT_STALL;

        if (!t->skip && (is_of_host ? t->a == host : t->kind == FAULT_LOSS)) {
            return true;
        }
        links += !t->skip && t->kind == FAULT_DELAY && (t->a == host || t->b == host);
    }
    return links > 1;
}

static bool
device_may_be_bad(const struct plan *p, unsigned host)
{
    for (const struct fault *t = p->fault; t < p->fault + p->faults; t++) {
        if (!t->skip && t->kind == FAULT_DEVICE && t->a == host) {
            return true;
        }
    }
    return false;
}

static bool
all_are_slow(const struct plan *p)
{
    bool all = p->slow == PLAN_SLOW_ALL;

    for (unsigned i = 0; i < p->faults; i++) {
        all &= !p->fault[i].skip;
    }
    return all;
}

void
run_check_demoted(struct run *r, const struct host *h)
{
    const struct view *v = atomic_load(&h->node->view);
    unsigned demoted = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        uint16_t at = view_find(v, host_id(i));

        if (at == VIEW_NO_NODE || !v->node[at].is_demoted || device_may_be_bad(&r->plan, i)) {
            continue;
        }
        if (!host_may_be_slow(&r->plan, i) || all_are_slow(&r->plan)) {
            sim_fail(&r->world, "node %u is demoted, but is no slower than the others", i);
        }
        demoted++;
    }
    if (demoted > 0 && (demoted >= v->replicas || 2 * demoted >= r->host_count)) {
        sim_fail(&r->world, "%u of %u nodes are demoted, with %u replicas", demoted, r->host_count,
                 v->replicas);
    }
}

/* Counts the requests of the other nodes' clients that have failed, or taken half a stall. */
static void
requests_check(struct run *r, const struct fault *t)
{
    unsigned all = 0, late = 0;

    for (const struct operation *o = r->history.op + 1; o < r->history.op + r->history.count; o++) {
        usec_t ended = o->done == DONE_PENDING ? r->world.now : o->ended;

        if (o->began < r->talk_at + t->at + RECOVERY || o->host == t->a ||
            (o->done == DONE_UNKNOWN && o->failed_at == 0)) {
            continue;
        }
        all++;
        late += o->failed_at != 0 || (double)(ended - o->began) > t->amount / 2;
    }
    if (100 * late > LATE_PERCENT * all) {
        sim_fail(&r->world, "%u of %u requests are late although node %u is demoted", late, all,
                 t->a);
    }
}

void
run_check_recovery(struct run *r)
{
    const struct plan *p = &r->plan;
    const struct fault *t = &p->fault[0];
    const struct view *v;

    if (p->slow != PLAN_SLOW_ONE || t->skip || p->nodes < 3 || p->replicas < 2 || p->fixed ||
        p->upgrades || p->until <= t->at + RECOVERY) {
        return;
    }
    v = atomic_load(&r->host[t->a].node->view);
    if (!v->node[v->self].is_demoted || host_metric(&r->host[t->a], M_CLUSTER_DEMOTIONS) != 1) {
        sim_fail(&r->world, "node %u is slow, but has not been demoted once and for all", t->a);
    }
    if (!v->quorum.is_used || p->replicas > 2 || !v->node[v->self].in_ring) { /* else a quorum
                                                                                 needs that node */
        requests_check(r, t);
    }
}
