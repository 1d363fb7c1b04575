#include "membership/knowledge/membership_start.h"
#include "membership/knowledge/membership_former.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "node/core/node.h"
#include "settings/write_level.h"

#include <assert.h>
#include <string.h>

#define LIVE_WAIT (60 * USEC_PER_SEC) /* for a member that has a ring, and should serve soon */
#define DEAD_WAIT (3 * USEC_PER_SEC)  /* for one that may only be restarting */

/* -- the state --------------------------------------------------------------------------------- */

void
membership_start_begin(struct membership *c, usec_t now)
{
    c->start->began = now;
    c->start->shows_one = c->start->is_judged = true;
}

static void
hiding_end(struct membership *c)
{
    c->out.tell_ready |= cluster_member_hides(&c->self) && c->self.phase != PHASE_JOINING;
    c->out.view_stale |= !c->start->is_judged;
    c->start->is_judged = true;
    c->self.ring_ops &= ~(CLUSTER_HIDES | CLUSTER_BEHIND);
}

/* True if it ended while this node served other nodes' keys in a minority. */
static bool
last_run_has_led(const struct membership *c)
{
    const struct membership_saved *s = c->saved;

    return s->rings.vote.number != 0 && !s->was_out && s->view != NULL && s->view->replicas > 1;
}

/* True if it ended with a drain that left its keys on fewer nodes than a quorum write needs. */
static bool
last_run_has_cost_copies(const struct membership *c)
{
    const struct membership_saved *s = c->saved;
    const struct ring_entry *own = ring_entries_find(s->rings.used, c->self.id);
    unsigned left = ring_plan_size(s->rings.used);

    return (own == NULL || own->kind != RING_ENTRY_MEMBER) && s->view != NULL && left > 0 &&
           2 * left <= s->view->replicas;
}

void
membership_start_on_files(struct membership *c, bool is_directory)
{
    const struct ring_entries *ring = c->saved->rings.used;
    struct membership_start *s = c->start;
    bool has_place = ring_entries_find(ring, c->self.id) != NULL ||
                     (ring_plan_size(ring) > 0 && write_level_may_exceed_one(c->settings));

    /* Earlier nodes must not count on its writes, but it is no new machine either. */
    if (is_directory && last_run_has_cost_copies(c) && c->self.first_run < c->self.nonce) {
        c->self.first_run = c->self.nonce - 1;
    }
    if (is_directory && has_place) {
        s->files = FILES_PLACE;
        s->claim =
            (struct start_claim){ c->saved->rings.vote.ring.cluster, s->began + START_DISPUTES };
        c->self.ring_digest = ring_entries_digest(ring); /* announced while it joins */
    } else if (!is_directory) {
        s->files = FILES_MEMORY;
    }
    if (c->self.weight > 0 && ring_plan_size(ring) > 0) {
        s->shows_one = s->is_judged = false;
        c->self.ring_ops |= CLUSTER_HIDES | (c->saved->was_out ? CLUSTER_BEHIND : 0);
        c->self.ring_ops |= s->files == FILES_PLACE && last_run_has_led(c) ? CLUSTER_LEADS : 0;
    }
}

void
membership_start_on_action(struct membership *c, enum start_action action, usec_t now)
{
    struct membership_start *s = c->start;

    s->told_at = action == START_TELL && s->told_at == 0 ? now : s->told_at;
    s->has_marked |= action == START_MARK;
    s->has_resumed = action == START_RESUME;
    if (action == START_DISCARD) {
        s->files = FILES_DISCARDED;
        s->shows_one = true;
        hiding_end(c);
    } else if (action == START_RESUME && !s->has_marked && !membership_former_has_behind(c)) {
        s->shows_one = true; /* all are back with the same records */
        hiding_end(c);
    }
}

void
membership_start_needs_no_founder(struct membership *c, usec_t now)
{
    c->start->unserved_since = now;
}

void
membership_start_on_refusal(struct membership *c)
{
    c->start->was_refused = true;
}

void
membership_start_on_majority(struct membership *c)
{
    c->start->had_majority = true;
}

void
membership_start_on_foreign_files(struct membership *c)
{
    c->start->is_foreign = true;
}

void
membership_start_on_claim(struct membership *c, struct start_claim claim)
{
    if (c->start->claim.cluster == 0 && !c->start->is_confirmed) {
        c->start->claim = claim;
    }
}

