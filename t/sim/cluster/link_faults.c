/*
 * link_faults.c - plans long faults of single links or of one node's TCP, and checks the service.
 *
 * If that fault is the only one, requests succeed again while it lasts. A node that another one
 * still reaches stays a member. A node that none reaches is dead, and stays so.
 */
#include "base/rng.h"
#include "cluster/view.h"
#include "run_impl.h"
#include <inttypes.h>

#define REROUTE_MAX  (5 * USEC_PER_SEC)
#define FAILOVER_MAX (8 * USEC_PER_SEC)

enum shape {
    SHAPE_LINK,     /* all packets between two nodes are lost */
    SHAPE_ONE_WAY,  /* likewise, in one direction */
    SHAPE_TCP_LINK, /* only TCP between two nodes is lost */
    SHAPE_ONE_PEER, /* a node has TCP with one other node only */
    SHAPE_TCP_DEAD, /* ... or with none */
    SHAPE_TCP_DEAF, /* no node can connect to it; its own connections work */
    SHAPE_TCP_MUTE, /* the reverse */
    SHAPES
};

static unsigned
pick(struct rng *r, unsigned limit)
{
    return (unsigned)rng_below(r, limit);
}

/* Removes all other reasons why a request may fail. */
static void
plan_clear(struct plan *p, struct rng *r)
{
    p->faults = p->extra = 0;
    p->replicas = p->replicas > 1 ? p->replicas : 2;
    p->outage = p->halt = p->small_memory = p->flushes = false;
    p->slow_users = p->hanging_users = false;
    p->filling = 0;
    p->until = p->busy_until = 0;
    p->replace_after = pick(r, 2) ? 3 * USEC_PER_SEC : 0;
    p->slow = PLAN_SLOW_NONE;
    p->checks_links = true;
}

void
plan_add_link_fault(struct plan *p, uint64_t seed)
{
    struct fault t = { .kind = FAULT_NO_TCP };
    usec_t busy = plan_busy_time(p);
    struct rng r;
    enum shape shape;

    rng_init(&r, seed ^ UINT64_C(0x6c696e6b73));
    if (p->nodes < 3) {
        return;
    }
    if ((pick(&r, 2) && !p->cuts && !p->upgrades) || p->faults + 2 > FAULTS_MAX) {
        plan_clear(p, &r);
    }
    shape = (enum shape)pick(&r, SHAPES);
    t.at = USEC_PER_SEC + (usec_t)rng_below(&r, 3 * USEC_PER_SEC);
    t.span = FAILOVER_MAX + 2 * USEC_PER_SEC + (usec_t)rng_below(&r, 10 * USEC_PER_SEC);
    t.a = pick(&r, p->nodes);
    t.b = (t.a + 1 + pick(&r, p->nodes - 1)) % p->nodes;
    t.kind = shape <= SHAPE_ONE_WAY ? FAULT_BLOCK : FAULT_NO_TCP;
    t.mask = shape == SHAPE_TCP_LINK   ? 1u << t.b
             : shape == SHAPE_ONE_PEER ? ~(1u << t.b)
                                       : UINT32_MAX;
    t.amount = shape == SHAPE_TCP_DEAF   ? NO_TCP_IN
               : shape == SHAPE_TCP_MUTE ? NO_TCP_OUT
                                         : NO_TCP_IN | NO_TCP_OUT;
    p->fault[p->faults++] = t;
    if (shape == SHAPE_LINK) {
        p->fault[p->faults] = t;
        p->fault[p->faults].a = t.b;
        p->fault[p->faults++].b = t.a;
    }
    if (p->until < t.at + t.span + USEC_PER_SEC) {
        p->until = t.at + t.span + USEC_PER_SEC;
    }
    p->expiring = (unsigned)(p->expiring * busy / plan_busy_time(p));
    p->filling = (unsigned)(p->filling * busy / plan_busy_time(p));
}

/* -- the check --------------------------------------------------------------------------------- */

static void
members_check(struct run *r, const struct host *h, const struct fault *t, bool fails_over)
{
    const struct view *v = atomic_load(&h->node->view);
    uint16_t at = view_find(v, host_id(t->a));
    bool is_out = at == VIEW_NO_NODE || view_node_is_out(&v->node[at]);

    if (h->index == t->a ? fails_over && view_is_serving(v) : is_out != fails_over) {
        sim_fail(&r->world, "node %u takes node %u for %s while its links fail", h->index, t->a,
                 fails_over ? "a member" : "dead");
    }
}

void
run_check_links(struct run *r)
{
    const struct fault *t = &r->plan.fault[0];
    bool fails_over = t->kind == FAULT_NO_TCP && t->mask == UINT32_MAX;
    usec_t from = r->talk_at + t->at + (fails_over ? FAILOVER_MAX : REROUTE_MAX);
    int64_t misses = 0;

    if (!r->plan.checks_links || !r->fault[0].active) {
        return;
    }
    for (unsigned i = 0; i < r->host_count; i++) {
        misses += fails_over && i == t->a ? 0 : host_metric(&r->host[i], M_FORWARD_MISSES);
        if (r->world.now > from) {
            members_check(r, &r->host[i], t, fails_over);
        }
    }
    if (r->world.now > from && misses > r->link_misses) {
        sim_fail(&r->world, "gets still fail %.1f s after the links have",
                 (double)(r->world.now - r->talk_at - t->at) / 1e6);
    }
    r->link_misses = misses;
    for (uint32_t i = 1; r->world.now > from && i < r->history.count; i++) {
        const struct operation *o = &r->history.op[i];

        if (o->failed_at > from && !(fails_over && o->host == t->a)) {
            sim_fail(&r->world,
                     "operation %" PRIu32 " at node %u fails %.1f s after the links have", i,
                     o->host, (double)(o->failed_at - r->talk_at - t->at) / 1e6);
        }
    }
}
