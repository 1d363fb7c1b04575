#include "cluster/start_plan.h"

#include <assert.h>

/* In units of start_question.second. */
#define GATHER_WAIT 3  /* for the nodes of the last run */
#define MERGE_WAIT  1  /* for their rings */
#define NEWS_WAIT   2  /* gossip may lag behind the ring */
#define TURN_WAIT   1  /* after that, for a node that is to serve first */
#define CIRCLE_WAIT 10 /* then the nodes that still hide are waiting for each other */

static_assert(GATHER_WAIT + MERGE_WAIT + NEWS_WAIT + TURN_WAIT <= START_SECONDS,
              "status names that time");

static bool
is_offering(const struct start_member *m)
{
    return m->presence == START_STARTING || (m->presence == START_SYNCING && m->hides);
}

static void
awaited_add(struct start_awaited *a, const struct start_member *m)
{
    a->gone += m->presence == START_GONE;
    a->absent += m->presence == START_ABSENT;
    a->returning += m->presence == START_STARTING || m->presence == START_SYNCING;
    a->offering += is_offering(m);
    a->hiding += m->presence == START_SERVING && m->hides;
    a->behind += m->presence == START_SERVING && m->is_behind;
    a->comparing += m->presence == START_SERVING && m->compares;
}

void
start_plan_add(struct start_question *q, const struct start_member *m)
{
    struct start_tally *t = &q->tally;
    /* Before this node serves, the rings of the others tell whether they have served. */
    bool is_unheard = m->presence == START_ABSENT ? q->has_crashed || !m->is_replaced
                                                  : q->serves && is_offering(m);

    assert(m->is_live || m->presence <= START_ABSENT);
    t->lacks_live |= m->presence == START_ABSENT;
    t->has_run_on |= m->was_placed && m->has_run_on && m->is_live;
    t->placed += m->was_placed;
    t->unheard += m->was_placed && is_unheard;
    t->lost += q->has_crashed && m->has_served[START_LAST] && m->presence == START_GONE;
    for (unsigned tier = 0; tier < START_TIERS; tier++) {
        if (m->has_served[tier] && !(m->has_run_on && m->is_live)) {
            awaited_add(&t->of[tier], m);
        }
    }
}

/* True while a time is below its limit. Shortens the validity of the answer accordingly. */
static bool
is_within(struct start_answer *a, usec_t time, usec_t limit)
{
    if (time < limit && limit - time < a->valid_for) {
        a->valid_for = limit - time;
    }
    return time < limit;
}

/* -- the worth of the records ------------------------------------------------------------------ */

/* Nodes have served after these records were written. */
static void
behind_judge(const struct start_question *q, const struct start_awaited *later,
             struct start_answer *a, enum start_worth worth[START_LEVELS])
{
    bool is_circle = later->hiding > 0 && !q->tally.lacks_live && later->comparing == 0 &&
                     !is_within(a, q->unchanged, CIRCLE_WAIT * q->second);
    bool awaits = later->absent + later->offering > 0 || (later->hiding > 0 && !is_circle);

    worth[WRITE_LEVEL_ALL] = awaits            ? START_HIDDEN
                             : later->gone > 0 ? START_IF_CONFIRMED
                                               : START_TO_VERIFY;
    /* Only most of its replicas together can take a write at quorum with them. */
    if (2 * (later->gone + later->absent) > q->replicas) {
        worth[WRITE_LEVEL_QUORUM] = later->absent > 0 ? START_HIDDEN : START_IF_CONFIRMED;
    }
}

/* This node has served to its end, but the others may have gone on. Returns the worth at level all.
 */
static enum start_worth
peers_judge(const struct start_question *q, struct start_answer *a)
{
    const struct start_tally *t = &q->tally;
    const struct start_awaited *peers = &t->of[START_LAST];
    bool most_are_silent = 2 * (t->unheard + t->lost) > t->placed;

    if (t->has_run_on) {
        return START_TO_VERIFY; /* its notes on removals judge the records */
    }
    if ((most_are_silent && t->unheard > 0) || (peers->behind > 0 && t->lacks_live) ||
        (peers->offering > 0 && q->stage == START_ENTERED) ||
        (peers->absent > 0 && is_within(a, q->waited, START_HIDES))) {
        return START_HIDDEN;
    }
    return most_are_silent ? START_IF_CONFIRMED : START_TO_VERIFY;
}

