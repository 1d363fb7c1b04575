/*
 * flash_plan.c - adds flash files to a plan: their size, restarts, and faults of their devices.
 *
 * It uses a random stream of its own, so the rest of a seed's plan stays the same.
 */
#include "fault_plan.h"
#include "sim_device.h"

#define FILLER_KEYS   1000u /* in a run, after the memory is full */
#define EXPIRING_KEYS 6000u /* in a run with an update */
#define UPDATED_MAX   4u    /* nodes */
#define MIB           (UINT64_C(1) << 20)

static unsigned
pick(struct rng *r, unsigned limit)
{
    return (unsigned)rng_below(r, limit);
}

/* Returns a new fault that lasts for up to so many seconds, or NULL if the plan is full. */
static struct fault *
fault_add(struct plan *p, struct rng *r, enum fault_kind kind, double seconds)
{
    if (p->faults == FAULTS_MAX) {
        return NULL;
    }
    struct fault *t = &p->fault[p->faults++];

    *t = (struct fault){ .kind = kind, .a = pick(r, p->nodes) };
    t->at = USEC_PER_SEC + (usec_t)rng_below(r, (uint64_t)plan_busy_time(p) * 3 / 4);
    t->span = (usec_t)(seconds * rng_unit(r) * 1e6);
    return t;
}

static void
restarts_add(struct plan *p, struct rng *r)
{
    static const enum fault_kind kinds[] = { FAULT_CRASH, FAULT_CRASH, FAULT_CRASH,
                                             FAULT_LEAVE, FAULT_LEAVE, FAULT_POWER };

    for (unsigned n = 1 + pick(r, p->nodes == 1 ? 6 : 3); n > 0; n--) {
        struct fault *t = fault_add(p, r, kinds[pick(r, 6)], p->nodes == 1 ? 0.5 : 4);

        if (t && t->kind == FAULT_CRASH) {
            t->is_aimed = pick(r, 2);
        }
    }
}

/* A node ends again before the others have confirmed what it has restored. */
static void
relapse_add(struct plan *p, struct rng *r)
{
    struct fault *first = fault_add(p, r, pick(r, 3) ? FAULT_CRASH : FAULT_LEAVE, 2);
    struct fault *second = fault_add(p, r, pick(r, 2) ? FAULT_CRASH : FAULT_LEAVE, 2);

    if (first && second) {
        first->at /= 2;
        first->span += 2 * USEC_PER_SEC; /* a stop gets that long anyway */
        second->a = first->a;
        second->at = first->at + first->span + 2 + (usec_t)rng_below(r, 30 * USEC_PER_MSEC);
    }
}

/* Nodes then hold values for each other, and drop some of them. */
static void
large_reads_add(struct plan *p)
{
    p->large = 200000;
    p->depth = 40;
    p->slow_users = p->hanging_users = true;
}

/* Restarts one node after the other, mostly without a data directory, beside few other faults. */
static void
update_add(struct plan *p, struct rng *r)
{
    usec_t at = 2 * USEC_PER_SEC;

    p->faults = pick(r, 2) ? 0 : p->faults < 3 ? p->faults : 3;
    p->disks = pick(r, 4) == 0;
    p->halt = p->outage = false;
    p->busy_until = 0;
    for (unsigned i = 0; i < p->nodes && i < UPDATED_MAX; i++) {
        usec_t span = 2 * USEC_PER_SEC + (usec_t)rng_below(r, USEC_PER_SEC);

        p->fault[p->faults++] = (struct fault){
            .kind = pick(r, 5) ? FAULT_LEAVE : FAULT_CRASH, .a = i, .at = at, .span = span
        };
        at += span + (usec_t)rng_below(r, 2 * USEC_PER_SEC);
    }
    p->expiring = p->expiring > 0 ? (unsigned)(EXPIRING_KEYS * USEC_PER_SEC / at) : 0;
    p->filling = 0; /* the caller sets it for this time */
    p->until = at;
}

static void
device_faults_add(struct plan *p, struct rng *r)
{
    for (unsigned n = 1 + pick(r, 4); n > 0; n--) {
        struct fault *t = fault_add(p, r, FAULT_DEVICE, pick(r, 2) ? 2 : 10);

        if (t) {
            t->mask = 1u << pick(r, DEVICE_FAULTS);
            t->mask |= pick(r, 3) == 0 ? 1u << pick(r, DEVICE_FAULTS) : 0;
            t->amount = pick(r, 3) == 0 ? 1 : 0.5 * rng_unit(r);
        }
    }
}

/* A clean stop evicts the oldest regions if too few are free. */
static bool
plan_has_stops(const struct plan *p)
{
    bool has_stops = p->halt;

    for (unsigned i = 0; i < p->faults; i++) {
        has_stops |= p->fault[i].kind == FAULT_LEAVE;
    }
    return has_stops;
}

void
plan_add_flash(struct plan *p, uint64_t seed, bool takes_faults)
{
    struct rng r;

    rng_init(&r, seed ^ UINT64_C(0x666c617368));
    unsigned style = pick(&r, 4);
    bool restarts = pick(&r, 2) || p->nodes == 1, has_bad_devices = pick(&r, 5) < 2;

    if (p->nodes == 1) {
        p->level = WRITE_LEVEL_ONE;
        p->mixes_levels = p->disks = false;
    }
    if (takes_faults && p->nodes > 1 && seed % 9 >= 7) {
        update_add(p, &r);
    } else if (takes_faults && restarts) {
        restarts_add(p, &r);
    }
    if (takes_faults && seed % 10 == 9) {
        relapse_add(p, &r);
    } else if (takes_faults && seed % 10 == 4 && p->faults > 0) {
        large_reads_add(p);
    }
    unsigned filling = FILLER_KEYS / ((unsigned)(plan_busy_time(p) / USEC_PER_SEC) + 1);

    if (has_bad_devices && !p->checks_links && p->slow != PLAN_SLOW_ONE) {
        device_faults_add(p, &r);
        p->has_bad_devices = true;
    }
    p->dies_twice = takes_faults && restarts;
    p->small_memory |= style == 0;
    if (p->small_memory) {
        p->flash_bytes = (1 + pick(&r, 3)) * MIB;
        p->limits_wear = seed % 8 == 2;
        p->filling = p->filling > 0 ? p->filling : filling;
    } else if (style == 1) {
        p->flash_bytes = 64 * MIB;
        p->filling = filling;
    } else {
        p->flash_bytes = p->large > 0 || plan_has_stops(p) ? 64 * MIB : MIB;
    }
}
