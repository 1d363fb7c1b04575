#include "membership/agreement/membership_votes.h"
#include "membership/agreement/membership_disk.h"
#include "membership/agreement/membership_entries.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_quorum.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_others.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_rival.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"
#include "membership/repair/membership_complete.h"
#include "membership/repair/membership_coverage.h"
#include "node/core/node.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#define REQUEST_LASTS (200 * USEC_PER_MSEC) /* then the steps have to repeat it */
#define DRAFT_WAIT    (100 * USEC_PER_MSEC) /* for the voters, which may be alive after all */

static const struct consensus_status *
status_of(const struct membership *c)
{
    return consensus_status(c->consensus);
}

/* -- messages ---------------------------------------------------------------------------------- */

static void
message_send(void *arg, node_id to, const struct vote_message *m)
{
    struct membership *c = arg;
    struct vote_message vote = *m;
    struct gossip_message message[MEMBERSHIP_VOTE_MAX];
    struct swim_member member;

    if (swim_member_find(c->swim, to, &member) && member.info->addr.port != 0) {
        vote.version = c->node ? store_version_at(c->node->store, c->votes->now) : 0;
        membership_send(c, &member.info->addr, message,
                        membership_rings_messages(&vote, message));
    }
}

static void
ring_fetch(void *arg, node_id from)
{
    struct membership *c = arg;

    membership_fetch(c, from, c->votes->now);
}

/* -- the ring in use --------------------------------------------------------------------------- */

static bool
self_is_cut_off(const struct membership *c)
{
    return c->majority->state == MAJORITY_NO || !status_of(c)->has_majority;
}

/* Makes this node join like a single one, also under an id that the ring has. Its records have had
 * no write of the cluster, so all removals there cast doubt on them, at all levels. */
static void
foreign_files_yield(struct membership *c, usec_t now)
{
    if (c->node && c->self.weight > 0) {
        store_end_lone_life(c->node->store, false, now);
    }
    membership_data_is_damaged(c);
    membership_coverage_on_foreign_records(c);
    membership_start_on_foreign_files(c);
}

/* True if the tenants of the members' pools have had all rights here, as this node had no pools. */
static bool
logins_were_unchecked(const struct membership *c)
{
    bool admits_all = c->node->auth != NULL && c->self.operators == 0 &&
                      c->self.asks.of[CLUSTER_SET_POOLS] == 0;

    return admits_all && membership_others_with_pools(c) != NULL;
}

/* Uses a copy of these entries, with the changes. draft: 0 if they are the agreed ones. */
static void
ring_use(struct membership *c, const struct ring_entries *entries,
         const struct ring_changes *changes, uint64_t draft, usec_t now)
{
    struct ring_entries *copy = ring_entries_copy(entries, changes);
    bool is_first = c->ring->agreed.generation == 0 && c->self.phase == PHASE_JOINING;
    const struct vote_ring *was = is_first ? &c->saved->rings.vote.ring : &c->ring->agreed;
    enum start_worth worth = membership_rival_worth(c, was, now);
    bool is_foreign = worth == START_FOREIGN, drops_values = false;

    if (!copy) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
        membership_wake_by(c, now + USEC_PER_SEC);
        return;
    }
    if (is_foreign) {
        foreign_files_yield(c, now);
    } else if (c->node && c->self.weight > 0 && worth == START_YIELDING) {
        store_end_lone_life(c->node->store, ring_entries_find(entries, c->self.id) != NULL, now);
        drops_values = logins_were_unchecked(c) && store_distrust_lone_life(c->node->store);
    }
    if (was->generation != 0 && was->cluster != status_of(c)->ring.cluster) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_MERGED, .on = drops_values);
        c->self.first_run = c->self.nonce; /* its files have no write of that cluster */
        c->out.tell_ready |= c->self.phase != PHASE_JOINING;
        membership_complete_on_merge(c, is_foreign ? 0 : was->cluster, status_of(c)->ring.cluster);
    }
    membership_ring_use_votes(c, draft);
    c->votes->stalled_at = 0;
    if (ring_entries_digest(copy) != c->digest) {
        c->votes->request.count = 0;
    }
    membership_entries_replace(c, copy, now);
}

