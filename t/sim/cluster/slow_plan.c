/*
 * slow_plan.c - adds nodes that stay slow to a plan. slow_check.c has the checks for them.
 *
 * It uses a random stream of its own, so the rest of a seed's plan stays the same.
 */
#include "base/rng.h"
#include "fault_plan.h"

#define BEGIN       (3 * USEC_PER_SEC) /* the links have been measured by then */
#define SPAN        (32 * USEC_PER_SEC)
#define OTHERS_KEPT 6u /* of the plan's own faults */

static unsigned
pick(struct rng *r, unsigned limit)
{
    return (unsigned)rng_below(r, limit);
}

static usec_t
between_ms(struct rng *r, unsigned least, unsigned most)
{
    return (least + pick(r, most - least + 1)) * USEC_PER_MSEC;
}

/* Either a CPU quota, or loop iterations that start late. The longest stalls cause failovers. */
static struct fault
slowness_draw(struct rng *r, unsigned a)
{
    struct fault t = { .kind = FAULT_SLOW, .at = BEGIN, .span = SPAN, .a = a };
    usec_t stopped = pick(r, 4) ? between_ms(r, 80, 350) : between_ms(r, 350, 1500);

    t.amount = (double)stopped;
    if (pick(r, 3) != 0) {
        t.period = stopped + stopped * (15 + pick(r, 35)) / 100;
    } else {
        t.amount = (double)between_ms(r, 80, 160);
    }
    return t;
}

/* Keeps some faults, and moves them to where a node is about to be demoted, or is. */
static void
others_delay(struct plan *p, struct rng *r)
{
    usec_t by = between_ms(r, 10000, 18000);

    p->faults = p->faults < OTHERS_KEPT ? p->faults : OTHERS_KEPT;
    for (unsigned i = 0; i < p->faults; i++) {
        p->fault[i].at += p->fault[i].at > 0 ? by : 0;
    }
    p->silence.from += by;
    p->silence.until += by;
}

static void
others_drop(struct plan *p)
{
    p->faults = p->extra = 0;
    p->outage = p->halt = p->begins_cut = p->slow_users = p->flushes = false;
    p->silence.hosts = 0;
}

/* A stop, a drain or a crash of any node, after the demotion. */
static struct fault
exit_draw(struct rng *r, unsigned a)
{
    struct fault t = { .kind = pick(r, 4) ? FAULT_LEAVE : FAULT_CRASH, .a = a };

    t.at = between_ms(r, 13000, 22000);
    t.span = between_ms(r, 5000, 9000);
    t.mask = pick(r, 2); /* for good */
    return t;
}

void
plan_add_slow(struct plan *p, uint64_t seed)
{
    static const enum plan_slow kinds[] = { PLAN_SLOW_ONE,   PLAN_SLOW_ONE,   PLAN_SLOW_ONE,
                                            PLAN_SLOW_EXIT,  PLAN_SLOW_EXIT,  PLAN_SLOW_MIXED,
                                            PLAN_SLOW_MIXED, PLAN_SLOW_MIXED, PLAN_SLOW_SOME,
                                            PLAN_SLOW_ALL,   PLAN_SLOW_FAR };
    usec_t busy = plan_busy_time(p);
    struct rng r;
    unsigned a, more;
    struct fault slow;

    rng_init(&r, seed ^ UINT64_C(0x736c6f77));
    p->slow = kinds[pick(&r, sizeof kinds / sizeof *kinds)];
    p->replicas = p->replicas == 1 && p->nodes > 1 && pick(&r, 4) ? 2 : p->replicas;
    a = pick(&r, p->nodes);
    slow = slowness_draw(&r, a);
    if (p->slow == PLAN_SLOW_MIXED) {
        others_delay(p, &r);
    } else {
        others_drop(p);
    }
    p->until = BEGIN + SPAN;
    p->busy_until = 0;
    p->expiring = (unsigned)(p->expiring * busy / p->until);
    p->filling = (unsigned)(p->filling * busy / p->until);
    if (p->slow == PLAN_SLOW_FAR) {
        p->far_host = a;
        p->far_delay = between_ms(&r, 15, 45); /* sim_conn.c allows a handshake 200 ms */
        return;
    }
    p->fault[p->faults++] = slow;
    if (p->slow == PLAN_SLOW_EXIT) {
        p->fault[p->faults++] = exit_draw(&r, pick(&r, 2) ? a : pick(&r, p->nodes));
    }
    more = p->slow == PLAN_SLOW_ALL    ? p->nodes - 1
           : p->slow == PLAN_SLOW_SOME ? 1 + pick(&r, 2)
                                       : 0;
    slow.period = p->slow == PLAN_SLOW_ALL ? 0 : slow.period;
    slow.amount = slow.period == 0 ? 60000 : slow.amount;
    for (unsigned i = 0; more > 0 && i <= more && i < p->nodes; i++) {
        slow.a = (a + i) % p->nodes;
        p->fault[i] = slow;
        p->faults = i + 1;
    }
}
