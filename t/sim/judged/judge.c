#include "judge.h"
#include "availability.h"
#include "judge_episodes.h"
#include "service.h"
#include <stdlib.h>

#define UNSENT      SECONDS(1)             /* "in sync" covers only writes that are older */
#define TTL_BLUR    SECONDS(2)             /* expiry times are whole seconds of two clocks */
#define TOUCH_BLUR  SECONDS(2)             /* so is the order of touches on two sides */
#define MET         SECONDS(3)             /* after their starts, the nodes have found each other */
#define RECLAIMED   (1100 * USEC_PER_MSEC) /* after a write, flash has made room for the next */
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

/* True if the door may be on the side that gives way. Of two nodes, either may be the majority. */
static bool
door_is_cut_off(const struct episode *split, unsigned door)
{
    return scenario_hits(split, door) ||
           (scenario_count(split->members) == 2 && split->failure != FAILURE_FREEZE);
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
           (door_is_cut_off(split, write->door) || door_is_cut_off(split, c->door));
}

/* True if a write at one may be only on a machine that has lost its files or never returns. */
static bool
is_on_lost_disk(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct episode *e = episode_of(j, scenario_is_outage, write);

    return e != NULL && (e->gone | e->wiped) != 0 && write->began <= e->lost_at &&
           judge_level(j, c->key) == LEVEL_ONE;
}

/* True if the call ran on nodes that had started early, and for which the later ones wait. They do
 * not wait for a node that they had replaced before their own stop, or that has lost its files. In
 * overlapping reboots, the call may have run on a node that had yet to stop. */
static bool
is_awaited(const struct episode *outage, const struct call *c)
{
    return c->began > outage->alone && c->ended < outage->together &&
           outage->failure != FAILURE_REBOOTS && (outage->wiped | outage->gone) == 0 &&
           !outage->shrinks_ring;
}

/* True if the call may have run while a node of that outage was down, or not yet found. */
static bool
ran_apart(const struct judge *j, const struct episode *outage, const struct call *c)
{
    usec_t from = judge_level(j, c->key) == LEVEL_ONE ? outage->began : outage->alone;

    return c->ended > from && c->began - MET < outage->together && !is_awaited(outage, c);
}

/* True if a sole seed without files may have been a cluster of its own, which removes no record. */
static bool
ran_on_empty_seed(const struct judge *j, const struct call *f)
{
    const struct episode *e = episode_of(j, scenario_is_outage, f);

    return e != NULL && e->failure == FAILURE_WIPED && e->wiped == 1 &&
           (j->scenario->seeds == SEEDS_FIRST || j->scenario->seeds == SEEDS_SOLE) &&
           (f->door == 0 || f->door == SCENARIO_GATEWAY) && f->ended > e->alone &&
           f->began < e->together;
}

/* True if a flush ran during the stops of an outage, and only on nodes that are then lost. */
static bool
ran_on_lost_nodes(const struct judge *j, const struct call *f)
{
    const struct episode *e = episode_of(j, scenario_is_outage, f);

    return f->verb >= VERB_PREFIX && e != NULL && f->began >= e->kept_until &&
           f->began < e->stopped_at;
}

/* A short time to live counts as over at once. */
static bool
may_have_expired(const struct call *by, const struct call *c)
{
    return by->ttl > 0 && (by->ttl < 10 || by->began + SECONDS(by->ttl) - TTL_BLUR <= c->ended);
}