/* Moves on to the agreed ring if it is new, or the voters are back. */
static void
ring_follow(struct membership *c, usec_t now)
{
    const struct consensus_status *s = status_of(c);
    bool is_back = c->ring->draft != 0 && c->majority->state == MAJORITY_YES &&
                   s->has_majority && !c->out.view_stale;

    if (is_back || ring_plan_order(&s->ring, &c->ring->agreed) != 0) {
        ring_use(c, s->entries, NULL, 0, now);
    }
}

void
membership_votes_request(struct membership *c, const struct ring_entry *op, usec_t now)
{
    struct ring_changes *request = &c->votes->request;
    const struct ring_entry *open = ring_changes_find(request, op->node);

    if (request->count == 0) {
        c->votes->request_at = now;
    }
    if (!open || open->kind != op->kind || open->state != op->state) {
        (void)ring_changes_add(request, op); /* else after the next change */
    }
}

void
membership_votes_withdraw(struct membership *c)
{
    c->votes->request.count = 0;
    c->votes->stalled_at = 0;
}

void
membership_votes_expire(struct membership *c, usec_t now)
{
    if (now - c->votes->request_at >= REQUEST_LASTS) {
        c->votes->request.count = 0;
    }
}

/* -- rings of other nodes ---------------------------------------------------------------------- */

void
membership_votes_learn(struct membership *c, const struct membership_rings *heard, usec_t now)
{
    const struct vote_message *vote = &heard->vote;
    const struct ring_entries *agreed = membership_rings_agreed(heard);
    uint64_t digest = ring_entries_digest(heard->used);
    enum start_action action = membership_rival_meet(c, heard, now);

    if (action == START_WAIT) {
        return; /* its own cluster may yet resume, and then stays */
    }
    membership_disk_resume(c, &vote->ring, now);
    if (action == START_STAY && consensus_outrank(c->consensus, &vote->ring)) {
        return;
    }
    consensus_learn(c->consensus, &vote->ring, agreed, now);
    if (vote->number != 0 && vote->number < VOTE_NUMBER_MAX / 2 && vote->digest == digest &&
        self_is_cut_off(c) && ring_plan_order(&vote->ring, &status_of(c)->ring) == 0 &&
        (ring_plan_order(&vote->ring, &c->ring->agreed) != 0 || vote->number > c->ring->draft ||
         (vote->number == c->ring->draft && digest > c->digest))) {
        ring_use(c, heard->used, NULL, vote->number, now);
    }
    ring_follow(c, now);
}

void
membership_votes_received(struct membership *c, struct vote_voter from,
                          const struct membership_rings *heard, usec_t now)
{
    struct ring_changes changes;
    struct vote_message vote = membership_rings_vote(heard, &changes);

    c->votes->now = now;
    /* Invariant: saved votes are resumed only together with a whole ring. That tells which cluster
     * stays, and the ring of the votes may be from before this node joined. */
    if (c->disk->may_resume) {
        membership_fetch(c, from.id, now);
        return;
    }
    membership_quorum_on_version(c, vote.version, now);
    consensus_receive(c->consensus, from, &vote, now);
    ring_follow(c, now);
}

/* -- steps ------------------------------------------------------------------------------------- */

bool
membership_votes_found(struct membership *c, const struct ring_changes *changes, usec_t now)
{
    struct ring_entries *first;
    bool ok;

    if (c->disk->may_resume) {
        membership_disk_discard(c, now);
        membership_wake_by(c, now + 1); /* the next view has its new voter_run */
        return false;
    }
    c->votes->now = now;
    first = ring_entries_copy(c->ops, changes);
    ok = first && consensus_found(c->consensus, &c->ring->replaced, first, now);
    ring_entries_free(first);
    metric_add(c->metrics, M_MALLOC_FAILS, !ok);
    if (ok) {
        membership_wake_by(c, now + 1); /* to tell the other nodes */
        ring_follow(c, now);
    }
    return ok;
}

