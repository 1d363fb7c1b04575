#include "membership/decisions/membership_restore.h"
#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_request.h"
#include "membership/agreement/membership_votes.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_first_run.h"
#include "settings/write_level.h"

#define OTHERS_WAIT  (30 * USEC_PER_SEC) /* for the others: machines do not start all at once */
#define NEW_WAIT     (2 * OTHERS_WAIT)   /* of a new node, for a member that has a ring */
#define LOCKED_WAIT  (600 * USEC_PER_SEC) /* for an operator to fix the keys */

/* For the profile "lan"; see membership_scale(). */
#define LAST_WAIT    (3 * USEC_PER_SEC)  /* once all are back: for one to start serving */
#define MERGE_WAIT   USEC_PER_SEC        /* for the rings of the others that are back */
#define ASK_EVERY    (USEC_PER_SEC / 2) /* between requests for a running node's ring */

/* True if its last run ended after its failover, so it may have old values above level one. */
static bool
self_is_behind(const struct membership *c)
{
    const struct ring_entries *ring = c->saved->rings.used;

    return c->self.weight > 0 && write_level_may_exceed_one(c->settings) &&
           ring_plan_size(ring) > 0 &&
           !membership_entry_is_held(ring_entries_find(ring, c->self.id));
}

void
membership_restore_begin(struct membership *c, usec_t now)
{
    if (ring_entries_find(c->saved->rings.used, c->self.id) || self_is_behind(c)) {
        c->restore->until = now + OTHERS_WAIT;
        /* announced while it joins */
        c->self.ring_digest = ring_entries_digest(c->saved->rings.used);
    }
}

/* Finds a node that makes the saved ring obsolete; returns false if there is none. Such a node
 * has kept running, is new, serves although it was no primary, or uses a ring without this node. */
static bool
find_running_node(const struct membership *c, struct addr *ret)
{
    bool is_known = ring_entries_find(c->ops, c->self.id) != NULL;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        const struct ring_entry *was = ring_entries_find(c->saved->rings.used, m.info->id);

        if (m.state < MEMBER_DEAD && m.info->phase != PHASE_JOINING && m.info->weight > 0 &&
            (!was || was->run == m.info->nonce ||
             (!membership_entry_is_held(was) && m.info->phase != PHASE_SYNCING) ||
             (!is_known && (membership_is_voted(c) || m.info->ring_digest == c->digest)))) {
            *ret = m.info->addr;
            return true;
        }
    }
    return false;
}

/* True if all former primaries are back and waiting. *ret_same: with the same saved ring. */
static bool
all_are_back(const struct membership *c, bool *ret_same)
{
    struct swim_member m;

    *ret_same = true;
    for (const struct ring_entry *op = NULL; ring_entries_next(c->saved->rings.used, &op);) {
        if (!membership_entry_is_held(op) || op->node == c->self.id) {
            continue;
        }
        if (!swim_member_find(c->swim, op->node, &m) || m.state != MEMBER_ALIVE ||
            m.info->phase != PHASE_JOINING || m.info->nonce == op->run) {
            return false;
        }
        *ret_same &= m.info->ring_digest == ring_entries_digest(c->saved->rings.used);
    }
    return true;
}

usec_t
membership_restore_wait(const struct membership *c, usec_t now)
{
    bool same;

    return c->restore->until > now && !all_are_back(c, &same) ? c->restore->until - now : 0;
}

/* True if all primaries of the current ring are former primaries that have restarted. */
static bool
all_went_back(const struct membership *c)
{
    struct swim_member m;

    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        const struct ring_entry *was = ring_entries_find(c->saved->rings.used, op->node);

        if (membership_entry_is_held(op) && op->node != c->self.id &&
            (!membership_entry_is_held(was) || !swim_member_find(c->swim, op->node, &m) ||
             m.info->nonce == was->run)) {
            return false;
        }
    }
    return true;
}

/* Waits for at most LAST_WAIT more. */
static enum restore_result
restore_wait(struct membership *c, usec_t now)
{
    usec_t until = now + membership_scale(c, LAST_WAIT);

    c->restore->until = c->restore->until > until ? until : c->restore->until;
    return RESTORE_WAIT;
}