/* The nodes of a minority lead for as long as it lasts, so they do not outwait each other. */
static bool
leader_is_awaited(const struct start_question *q, bool others_lead, struct start_answer *a)
{
    return others_lead && !q->tally.has_run_on &&
           (!q->is_draft || is_within(a, q->waited, START_HIDES));
}

static bool
level_one_hides(const struct start_question *q, const struct start_awaited *others,
                struct start_answer *a)
{
    bool may_resume = q->stage != START_ENTERED && !q->was_behind;
    unsigned awaited = others->absent + (may_resume ? 0 : others->returning + others->comparing);

    return !q->shows_one && !q->tally.has_run_on &&
           (leader_is_awaited(q, q->others_lead_one, a) ||
            (awaited > 0 && is_within(a, q->waited, START_HIDES)));
}

static void
worth_decide(const struct start_question *q, struct start_answer *a)
{
    for (unsigned tier = 0; tier < START_TIERS; tier++) {
        enum start_worth *worth = a->worth[tier];

        if (level_one_hides(q, &q->tally.of[tier], a)) {
            worth[WRITE_LEVEL_ONE] = START_HIDDEN;
        }
        if (q->is_judged || !q->exceeds_one) {
            continue;
        }
        if (tier == START_EARLIER || q->was_behind) {
            behind_judge(q, &q->tally.of[tier], a, worth);
        } else {
            worth[WRITE_LEVEL_ALL] = peers_judge(q, a);
        }
        if (leader_is_awaited(q, q->others_lead_all, a)) {
            worth[WRITE_LEVEL_ALL] = START_HIDDEN;
        }
    }
    /* A node that has begun to serve without a resync has repaired none. Its notes come with the
     * comparison that follows. */
    if (q->was_hidden && q->serves && q->is_comparing) {
        a->worth[START_LAST][WRITE_LEVEL_ALL] = START_HIDDEN;
    }
}

static bool
has_doubts(const struct start_answer *a)
{
    bool has = false;

    for (unsigned i = 0; i < START_TIERS * START_LEVELS; i++) {
        has |= a->worth[i / START_LEVELS][i % START_LEVELS] != START_TO_VERIFY;
    }
    return has;
}

/* -- the action -------------------------------------------------------------------------------- */

static enum start_action
because(struct start_answer *a, enum start_reason reason, enum start_action action)
{
    a->reason = reason;
    return action;
}

static enum start_action
beside_rival(const struct start_question *q, struct start_answer *a)
{
    const struct start_rival *r = &q->rival;

    a->worth[START_LAST][WRITE_LEVEL_ALL] = r->disputes_files   ? START_FOREIGN
                                            : r->self_was_alone ? START_YIELDING
                                                                : START_TO_VERIFY;
    if (q->has_place && r->disputes_files && q->stops) {
        return START_WAIT;
    }
    if (q->has_place && !q->has_ring && r->is_below_saved && r->is_premature) {
        return START_TELL;
    }
    if (q->has_place && r->disputes_files && !r->runs && is_within(a, q->waited, START_DISPUTES)) {
        return because(a, START_GATHERS, START_WAIT);
    }
    return r->is_remnant ? START_STAY : START_GIVE_WAY;
}

bool
start_plan_keeps_apart(struct start_claim a, struct start_claim b, usec_t now)
{
    bool differ = a.cluster != 0 && b.cluster != 0 && a.cluster != b.cluster;

    return differ && (now < a.until || now < b.until);
}

/* It has a data directory, and still has its saved ring to itself. */
static enum start_action
while_gathering(const struct start_question *q, struct start_answer *a)
{
    bool has_time = is_within(a, q->waited, GATHER_WAIT * q->second);
    bool entry_is_lost = q->has_entry && !q->entry_is_kept;

    if (q->others_serve && (q->others_went_on || q->others_hide || entry_is_lost || !has_time)) {
        return START_RESYNC;
    }
    if (!has_time) {
        return because(a, q->all_are_back ? START_ORDINARY : START_OUTAGE, START_TELL);
    }
    if (q->others_went_on) {
        return because(a, START_NEEDS_RING, START_WAIT);
    }
    if (q->has_entry && !q->others_serve &&
        (entry_is_lost || !q->all_are_back || !q->is_saved_ring)) {
        return START_TELL; /* another node has ended its wait */
    }
    if (q->all_are_back && q->with_same_ring && !q->was_behind) {
        return START_TELL;
    }
    return because(a, START_GATHERS, START_WAIT);
}

