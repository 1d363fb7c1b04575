/*
 * flash_plan.c - adds flash files to a plan: their size, restarts, and faults of their devices.
 *
 * It uses a random stream of its own, so the rest of a seed's plan stays the same.
 */
#include "fault_plan.h"
#include "sim_device.h"

#define FILLER_KEYS 1000u /* in a run, after the memory is full */
#define MIB         (UINT64_C(1) << 20)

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
    unsigned filling = FILLER_KEYS / ((unsigned)(plan_busy_time(p) / USEC_PER_SEC) + 1);
    struct rng r;

    rng_init(&r, seed ^ UINT64_C(0x666c617368));
    unsigned style = pick(&r, 4);
    bool restarts = pick(&r, 2) || p->nodes == 1, has_bad_devices = pick(&r, 5) < 2;

    if (p->nodes == 1) {
        p->level = WRITE_LEVEL_ONE;
        p->mixes_levels = p->disks = false;
    }
    if (takes_faults && restarts) {
        restarts_add(p, &r);
    }
    if (has_bad_devices && !p->checks_links && p->slow != PLAN_SLOW_ONE) {
        device_faults_add(p, &r);
        p->has_bad_devices = true;
    }
    p->dies_twice = takes_faults && restarts;
    p->small_memory |= style == 0;
    if (p->small_memory) {
        p->flash_bytes = (1 + pick(&r, 3)) * MIB;
        p->filling = p->filling > 0 ? p->filling : filling;
    } else if (style == 1) {
        p->flash_bytes = 64 * MIB;
        p->filling = filling;
    } else {
        p->flash_bytes = p->large > 0 || plan_has_stops(p) ? 64 * MIB : MIB;
    }
}