/* Requests a node's ring, which may arrive later than its member info. Entering the ring before
 * that would take over its keys without their data. */
static void
restore_ask(struct membership *c, const struct addr *peer, usec_t now)
{
    if (now >= c->restore->ask_at) {
        c->restore->ask_at = now + membership_scale(c, ASK_EVERY);
        membership_call(c, peer);
    }
}

/* True if this node has reached another, and has no saved ring that joining would outdate. */
static bool
has_company(const struct membership *c)
{
    return c->life->has_met && ring_entries_count(c->saved->rings.used) == 0;
}

void
membership_restore_shut(struct membership *c, usec_t now)
{
    if (has_company(c) || (c->life->has_met && c->restore->locked_until != 0)) {
        return;
    }
    c->restore->locked_until = now + LOCKED_WAIT;
    if (c->restore->until != 0) {
        c->restore->until =
            c->restore->locked_until; /* the former primaries may be locking it out */
    }
}

bool
membership_is_locked_out(const struct membership *c)
{
    return c->self.phase == PHASE_JOINING && c->restore->locked_until != 0;
}

static enum restore_result
former_look(struct membership *c, usec_t now)
{
    struct addr peer;
    const struct ring_entry *own = ring_entries_find(c->saved->rings.used, c->self.id);
    const struct ring_entry *is = ring_entries_find(c->ops, c->self.id);
    bool same = true, back = is ? all_went_back(c) : all_are_back(c, &same);

    if (now >= c->restore->until) {
        return RESTORE_NOT;
    }
    if (find_running_node(c, &peer)) {
        if (membership_others_serve(c)) {
            return RESTORE_NOT;
        }
        restore_ask(c, &peer, now);
        return restore_wait(c, now);
    }
    if (is && (!membership_entry_is_held(own) || is->kind != RING_ENTRY_MEMBER ||
               is->state != own->state || is->run != own->run)) {
        return RESTORE_NOT;
    }
    if (is && !membership_others_serve(c) &&
        (!back || c->digest != ring_entries_digest(c->saved->rings.used))) {
        return RESTORE_NOT; /* another node has given up waiting */
    }
    if (back && same && membership_entry_is_held(own)) {
        return RESTORE_ALL;
    }
    return back ? restore_wait(c, now) : RESTORE_WAIT;
}

/* Uses the saved ring if it is the later one, and tells the other nodes. */
static void
former_tell(struct membership *c, usec_t now)
{
    if (!membership_facts_heard(c, &c->saved->rings, true, now)) {
        membership_votes_learn(c, &c->saved->rings, now);
    }
    for (struct swim_member m = SWIM_OTHERS; !c->saved->is_told && swim_member_next(c->swim, &m);) {
        if (m.state == MEMBER_ALIVE && m.info->ring_digest != c->digest) {
            membership_call(c, &m.info->addr);
        }
    }
    membership_saved_on_told(c);
    membership_majority_step(c, now);
}

/* True if all nodes of another ring still look for their cluster. */
static bool
nodes_are_isolated(const struct membership *c, const struct ring_entries *entries)
{
    struct swim_member m;

    for (const struct ring_entry *op = NULL; ring_entries_next(entries, &op);) {
        if (op->kind == RING_ENTRY_MEMBER &&
            (!swim_member_find(c->swim, op->node, &m) || m.info->search == SEARCH_DONE)) {
            return false;
        }
    }
    return true;
}

/* True if members without their files may have founded another ring: the saved ring names its
 * voters, or no operator has moved this node by changing its seeds. */
static bool
founders_have_lost_files(const struct membership *c, const struct vote_ring *r,
                         const struct ring_entries *entries, usec_t now)
{
    uint32_t seeds = cluster_member_seeds(&c->self);
    bool are_named = true;

    for (unsigned i = 0; i < r->voter_count; i++) {
        are_named &= ring_entries_find(c->saved->rings.used, r->voter[i].id) != NULL;
    }
    return (are_named || (seeds >= CLUSTER_SEEDS_DIGEST && seeds == c->saved->seeds)) &&
           ((r->rank == 1 && r->voter_count == 1) ||
            membership_votes_is_premature(c, r, entries, c->saved->rings.used, now));
}

