/*
 * load_plan.c - adds to a plan what users store, and episodes in which nodes are away.
 *
 * It uses a random stream of its own, so the rest of a seed's plan stays the same.
 */
#include "base/rng.h"
#include "fault_plan.h"
#include <assert.h>

#define QUIET_KEYS    64u
#define EXPIRING_KEYS 12000u /* in a run: three for each of STORE_PARTS */
#define FILLER_KEYS   1500u  /* in a run, after the memory is full */
#define RETURNS       3u     /* in a run of plan_add_returns() */
#define OUTLAST_SEC   63.    /* longer than a tombstone lives */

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

/* Adds a fault of node a, and makes the run last until its end. Returns that time. */
static usec_t
add(struct plan *p, enum fault_kind kind, unsigned a, usec_t at, usec_t span)
{
    assert(p->faults < FAULTS_MAX);
    p->fault[p->faults++] = (struct fault){
        .kind = kind, .at = at, .span = span, .a = a, .mask = kind == FAULT_PARTITION ? 1u << a : 0
    };
    p->until = at + span >= p->until ? at + span + USEC_PER_MSEC : p->until;
    return at + span;
}

/* Lets the clients end at that time, or when they would without an episode. */
static void
busy_end(struct plan *p, usec_t at)
{
    p->busy_until = at > p->until ? at : p->until;
}

/* -- episodes: each begins at `at`, and has at most FAULTS_MAX - FAULTS_DRAWN faults ----------- */

/* One node after the other is cut off. */
static void
episode_short_cuts(struct plan *p, struct rng *r, unsigned a, usec_t at)
{
    for (unsigned n = 2 + pick(r, 3); n > 0; n--) {
        at = add(p, FAULT_PARTITION, (a + n) % p->nodes, at, between(r, 2, 4)) + between(r, 0, 3);
    }
}

/* Two nodes end, and return with their disks. */
static void
episode_two_crashes(struct plan *p, struct rng *r, unsigned a, usec_t at)
{
    usec_t second = at + between(r, 0, 3);

    p->disks = true;
    (void)add(p, FAULT_CRASH, a, at, second - at + between(r, 0.5, 2));
    (void)add(p, FAULT_POWER, (a + 1) % p->nodes, second, between(r, 3, 8));
}

/* A node stops while its link to one other node is down. */
static void
episode_stop_behind_link(struct plan *p, struct rng *r, unsigned a, usec_t at)
{
    unsigned b = (a + 1 + pick(r, p->nodes - 1)) % p->nodes;
    usec_t before = between(r, 0.2, 4), span;

    p->drain_timeout = between(r, 1, 3);
    span = before + plan_stop_max(p) + USEC_PER_SEC;
    (void)add(p, FAULT_BLOCK, a, at, span);
    p->fault[p->faults - 1].b = b;
    (void)add(p, FAULT_BLOCK, b, at, span);
    p->fault[p->faults - 1].b = a;
    (void)add(p, FAULT_LEAVE, a, at + before, between(r, 2, 10));
    p->fault[p->faults - 1].mask = pick(r, 4) == 0; /* for good */
}

/* A node is away for longer than tombstones live. */
static void
episode_long_absence(struct plan *p, struct rng *r, unsigned a, usec_t at)
{
    static const enum fault_kind kinds[] = { FAULT_CRASH, FAULT_LEAVE, FAULT_PARTITION };

    p->disks = true;
    busy_end(p, at + between(r, 4, 10));
    (void)add(p, kinds[pick(r, 3)], a, at, between(r, OUTLAST_SEC + 5, OUTLAST_SEC + 15));
}

/* All nodes stop, perhaps for longer than tombstones live. One of them may have crashed before. It
 * starts first, or long after the others. */
static void
episode_full_stop(struct plan *p, struct rng *r, unsigned a, usec_t at)
{
    bool crashes = pick(r, 3) != 0, is_first = pick(r, 3) != 0;
    usec_t stop = at + between(r, 2, 6), lag = pick(r, 3) ? between(r, 0, 5) : between(r, 31, 40);
    usec_t start = stop + between(r, 3, 9) + (pick(r, 3) ? between(r, OUTLAST_SEC, 120) : 0);

    p->disks = true;
    busy_end(p, stop);
    for (unsigned i = 0; i < p->nodes; i++) {
        usec_t end = i == a && crashes ? at : stop + between(r, 0, 0.3);

        (void)add(p, i == a && crashes ? FAULT_CRASH : FAULT_LEAVE, i, end,
                  start + ((i == a) == is_first ? 0 : lag) + between(r, 0, 1) - end);
    }
}

