#include "membership/knowledge/membership_life.h"
#include "node/core/node.h"

#include <assert.h>

/* For the profile "lan"; see membership_scale(). */
#define JOIN_WAIT USEC_PER_SEC       /* for the seeds, before it starts its own cluster */
#define TAKEN_FOR (5 * USEC_PER_SEC) /* must exceed RESYNC_EVERY of membership_failover.c */

/* See membership_scale_up(). */
#define PAUSE_MIN (600 * USEC_PER_MSEC) /* less than the silence of swim.h */
#define EXIT_WAIT (300 * USEC_PER_MSEC) /* gossip spreads the end of its stop */
#define IDLE_MAX  (450 * USEC_PER_MSEC) /* more than its probe interval, which wakes it anyway */

#define SLEPT_TIME (30 * USEC_PER_SEC) /* after a pause, it disputes no failover for this long */

static const struct {
    enum member_phase phase;
    enum stop_stage stage;
    enum life_state next[LIFE_EVENTS];
} states[] = {
#define LIFE(state, phase, stage, down, serve, announce, keep, drain)                              \
    [LIFE_##                                                                                       \
        state] = { PHASE_##phase,                                                                  \
                   STOP_##stage,                                                                   \
                   { LIFE_##down, LIFE_##serve, LIFE_##announce, LIFE_##keep, LIFE_##drain } },
#include "membership/knowledge/membership_life.def"
#undef LIFE
};

static void
state_enter(struct membership *c, enum life_state state)
{
    assert(state != LIFE_NONE);
    c->life->state = state;
    c->life->stage = states[state].stage;
    c->self.phase = (uint8_t)states[state].phase;
}

void
membership_life_begin(struct membership *c, usec_t now)
{
    state_enter(c, LIFE_JOINING);
    c->life->join_until = now + JOIN_WAIT;
}

void
membership_life_on(struct membership *c, enum life_event event)
{
    c->life->stops_early |= c->life->state == LIFE_JOINING && event >= LIFE_ON_ANNOUNCE;
    state_enter(c, states[c->life->state].next[event]);
}

void
membership_life_end(struct membership *c, usec_t now)
{
    assert(c->life->stage != STOP_NONE);
    c->life->has_left = true;
    c->life->exit_at = now + membership_scale_up(c, EXIT_WAIT);
}

void
membership_life_end_alone(struct membership *c, usec_t now)
{
    assert(swim_alive(c->swim) <= 1);
    c->life->has_left = true;
    c->life->exit_at = now;
}

void
membership_life_on_state(struct membership *c)
{
    c->life->has_met = true;
}

void
membership_life_on_conflict(struct membership *c, usec_t now)
{
    c->life->taken_until = now + membership_scale(c, TAKEN_FOR);
}

void
membership_life_set_reach(struct membership *c, enum life_reach reach)
{
    c->life->reach = reach;
}

/* True once after a pause of the process in which other nodes may have taken over its keys. */
static bool
self_was_paused(struct membership *c, usec_t now)
{
    bool can_fail_over = swim_alive(c->swim) > 1 && c->view->replicas > 1;
    usec_t handled = c->life->paused;

    if (!c->heartbeat) {
        return false;
    }
    c->life->paused = heartbeat_beat(c->heartbeat, now);
    atomic_store_explicit(&c->heartbeat->limit,
                          can_fail_over ? membership_scale_up(c, PAUSE_MIN) : 0,
                          memory_order_relaxed);
    if (can_fail_over) {
        membership_wake_by(c, now + membership_scale_up(c, IDLE_MAX));
    }
    c->out.view_stale |= c->life->paused != handled; /* the workers wait for a view */
    return c->life->paused != handled;
}

bool
membership_life_step(struct membership *c, usec_t now)
{
    bool has_slept = self_was_paused(c, now) || membership_is_late(c, now);

    c->life->is_taken = now < c->life->taken_until;
    c->life->slept_until = has_slept ? now + SLEPT_TIME : c->life->slept_until;
    return has_slept;
}

bool
membership_has_left(const struct membership *c)
{
    return c->life->has_left;
}

bool
membership_is_up(const struct membership *c)
{
    /* A witness waits for a cluster without limit, and its start must not. */
    return c->self.phase != PHASE_JOINING || c->settings->cluster.witness;
}

enum member_phase
membership_phase(const struct membership *c)
{
    return (enum member_phase)c->self.phase;
}
