#include "availability.h"

#define SECONDS(n)   ((n) * USEC_PER_SEC)
#define SERVES       SECONDS(10) /* after a machine has come or gone, or a disk has begun to hang */
#define ALL_WAITS    SECONDS(30) /* after a start, for an absent node that can have a newer value */
#define REPLY_TAKES  SECONDS(3)
#define SERIES_PAUSE SECONDS(5)

bool
availability_applies(enum failure f)
{
    return f >= FAILURE_STOP_ALL && f < FAILURE_ABSENCE;
}

/* Returns the members that do not run with their data, or have been told to stop. */
static unsigned
absent_of(const struct judge *j, const struct episode *e)
{
    return e->members & (~j->machines->running | j->machines->stopped | e->wiped);
}

/* True if every key has most of its replicas, and the members have a majority. */
static bool
majority_runs(const struct judge *j, const struct episode *e)
{
    return scenario_keeps_majority(e, absent_of(j, e)) &&
           !scenario_outlasts(j->scenario, e, absent_of(j, e));
}

/* Returns the last time at which the call has had no right to be served yet. */
static usec_t
time_of(const struct call *c)
{
    usec_t began = c->began + c->lag;

    return c->ended - REPLY_TAKES > began ? c->ended - REPLY_TAKES : began;
}

/* True if the first stop and an earlier scale-down count as one shutdown: it follows closely, or
 * the other nodes have no room for the keys above level one. */
static bool
follows_stops(const struct judge *j, const struct episode *e)
{
    const struct scenario *s = j->scenario;
    bool lacks_room = s->has_safe_pages && 2 * (scenario_count(e->members) - 1) < s->nodes;

    for (const struct episode *before = s->episode; before < e; before++) {
        if (scenario_is_turnover(before->failure) &&
            (lacks_room || (before + 1 == e && e->began < before->ended + SERIES_PAUSE))) {
            return true;
        }
    }
    return false;
}

/* Returns the last event after which the call's key has to be served within SERVES. Once keys at
 * one are served, the start of a further node interrupts only that node's own clients. */
static usec_t
event_before(const struct judge *j, const struct episode *e, const struct call *c)
{
    const struct machines *m = j->machines;
    usec_t began = c->door == SCENARIO_GATEWAY ? 0 : m->began_at[c->door];

    if (c->verb >= VERB_PREFIX || judge_level(j, c->key) != LEVEL_ONE || e->wiped != 0) {
        return m->changed_at;
    }
    return began > m->upset_at ? began : m->upset_at;
}

static bool
outage_allows_error(const struct judge *j, const struct episode *e, const struct call *c)
{
    const struct machines *m = j->machines;
    enum level level = judge_level(j, c->key);

    if (c->ended < e->second) { /* so far it is the stop of one node, which may be one of two */
        return c->door == e->victim ||
               (level == LEVEL_QUORUM && e->replicas == 2 && follows_stops(j, e)) ||
               (scenario_count(e->members) == 2 && j->scenario->top_level == LEVEL_QUORUM &&
                (level == LEVEL_QUORUM || c->verb >= VERB_PREFIX));
    }
    /* A gateway takes a node without files for a stranger, unless that is one of its seeds. */
    unsigned found = c->door == SCENARIO_GATEWAY && e->failure == FAILURE_WIPED
                         ? m->running & (~e->wiped | scenario_first_seeds(j->scenario))
                         : m->running;

    if (found == 0 || time_of(c) < event_before(j, e, c) + SERVES) {
        return true;
    }
    if (c->verb >= VERB_PREFIX) {
        return absent_of(j, e) != 0; /* an absent node could bring the keys back */
    }
    if (level == LEVEL_ALL) {
        return absent_of(j, e) != 0 && time_of(c) < m->started_at + ALL_WAITS;
    }
    return level == LEVEL_QUORUM && !majority_runs(j, e);
}

/* A node that stops in order causes no error at other doors. Only quorum keys may wait for it. */
static bool
turnover_allows_error(const struct judge *j, const struct episode *e, const struct call *c)
{
    return (scenario_hits(e, c->door) && (j->machines->stopped >> c->door & 1) != 0) ||
           (c->verb < VERB_PREFIX && judge_level(j, c->key) == LEVEL_QUORUM &&
            time_of(c) < j->machines->changed_at + SERVES);
}

bool
availability_allows_error(const struct judge *j, const struct episode *e, const struct call *c)
{
    if (scenario_is_outage(e->failure)) {
        return outage_allows_error(j, e, c);
    }
    if (e->failure == FAILURE_DISK_STALLS) {
        return time_of(c) < e->began + SERVES;
    }
    if (scenario_is_pause(e->failure)) {
        /* It waits as in TCP, which doubles the pause between two retransmissions. */
        return c->outcome < OUTCOME_ERROR && time_of(c) < e->began + 2 * e->span;
    }
    return turnover_allows_error(j, e, c);
}

/* True if the value may be only on a node that is absent, or has only just returned. A later write
 * has gone to the nodes that run. */
static bool
value_is_away(const struct judge *j, const struct episode *e, const struct call *write,
              const struct call *c)
{
    usec_t settled = j->machines->changed_at + SERVES;
    bool is_bulk = judge_level(j, c->key) == LEVEL_ONE || j->scenario->has_safe_pages;
    usec_t compared = is_bulk ? scenario_copy_time(j->scenario) : 0;

    return judge_level(j, c->key) != LEVEL_QUORUM && c->ended >= e->second &&
           c->began <= e->healed && write->began < settled &&
           (absent_of(j, e) != 0 || c->began < settled + compared);
}

bool
availability_allows_miss(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct scenario *s = j->scenario;

    for (const struct episode *e = s->episode; e < s->episode + s->count; e++) {
        bool is_lost = judge_level(j, c->key) < e->loses_below && write->began <= e->lost_at;

        if (scenario_is_outage(e->failure) && c->ended >= e->began &&
            (is_lost || value_is_away(j, e, write, c))) {
            return true;
        }
        /* Nodes that stop together may hand over only the keys above level one. So do those of a
         * full cluster that stop in turn, and keep their places. */
        bool keeps_places = e->failure == FAILURE_SHRINK && s->is_full && s->files >= FILES_DUMP;
        unsigned together = keeps_places ? scenario_count(e->gone) : e->at_once;

        if (scenario_is_turnover(e->failure) && together >= e->replicas &&
            judge_level(j, c->key) == LEVEL_ONE && c->ended >= e->began &&
            write->began <= e->ended) {
            return true;
        }
    }
    return false;
}
