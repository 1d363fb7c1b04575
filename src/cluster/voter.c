#include "cluster/voter.h"

#include <stdlib.h>

void
voter_fini(struct voter *v)
{
    free(v->peer);
    *v = (struct voter){ .peer = NULL };
}

/* True if the member may have the only copy of an acknowledged write that a primary needs. An owner
 * that is resyncing has not: most owners serve, and one of those has the write. */
static bool
member_may_offer(const struct plan_member *m)
{
    return m->serves || (m->state == PLAN_LIVE && !m->is_placed);
}

/* Returns NULL for an unknown member. */
static struct voter_peer *
peer_find(const struct voter *v, node_id id, const struct plan_member **ret_member)
{
    *ret_member = ring_plan_find(v->members, id);
    return *ret_member ? &v->peer[*ret_member - v->members.at] : NULL;
}

err_t
voter_set_members(struct voter *v, struct plan_members all)
{
    /* One allocation: the peers, then the members. */
    struct voter_peer *peer = calloc(all.count + 1, sizeof *peer + sizeof *all.at);
    struct plan_member *copy;

    if (!peer) {
        return ERR_NOMEM;
    }
    copy = (void *)(peer + all.count);
    for (size_t i = 0; i < all.count; i++) {
        const struct plan_member *was;
        const struct voter_peer *old = peer_find(v, all.at[i].id, &was);

        copy[i] = all.at[i];
        if (old && was->run == copy[i].run) {
            peer[i] = *old;
        }
        peer[i].may_serve |= !old;
    }
    free(v->peer);
    v->peer = peer;
    v->members = (struct plan_members){ .at = copy, .count = all.count };
    return ERR_OK;
}

void
voter_next_epoch(struct voter *v, const struct voter_past *past, usec_t now)
{
    v->promised = v->accepted = 0;
    v->value = (struct vote_ring){ .generation = 0 };
    v->changes.count = 0;
    if (!past->knows_leases) {
        v->assumed_until = now + VOTER_LEASE_OVER;
    }
    for (size_t i = 0; i < v->members.count; i++) {
        struct voter_peer *p = &v->peer[i];

        p->is_granted = false;
        p->digest = past->entries ? p->digest : 0; /* another series may repeat a digest */
        p->may_serve = !past->entries || (p->may_serve && !past->was_clear) ||
                       cluster_entry_is_serving(
                           ring_entries_find(past->entries, v->members.at[i].id));
    }
}

/* -- leases ------------------------------------------------------------------------------------ */

enum voter_report
voter_report(struct voter *v, struct vote_voter from, const struct vote_message *m, usec_t now)
{
    const struct plan_member *member;
    struct voter_peer *p = peer_find(v, from.id, &member);
    bool is_same;

    if (!p || member->run != from.run || m->number <= p->question) {
        return VOTER_IGNORED;
    }
    is_same = p->digest == m->digest && ((p->flags ^ m->flags) & VOTE_SETTLED) == 0;
    if (member_may_offer(member) &&
        ((m->flags & VOTE_SETTLED) == 0 || (p->question != 0 && (p->flags & VOTE_SETTLED) == 0))) {
        v->unsettled_at = now;
    }
    p->heard_at = now;
    p->question = m->number;
    p->digest = m->digest;
    p->flags = m->flags;
    p->is_granted = false;
    return is_same ? VOTER_SAME : VOTER_NEWS;
}

bool
voter_grant(struct voter *v, node_id id, usec_t now)
{
    const struct plan_member *member;
    struct voter_peer *p = peer_find(v, id, &member);

    if (!p || member->state != PLAN_LIVE || v->accepted != 0) {
        return false;
    }
    p->lease_until = now + VOTER_LEASE_OVER;
    p->is_granted = true;
    return true;
}

bool
voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now)
{
    const struct voter_peer *p = &v->peer[i];

    return p->may_serve && v->members.at[i].state != PLAN_ENDED && p->digest != digest &&
           (now < p->lease_until || now < v->assumed_until);
}

/* A report counts only if it is newer than the end of the last comparison, which may have started
 * comparisons on other nodes. */
enum voter_member
voter_member_state(const struct voter *v, size_t i, uint64_t digest)
{
    const struct voter_peer *p = &v->peer[i];

    if (!member_may_offer(&v->members.at[i])) {
        return VOTER_MEMBER_SETTLED;
    }
    if (p->digest != digest || (p->flags & VOTE_SETTLED) == 0) {
        return VOTER_MEMBER_BUSY;
    }
    return p->heard_at < v->unsettled_at ? VOTER_MEMBER_STALE : VOTER_MEMBER_SETTLED;
}

/* -- Paxos ------------------------------------------------------------------------------------- */

static void
value_take(struct voter *v, uint64_t ballot, const struct vote_message *m)
{
    v->accepted = ballot;
    v->value = m->value;
    v->changes = m->changes ? *m->changes : (struct ring_changes){ .count = 0 };
}

bool
voter_vote(struct voter *v, const struct vote_message *m)
{
    bool promises = m->number > v->promised;
    bool accepts = m->kind == VOTE_ACCEPT && m->number >= v->promised && m->number > v->accepted;

    v->promised = promises ? m->number : v->promised;
    if (accepts) {
        value_take(v, m->number, m);
    }
    return promises || accepts;
}

struct vote_message
voter_promise(const struct voter *v)
{
    return (struct vote_message){ .kind = VOTE_PROMISE,
                                  .number = v->promised,
                                  .accepted = v->accepted,
                                  .value = v->value,
                                  .changes = &v->changes };
}

struct vote_message
voter_answer(const struct voter *v)
{
    struct vote_message accepted = { .kind = VOTE_ACCEPTED, .number = v->accepted };

    return v->accepted == v->promised ? accepted : voter_promise(v);
}

void
voter_resume(struct voter *v, const struct vote_message *promise)
{
    v->promised = promise->number;
    value_take(v, promise->accepted, promise);
}
