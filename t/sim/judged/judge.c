#include "judge.h"
#include "availability.h"
#include "judge_episodes.h"
#include <stdlib.h>

#define SECONDS(n)  ((n)*USEC_PER_SEC)
#define UNSENT      SECONDS(1)  /* "in sync" covers only writes that are older */
#define TTL_BLUR    SECONDS(2)  /* expiry times are whole seconds of two clocks */
#define TOUCH_BLUR  SECONDS(2)  /* so is the order of touches on two sides */
#define NOTICED     SECONDS(5)  /* from then on a minority knows that it is one */
#define DEMOTED     SECONDS(15) /* ... and a node with a slow device has handed over */
#define PROBED      SECONDS(3)  /* ... and a node knows that its device fails */
#define RETURNED    SECONDS(10) /* after its failure has ended, a node serves */
#define FAILOVER    SECONDS(1)
#define SERVED      SECONDS(3)             /* for any reply, also after the loss of a zone */
#define RECLAIMED   (1100 * USEC_PER_MSEC) /* after a write, flash has made room for the next */
#define STALL       (150 * USEC_PER_MSEC)
#define NODE_WINDOW (SCENARIO_MEMORY / 10 * 4) /* bytes; doc/sizing.md */

/* -- the order of calls ------------------------------------------------------------------------ */

/* True if an earlier change had ended in time for c. A gateway's copy lags only behind others. */
static bool
precedes(const struct call *earlier, const struct call *c)
{
    return earlier->ended <= c->began + (earlier->door == c->door ? c->lag : 0);
}

/* True if the only other replica was demoted, and the primary died before it had sent the write. */
static bool
may_be_unsent(const struct judge *j, const struct call *write)
{
    const struct episode *e = episode_find(j, ends_a_process, write->began, write->ended + STALL);

    return e != NULL && e->kind == FAILURE_DEMOTED && e->replicas == 2 &&
           e->began >= write->began && judge_level(j, write->key) == LEVEL_ALL;
}

/* True if a split can hide a write from a call. At all, that takes a door on the failed side. */
static bool
split_separates(const struct judge *j, const struct episode *split, const struct call *write,
                const struct call *c)
{
    if (judge_level(j, c->key) == LEVEL_ONE) {
        return write->ended > split->began - UNSENT;
    }
    return write->ended > split->began &&
           (scenario_hits(split, write->door) || scenario_hits(split, c->door));
}

/* True if a write at one may be only on a machine that has lost its files or never returns. */
static bool
is_on_lost_disk(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct episode *e = episode_of(j, starts_early, write);

    return e != NULL && (e->gone | e->wiped) != 0 && write->began <= e->lost_at &&
           judge_level(j, c->key) == LEVEL_ONE;
}

/* True if a reply has to show the effect of an earlier call. */
static bool
must_show(const struct judge *j, const struct call *earlier, const struct call *c)
{
    enum level level = judge_level(j, c->key);
    const struct episode *split = episode_of(j, scenario_splits, c), *end;
    const struct episode *early = episode_of(j, starts_early, c);

    if (earlier->outcome != OUTCOME_OK || !precedes(earlier, c) || may_be_unsent(j, earlier)) {
        return false;
    }
    if (level == LEVEL_QUORUM) {
        return true;
    }
    if ((split != NULL && split_separates(j, split, earlier, c)) ||
        is_on_lost_disk(j, earlier, c)) {
        return false;
    }
    if (early != NULL && earlier->ended > (level == LEVEL_ONE ? early->began : early->alone)) {
        return false;
    }
    end = episode_find(j, ends_a_process, earlier->began, earlier->ended + UNSENT);
    return level == LEVEL_ALL || earlier->verb >= VERB_PREFIX || end == NULL ||
           end->began < earlier->began || end->began > c->ended;
}

/* -- the calls of a key ------------------------------------------------------------------------ */

static const struct call *
call_before(const struct judge *j, const struct call *c)
{
    return c->previous != 0 ? &j->ledger->call[c->previous] : NULL;
}

static bool
may_have_run(const struct call *c)
{
    return c->outcome == OUTCOME_OK || ledger_is_open(c);
}

static bool
is_store(const struct call *c)
{
    return c->verb == VERB_SET || c->verb == VERB_ADD;
}

