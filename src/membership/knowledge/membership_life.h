/*
 * membership_life.h - keeps the state of this node's own life, from its start until it has left.
 *
 * membership_life.def has the states and transitions. The other parts decide when an event is due.
 */
#pragma once
#include "membership/knowledge/membership_ring.h"

/* A stop only moves down this list, and can end in any stage. */
enum stop_stage { STOP_NONE, STOP_ANNOUNCED, STOP_KEEPING, STOP_DRAINING };

enum life_state {
    LIFE_NONE,
#define LIFE(state, ...) LIFE_##state,
#include "membership/knowledge/membership_life.def"
#undef LIFE
};

enum life_event {
    LIFE_ON_STEP_DOWN, /* its entry lets it resync, or it is demoted */
    LIFE_ON_SERVE,     /* its entry lets it serve */
    LIFE_ON_ANNOUNCE,  /* a temporary stop begins, which may be that of the whole cluster */
    LIFE_ON_KEEP,      /* it begins to hand its keys over, and will return */
    LIFE_ON_DRAIN,     /* it begins to give up its place */
    LIFE_EVENTS
};

/* Whether most other nodes can use its data links; see membership_unreachable.h. */
enum life_reach { UNREACHABLE_NO, UNREACHABLE_GIVES_UP, UNREACHABLE_OUT };

struct membership_life {
    enum life_state state;
    enum stop_stage stage; /* of that state; so is c->self.phase */
    bool stops_early;      /* its stop began before it had joined */
    bool has_left;         /* its stop has ended; the last live node needs no stage for that */
    usec_t exit_at;        /* ... and the other nodes have heard of it by then */
    enum life_reach reach;
    bool has_met;       /* another node's full state has arrived */
    usec_t join_until;  /* it waits for its seeds until then */
    usec_t taken_until; /* until then, another live node is assumed to have this id */
    bool is_taken;      /* that held at the last step */
    usec_t paused;      /* the last pause of the process that was handled */
    usec_t slept_until; /* after a pause: being declared dead is justified */
};

/* Starts the search for members. Call it again after a long pause before the first step. */
void membership_life_begin(struct membership *c, usec_t now);
/* Makes a transition. The caller announces the new phase. */
void membership_life_on(struct membership *c, enum life_event event);
/* Ends a stop, in any of its stages. The process gossips on for a moment. */
void membership_life_end(struct membership *c, usec_t now);
/* Ends the last live node at once, in any state: no node can take its keys or hear of its stop. */
void membership_life_end_alone(struct membership *c, usec_t now);
/* Another node's full state has arrived. */
void membership_life_on_state(struct membership *c);
/* A live node that started earlier has this node's id. */
void membership_life_on_conflict(struct membership *c, usec_t now);
void membership_life_set_reach(struct membership *c, enum life_reach reach);
/* Returns true if the process has been paused since the last step. */
bool membership_life_step(struct membership *c, usec_t now);

/* True if this node can be a primary. A stopping node is one until its entry changes. */
static inline bool
membership_may_serve(const struct membership *c)
{
    return c->self.phase == PHASE_UP ||
           (c->self.phase == PHASE_DRAINING && cluster_entry_is_serving(membership_self_entry(c)));
}
