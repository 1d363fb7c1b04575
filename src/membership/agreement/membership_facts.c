#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_disk.h"
#include "membership/agreement/membership_entries.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_votes.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"

/* For the profile "lan"; see membership_scale(). */
#define TELL_QUIET  (300 * USEC_PER_MSEC) /* without changes, before the digest is announced */
#define TELL_EVERY  (2 * USEC_PER_SEC)
#define VOTE_QUIET  (3 * USEC_PER_SEC)  /* without changes, before the voters take over */
#define VOTE_LATEST (30 * USEC_PER_SEC) /* the same if a member still has other entries */

/* See membership_scale_up(). */
#define STALL_MAX   (5 * USEC_PER_SEC)   /* of a request, while the voters are alive */
#define STALL_NODES 20u /* so many members add that time again: voters are busy when all join */
#define STALL_RETRY (600 * USEC_PER_SEC) /* then it tries the votes again */

void
membership_facts_take(struct membership *c, const struct ring_entry *op, usec_t now)
{
    if (membership_entries_merge(c, op, now) &&
        swim_spread(c->swim, &(struct gossip_message){ .kind = GOSSIP_RING, .op = *op })) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1); /* push/pull will deliver it */
    }
}

/* -- the choice between facts and votes -------------------------------------------------------- */

static bool
member_needs_facts(const struct membership *c, const struct swim_member *m)
{
    return (m->info->features & CLUSTER_VOTES) == 0 && m->info->addr.port != 0 &&
           (m->state < MEMBER_DEAD || membership_entry(c, m->info->id));
}

static bool
facts_are_needed(const struct membership *c)
{
    for (struct swim_member m = SWIM_ALL; swim_member_next(c->swim, &m);) {
        if (member_needs_facts(c, &m)) {
            return true;
        }
    }
    return false;
}

static void
facts_use(struct membership *c, bool on)
{
    MEMBERSHIP_NOTE(c, MEMBERSHIP_FACTS, .on = on);
    if (on) {
        membership_ring_note_replaced(c, &consensus_status(c->consensus)->ring);
    }
    membership_ring_use_facts(c, on);
    membership_votes_withdraw(c);
}

void
membership_facts_on_member(struct membership *c, const struct swim_member *m)
{
    if (!c->ring->uses_facts && member_needs_facts(c, m)) {
        facts_use(c, true);
    }
}

/* True if an agreed ring wins over facts that have replaced another. A smaller cluster does not. */
static bool
ring_ends_facts(const struct vote_ring *r, const struct vote_ring *replaced,
                const struct ring_entries *facts)
{
    return ring_plan_order(r, replaced) > 0 && !ring_plan_is_same_series(r, replaced) &&
           r->rank >= ring_plan_size(facts);
}

bool
membership_facts_heard(struct membership *c, const struct membership_rings *heard, bool is_whole,
                       usec_t now)
{
    const struct vote_ring *own = &consensus_status(c->consensus)->ring;
    const struct vote_ring *r = &heard->vote.ring;
    bool are_facts = !heard->has_vote || (heard->vote.flags & VOTE_FACTS) != 0;

    if (are_facts && !c->ring->uses_facts && ring_entries_count(heard->used) > 0 &&
        (is_whole ? !ring_ends_facts(own, r, heard->used) : own->generation == 0)) {
        facts_use(c, true);
    }
    if (c->ring->uses_facts) {
        membership_disk_discard(c, now);
    }
    if (c->ring->uses_facts && is_whole && !are_facts &&
        ring_ends_facts(r, &c->ring->replaced, c->ops) && !facts_are_needed(c)) {
        consensus_learn(c->consensus, r, membership_rings_agreed(heard), now);
        if (ring_plan_order(own, r) == 0) {
            facts_use(c, false);
        }
    }
    if (c->ring->uses_facts && is_whole) {
        membership_ring_note_replaced(c, r);
    }
    for (size_t i = 0; c->ring->uses_facts && i < ring_entries_count(heard->used); i++) {
        membership_facts_take(c, ring_entries_at(heard->used, i), now);
    }
    return c->ring->uses_facts || are_facts;
}

bool
membership_facts_may_end(const struct membership *c)
{
    return !c->ring->uses_facts || !facts_are_needed(c);
}

/* -- steps ------------------------------------------------------------------------------------- */

/* Announces the ring digest once it is stable, since that costs a broadcast from every node. */
static void
tell_step(struct membership *c, usec_t now)
{
    usec_t at = c->ring->changed_at + membership_scale(c, TELL_QUIET);

    if (c->self.ring_digest == c->digest || c->self.phase == PHASE_JOINING) {
        return;
    }
    at = at < c->facts->tell_next ? c->facts->tell_next : at;
    if (!membership_is_due(c, at, now)) {
        return;
    }
    c->facts->tell_next = now + membership_timeout(c, TELL_EVERY, 50);
    membership_announce_ring(c, now);
}

/* True if all live members have announced this node's entries. */
static bool
facts_are_shared(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if (m.state < MEMBER_DEAD && m.info->ring_digest != c->digest) {
            return false;
        }
    }
    return true;
}

/* Gives up the votes if they do not get through, and takes them up again later. */
static void
stall_step(struct membership *c, usec_t now)
{
    bool is_used = c->view->quorum.is_used;
    usec_t stall_max =
        membership_scale_up(c, STALL_MAX) * (usec_t)(1 + swim_alive(c->swim) / STALL_NODES);
    bool gives_up = !c->ring->uses_facts && !is_used && c->votes->stalled_at != 0 &&
                    !membership_is_late(c, now) && now - c->votes->stalled_at > stall_max;

    if (!gives_up && (c->facts->votes_again == 0 || (now < c->facts->votes_again && !is_used))) {
        return;
    }
    c->facts->votes_again = gives_up ? now + STALL_RETRY : 0;
    c->self.features ^= CLUSTER_VOTES;
    membership_announce(c, now);
    if (gives_up) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_STALLED);
        facts_use(c, true);
    }
    for (struct swim_member m = SWIM_OTHERS; gives_up && swim_member_next(c->swim, &m);) {
        if (m.state == MEMBER_ALIVE) {
            membership_call(c, &m.info->addr);
        }
    }
}

void
membership_facts_step(struct membership *c, usec_t now)
{
    usec_t quiet = now - c->ring->changed_at;

    stall_step(c, now);
    if (!c->ring->uses_facts) {
        return;
    }
    tell_step(c, now);
    if (quiet >= membership_scale(c, VOTE_QUIET) && c->self.phase == PHASE_UP &&
        !c->out.view_stale && membership_majority_decides(c, now) && membership_self_is_lowest(c) &&
        !facts_are_needed(c) && (facts_are_shared(c) || quiet >= VOTE_LATEST) &&
        membership_votes_found(c, NULL, now)) {
        facts_use(c, false);
    }
}
