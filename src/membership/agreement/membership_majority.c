#include "membership/agreement/membership_majority.h"
#include "cluster/quorum_status.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"

/* For the profile "lan"; see membership_scale(). */
#define POLL_EVERY  (100 * USEC_PER_MSEC)
#define POLL_MAX    (500 * USEC_PER_MSEC) /* then it is a minority, and pings at this interval */
#define POLL_CROWD  20u /* so many members add both times again: each voter answers them all */
#define SILENT_MIN  (3 * USEC_PER_SEC)
#define POLL_VOTERS 64u /* a larger ring goes by gossip alone: all nodes would ping all */

/* False if five other nodes vote. Their majority then changes the ring entries too. */
static bool
node_counts(const struct membership *c, node_id id)
{
    const struct view_quorum *state = &c->view->quorum;

    return !c->majority->has_leases || !state->has_leases ||
           (state->ring.voter_count < VOTERS_MAX && !quorum_status_has_voter_per_zone(c->view)) ||
           consensus_status(c->consensus)->has_lost_votes ||
           quorum_status_is_voter(c->view, id);
}

static bool
ring_entry_votes(const struct membership *c, const struct ring_entry *op)
{
    return op && cluster_entry_votes(op, quorum_status_is_voter(c->view, op->node)) &&
           node_counts(c, op->node);
}

static size_t
voters_count(const struct membership *c)
{
    size_t voters = 0;

    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        voters += ring_entry_votes(c, ring_entries_at(c->ops, i));
    }
    return voters;
}

/* True if a member that no longer votes is suspect or dead. It may run behind a partition, and
 * form a quorum with a voter there. */
static bool
former_voter_is_away(const struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        if ((m.state == MEMBER_SUSPECT || m.state == MEMBER_DEAD) && m.info->weight > 0 &&
            !ring_entry_votes(c, ring_entries_find(c->ops, m.info->id))) {
            return true;
        }
    }
    return false;
}

/* Which of the voters that are not dead count. */
enum vote {
    VOTE_ALL,
    VOTE_HEARD,   /* those heard in this poll, and this node */
    VOTE_STAYING, /* the other nodes that have announced no stop */
};

static bool
majority_is_here(const struct membership *c, enum vote which)
{
    size_t voters = voters_count(c), seen = 0, votes = 0, stopped = 0;
    bool has_lowest = false;

    for (const struct ring_entry *op = NULL; ring_entries_next(c->ops, &op);) {
        struct swim_member m;
        bool here;

        if (!ring_entry_votes(c, op)) {
            continue;
        }
        here = membership_find_live(c, op->node, &m);
        if (here && which == VOTE_HEARD) {
            here = voters > POLL_VOTERS ? m.state == MEMBER_ALIVE
                                        : membership_list_has(&c->majority->heard, op->node);
        }
        if (which == VOTE_STAYING) {
            here = here && op->node != c->self.id && m.info->phase != PHASE_DRAINING;
        } else {
            here |= op->node == c->self.id;
        }
        votes += here;
        stopped += !here && swim_member_find(c->swim, op->node, &m) && m.state == MEMBER_LEFT;
        has_lowest |= seen++ == 0 && here;
    }
    bool may_go_alone = voters <= 2 && !(c->view->quorum.is_used && former_voter_is_away(c));
    bool has_no_rival = votes + stopped == voters && !c->view->quorum.is_used;
    bool wins_tie = has_lowest || may_go_alone || has_no_rival;

    return 2 * votes > voters || (2 * votes == voters && wins_tie);
}

bool
membership_majority_allows_leases(struct membership *c, usec_t now)
{
    struct membership_majority *s = c->majority;

    s->has_leases |= (c->self.phase != PHASE_JOINING && c->majority->state == MAJORITY_YES &&
                      !membership_is_provisional(c)) ||
                     now < consensus_status(c->consensus)->lease_until;
    s->has_leases &= c->view->quorum.is_used;
    return s->has_leases;
}

bool
membership_majority_remains(const struct membership *c)
{
    return majority_is_here(c, VOTE_STAYING);
}

/* -- the poll ---------------------------------------------------------------------------------- */

void
membership_majority_poll(struct membership *c, usec_t now)
{
    /* Each poll has all nodes ping all voters, and a busy cluster has many suspicions. */
    usec_t at = c->majority->polled_at + membership_exchange_pause(c);

    c->majority->heard.count = 0;
    c->majority->poll_next = at > now ? at : now;
    if (c->majority->state == MAJORITY_YES) {
        c->majority->state = MAJORITY_POLLING;
        c->majority->poll_since = now;
    }
}

void
membership_majority_received(struct membership *c, node_id from, usec_t now)
{
    struct swim_member m;

    if (membership_majority_decides(c, now) || membership_list_has(&c->majority->heard, from) ||
        !swim_member_find(c->swim, from, &m)) {
        return;
    }
    (void)membership_list_put(c, &c->majority->heard, from);
    if (m.state == MEMBER_DEAD || c->majority->skipped != 0) {
        membership_call(c, &m.info->addr); /* the partition has healed */
    }
}

