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
        peer[i].may_serve |= copy[i].serves || !old;
    }
    free(v->peer);
    v->peer = peer;
    v->members = (struct plan_members){ .at = copy, .count = all.count };
    return ERR_OK;
}

void
voter_next_epoch(struct voter *v, enum voter_entries entries, bool is_new, usec_t now)
{
    v->promised = v->accepted = 0;
    v->value = (struct vote_ring){ .generation = 0 };
    if (is_new) {
        v->assumed_until = now + VOTER_LEASE_OVER;
    }
    for (size_t i = 0; i < v->members.count; i++) {
        struct voter_peer *p = &v->peer[i];

        p->is_current = false;
        p->may_serve = entries == VOTER_ENTRIES_CURRENT
                           ? v->members.at[i].serves
                           : p->may_serve || entries == VOTER_ENTRIES_UNKNOWN;
    }
}

/* -- leases ------------------------------------------------------------------------------------ */

enum voter_report
voter_report(struct voter *v, struct vote_voter from, const struct vote_message *m, bool is_current,
             usec_t now)
{
    const struct plan_member *member;
    struct voter_peer *p = peer_find(v, from.id, &member);
    enum voter_report report;

    if (!p || member->run != from.run || m->number <= p->question) {
        return VOTER_IGNORED;
    }
    report = p->digest != m->digest || p->flags != m->flags ? VOTER_NEWS
             : p->is_current != is_current                  ? VOTER_OTHER_EPOCH
                                                            : VOTER_SAME;
    if (member_may_offer(member) &&
        ((m->flags & VOTE_SETTLED) == 0 || (p->question != 0 && (p->flags & VOTE_SETTLED) == 0))) {
        v->unsettled_at = now;
    }
    p->heard_at = now;
    p->question = m->number;
    p->digest = m->digest;
    p->flags = m->flags;
    p->is_current = is_current;
    return report;
}

bool
voter_grant(struct voter *v, node_id id, usec_t now)
{
    const struct plan_member *member;
    struct voter_peer *p = peer_find(v, id, &member);

    if (!p || member->state != PLAN_LIVE || v->promised != 0) {
        return false;
    }
    p->lease_until = now + VOTER_LEASE_OVER;
    return true;
}

bool
voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now)
{
    const struct voter_peer *p = &v->peer[i];

    return p->may_serve && v->members.at[i].state != PLAN_ENDED &&
           (now < p->lease_until || now < v->assumed_until) &&
           !(p->is_current && p->digest == digest);
}

/* A report counts only if it is newer than the end of the last comparison, which may have started
 * comparisons on other nodes. */
bool
voter_is_settled(const struct voter *v, uint64_t digest)
{
    for (size_t i = 0; i < v->members.count; i++) {
        const struct voter_peer *p = &v->peer[i];

        if (member_may_offer(&v->members.at[i]) &&
            (p->digest != digest || (p->flags & VOTE_SETTLED) == 0 ||
             p->heard_at < v->unsettled_at)) {
            return false;
        }
    }
    return digest != 0;
}

bool
voter_is_asked_for_epoch(const struct voter *v)
{
    for (size_t i = 0; i < v->members.count; i++) {
        if (v->peer[i].is_current && (v->peer[i].flags & VOTE_WANTS_EPOCH) != 0) {
            return true;
        }
    }
    return false;
}

/* -- Paxos ------------------------------------------------------------------------------------- */

bool
voter_on_prepare(struct voter *v, const struct vote_message *m, usec_t now,
                 struct vote_message *ret)
{
    bool is_clear = m->digest != 0;

    for (size_t i = 0; is_clear && i < v->members.count; i++) {
        is_clear = !voter_conflicts(v, i, m->digest, now);
    }
    /* A first promise ends all grants, so a proposer that hears nothing must not get one. */
    if (m->number <= v->promised || (!is_clear && v->promised == 0)) {
        return false;
    }
    v->promised = m->number;
    *ret = (struct vote_message){ .kind = VOTE_PROMISE,
                                  .flags = is_clear ? VOTE_CLEAR : 0,
                                  .number = m->number,
                                  .accepted = v->accepted,
                                  .value = v->value };
    return true;
}

bool
voter_on_accept(struct voter *v, const struct vote_message *m, struct vote_message *ret)
{
    if (m->number == 0 || m->number < v->promised) {
        return false;
    }
    v->promised = v->accepted = m->number;
    v->value = m->value;
    *ret = (struct vote_message){ .kind = VOTE_ACCEPTED, .number = m->number };
    return true;
}