static bool
is_touch(const struct call *c)
{
    return c->verb == VERB_TOUCH || c->verb == VERB_GAT;
}

/* True if a later incr or append need not have seen the write, and so may have replaced it. */
static bool
may_be_overwritten(const struct judge *j, const struct call *write, const struct call *c)
{
    for (const struct call *b = c; b != write; b = call_before(j, b)) {
        if (b->verb == VERB_BUMP && may_have_run(b) && !must_show(j, write, b)) {
            return true;
        }
    }
    return false;
}

static bool
is_binding(const struct judge *j, const struct call *write, const struct call *c)
{
    return must_show(j, write, c) && !may_be_overwritten(j, write, c);
}

/* -- flush_all and delete_prefix --------------------------------------------------------------- */

static bool
flush_was_refused(const struct judge *j, const struct call *f)
{
    const struct episode *e = episode_of(j, scenario_splits, f);

    return f->outcome == OUTCOME_ERROR && e != NULL && e->failure != FAILURE_FREEZE &&
           scenario_hits(e, f->door) && f->began > e->began + NOTICED && f->ended < e->ended;
}

/* Returns the next flush before `after` that covers the key; with NULL, the last one. */
static const struct call *
flush_next(const struct judge *j, const struct call *after, unsigned key)
{
    uint32_t at = after != NULL ? after->previous : j->ledger->last[LEDGER_NO_KEY];

    for (; at != 0; at = j->ledger->call[at].previous) {
        const struct call *f = &j->ledger->call[at];

        if (!flush_was_refused(j, f) &&
            (f->verb == VERB_FLUSH || f->key == key - key % LEDGER_GROUP_KEYS)) {
            return f;
        }
    }
    return NULL;
}

static bool
may_be_flushed(const struct judge *j, const struct call *write)
{
    for (const struct call *f = NULL; (f = flush_next(j, f, write->key)) != NULL;) {
        if (f->ended >= write->began) {
            return true;
        }
    }
    return false;
}

static bool
must_be_flushed(const struct judge *j, const struct call *write, const struct call *c)
{
    for (const struct call *f = NULL; (f = flush_next(j, f, c->key)) != NULL;) {
        bool is_bumped = false;

        for (const struct call *b = c; b != write; b = call_before(j, b)) {
            is_bumped |= b->verb == VERB_BUMP && may_have_run(b) && !must_show(j, f, b) &&
                         (ledger_is_open(b) || b->ended >= f->began);
        }
        if (write->outcome == OUTCOME_OK && write->ended < f->began && must_show(j, f, c) &&
            !is_bumped) {
            return true;
        }
    }
    return false;
}

/* -- a reply with a value ---------------------------------------------------------------------- */

/* True if a node that has started early may have executed the call without the others. */
static bool
is_one_sided(const struct judge *j, const struct call *c)
{
    const struct episode *early = episode_of(j, starts_early, c);

    return early != NULL && c->ended > early->alone && judge_level(j, c->key) != LEVEL_QUORUM;
}

static const char *
bumps_judge(const struct judge *j, const struct call *write, const struct call *c)
{
    bool is_exact = judge_level(j, c->key) == LEVEL_QUORUM ||
                    (episode_find(j, scenario_splits, write->began, c->ended) == NULL &&
                     (judge_level(j, c->key) == LEVEL_ALL ||
                      episode_find(j, undoes_level_one, write->began, c->ended) == NULL));
    int least = 0, most = 0;

    for (const struct call *b = c; b != NULL; b = call_before(j, b)) {
        if (b->verb == VERB_BUMP) {
            least += b > write && b->outcome == OUTCOME_OK && precedes(b, c) &&
                     !is_one_sided(j, b) && !may_be_unsent(j, b);
            most += b > write ? may_have_run(b) : ledger_is_open(b);
        }
    }
    if (c->bumps > most) {
        return "a command was executed twice";
    }
    return is_exact && write->outcome == OUTCOME_OK && c->bumps < least
               ? "an acknowledged incr or append is lost"
               : NULL;
}