/* Pings the voters that have not been heard, and dead members, which may be back. */
static void
poll_send(struct membership *c)
{
    for (struct swim_member m = SWIM_OTHERS; swim_member_next(c->swim, &m);) {
        struct gossip_message ping = { .kind = GOSSIP_PING, .id = m.info->id };

        if (m.state != MEMBER_LEFT && m.info->addr.port != 0 &&
            ring_entry_votes(c, ring_entries_find(c->ops, m.info->id)) &&
            (m.state == MEMBER_DEAD || !membership_list_has(&c->majority->heard, m.info->id))) {
            membership_send(c, &m.info->addr, &ping, 1);
        }
    }
}

static enum majority_state
majority_judge(const struct membership *c, usec_t now)
{
    if (!majority_is_here(c, VOTE_ALL)) {
        return MAJORITY_NO;
    }
    if (c->majority->state == MAJORITY_YES || majority_is_here(c, VOTE_HEARD)) {
        return MAJORITY_YES;
    }
    return now - c->majority->poll_since < membership_timeout(c, POLL_MAX, POLL_CROWD)
               ? c->majority->state
               : MAJORITY_NO;
}

static void
majority_set(struct membership *c, enum majority_state is)
{
    /* A node that has just started may know the ring before it knows the members. */
    bool minority = is == MAJORITY_NO && c->self.phase != PHASE_JOINING;

    if (minority != c->majority->is_noted) {
        if (c->life->stage == STOP_NONE) {
            MEMBERSHIP_NOTE(c, MEMBERSHIP_MINORITY, .on = minority);
        }
        metric_set(c->metrics, M_CLUSTER_MINORITY,
                   minority || quorum_status_lacks_majority(c->view));
        c->majority->is_noted = minority;
    }
    c->out.view_stale |= (is == MAJORITY_NO) != (c->majority->state == MAJORITY_NO);
    c->majority->state = is;
}

bool
membership_majority_decides(const struct membership *c, usec_t now)
{
    return c->majority->state == MAJORITY_YES && now >= c->majority->skips_until;
}

/* -- the views of a minority ------------------------------------------------------------------- */

/* True if a member has not answered for long, but is not declared dead.  That happens in two cases.
 * A node that suspects most members waits longer before it declares a death.  A new node declares
 * no death of a member that it has never heard from. */
static bool
member_is_silent(struct membership *c, node_id id, usec_t now)
{
    struct swim_member m;

    if (!swim_member_find(c->swim, id, &m)) {
        return now - membership_gone_since(c, id, now) >=
               membership_scale(c, MEMBERSHIP_NEWS_FRESH);
    }
    return m.state == MEMBER_SUSPECT && now - m.since > membership_scale(c, SILENT_MIN) &&
           !membership_list_has(&c->majority->heard, id) && !swim_is_paused(c->swim);
}

static bool
ring_entry_is_skipped(struct membership *c, const struct ring_entry *op, usec_t now)
{
    return now < c->majority->skips_until && cluster_entry_is_serving(op) &&
           membership_replicas(c) > 1 &&
           (membership_dead_since(c, op, now) != INT64_MAX || member_is_silent(c, op->node, now));
}

/* True for an entry that makes this node a primary, although it has given up its keys and counts as
 * dead. Only its return can correct the entry, and its clients must not wait for that. */
static bool
ring_entry_is_given_up(const struct membership *c, const struct ring_entry *op)
{
    return op->node == c->self.id && cluster_entry_is_serving(op) &&
           c->life->reach == UNREACHABLE_OUT && c->self.phase == PHASE_SYNCING;
}

struct ring_entries *
membership_majority_entries(struct membership *c, usec_t now)
{
    struct ring_entries *ops = ring_entries_new();

    for (size_t i = 0; ops && i < ring_entries_count(c->ops); i++) {
        struct ring_entry op = *ring_entries_at(c->ops, i);

        if (ring_entry_is_skipped(c, &op, now) || ring_entry_is_given_up(c, &op)) {
            op.state = RING_SYNCING_DISPUTED;
        }
        if (!ring_entries_merge(ops, &op)) {
            ring_entries_free(ops);
            return NULL;
        }
    }
    return ops;
}

void
membership_majority_step(struct membership *c, usec_t now)
{
    uint64_t skipped = 0;

    c->majority->poll_since = membership_is_late(c, now) ? now : c->majority->poll_since;
    majority_set(c, majority_judge(c, now));
    if (c->majority->state == MAJORITY_NO) {
        /* When the first nodes are back, the others declared dead may be about to follow. */
        c->majority->skips_until = now + membership_scale(c, MEMBERSHIP_NEWS_FRESH);
    } else if (c->majority->state == MAJORITY_POLLING && c->majority->skipped != 0) {
        /* Only for this poll, or one node that keeps stalling would prolong it forever. */
        usec_t until = now + membership_timeout(c, POLL_MAX, POLL_CROWD);

        c->majority->skips_until =
            until > c->majority->skips_until ? until : c->majority->skips_until;
    }
    if (!membership_majority_decides(c, now)) {
        if (now >= c->majority->poll_next) {
            c->majority->polled_at = now;
            c->majority->poll_next =
                now + membership_timeout(
                          c, c->majority->state == MAJORITY_NO ? POLL_MAX : POLL_EVERY, POLL_CROWD);
            if (voters_count(c) <= POLL_VOTERS) {
                poll_send(c);
            }
        }
        membership_wake_by(c, c->majority->poll_next);
    }
    for (size_t i = 0; now < c->majority->skips_until && i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);

        skipped += ring_entry_is_skipped(c, op, now) ? op->node : 0;
    }
    c->out.view_stale |= skipped != c->majority->skipped;
    c->majority->skipped = skipped;
}
