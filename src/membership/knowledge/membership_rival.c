#include "membership/knowledge/membership_rival.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"

#define FOUNDED_NEW (900 * USEC_PER_SEC) /* a start of all nodes may take so long */

/* True if a cluster with these entries is so new that its nodes may be members of a saved ring that
 * have lost their files, and the other members of that ring are only starting. */
static bool
is_premature(const struct membership *c, const struct vote_ring *r,
             const struct ring_entries *entries, const struct ring_entries *saved, usec_t now)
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

/* True if the entry's node owns keys and runs. An isolated node suspects the others for long.
 * Unless the digest is 0, the node must use that ring or have saved it: another cluster may have
 * its id. */
static bool
entry_runs(const struct membership *c, const struct ring_entry *op, uint64_t digest)
{
    struct swim_member m;

    return op->kind == RING_ENTRY_MEMBER && op->weight > 0 &&
           swim_member_find(c->swim, op->node, &m) && m.state == MEMBER_ALIVE &&
           (digest == 0 || m.info->nonce == op->run || m.info->ring_digest == digest);
}

/* Counts the nodes of a ring that run. with_ring: only those that use it or have saved it. */
static unsigned
running_count(const struct membership *c, const struct ring_entries *entries, bool with_ring)
{
    uint64_t digest = with_ring ? ring_entries_digest(entries) : 0;
    unsigned count = 0;

    for (const struct ring_entry *op = NULL; ring_entries_next(entries, &op);) {
        count += entry_runs(c, op, digest);
    }
    return count;
}

/* True if most nodes of a ring run, and use it or have saved it. */
static bool
ring_runs(const struct membership *c, const struct ring_entries *entries)
{
    return 2 * running_count(c, entries, true) > ring_plan_size(entries);
}

/* True if most nodes of an agreed ring have entered the ring in use, which may be a draft. Each
 * node that gets the state of one of them finds the same. */
static bool
most_have_entered(const struct membership *c, const struct ring_entries *agreed,
                  const struct ring_entries *used)
{
    unsigned count = 0;

    for (const struct ring_entry *op = NULL; ring_entries_next(used, &op);) {
        struct swim_member m;

        count += op->kind == RING_ENTRY_MEMBER && op->weight > 0 &&
                 swim_member_find(c->swim, op->node, &m) && m.state == MEMBER_ALIVE &&
                 m.info->nonce == op->run;
    }
    return 2 * count > ring_plan_size(agreed);
}

/* -- claims ------------------------------------------------------------------------------------ */

struct start_claim
membership_rival_claim(const struct membership *c)
{
    struct start_claim claim = c->start->claim;

    if (claim.cluster != 0 && c->ring->agreed.rank > 1) {
        claim.cluster = c->ring->agreed.cluster; /* it may have given way since */
    }
    return claim;
}

void
membership_rival_step(struct membership *c)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    /* A node without files may have founded a cluster because it was the first to start. */
    bool may_be_premature =
        ring_plan_size(c->ops) <= 1 && s->ring.cluster != c->start->claim.cluster;

    if (!c->start->had_majority && ring_runs(c, s->entries)) {
        membership_start_on_majority(c);
    }
    if (!c->start->is_confirmed && !may_be_premature && most_have_entered(c, s->entries, c->ops)) {
        membership_start_on_confirmed(c);
    }
}

/* -- other rings ------------------------------------------------------------------------------- */

/* True if this node has started from its files, their cluster has had no majority since, and the
 * ring is that of another one. Either side may then have a wrong data directory. */
static bool
files_are_disputed(const struct membership *c, const struct vote_ring *r)
{
    const struct vote_ring *saved = &c->saved->rings.vote.ring;

    return saved->generation != 0 && r->generation != 0 && r->cluster != saved->cluster &&
           !c->start->had_majority &&
           (c->ring->agreed.generation == 0 || c->ring->agreed.cluster == saved->cluster);
}

/* True if this node takes its first ring of a cluster, and has so far been alone, isolated or in a
 * premature cluster. */
