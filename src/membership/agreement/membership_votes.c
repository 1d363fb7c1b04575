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
#include "membership/knowledge/membership_saved.h"
#include "membership/repair/membership_complete.h"
#include "membership/repair/membership_coverage.h"
#include "node/core/node.h"
#include "settings/write_level.h"
#include "store/store_replication.h"

#define REQUEST_LASTS (200 * USEC_PER_MSEC) /* then the steps have to repeat it */
#define FOUNDED_NEW   (900 * USEC_PER_SEC)  /* a start of all nodes may take so long */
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

bool
membership_votes_is_premature(const struct membership *c, const struct vote_ring *r,
                              const struct ring_entries *entries, const struct ring_entries *saved,
                              usec_t now)
{
    bool has_others = false, is_related = false;
    struct swim_member m;

    for (const struct ring_entry *op = NULL; ring_entries_next(saved, &op);) {
        if (op->kind != RING_ENTRY_MEMBER || op->weight == 0) {
            continue;
        }
        if (ring_entries_find(entries, op->node)) {
            is_related = true;
        } else if (membership_find_live(c, op->node, &m) && m.info->phase != PHASE_JOINING) {
            return false;
        } else {
            has_others = true;
        }
    }
    for (size_t i = 0; swim_member_at(c->swim, i, &m); i++) {
        is_related |= m.info->phase == PHASE_JOINING &&
                      cluster_member_seeds(m.info) == cluster_member_seeds(&c->self);
    }
    return has_others && is_related && now - consensus_founded_at(r->cluster) < FOUNDED_NEW;
}

/* Counts the nodes of a ring that run. An isolated node suspects the others for long. with_ring:
 * only those that use it or have saved it, because another cluster may have the same ids. */
static unsigned
running_count(const struct membership *c, const struct ring_entries *entries, bool with_ring)
{
    uint64_t digest = ring_entries_digest(entries);
    unsigned count = 0;

    for (const struct ring_entry *op = NULL; ring_entries_next(entries, &op);) {
        struct swim_member m;

        count += op->kind == RING_ENTRY_MEMBER && op->weight > 0 &&
                 swim_member_find(c->swim, op->node, &m) && m.state == MEMBER_ALIVE &&
                 (!with_ring || m.info->nonce == op->run || m.info->ring_digest == digest);
    }
    return count;
}

static bool
ring_runs(const struct membership *c, const struct ring_entries *entries)
{
    return 2 * running_count(c, entries, true) > ring_plan_size(entries);
}

/* True if this node has started from its files, their cluster has had no majority since, and the
 * ring is that of another one. Either side may then have a wrong data directory. */
static bool
files_are_disputed(const struct membership *c, const struct vote_ring *r)
{
    const struct vote_ring *saved = &c->saved->rings.vote.ring;

    return saved->generation != 0 && r->generation != 0 && r->cluster != saved->cluster &&
           !c->votes->had_majority &&
           (c->ring->agreed.generation == 0 || c->ring->agreed.cluster == saved->cluster);
}

/* True if this node takes its first ring of a cluster, and has so far been alone, isolated or in a
 * premature cluster. */
static bool
self_is_newcomer(const struct membership *c, const struct vote_ring *was, usec_t now)
{
    uint64_t cluster = status_of(c)->ring.cluster;
    bool is_alone = ring_plan_size(was == &c->ring->agreed ? c->ops : c->saved->rings.used) <= 1;

    return was->generation != 0
               ? was->cluster != cluster &&
                     (is_alone || c->self.search != SEARCH_DONE ||
                      (was == &c->ring->agreed &&
                       membership_votes_is_premature(c, was, c->ops, status_of(c)->entries, now)))
               : c->self.phase == PHASE_JOINING && is_alone &&
                     !consensus_is_founder(c->consensus, cluster);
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
}

/* Uses a copy of these entries, with the changes. draft: 0 if they are the agreed ones. */
static void
ring_use(struct membership *c, const struct ring_entries *entries,
         const struct ring_changes *changes, uint64_t draft, usec_t now)
{
    struct ring_entries *copy = ring_entries_copy(entries, changes);
    bool is_first = c->ring->agreed.generation == 0 && c->self.phase == PHASE_JOINING;
    const struct vote_ring *was = is_first ? &c->saved->rings.vote.ring : &c->ring->agreed;
    bool is_foreign =
        files_are_disputed(c, &status_of(c)->ring) && ring_runs(c, status_of(c)->entries);

    if (!copy) {
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
        membership_wake_by(c, now + USEC_PER_SEC);
        return;
    }
    if (is_foreign) {
        foreign_files_yield(c, now);
    } else if (c->node && c->self.weight > 0 && self_is_newcomer(c, was, now)) {
        store_end_lone_life(c->node->store, ring_entries_find(entries, c->self.id) != NULL, now);
    }
    if (was->generation != 0 && was->cluster != status_of(c)->ring.cluster) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_MERGED);
        membership_life_on_merge(c);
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

/* True if this cluster stays although the other has the higher ring. What remains of a large
 * cluster must not take over a healthy one. A single node may just have restarted, and isolated
 * nodes still look for their cluster. */
static bool
cluster_stays(struct membership *c, const struct vote_ring *r, const struct ring_entries *entries,
              usec_t now)
{
    const struct consensus_status *s = status_of(c);
    /* Nodes without files may be members of the other ring that have restarted. */
    bool has_files = c->saved->rings.vote.ring.cluster == s->ring.cluster;

    return r->cluster != s->ring.cluster && ring_plan_order(r, &s->ring) > 0 &&
           running_count(c, s->entries, false) > 1 && c->self.search == SEARCH_DONE &&
           !membership_votes_is_premature(c, &s->ring, s->entries, entries, now) &&
           running_count(c, s->entries, has_files) > running_count(c, entries, has_files) &&
           consensus_outrank(c->consensus, r);
}

void
membership_votes_learn(struct membership *c, const struct membership_rings *heard, usec_t now)
{
    const struct vote_message *vote = &heard->vote;
    const struct ring_entries *agreed = membership_rings_agreed(heard);
    uint64_t digest = ring_entries_digest(heard->used);

    if (files_are_disputed(c, &vote->ring) && !ring_runs(c, agreed) &&
        now < c->life->join_until + MEMBERSHIP_RESUME_WAIT) {
        return; /* its own cluster may yet resume, and then stays */
    }
    membership_disk_resume(c, &vote->ring, now);
    if (cluster_stays(c, &vote->ring, agreed, now)) {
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
    if (c->disk->may_resume && vote.ring.cluster != c->disk->votes.vote.ring.cluster) {
        membership_fetch(c, from.id, now); /* only its whole ring tells which cluster stays */
        return;
    }
    membership_disk_resume(c, &vote.ring, now);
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
        .is_restored = c->saved->is_told && c->self.phase == PHASE_JOINING,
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
        membership_is_late(c, now) || c->life->reach != UNREACHABLE_NO) {
        v->stalled_at = 0;
    } else if (v->stalled_at == 0) {
        v->stalled_at = now;
    }
    membership_quorum_report(c, &report, now);
    report.saves = c->self.voter_run != 0 && report.uses_leases;
    v->now = now;
    membership_wake_by(c, consensus_step(c->consensus, &report, now));
    ring_follow(c, now);
    v->had_majority = v->had_majority || ring_runs(c, status_of(c)->entries);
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