/* True if a reply has to show the effect of an earlier call. */
static bool
must_show(const struct judge *j, const struct call *earlier, const struct call *c)
{
    enum level level = judge_level(j, c->key);
    const struct episode *split = episode_of(j, scenario_splits, c), *end;
    const struct episode *early = episode_of(j, scenario_is_outage, c);

    if (earlier->outcome != OUTCOME_OK || !precedes(earlier, c) || may_be_unsent(j, earlier)) {
        return false;
    }
    if (ran_on_empty_seed(j, earlier) &&
        (earlier->verb >= VERB_PREFIX || earlier->verb == VERB_DELETE ||
         may_have_expired(earlier, c))) {
        return false;
    }
    if (level == LEVEL_QUORUM) {
        return !ran_on_lost_nodes(j, earlier);
    }
    if ((split != NULL && split_separates(j, split, earlier, c)) ||
        is_on_lost_disk(j, earlier, c)) {
        return false;
    }
    if (early != NULL && ran_apart(j, early, earlier)) {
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

    return f->outcome == OUTCOME_ERROR && e != NULL &&
           (e->failure == FAILURE_SPLIT || e->failure == FAILURE_REJECT) &&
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
    const struct episode *early = episode_of(j, scenario_is_outage, c);

    return early != NULL && ran_apart(j, early, c) && judge_level(j, c->key) != LEVEL_QUORUM;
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
           before->written == c->written &&
           j->testbed->world.flashed_at + RECLAIMED < before->began &&
           judge_level(j, c->key) == LEVEL_ALL;
}

static bool
is_reboots(enum failure f)
{
    return f == FAILURE_REBOOTS;
}

/* True if the nodes have had room for all keys between the two calls. Overlapping reboots can leave
 * one node with all keys above level one. In a half-full cluster with two replicas, those of five
 * nodes exceed its memory if they include the pages. */
static bool
all_keys_fit(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct episode *e = episode_find(j, is_reboots, write->began, c->began);

    return !j->scenario->is_full && !(e != NULL && e->leaves_one && j->scenario->has_safe_pages &&
                                      e->replicas <= 2 && scenario_count(e->members) >= 5);
}

/* True if the key has a reserve, or needs none. */
static bool
is_reserved(const struct judge *j, const struct call *write, const struct call *c)
{
    return all_keys_fit(j, write, c) ||
           (ledger_is_reserved(write->key) && write->began >= j->reserved_at);
}

/* True if a node has written its flash file over twice since that call. The clients write far too
 * little for that, so the copies of other nodes have filled it with values that are all to stay. */
static bool
flash_overflows(const struct judge *j, const struct call *last)
{
    return ledger_group(last->key) >= GROUP_LIST && last->began < j->testbed->world.churned_at;
}

/* A set, touch, incr or append starts the time again for which an item stays. */
static bool
may_be_evicted(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct call *last = call_before(j, c);

    if (is_reserved(j, write, c)) {
        return false;
    }
    while (last != write && !(last->verb >= VERB_TOUCH && must_show(j, last, c))) {
        last = call_before(j, last);
    }
    return (j->ledger->written - last->written >= NODE_WINDOW || flash_overflows(j, last)) &&
           !is_witnessed(j, c);
}

/* True if the call may still take effect when a later one begins. */
static bool
may_linger(const struct judge *j, const struct call *open, const struct call *later)
{
    const struct episode *e = episode_of(j, is_any, open);

    return later == NULL || e == NULL || later->began <= e->healed;
}

/* True if a node may have taken its keys back before it has those at one. With two replicas, a
 * death refuses quorum keys. They wait neither for a slow resync nor for a demoted node. */
static bool
may_take_over_early(const struct judge *j, const struct call *c)
{
    const struct episode *e = episode_of(j, ends_a_process, c);

    return e != NULL && (e->kind == FAILURE_DEMOTED || j->scenario->resync_kb != 0) &&
           e->replicas == 2 && j->scenario->top_level == LEVEL_QUORUM && c->ended >= e->ended;
}

/* True if a node that answers for the key may have no copy, or cannot read it. */
static bool
may_be_out_of_reach(const struct judge *j, const struct call *write, const struct call *c)
{
    const struct episode *split = episode_of(j, scenario_splits, c);
    enum level level = judge_level(j, c->key);
    /* A reserved key has its copies, however rarely it is read. */
    usec_t until = is_reserved(j, write, c) ? write->ended + UNSENT : c->ended;

    if (may_be_unreadable(j, c) || availability_allows_miss(j, write, c)) {
        return true;
    }
    if (level != LEVEL_QUORUM && split != NULL &&
        (level == LEVEL_ONE || door_is_cut_off(split, c->door))) {
        return true;
    }
    return level == LEVEL_ONE &&
           (episode_find(j, loses_cold_keys, write->began - UNSENT, until) != NULL ||
            may_take_over_early(j, c));
}

/* True for a touch that a failover has retried, and that may have ended the key in its first
 * attempt. */
static bool
may_outlast_its_key(const struct call *c)
{
    return is_touch(c) && c->ttl > 0 && c->ended - c->began > SECONDS(1) / 2 &&
           c->ended - c->began + TTL_BLUR > SECONDS(c->ttl);
}

/* Returns a write that the call has to find; NULL if it may miss. */
static const struct call *
write_to_find(const struct judge *j, const struct call *c)
{
    const struct call *write = NULL;
    bool may_be_gone = may_outlast_its_key(c);

    for (const struct call *w = call_before(j, c); w != NULL; w = call_before(j, w)) {
        bool removes = w->verb == VERB_DELETE || is_store(w);

        /* A set that fails deletes the key. In a full cache, so does a change that finds none. */
        may_be_gone |= removes && ledger_is_open(w) && may_linger(j, w, write);
        if (write == NULL) {
            may_be_gone |=
                w->verb == VERB_DELETE ||
                ((may_have_run(w) || may_outlast_its_key(w)) && may_have_expired(w, c)) ||
                (w->outcome == OUTCOME_MISS && w->verb >= VERB_TOUCH && j->scenario->is_full &&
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

/* -- a call ------------------------------------------------------------------------------------ */

/* True if a repair may have dropped the value in doubt: once both replicas were out, no node can
 * tell whether a third one has had a later write.  A run may lose one write in this way. */
static bool
may_be_dropped(struct judge *j, const struct call *write, const struct call *c)
{
    if (j->dropped == 0 && judge_level(j, c->key) == LEVEL_ONE && j->scenario->replicas == 2 &&
        episode_find(j, hits_two_nodes, write->began, c->ended) != NULL &&
        testbed_has_repaired(j->testbed)) {
        j->dropped = (uint32_t)(write - j->ledger->call);
    }
    return write == &j->ledger->call[j->dropped];
}

/* For a reply that shows a value or a miss. */
static const char *
reply_judge(struct judge *j, const struct call *c)
{
    bool misses = c->verb == VERB_ADD ? c->outcome == OUTCOME_OK
                                      : c->outcome == OUTCOME_MISS && c->verb != VERB_DELETE;
    const struct call *lost = misses ? write_to_find(j, c) : NULL;

    if (lost != NULL && !may_be_dropped(j, lost, c)) {
        return "a key is lost";
    }
    return c->outcome == OUTCOME_OK && c->value != 0 ? value_judge(j, c) : NULL;
}

const char *
judge_call(struct judge *j, const struct call *c)
{
    bool changes_key = c->verb >= VERB_TOUCH && c->verb < VERB_PREFIX;
    const char *wrong = service_judge(j, c, changes_key && may_be_flushed(j, c));

    if (wrong != NULL || c->outcome >= OUTCOME_ERROR || c->verb == VERB_SET ||
        c->verb >= VERB_PREFIX) {
        return wrong;
    }
    j->reads++;
    j->exact += write_to_find(j, c) != NULL;
    return reply_judge(j, c);
}