static bool
self_is_newcomer(const struct membership *c, const struct vote_ring *was, usec_t now)
{
    uint64_t cluster = consensus_status(c->consensus)->ring.cluster;
    bool is_alone = ring_plan_size(was == &c->ring->agreed ? c->ops : c->saved->rings.used) <= 1;

    return was->generation != 0
               ? was->cluster != cluster &&
                     (is_alone || c->self.search != SEARCH_DONE ||
                      (was == &c->ring->agreed &&
                       is_premature(c, was, c->ops, consensus_status(c->consensus)->entries, now)))
               : c->self.phase == PHASE_JOINING && is_alone &&
                     !consensus_is_founder(c->consensus, cluster);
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
    return (are_named || (seeds >= CLUSTER_SEEDS_DIGEST && seeds == c->saved->run.seeds)) &&
           ((r->rank == 1 && r->voter_count == 1) ||
            is_premature(c, r, entries, c->saved->rings.used, now));
}

/* True if another series of this cluster has fewer running nodes than it has left out. A node that
 * was paused has served no key meanwhile, so the other series has the later records. */
static bool
series_is_minority(const struct membership *c, const struct ring_entries *theirs, usec_t now)
{
    const struct ring_entries *ours = consensus_status(c->consensus)->entries;
    uint64_t digest = ring_entries_digest(ours);
    unsigned left_out = 0;

    if (membership_is_late(c, now) || now < c->life->slept_until) {
        return false;
    }
    for (const struct ring_entry *op = NULL; ring_entries_next(ours, &op);) {
        const struct ring_entry *there = ring_entries_find(theirs, op->node);

        left_out += (!there || there->kind != RING_ENTRY_MEMBER) && entry_runs(c, op, digest);
    }
    return ring_runs(c, ours) && left_out > running_count(c, theirs, true);
}

/* True if the other ring is the higher one, but has fewer running nodes. What remains of a large
 * cluster must not take over a healthy one, and neither must a minority that has given the others
 * up. A single node may just have restarted, and isolated nodes still look for their cluster. */
static bool
is_remnant(const struct membership *c, const struct vote_ring *r,
           const struct ring_entries *entries, usec_t now)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    /* Nodes without files may be members of the other ring that have restarted. */
    bool has_files = c->saved->rings.vote.ring.cluster == s->ring.cluster;

    if (ring_plan_order(r, &s->ring) <= 0 || running_count(c, s->entries, false) <= 1 ||
        c->self.search != SEARCH_DONE) {
        return false;
    }
    if (r->cluster == s->ring.cluster) {
        return !c->view->quorum.is_used && !ring_plan_is_same_series(r, &s->ring) &&
               series_is_minority(c, entries, now);
    }
    return !is_premature(c, &s->ring, s->entries, entries, now) &&
           running_count(c, s->entries, has_files) > running_count(c, entries, has_files);
}

enum start_action
membership_rival_meet(const struct membership *c, const struct membership_rings *heard, usec_t now)
{
    const struct vote_ring *r = &heard->vote.ring;
    const struct ring_entries *entries = membership_rings_agreed(heard);
    const struct vote_ring *saved = &c->saved->rings.vote.ring;
    struct start_question q = membership_start_question(c, now);
    struct start_rival *rival = &q.rival;

    rival->is_met = true;
    rival->disputes_files = files_are_disputed(c, r);
    rival->runs = rival->disputes_files &&
                  (ring_runs(c, entries) || most_have_entered(c, entries, heard->used));
    rival->is_below_saved =
        r->generation != 0 && r->cluster != saved->cluster && ring_plan_order(saved, r) > 0;
    rival->is_premature = rival->is_below_saved && (nodes_are_isolated(c, entries) ||
                                                    founders_have_lost_files(c, r, entries, now));
    rival->is_remnant = is_remnant(c, r, entries, now);
    return start_plan_decide(&q).action;
}

enum start_worth
membership_rival_worth(const struct membership *c, const struct vote_ring *was, usec_t now)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct start_question q = membership_start_question(c, now);

    q.rival.is_met = true;
    q.rival.disputes_files = files_are_disputed(c, &s->ring);
    q.rival.self_was_alone = self_is_newcomer(c, was, now);
    return start_plan_decide(&q).worth[START_LAST][WRITE_LEVEL_ALL];
}