static bool
expiry_matches(const struct call *by, const struct call *c)
{
    usec_t last = ledger_is_open(by) ? c->ended : by->ended;

    if (by->ttl == 0 || c->expires == INT64_MAX) {
        return by->ttl == 0 && c->expires == INT64_MAX;
    }
    return c->expires >= by->began + SECONDS(by->ttl) - TTL_BLUR - (c->ended - c->began) &&
           c->expires <= last + SECONDS(by->ttl) + TTL_BLUR + (c->ended - c->began);
}

/* True if the touch may have met an older value, over which a write of the other side wins. */
static bool
may_miss_a_bump(const struct judge *j, const struct call *write, const struct call *touch)
{
    for (const struct call *b = touch; b > write; b = call_before(j, b)) {
        if (b->verb == VERB_BUMP && may_have_run(b) && !must_show(j, b, touch)) {
            return true;
        }
    }
    return false;
}

/* True if a crash may have cost the key, and flash has instead brought it back to expire early. */
static bool
may_expire_early(const struct judge *j, const struct call *touch, const struct call *c)
{
    return judge_level(j, c->key) == LEVEL_ONE &&
           episode_find(j, ends_a_process, touch->began, c->ended) != NULL &&
           c->expires < (touch->ttl == 0 ? INT64_MAX : touch->began + SECONDS(touch->ttl));
}

/* True if a touch that has missed may yet have changed the expiry time that c shows. A gat may miss
 * an unreadable value. A split may cut off the node of a first attempt, and its retry may miss. */
static bool
miss_may_have_touched(const struct judge *j, const struct call *touch, const struct call *c)
{
    const struct episode *split = episode_of(j, scenario_splits, touch);

    return touch->outcome == OUTCOME_MISS &&
           (touch->verb == VERB_GAT ||
            (split != NULL && touch->began <= split->began &&
             split == episode_of(j, scenario_splits, c) && judge_level(j, c->key) != LEVEL_QUORUM));
}

/* True if the expiry time is that of the last touch, or of a call that may count as the last. */
static bool
expiry_is_right(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct call *binding = NULL;

    for (const struct call *t = call_before(j, c); t != NULL; t = call_before(j, t)) {
        bool is_open = ledger_is_open(t) || miss_may_have_touched(j, t, c);
        bool is_last = t >= write && (binding == NULL || (!must_show(j, t, binding) &&
                                                          binding->began - t->ended < TOUCH_BLUR));

        if ((t == write || is_touch(t)) && (is_open || (is_last && t->outcome == OUTCOME_OK)) &&
            expiry_matches(t, c)) {
            return true;
        }
        if (binding == NULL && is_touch(t) && t->value == c->value && is_binding(j, t, c) &&
            !may_miss_a_bump(j, write, t) && !may_expire_early(j, t, c)) {
            binding = t;
        }
    }
    return false;
}

static const char *
value_judge(const struct judge *j, const struct call *c)
{
    const struct call *write = &j->ledger->call[c->value];
    const char *wrong;

    if (write >= c || write->key != c->key || !is_store(write) || !may_have_run(write)) {
        return "no command has stored that value";
    }
    for (const struct call *w = call_before(j, c); w != write; w = call_before(j, w)) {
        if ((is_store(w) || w->verb == VERB_DELETE) && write->outcome == OUTCOME_OK &&
            is_binding(j, w, c)) {
            return "an acknowledged write has replaced that value";
        }
    }
    if (must_be_flushed(j, write, c)) {
        return "that value was flushed";
    }
    if (c->bumps >= 0 && (wrong = bumps_judge(j, write, c)) != NULL) {
        return wrong;
    }
    if (c->expires != 0 && !expiry_is_right(j, write, c)) {
        return "the last touch or set has given the key another expiry time";
    }
    return NULL;
}

/* -- a miss ------------------------------------------------------------------------------------ */

/* True if an audit has found the key, and no node has had a reason to evict since. */
static bool
is_witnessed(const struct judge *j, const struct call *c)
{
    const struct call *before = call_before(j, c);

    if (episode_of(j, hands_keys_over, c) != NULL) {
        return false;
    }
    while (before != NULL && before->is_audit && before->verb != VERB_LOOK) {
        before = call_before(j, before);
    }
    /* Soon afterwards the other nodes exchange records, which evicts. Quorum keys wait longer. */
    return c->is_audit && before != NULL && before->is_audit && before->outcome == OUTCOME_OK &&
           before->written == c->written && *j->flashed_at + RECLAIMED < before->began &&
           judge_level(j, c->key) == LEVEL_ALL;
}