void
membership_start_on_confirmed(struct membership *c)
{
    c->start->is_confirmed = true;
    c->start->claim = (struct start_claim){ .cluster = 0 };
}

bool
membership_is_locked_out(const struct membership *c)
{
    return c->self.phase == PHASE_JOINING && c->start->was_refused && !c->life->has_met;
}

bool
membership_discards(const struct membership *c)
{
    return c->start->files == FILES_DISCARDED;
}

void
membership_has_discarded(struct membership *c)
{
    assert(membership_discards(c));
    c->start->files = FILES_NONE;
}

/* -- the question ------------------------------------------------------------------------------ */

/* True if the member has a ring, saved or in use, and may soon serve by it. Until this node has
 * that ring, any member that has it counts: starting a cluster would make two. A node that is in
 * the ring resyncs anyway, and the members that resync would wait for it in turn. */
static bool
member_has_ring(const struct membership *c, const struct swim_member *m, usec_t now)
{
    if (m->info->ring_digest == 0 || m->state == MEMBER_LEFT ||
        now - m->since >= (m->state == MEMBER_DEAD ? DEAD_WAIT : LIVE_WAIT)) {
        return false;
    }
    return ring_entries_count(c->ops) == 0 ||
           (m->state < MEMBER_DEAD && m->info->weight > 0 &&
            (m->info->phase == PHASE_JOINING || !membership_self_entry(c)));
}

const struct member_info *
membership_start_find_ring(const struct membership *c, usec_t now)
{
    if (c->start->files == FILES_PLACE) {
        return membership_former_find_running(c);
    }
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && m.info->phase != PHASE_JOINING &&
            member_has_ring(c, &m, now)) {
            return m.info;
        }
    }
    return NULL;
}

/* Nodes in the current ring probably have data, and so do nodes with files. */
static unsigned
precedence_of(const struct membership *c, const struct member_info *m)
{
    const struct ring_entry *op = membership_entry(c, m->id);

    return 2U * (op != NULL && op->state != RING_JOINING) + (m->first_run < m->nonce);
}

static void
others_describe(const struct membership *c, struct start_question *q, usec_t now)
{
    unsigned own = precedence_of(c, &c->self);

    q->others_serve = membership_others_serve(c);
    q->others_hide = membership_others_hide(c);
    q->others_lead_one = membership_others_lead(c, CLUSTER_LEADS_ONE);
    q->others_lead_all = membership_others_lead(c, CLUSTER_LEADS_ALL);
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        unsigned theirs = precedence_of(c, m.info);

        q->member_has_ring |= member_has_ring(c, &m, now);
        q->member_precedes |= m.state < MEMBER_DEAD && m.info->weight > 0 &&
                              m.info->phase != PHASE_JOINING &&
                              (theirs != own ? theirs > own : m.info->id < c->self.id);
    }
    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        q->names_primary |= op->node != c->self.id && membership_entry_is_held(op);
    }
}

/* A memory file needs only its run in the ring; a data directory resumes by the entry. */
static bool
entry_is_kept(const struct membership *c)
{
    const struct ring_entry *is = membership_self_entry(c);
    const struct ring_entry *was = ring_entries_find(c->saved->rings.used, c->self.id);

    if (!is || !was || was->kind != RING_ENTRY_MEMBER || was->run != is->run) {
        return false;
    }
    return c->start->files != FILES_PLACE ||
           (membership_entry_is_held(was) && cluster_entry_is_serving(is));
}

struct start_question
membership_start_question(const struct membership *c, usec_t now)
{
    const struct membership_start *s = c->start;
    bool is_alone = !settings_has_join(c->settings);

    return (struct start_question){
        .has_place = s->files == FILES_PLACE,
        .has_memory = s->files == FILES_MEMORY,
        .was_behind = c->saved->was_out,
        .has_crashed = s->files == FILES_PLACE && !c->saved->run.is_clean,
        .exceeds_one = write_level_may_exceed_one(c->settings),
        .replicas = c->saved->view ? c->saved->view->replicas : 1,
        .stage = c->self.phase != PHASE_JOINING ? START_ENTERED
                 : s->told_at != 0              ? START_TOLD
                                                : START_GATHERING,
        .second = membership_scale_up(c, USEC_PER_SEC),
        .waited = now - s->began,
        .unserved = now - s->unserved_since,
        .in_stage = now - s->told_at,
        .unchanged = now - c->ring->changed_at,
        .seeks = !is_alone && now < c->life->join_until,
        .has_met = is_alone || c->life->has_met,
        .is_locked_out = membership_is_locked_out(c),
        .serves = membership_may_serve(c),
        .stops = c->life->stage != STOP_NONE,
        .was_hidden = s->worth[START_LAST][WRITE_LEVEL_ALL] == START_HIDDEN,
        .shows_one = s->shows_one,
        .is_judged = s->is_judged,
        .has_ring = ring_entries_count(c->ops) > 0,
        .has_entry = ring_entries_find(c->ops, c->self.id) != NULL,
        .entry_is_kept = entry_is_kept(c),
        .is_saved_ring = c->digest == ring_entries_digest(c->saved->rings.used),
        .is_draft = c->ring->draft != 0,
    };
}

