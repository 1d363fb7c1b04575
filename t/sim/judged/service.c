#include "service.h"
#include "availability.h"
#include "judge_episodes.h"

#define PROBED   SECONDS(3)  /* from then on a node knows that its device fails */
#define RETURNED SECONDS(10) /* after its failure has ended, a node serves */
#define FAILOVER SECONDS(1)
#define SERVED   SECONDS(3) /* for any reply, also after the loss of a zone */

/* True if some keys have two replicas, and lack one of them during the episode. */
static bool
takes_one_of_two(const struct episode *e)
{
    return e->replicas == 2 && !availability_applies(e->failure) && e->failure != FAILURE_JOIN &&
           e->failure != FAILURE_LONE_JOIN &&
           (e->failure != FAILURE_DRAIN || scenario_count(e->members) == 2);
}

static bool
may_fail(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, is_any, c);
    bool is_quorum = c->verb < VERB_PREFIX && judge_level(j, c->key) == LEVEL_QUORUM;

    if (e == NULL) {
        return false;
    }
    if (availability_applies(e->failure)) {
        return availability_allows_error(j, e, c);
    }
    if (c->began - RETURNED >= e->ended) {
        return false;
    }
    if (c->verb >= VERB_PREFIX && scenario_count(e->members) == 2 && c->began < e->ended &&
        j->scenario->top_level == LEVEL_QUORUM) {
        return true; /* one of two nodes is no majority */
    }
    if (e->kind >= FAILURE_DEMOTED && c->began < e->began + SERVED) {
        return true;
    }
    /* These clusters have peer_error=error. */
    if (may_be_unreadable(j, c) || (scenario_is_of_device(e->failure) && c->verb == VERB_BUMP &&
                                    ledger_group(c->key) != GROUP_COUNTER)) {
        return true;
    }
    if (is_quorum && hits_two_nodes(e->failure)) {
        return true; /* two of its replicas may be out */
    }
    /* The next primary may be unable to tell whether a change was executed. */
    if (c->verb >= VERB_TOUCH && c->verb < VERB_PREFIX && c->began < e->began + FAILOVER &&
        (ends_a_process(e->failure) || e->failure == FAILURE_FREEZE)) {
        return true;
    }
    if (e->failure == FAILURE_SPLIT || e->failure == FAILURE_REJECT) {
        if (c->began - SERVED >= e->ended) {
            return false;
        }
        if (c->began < e->began + (e->kind >= FAILURE_ZONE ? SERVED : NOTICED) ||
            c->ended > e->ended || c->verb >= VERB_PREFIX) {
            return true;
        }
    }
    if (e->failure == FAILURE_DEVICE_PAUSES && c->door == e->other && c->verb >= VERB_PREFIX) {
        return true; /* it has crashed, and may start alone */
    }
    if (e->failure == FAILURE_JOIN || e->failure == FAILURE_LONE_JOIN) {
        return e->failure == FAILURE_LONE_JOIN && scenario_hits(e, c->door) && c->began < e->ended;
    }
    return scenario_hits(e, c->door) || e->failure == FAILURE_LOST_REPLIES ||
           (is_quorum && takes_one_of_two(e));
}

static const char *
delay_judge(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, is_any, c);

    if (e == NULL || e->failure != FAILURE_DEVICE_SLOW || c->is_audit || c->verb >= VERB_SET ||
        c->ended - c->began - c->lag < STALL) {
        return NULL;
    }
    if (c->verb <= VERB_GET && ledger_has_refill(c->key)) {
        return NULL; /* it may have waited for the client that has missed first */
    }
    /* Like any write, it waits for replicas that may lack memory. */
    if (c->verb == VERB_TOUCH && judge_level(j, c->key) != LEVEL_ONE &&
        c->began < e->began + DEMOTED) {
        return NULL;
    }
    if (!needs_flash(c)) {
        return "a command that needs no value has waited for the device";
    }
    return c->began > e->began + DEMOTED && c->ended < e->ended
               ? "a node with a slow device is still a primary"
               : NULL;
}

static const char *
status_judge(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, scenario_is_of_device, c);

    return c->outcome == OUTCOME_OK && e != NULL && e->failure == FAILURE_DEVICE_FAILS &&
                   c->began > e->began + PROBED && c->ended < e->ended
               ? "a node says \"in sync\" while copies cannot be read"
               : NULL;
}

static bool
door_has_failed(const struct judge *j, const struct call *c)
{
    for (unsigned i = 0; i < j->scenario->count; i++) {
        const struct episode *e = &j->scenario->episode[i];

        if (e->began > c->ended || e->healed < c->began) {
            continue;
        }
        bool is_interrupted = ends_a_process(e->failure)
                                  ? c->began < e->began + FAILOVER
                                  : scenario_splits(e->failure) && c->began <= e->began;

        if (j->scenario->has_long_values && is_interrupted && c->ended >= e->began) {
            return true; /* a value on its connection may have been under way in pieces */
        }
        if (availability_applies(e->failure)      ? availability_allows_error(j, e, c)
            : e->failure == FAILURE_DEVICE_PAUSES ? c->door == e->other
                                                  : scenario_hits(e, c->door)) {
            return true;
        }
    }
    return false;
}

static const char *
answer_judge(const struct judge *j, const struct call *c, bool meets_flush)
{
    bool is_late = c->verb < VERB_PREFIX && !c->is_audit && c->ended - c->began - c->lag > SERVED;

    if (c->outcome == OUTCOME_LOST) {
        return door_has_failed(j, c) ? NULL : "a command has got no reply";
    }
    if ((c->outcome != OUTCOME_ERROR && !is_late) || meets_flush || may_fail(j, c)) {
        return NULL;
    }
    return c->outcome == OUTCOME_ERROR ? "a command has failed"
                                       : "a command has waited for more than 3 s";
}

const char *
service_judge(const struct judge *j, const struct call *c, bool meets_flush)
{
    const char *wrong;

    if (c->verb == VERB_STATUS) {
        return status_judge(j, c);
    }
    wrong = answer_judge(j, c, meets_flush);
    if (wrong != NULL) {
        return wrong;
    }
    return c->outcome < OUTCOME_ERROR ? delay_judge(j, c) : NULL;
}