/* True if the key has a reserve, or needs none because the cluster has room for all keys. */
static bool
is_reserved(const struct judge *j, const struct call *write)
{
    return !j->scenario->is_full ||
           (ledger_is_reserved(write->key) && write->began >= j->reserved_at);
}

/* A set, touch, incr or append starts the time again for which an item stays. */
static bool
may_be_evicted(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct call *last = call_before(j, c);

    if (is_reserved(j, write)) {
        return false;
    }
    while (last != write && !(last->verb >= VERB_TOUCH && must_show(j, last, c))) {
        last = call_before(j, last);
    }
    return j->ledger->written - last->written >= NODE_WINDOW && !is_witnessed(j, c);
}

/* Counters are too small for flash. */
static bool
needs_flash(const struct call *c)
{
    return (c->verb == VERB_GET || c->verb == VERB_GAT) && ledger_group(c->key) != GROUP_COUNTER;
}

/* True if the call may still take effect when a later one begins. */
static bool
may_linger(const struct judge *j, const struct call *open, const struct call *later)
{
    const struct episode *e = episode_of(j, is_any, open);

    return later == NULL || e == NULL || later->began <= e->healed;
}

/* True if the primary may be unable to read the value in time. */
static bool
may_be_unreadable(const struct judge *j, const struct call *c)
{
    const struct episode *device = episode_of(j, scenario_is_of_device, c);

    return needs_flash(c) && device != NULL &&
           (c->began < device->began + DEMOTED || device->failure == FAILURE_DEVICE_PAUSES);
}

/* True if a node that answers for the key may have no copy, or cannot read it. */
static bool
may_be_out_of_reach(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct episode *split = episode_of(j, scenario_splits, c);
    enum level level = judge_level(j, c->key);
    /* A reserved key has its copies, however rarely it is read. */
    usec_t until = is_reserved(j, write) ? write->ended + UNSENT : c->ended;

    if (may_be_unreadable(j, c) || availability_allows_miss(j, write, c)) {
        return true;
    }
    if (level != LEVEL_QUORUM && split != NULL && !scenario_is_pause(split->failure) &&
        (level == LEVEL_ONE || scenario_hits(split, c->door))) {
        return true;
    }
    return level == LEVEL_ONE &&
           episode_find(j, loses_cold_keys, write->began - UNSENT, until) != NULL;
}

/* Returns a write whose key the call has to find; NULL if it may miss. */
static const struct call *
write_to_find(const struct judge *j, const struct call *c)
{
    const struct call *write = NULL;
    /* A touch that a failover has retried may have ended the key in its first attempt. */
    bool may_be_gone = (c->verb == VERB_TOUCH || c->verb == VERB_GAT) && c->ttl > 0 &&
                       c->ended - c->began > SECONDS(1) / 2 &&
                       c->ended - c->began + TTL_BLUR > SECONDS(c->ttl);

    for (const struct call *w = call_before(j, c); w != NULL; w = call_before(j, w)) {
        bool removes = w->verb == VERB_DELETE || is_store(w);

        /* A change that finds no key deletes its copies. A set that fails deletes the key. */
        may_be_gone |= removes && ledger_is_open(w) && may_linger(j, w, write);
        if (write == NULL) {
            may_be_gone |= w->verb == VERB_DELETE ||
                           (w->ttl > 0 && w->ttl < 10 && may_have_run(w)) ||
                           (w->outcome == OUTCOME_MISS && w->verb >= VERB_TOUCH &&
                            (w->verb != VERB_GAT || episode_of(j, scenario_splits, w) != NULL));
            write = is_store(w) && is_binding(j, w, c) ? w : NULL;
        }
    }
    if (write == NULL || may_be_gone || may_be_flushed(j, write) || may_be_evicted(j, write, c) ||
        may_be_out_of_reach(j, write, c)) {
        return NULL;
    }
    return write;
}

/* -- errors and delays ------------------------------------------------------------------------- */