/* The nodes that are back merge their rings. */
static enum start_action
after_telling(const struct start_question *q, struct start_answer *a)
{
    bool agree = q->all_are_back && q->with_same_ring && q->entry_is_kept;

    if (q->others_serve && q->others_went_on) {
        return START_RESYNC;
    }
    if (!agree && (is_within(a, q->in_stage, MERGE_WAIT * q->second) ||
                   (!q->others_serve && !q->all_are_running &&
                    is_within(a, q->waited, GATHER_WAIT * q->second)))) {
        return because(a, START_GATHERS, START_WAIT);
    }
    if (!q->entry_is_kept) {
        return START_RESYNC;
    }
    return has_doubts(a) && !q->is_marked ? START_MARK : START_RESUME;
}

/* The other nodes lose their memory files in a crash or reboot, so no node may be left that knows
 * of later writes. Such a file counts only if a running cluster still has the run that saved it. */
static enum start_action
without_place(const struct start_question *q, struct start_answer *a)
{
    if (!q->others_serve && q->member_has_ring) {
        return because(a, START_FOLLOWS, START_WAIT);
    }
    if (!q->others_serve && q->has_entry && q->seeks) {
        return because(a, START_SEEKS, START_WAIT); /* the sender of that entry may be serving */
    }
    if (q->has_memory && q->others_serve && !q->entry_is_kept) {
        return because(a, START_NOT_IN_RING, START_DISCARD);
    }
    if (q->has_memory && !q->others_serve) {
        return q->tally.placed > 0 && is_within(a, q->waited, GATHER_WAIT * q->second)
                   ? because(a, START_GATHERS, START_WAIT)
                   : because(a, START_NONE_RAN_ON, START_DISCARD);
    }
    return q->others_serve || q->has_entry || has_doubts(a) ? START_RESYNC : START_FOUND;
}

static enum start_action
after_entering(const struct start_question *q, struct start_answer *a)
{
    if (q->others_serve) {
        return START_RESYNC;
    }
    bool follows = q->member_precedes ||
                   (q->names_primary && is_within(a, q->unchanged, NEWS_WAIT * q->second));
    /* Each further node that starts may precede this one, or bring a later ring. */
    unsigned patience = NEWS_WAIT + (q->member_precedes ? TURN_WAIT : 0);

    if (follows && is_within(a, q->unserved, patience * q->second)) {
        return because(a, START_FOLLOWS, START_WAIT);
    }
    return has_doubts(a) && !q->is_marked ? START_WAIT : START_FOUND;
}

static usec_t
hiding_time(const struct start_question *q)
{
    struct start_question later = *q;
    struct start_answer then = { .valid_for = INT64_MAX };

    later.waited = START_HIDES;
    later.was_hidden = false;
    worth_decide(&later, &then);
    return has_doubts(&then) ? INT64_MAX : START_HIDES - q->waited;
}

struct start_answer
start_plan_decide(const struct start_question *q)
{
    struct start_answer a = { .valid_for = INT64_MAX };

    assert(!q->serves || q->stage == START_ENTERED);
    assert(q->stage != START_TOLD || q->has_place);
    assert(!q->entry_is_kept || q->has_entry || !q->has_ring || q->stage == START_GATHERING);
    if (q->rival.is_met) {
        a.action = beside_rival(q, &a);
        return a;
    }
    worth_decide(q, &a);
    a.hides_for = hiding_time(q);
    if (q->stage == START_ENTERED) {
        a.action = after_entering(q, &a);
    } else if (!q->has_met && q->seeks) {
        a.action = because(&a, START_SEEKS, START_WAIT);
    } else if (q->is_locked_out) {
        a.action = because(&a, START_LOCKED_OUT, START_WAIT);
    } else if (!q->has_place) {
        a.action = without_place(q, &a);
    } else {
        a.action = q->stage == START_GATHERING ? while_gathering(q, &a) : after_telling(q, &a);
    }
    return a;
}