/* Remembers that the ring has given this node's keys to others; its next join hides that. */
static void
place_follow(struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);
    const struct ring_entries *saved = c->saved->rings.used;
    struct membership_start *s = c->start;

    if (s->is_judged || s->has_lost_place) {
        return;
    }
    own = ring_entries_count(c->ops) > 0 ? own : ring_entries_find(saved, c->self.id);
    s->has_lost_place = !own || own->kind != RING_ENTRY_MEMBER || own->state == RING_REPLACED ||
                        own->state == RING_JOINING;
    c->out.view_stale |= s->has_lost_place;
}

struct start_answer
membership_start_ask(struct membership *c, struct start_progress progress, usec_t now)
{
    struct start_question q = membership_start_question(c, now);
    struct view_awaited awaited = membership_former_describe(c, &q);

    q.has_entry = q.has_place ? q.has_entry : membership_self_entry(c) != NULL;
    q.is_marked = progress.is_marked && (q.stage == START_ENTERED || c->start->has_marked);
    q.is_comparing = progress.is_comparing;
    place_follow(c);
    others_describe(c, &q, now);
    struct start_answer a = start_plan_decide(&q);

    usec_t until = a.hides_for != INT64_MAX ? now + a.hides_for : INT64_MAX;

    c->out.view_stale |= view_restored_has_doubts(&c->view->restored) &&
                         (memcmp(&awaited, &c->view->restored.awaited, sizeof awaited) != 0 ||
                          until != c->view->restored.hidden_until);
    c->start->awaited = awaited;
    c->start->hidden_until = until;
    if (a.valid_for != INT64_MAX) {
        membership_wake_by(c, now + a.valid_for);
    }
    if (a.action == START_WAIT && a.reason == START_SEEKS) {
        membership_wake_by(c, c->life->join_until);
    }
    return a;
}

/* -- the restored records ---------------------------------------------------------------------- */

static bool
any_tier_is(const struct membership_start *s, enum write_level level, enum start_worth worth)
{
    return s->worth[START_LAST][level] == worth || s->worth[START_EARLIER][level] == worth;
}

static bool
hides_above_one(const struct membership_start *s)
{
    return any_tier_is(s, WRITE_LEVEL_ALL, START_HIDDEN) ||
           any_tier_is(s, WRITE_LEVEL_QUORUM, START_HIDDEN);
}

enum write_level
membership_start_take_worth(struct membership *c, const struct start_answer *a)
{
    struct membership_start *s = c->start;
    bool is_drafted = c->ring->draft != 0;
    /* The owners in a confirmed ring can vouch for single keys. */
    bool is_confirmed =
        s->is_drafted && !is_drafted && any_tier_is(s, WRITE_LEVEL_QUORUM, START_HIDDEN);
    enum write_level revealed = is_confirmed ? WRITE_LEVEL_QUORUM : WRITE_LEVEL_ONE;

    for (unsigned i = 0; i < START_TIERS * START_LEVELS; i++) {
        enum write_level level = i % START_LEVELS;
        enum start_worth *was = &s->worth[i / START_LEVELS][level];
        enum start_worth is = a->worth[i / START_LEVELS][level];

        revealed = *was == START_HIDDEN && is != *was && level > revealed ? level : revealed;
        c->out.view_stale |= is != *was;
        *was = is;
    }
    c->out.view_stale |= is_drafted != s->is_drafted;
    s->is_drafted = is_drafted;
    s->shows_one |= membership_may_serve(c) && !any_tier_is(s, WRITE_LEVEL_ONE, START_HIDDEN);
    /* With two replicas, quorum keys may have the worth of level all: resync/restored.h. */
    return revealed == WRITE_LEVEL_ALL && membership_replicas(c) < 3 ? WRITE_LEVEL_QUORUM
                                                                     : revealed;
}

