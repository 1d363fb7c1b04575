/*
 * partition_plan.c - generates fault plans with network partitions.
 *
 * Shapes: two halves, three parts, an isolated minority or node. Durations: a few seconds, 15 s,
 * longer than remove_dead_after. A partition occurs once, twice in different shapes, from the first
 * start on, or while nodes start.
 */
#include "base/rng.h"
#include "fault_plan.h"
#include <assert.h>

#define BEFORE_MIN (2 * USEC_PER_SEC) /* for clients to fill the nodes */

enum cut_kind {
    CUT_ONCE,
    CUT_MOVES,   /* when it ends, another one begins */
    CUT_ONE_WAY, /* one node does not receive what another one sends */
    CUT_PAIR,    /* two nodes do not reach each other; the others reach both */
    CUT_FIRST,   /* two clusters are started, and become one */
    CUT_LATE,    /* a node restarts, and its network comes up later */
    CUT_POWER,   /* all nodes restart at nearly the same time, and their networks come up later */
    CUTS
};

/* The number of nodes in all, on the first side and on the second; the rest is one more side. */
static const struct shape {
    unsigned nodes, first, second;
} shapes[] = {
    { 10, 5, 0 }, { 6, 3, 0 }, { 5, 2, 0 }, { 5, 2, 2 }, { 5, 1, 0 }, { 4, 2, 0 },
    { 4, 1, 0 },  { 3, 1, 0 }, { 3, 1, 1 }, { 5, 2, 0 }, { 5, 2, 2 },
};

static unsigned
pick(struct rng *r, unsigned limit)
{
    return (unsigned)rng_below(r, limit);
}

static usec_t
between(struct rng *r, double least, double most)
{
    return (usec_t)((least + (most - least) * rng_unit(r)) * 1e6);
}

static void
add(struct plan *p, const struct fault *t)
{
    assert(p->faults < FAULTS_MAX);
    p->fault[p->faults++] = *t;
}

/* A mask of `count` nodes that are not in `not`. */
static uint32_t
draw_side(struct rng *r, unsigned nodes, unsigned count, uint32_t not)
{
    uint32_t side = 0;

    while (count > 0) {
        uint32_t bit = 1u << pick(r, nodes);

        if (((side | not) & bit) == 0) {
            side |= bit;
            count--;
        }
    }
    return side;
}

static void
draw_parts(struct plan *p, struct rng *r, const struct shape *s, usec_t at, usec_t span)
{
    uint32_t first = draw_side(r, p->nodes, s->first, 0);

    add(p, &(struct fault){ .kind = FAULT_PARTITION, .at = at, .span = span, .mask = first });
    if (s->second > 0) {
        add(p, &(struct fault){ .kind = FAULT_PARTITION, .at = at, .span = span,
                                  .mask = draw_side(r, p->nodes, s->second, first) });
    }
}

/* Node a ends, and is started some seconds before its network is up. */
static usec_t
draw_late(struct plan *p, struct rng *r, unsigned a, usec_t at)
{
    static const enum fault_kind ends[] = { FAULT_CRASH, FAULT_POWER, FAULT_LEAVE };
    usec_t down = between(r, 2.1, 4), late = between(r, 1, 10);

    add(p, &(struct fault){ .kind = ends[pick(r, 3)], .at = at, .span = down, .a = a });
    add(p, &(struct fault){ .kind = FAULT_PARTITION, .at = at + down - 10 * USEC_PER_MSEC,
                              .span = late, .mask = 1u << a });
    return at + down + late;
}

static usec_t
draw_length(struct plan *p, struct rng *r)
{
    switch (pick(r, 3)) {
    case 0:
        return between(r, 0.2, 5);
    case 1:
        return 15 * USEC_PER_SEC;
    default:
        p->replace_after = between(r, 2, 5);
        p->auto_forget = p->replace_after + between(r, -1, 5);
        return between(r, 12, 20);
    }
}

/* Returns when all nodes can reach each other again. */
static usec_t
draw_cut(struct plan *p, struct rng *r, const struct shape *s, usec_t at)
{
    enum cut_kind kind = pick(r, 2) ? CUT_ONCE : (enum cut_kind)pick(r, CUTS);
    usec_t span = draw_length(p, r), last = at;
    unsigned a = pick(r, p->nodes), b = (a + 1 + pick(r, p->nodes - 1)) % p->nodes;

    switch (kind) {
    case CUT_MOVES:
        draw_parts(p, r, s, at, span);
        draw_parts(p, r, s, at + span, span);
        return at + 2 * span;
    case CUT_PAIR:
        add(p, &(struct fault){ .kind = FAULT_BLOCK, .at = at, .span = span, .a = b, .b = a });
        /* fallthrough */
    case CUT_ONE_WAY:
        add(p, &(struct fault){ .kind = FAULT_BLOCK, .at = at, .span = span, .a = a, .b = b });
        break;
    case CUT_FIRST:
        p->begins_cut = true;
        draw_parts(p, r, s, 0, at + span);
        break;
    case CUT_LATE:
        return draw_late(p, r, a, at);
    case CUT_POWER:
        for (unsigned i = 0; i < p->nodes && p->nodes <= 5; i++) {
            usec_t end = draw_late(p, r, i, at + between(r, 0, 0.1));

            last = end > last ? end : last;
        }
        p->disks = true;
        return last;
    default:
        draw_parts(p, r, s, at, span);
        break;
    }
    return at + span;
}

void
plan_draw_cuts(struct plan *p, uint64_t seed)
{
    struct rng r;
    const struct shape *s;
    usec_t at, end;

    rng_init(&r, seed ^ UINT64_C(0x63757473));
    s = &shapes[pick(&r, 4) ? 1 + pick(&r, sizeof shapes / sizeof *shapes - 1)
                            : pick(&r, sizeof shapes / sizeof *shapes)];
    p->nodes = s->nodes;
    plan_draw(p, seed);
    p->cuts = true;
    p->faults = p->extra = 0;
    p->outage = p->halt = p->forgets = p->small_memory = false;
    p->keeps_all = pick(&r, 2);
    at = BEFORE_MIN + between(&r, 0, 2);
    end = draw_cut(p, &r, s, at);
    switch (pick(&r, 3)) {
    case 0: /* no requests during the partition */
        p->silence = (struct silence){ at - between(&r, 0.1, 1), end, UINT32_MAX };
        break;
    case 1: /* no requests on one side, or to some nodes */
        p->silence = (struct silence){ at - between(&r, 0, 1), end,
                                       pick(&r, 2) && p->fault[0].mask ? p->fault[0].mask
                                                   : pick(&r, 1u << p->nodes) };
        break;
    default:
        break;
    }
    /* Mostly there are no writes after the heal: they would hide what was lost. */
    p->until = end + (pick(&r, 4) ? 0 : between(&r, 0, 5));
}