/* True if seeds that have not answered yet may belong to a cluster that holds locks. The nodes of a
 * site that has lost its power meet each other first. */
static bool
others_may_hold_locks(const struct membership *c)
{
    return write_level_uses_quorum(c->settings) &&
           2 * swim_alive(c->swim) <= swim_seed_count(c->swim);
}

/* Starts a cluster. Of nodes that start together, the first does, and the others join it. */
static void
start_step(struct membership *c, usec_t now)
{
    if (c->votes->request.count > 0 &&
        ((membership_self_is_lowest(c) && !others_may_hold_locks(c)) ||
         membership_is_due(c, c->life->join_until, now))) {
        (void)membership_votes_found(c, &c->votes->request, now);
    }
}

static void
draft_step(struct membership *c, usec_t now)
{
    usec_t at = c->votes->request_at + (c->ring->draft != 0 ? 0 : DRAFT_WAIT);

    if (ring_changes_find(&c->votes->request, 0) && ring_entries_find(c->ops, 0)) {
        return; /* only the voters change the cluster's settings; the request expires */
    }
    if (c->votes->request.count > 0 && self_is_cut_off(c) && !status_of(c)->is_founding &&
        !c->out.view_stale && membership_is_due(c, at, now)) {
        ring_use(c, c->ops, &c->votes->request, c->ring->draft + 1, now);
    }
}

static bool
voter_is_suspect(const struct membership *c)
{
    const struct vote_ring *r = &status_of(c)->ring;
    struct swim_member m;

    for (unsigned i = 0; i < r->voter_count; i++) {
        if (swim_member_find(c->swim, r->voter[i].id, &m) && m.state == MEMBER_SUSPECT) {
            return true;
        }
    }
    return false;
}

void
membership_votes_step(struct membership *c, usec_t now)
{
    struct membership_votes *v = c->votes;
    bool is_current = !c->out.view_stale && membership_majority_decides(c, now);
    /* A node that waits for the others after a restart may not have the latest ring yet. */
    bool is_entering = c->self.phase != PHASE_JOINING || v->request.count > 0;
    struct consensus_report report = {
        .request = c->ring->draft == 0 ? &v->request : NULL,
        .founds = is_entering && is_current && !c->settings->cluster.witness ? c->ops : NULL,
        .is_restored = c->start->told_at != 0 && c->self.phase == PHASE_JOINING,
        .saved = c->work.votes_saved,
    };

    if (c->ring->uses_facts) {
        return;
    }
    if (v->request.count > 0) {
        membership_wake_by(c, v->request_at + REQUEST_LASTS);
    }
    if (status_of(c)->ring.generation == 0) {
        start_step(c, now);
        return;
    }
    /* A stall is to show that UDP is blocked. An unreachable node has heard by UDP that TCP is. */
    if (v->request.count == 0 || self_is_cut_off(c) || voter_is_suspect(c) ||
        swim_is_paused(c->swim) || membership_is_late(c, now) ||
        c->life->reach != UNREACHABLE_NO) {
        v->stalled_at = 0;
    } else if (v->stalled_at == 0) {
        v->stalled_at = now;
    }
    membership_quorum_report(c, &report, now);
    report.saves = c->self.voter_run != 0 && report.uses_leases;
    v->now = now;
    membership_wake_by(c, consensus_step(c->consensus, &report, now));
    ring_follow(c, now);
    membership_rival_step(c);
    draft_step(c, now);
}

bool
membership_votes_init(struct membership *c, usec_t now)
{
    struct consensus_config config = { .self = { .id = c->self.id, .run = c->self.nonce },
                                       .send = message_send,
                                       .fetch = ring_fetch,
                                       .arg = c };

    c->consensus = consensus_new(&config, now);
    return c->consensus != NULL;
}