void
membership_start_on_round(struct membership *c)
{
    if (!c->start->is_judged && !hides_above_one(c->start) &&
        memcmp(c->view->restored.worth, c->start->worth, sizeof c->start->worth) == 0) {
        hiding_end(c);
    }
}

bool
membership_start_is_behind(const struct membership *c)
{
    return c->saved->was_out && !c->start->is_judged && write_level_may_exceed_one(c->settings);
}

/* True if a serving node hides records, and has not run beside this node's last run. */
static bool
hider_awaits_self(const struct membership *c, const struct view *v)
{
    for (const struct view_node *n = v->node; v->saved && n < v->node + v->count; n++) {
        const struct ring_entry *was = ring_entries_find(c->saved->rings.used, n->info.id);

        if (n->serving && n->state < MEMBER_DEAD && cluster_member_hides(&n->info) &&
            (!was || was->run != n->info.nonce)) {
            return true;
        }
    }
    return false;
}

/* True if this node's keys may have moved after its stop, and no remaining node would know. That
 * needs two things. Most members ran on after the stop, and are gone now. And enough of them to
 * write a quorum key have also lost their saved votes and rings, not just their records. */
static bool
later_majority_is_gone(const struct view *v)
{
    unsigned members = 0, gone = 0, lost = 0;

    for (const struct view_node *n = v->saved->node; n < v->saved->node + v->saved->count; n++) {
        const struct view_node *is = view_find_node(v, n->info.id);
        bool is_gone = n->serving && view_node_is_gone(n, is);
        bool has_votes = is && is->in_ring && is->state < MEMBER_DEAD && is->info.voter_run != 0 &&
                         is->info.voter_run <= n->info.nonce;

        members += n->in_ring;
        gone += is_gone;
        lost += is_gone && !has_votes;
    }
    return 2 * gone > members && 2 * lost > v->saved->replicas;
}

void
membership_start_instruct(const struct membership *c, struct view *v)
{
    const struct membership_start *s = c->start;
    struct view_restored *r = &v->restored;

    v->saved = c->saved->view;
    memcpy(r->worth, s->worth, sizeof r->worth);
    r->is_open = v->saved && !s->is_judged;
    r->has_handed_over = r->is_open && c->saved->run.has_handed_over;
    r->earlier_until = c->saved->run.hidden_until;
    r->is_awaited = hider_awaits_self(c, v);
    r->is_foreign = s->is_foreign;
    r->has_lost_place = s->has_lost_place || (r->has_handed_over && later_majority_is_gone(v));
    r->may_lose_place = s->is_drafted || c->ring->draft != 0;
    r->marks = s->has_marked;
    r->awaited = s->awaited;
    r->hidden_until = s->hidden_until;
    r->one_until = c->ring->draft == 0 && membership_others_lead(c, CLUSTER_LEADS_ONE)
                       ? 0
                       : s->began + START_HIDES;
    r->serves_by = s->began + START_SECONDS * membership_scale_up(c, USEC_PER_SEC);
}

static bool
awaited_put(struct saved_run *next, node_id id, uint64_t run)
{
    struct saved_run_node *n = array_get(&next->awaited, id, sizeof *n);

    if (n != NULL && n->run == 0) {
        n->run = run; /* the earlier run needs more of its files */
    }
    return n != NULL;
}

bool
membership_start_save(const struct membership *c, struct saved_run *next)
{
    const struct saved_run *last = &c->saved->run;
    const struct saved_run_node *earlier = last->awaited.items;
    bool is_behind = membership_start_is_behind(c), ok = true;

    for (size_t i = 0; ok && !c->start->is_judged && i < last->awaited.count; i++) {
        ok = awaited_put(next, earlier[i].id, earlier[i].run);
    }
    for (const struct ring_entry *op = NULL;
         ok && is_behind && ring_entries_next(c->saved->rings.used, &op);) {
        ok = !membership_entry_is_held(op) || awaited_put(next, op->node, op->run);
    }
    next->hidden_until = is_behind && c->node ? c->node->restored_until : last->hidden_until;
    return ok;
}
