/*
 * judge_episodes.h - finds the episodes that a call may have met. Private to the judge.
 */
#pragma once
#include "judge.h"

#define SECONDS(n) ((n) * USEC_PER_SEC)
#define NOTICED    SECONDS(5)  /* from then on a minority knows that it is one */
#define DEMOTED    SECONDS(15) /* ... and a node with a slow device has handed over */
#define STALL      (150 * USEC_PER_MSEC)

static inline bool
is_any(enum failure f)
{
    return f < FAILURES;
}

/* True if a node loses its memory, or does not hand all its rarely read keys over. */
static inline bool
loses_cold_keys(enum failure f)
{
    return !scenario_splits(f) && !scenario_is_pause(f) && f != FAILURE_LOST_REPLIES &&
           f != FAILURE_DISK_STALLS;
}

static inline bool
ends_a_process(enum failure f)
{
    return f == FAILURE_CRASH || f == FAILURE_POWER || f == FAILURE_DEVICE_PAUSES ||
           f == FAILURE_MOST_DIE;
}

static inline bool
hits_two_nodes(enum failure f)
{
    return f == FAILURE_DEVICE_PAUSES;
}

/* True if the other nodes store records from the first moment on, and so evict. */
static inline bool
hands_keys_over(enum failure f)
{
    return f == FAILURE_RESTART || f == FAILURE_DEVICE_DRAIN || f == FAILURE_DEVICE_PAUSES ||
           f == FAILURE_DRAIN || f == FAILURE_JOIN;
}

/* True if a write at level one may be missing on the node that answers later. */
static inline bool
undoes_level_one(enum failure f)
{
    return ends_a_process(f) || (scenario_is_outage(f) && f != FAILURE_STOP_ALL);
}

/* Returns such an episode that was not healed at some time between the two, or NULL. */
static inline const struct episode *
episode_find(const struct judge *j, failure_test *is, usec_t from, usec_t until)
{
    for (unsigned i = j->scenario->count; i-- > 0;) {
        const struct episode *e = &j->scenario->episode[i];

        if (is(e->failure) && e->began <= until && e->healed >= from) {
            return e;
        }
    }
    return NULL;
}

static inline const struct episode *
episode_of(const struct judge *j, failure_test *is, const struct call *c)
{
    return episode_find(j, is, c->began, c->ended);
}

/* Counters are too small for flash. */
static inline bool
needs_flash(const struct call *c)
{
    return (c->verb == VERB_GET || c->verb == VERB_GAT) && ledger_group(c->key) != GROUP_COUNTER;
}

/* True if the primary may be unable to read the value in time. */
static inline bool
may_be_unreadable(const struct judge *j, const struct call *c)
{
    const struct episode *device = episode_of(j, scenario_is_of_device, c);

    return needs_flash(c) && device != NULL &&
           (c->began < device->began + DEMOTED || device->failure == FAILURE_DEVICE_PAUSES);
}