void
membership_restore_on_ring(struct membership *c, const struct vote_ring *r,
                           const struct ring_entries *entries, usec_t now)
{
    const struct vote_ring *saved = &c->saved->rings.vote.ring;

    if (c->restore->until != 0 && ring_entries_count(c->ops) == 0 && r->generation != 0 &&
        r->cluster != saved->cluster && ring_plan_order(saved, r) > 0 &&
        (nodes_are_isolated(c, entries) || founders_have_lost_files(c, r, entries, now))) {
        former_tell(c, now);
    }
}

/* True if all former primaries run, with or without their files. */
static bool
all_are_running(const struct membership *c)
{
    struct swim_member m;

    for (const struct ring_entry *op = NULL; ring_entries_next(c->saved->rings.used, &op);) {
        if (membership_entry_is_held(op) && !membership_find_live(c, op->node, &m)) {
            return false;
        }
    }
    return true;
}

/* The nodes cannot simply resume. This one tells its ring, and waits for the rings of the rest. */
static enum restore_result
outage_look(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c),
                            *was = ring_entries_find(c->saved->rings.used, c->self.id);
    usec_t merged_at = now + membership_scale(c, MERGE_WAIT);
    struct addr peer;

    if (membership_others_serve(c) && find_running_node(c, &peer)) {
        return RESTORE_NOT;
    }
    if (!c->saved->is_told) {
        if (now >= c->restore->until && !self_is_behind(c)) {
            MEMBERSHIP_NOTE(c, MEMBERSHIP_OUTAGE);
        }
        former_tell(c, now);
        c->restore->until = c->restore->until > merged_at ? c->restore->until : merged_at;
    }
    if (c->restore->until > merged_at && (membership_others_serve(c) || all_are_running(c))) {
        c->restore->until = merged_at;
    }
    if (now < c->restore->until) {
        return RESTORE_WAIT;
    }
    if (!was || self_is_behind(c)) {
        return RESTORE_NOT; /* the end of a draft may have brought its former entry back */
    }
    return cluster_entry_is_serving(own) && own->run == was->run ? RESTORE_ALL : RESTORE_NOT;
}

/* True if the node serves by the entry of its present run. */
static bool
node_is_back(const struct membership *c, const struct view_node *n)
{
    return n->serving && n->state < MEMBER_DEAD &&
           n->info.nonce <= ring_entries_find(c->view->entries, n->info.id)->run;
}

/* True if the node has served after this one, and may yet return with those writes. If it runs, it
 * may have lost its files, or wait for this node in turn: after a crash, or when none serves. */
static bool
node_is_ahead(const struct membership *c, const struct view_node *n)
{
    usec_t since = n->since > c->ring->changed_at ? n->since : c->ring->changed_at;
    bool is_stuck = n->info.first_run > n->info.nonce ||
                    (n->info.phase == PHASE_JOINING &&
                     (n->info.ring_digest == 0 || c->swim_now - since > NEW_WAIT));

    return n->place != RING_REPLACED && n->info.id != c->self.id &&
           (n->place != RING_SYNCING ||
            membership_entry_is_held(ring_entries_find(c->saved->rings.used, n->info.id))) &&
           (n->state >= MEMBER_DEAD || (c->self.phase == PHASE_JOINING && !is_stuck));
}

/* True if some keys had no owner after its last run, and a possible fallback is not back yet. */
static bool
fallback_is_away(const struct membership *c)
{
    const struct view *v = c->view, *saved = c->saved->view;

    for (const struct view_node *n = v->node; saved && saved->orphans && n < v->node + v->count;
         n++) {
        bool has_crashed = n->place == RING_REPLACED && n->state >= MEMBER_DEAD;

        if (membership_entry_is_held(ring_entries_find(c->saved->rings.used, n->info.id)) &&
            (has_crashed || (n->in_ring && node_is_ahead(c, n) && !node_is_back(c, n)))) {
            return v->replicas > 1;
        }
    }
    return false;
}