static void
episode_draw(struct plan *p, struct rng *r)
{
    unsigned kind = pick(r, 24), a = pick(r, p->nodes);
    usec_t at = USEC_PER_SEC + (usec_t)rng_below(r, (uint64_t)p->until);

    if (kind < 2) {
        episode_short_cuts(p, r, a, at);
    } else if (kind < 4) {
        episode_two_crashes(p, r, a, at);
    } else if (kind < 6) {
        episode_stop_behind_link(p, r, a, at);
    } else if (kind < 7) {
        episode_long_absence(p, r, a, at);
    } else if (kind < 9 && p->nodes <= FAULTS_MAX - FAULTS_DRAWN) {
        episode_full_stop(p, r, a, at);
    }
}

/* -- keys -------------------------------------------------------------------------------------- */

static void
levels_draw(struct plan *p, struct rng *r)
{
    unsigned levels = p->upgrades ? WRITE_LEVEL_QUORUM : WRITE_LEVEL_QUORUM + 1;

    p->mixes_levels = true;
    for (unsigned digit = 0; digit < PLAN_PREFIXES; digit++) {
        p->level_of[digit] = pick(r, 3) ? (enum write_level)pick(r, levels) : p->level;
    }
}

void
plan_add_load(struct plan *p, uint64_t seed)
{
    bool is_strict = plan_is_strict(p), expires, fills;
    struct rng r;
    unsigned seconds;

    rng_init(&r, seed ^ UINT64_C(0x6c6f6164));
    p->quiet_keys = QUIET_KEYS;
    p->keys += QUIET_KEYS;
    expires = pick(&r, 3) != 0;
    fills = pick(&r, 6) == 0 && !p->small_memory;
    if (pick(&r, 2)) {
        levels_draw(p, &r);
    }
    p->drain_timeout = pick(&r, 2) ? between(&r, 2, 6) : 0;
    if (p->nodes >= 3 && (!is_strict || pick(&r, 2))) {
        episode_draw(p, &r);
    }
    seconds = (unsigned)(plan_busy_time(p) / USEC_PER_SEC) + 1;
    p->expiring = expires ? EXPIRING_KEYS / seconds : 0;
    p->filling = fills ? FILLER_KEYS / seconds : 0;
    p->small_memory |= fills;
}

void
plan_add_returns(struct plan *p, uint64_t seed, bool others_follow)
{
    static const enum fault_kind kinds[] = { FAULT_STOP, FAULT_PARTITION, FAULT_LEAVE, FAULT_LEAVE,
                                             FAULT_CRASH };
    struct rng r;
    usec_t at = 4 * USEC_PER_SEC;
    unsigned seconds;
    bool floods;

    rng_init(&r, seed ^ UINT64_C(0x6261636b73));
    /* A flood of removals causes false doubts. They cost keys if absences overlap. */
    floods = pick(&r, 2) && !others_follow;
    p->faults = floods || pick(&r, 2) ? 0 : p->faults < 3 ? p->faults : 3;
    p->replicas = p->replicas > 1 ? p->replicas : 2;
    p->disks = p->small_memory = true;
    p->outage = p->halt = p->forgets = false;
    p->busy_until = 0;
    p->until = p->faults == 0 ? at : p->until;
    /* With quorum keys, a dead node may be replaced at once. */
    p->level = p->level == WRITE_LEVEL_ALL ? WRITE_LEVEL_ALL : WRITE_LEVEL_ONE;
    for (unsigned digit = 0; digit < PLAN_PREFIXES; digit++) {
        p->level_of[digit] = p->level_of[digit] == WRITE_LEVEL_ALL ? WRITE_LEVEL_ALL : p->level;
    }
    for (unsigned n = 0; n < RETURNS; n++) {
        at = add(p, kinds[pick(&r, sizeof kinds / sizeof *kinds)], pick(&r, p->nodes), at,
                 between(&r, 2, 6));
        at += floods ? between(&r, 3, 5) : between(&r, -0.5, 3);
    }
    seconds = (unsigned)(plan_busy_time(p) / USEC_PER_SEC) + 1;
    p->expiring = floods ? EXPIRING_KEYS * p->nodes / seconds : 0;
    p->filling = FILLER_KEYS / seconds;
}