static bool
may_fail(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, is_any, c);
    bool is_quorum = c->verb < VERB_PREFIX && judge_level(j, c->key) == LEVEL_QUORUM;

    if (c->verb < VERB_PREFIX && c->verb >= VERB_TOUCH && may_be_flushed(j, c)) {
        return true;
    }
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
            return is_quorum && e->replicas == 2; /* they need the node's resync */
        }
        if (c->began < e->began + (e->kind >= FAILURE_ZONE ? SERVED : NOTICED) ||
            c->ended > e->ended || c->verb >= VERB_PREFIX) {
            return true;
        }
    }
    if (e->failure == FAILURE_JOIN || e->failure == FAILURE_LONE_JOIN) {
        return scenario_hits(e, c->door) && c->began < e->ended;
    }
    return scenario_hits(e, c->door) || e->failure == FAILURE_LOST_REPLIES ||
           (is_quorum && e->replicas == 2 &&
            (e->failure != FAILURE_DRAIN || scenario_count(e->members) == 2));
}

static const char *
delay_judge(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, is_any, c);

    if (e == NULL || e->failure != FAILURE_DEVICE_SLOW || c->is_audit || c->verb >= VERB_SET ||
        c->ended - c->began - c->lag < STALL) {
        return NULL;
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
        if (availability_applies(e->failure)      ? availability_allows_error(j, e, c)
            : e->failure == FAILURE_DEVICE_PAUSES ? c->door == e->other
                                                  : scenario_hits(e, c->door)) {
            return true;
        }
    }
    return false;
}

/* Returns how the cluster has failed to serve the call, or NULL. */
static const char *
service_judge(const struct judge *j, const struct call *c)
{
    if (c->outcome == OUTCOME_LOST) {
        return door_has_failed(j, c) ? NULL : "a command has got no reply";
    }
    if (c->outcome == OUTCOME_ERROR) {
        return may_fail(j, c) ? NULL : "a command has failed";
    }
    bool is_late = c->verb < VERB_PREFIX && !c->is_audit && c->ended - c->began - c->lag > SERVED;

    return is_late && !may_fail(j, c) ? "a command has waited for more than 3 s" : NULL;
}

static enum symptom
symptom_of(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, is_any, c);
    bool is_quorum = c->verb < VERB_PREFIX && judge_level(j, c->key) == LEVEL_QUORUM;

    return is_quorum && e != NULL && !availability_applies(e->failure) && e->replicas == 2 &&
                   c->began > e->ended
               ? SYMPTOM_AWAITS_COPY
               : SYMPTOM_FAILS;
}

/* True if the call has not found a key that had to exist, and that is not listed. */
static bool
key_is_lost(struct judge *j, const struct call *c)
{
    const struct call *write = write_to_find(j, c);
    enum level level = judge_level(j, c->key);
    bool misses = c->verb == VERB_ADD ? c->outcome == OUTCOME_OK
                                      : c->outcome == OUTCOME_MISS && c->verb != VERB_DELETE;

    j->reads++;
    j->exact += write != NULL;
    if (write == NULL || !misses ||
        breach_is_listed(j->scenario, SYMPTOM_MISSES, level, c->began, c->ended)) {
        return false;
    }
    return !breach_is_listed(j->scenario, SYMPTOM_LOSES, level, write->began, c->ended);
}

const char *
judge_call(struct judge *j, const struct call *c)
{
    enum level level = c->verb < VERB_PREFIX ? judge_level(j, c->key) : LEVEL_ONE;
    const char *wrong;

    if (c->verb == VERB_STATUS) {
        return status_judge(j, c);
    }
    wrong = service_judge(j, c);
    if (wrong != NULL &&
        !breach_is_listed(j->scenario, symptom_of(j, c), level, c->began, c->ended)) {
        return wrong;
    }
    if (c->outcome >= OUTCOME_ERROR || c->verb == VERB_SET || c->verb >= VERB_PREFIX) {
        return NULL;
    }
    if (key_is_lost(j, c)) {
        return "a key is lost";
    }
    wrong = c->outcome == OUTCOME_OK && c->value != 0 ? value_judge(j, c) : NULL;
    return wrong != NULL ? wrong : delay_judge(j, c);
}