/* True if the node may have files of this cluster, and may yet serve by them. */
static bool
node_has_files(const struct membership *c, const struct view_node *n)
{
    usec_t since = n->since > c->ring->changed_at ? n->since : c->ring->changed_at;

    return n->place != RING_REPLACED && n->info.id != c->self.id &&
           (n->state >= MEMBER_DEAD ||
            (n->info.phase == PHASE_JOINING && n->info.ring_digest != 0 &&
             c->swim_now - since < NEW_WAIT));
}

bool
membership_is_behind(const struct membership *c)
{
    if (membership_first_run_lacks_files(c)) {
        return c->out.view_stale || membership_ring_strands(c, node_has_files, node_is_back);
    }
    /* With one replica, no node takes the keys of an absent one. */
    return c->restore->until != 0 && c->life->served == SERVED_NEVER && self_is_behind(c) &&
           (membership_replicas(c) > 1 || !membership_others_serve(c)) &&
           (c->out.view_stale || fallback_is_away(c) ||
            membership_ring_strands(c, node_is_ahead, node_is_back));
}

bool
membership_restore_holds_back(struct membership *c, usec_t now)
{
    if (!membership_is_behind(c)) {
        return false;
    }
    if (c->out.view_stale) {
        membership_wake_by(c, now + USEC_PER_MSEC);
    } else if (!c->restore->is_noted) {
        c->restore->is_noted = MEMBERSHIP_NOTE(c, MEMBERSHIP_BEHIND, .on = true);
    }
    return true;
}

static enum restore_result
behind_wait(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);

    if (cluster_entry_is_serving(own)) { /* the others would wait to copy from it */
        struct ring_entry op = *own;

        op.state = RING_SYNCING;
        membership_request_entry(c, op, now);
    }
    return RESTORE_WAIT;
}

/* True if the member has a ring, saved or in use, and may soon serve by it. Until this node has
 * that ring, any member that has it counts: starting a cluster would make two. A node that is in
 * the ring resyncs anyway, and the members that resync would wait for it in turn. */
static bool
member_comes_first(const struct membership *c, const struct swim_member *m)
{
    if (m->info->ring_digest == 0 || m->state == MEMBER_LEFT) {
        return false;
    }
    return ring_entries_count(c->ops) == 0 ||
           (m->state < MEMBER_DEAD && m->info->weight > 0 &&
            (m->info->phase == PHASE_JOINING || !membership_self_entry(c)));
}

/* This node has no saved ring, and no other node serves. */
static enum restore_result
newcomer_look(struct membership *c, usec_t now)
{
    enum restore_result result = RESTORE_NOT;

    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (!member_comes_first(c, &m) || membership_is_due(c, m.since + NEW_WAIT, now)) {
            continue;
        }
        result = RESTORE_WAIT;
        if (m.state < MEMBER_DEAD && m.info->phase != PHASE_JOINING) {
            restore_ask(c, &m.info->addr, now);
            membership_wake_by(c, c->restore->ask_at);
        } else if (!c->restore->is_noted) {
            c->restore->is_noted = MEMBERSHIP_NOTE(c, MEMBERSHIP_AWAITS, .on = true);
        }
    }
    return result;
}

enum restore_result
membership_restore_look(struct membership *c, usec_t now)
{
    enum restore_result result;

    if (c->restore->locked_until != 0 && !c->life->has_met) {
        /* the rejecting node may be down just now, to get new keys */
        membership_restore_shut(c, now);
    } else if (has_company(c)) {
        c->restore->locked_until = 0;
    }
    result = c->saved->is_told ? outage_look(c, now) : former_look(c, now);
    if (result == RESTORE_NOT && !membership_others_serve(c)) {
        result = now < c->restore->locked_until ? RESTORE_WAIT
                 : c->restore->until != 0       ? outage_look(c, now)
                                               : newcomer_look(c, now);
    } else if (result == RESTORE_ALL && !c->saved->is_told) {
        former_tell(c, now);
        c->restore->until = now;
        result = outage_look(c, now); /* its votes may have brought a later ring */
    }
    if (result == RESTORE_NOT && membership_restore_holds_back(c, now)) {
        result = behind_wait(c, now);
    }
    c->restore->has_resumed = result == RESTORE_ALL;
    if (result == RESTORE_WAIT) {
        (void)membership_is_due(c, c->restore->until, now);
        (void)membership_is_due(c, c->restore->locked_until, now);
    }
    return result;
}
