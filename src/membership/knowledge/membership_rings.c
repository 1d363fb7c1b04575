#include "membership/knowledge/membership_rings.h"
#include "proto/gossip_codec.h"

bool
membership_rings_init(struct membership_rings *r)
{
    *r = (struct membership_rings){ .used = ring_entries_new(), .voted = ring_entries_new() };
    return r->used && r->voted;
}

void
membership_rings_fini(struct membership_rings *r)
{
    ring_entries_free(r->used);
    ring_entries_free(r->voted);
}

bool
membership_rings_add(struct membership *c, struct membership_rings *r,
                     const struct gossip_message *m)
{
    struct ring_entries *to = m->kind == GOSSIP_RING ? r->used : r->voted;

    if (m->kind == GOSSIP_VOTE) {
        r->has_vote = true;
        r->vote = *m->vote;
    } else if (m->kind != GOSSIP_RING && m->kind != GOSSIP_VOTED) {
        return false;
    } else if (!ring_entries_merge(to, &m->op) && !ring_entries_find(to, m->op.node)) {
        metric_add(c->metrics, M_CLUSTER_REFUSED, 1); /* it is invalid, or one too many */
    }
    return true;
}

struct vote_message
membership_rings_vote(const struct membership_rings *r, struct ring_changes *room)
{
    struct vote_message vote = r->vote;

    room->count = 0;
    for (size_t i = 0; i < ring_entries_count(r->voted); i++) {
        (void)ring_changes_add(room, ring_entries_at(r->voted, i));
    }
    vote.changes = room;
    return vote;
}

const struct ring_entries *
membership_rings_agreed(const struct membership_rings *r)
{
    return r->vote.number != 0 ? r->voted : r->used;
}

size_t
membership_rings_messages(const struct vote_message *vote,
                          struct gossip_message ret[MEMBERSHIP_VOTE_MAX])
{
    size_t count = 0;

    ret[count++] = (struct gossip_message){ .kind = GOSSIP_VOTE, .vote = vote };
    for (unsigned i = 0; vote->changes && i < vote->changes->count; i++) {
        ret[count++] = (struct gossip_message){ .kind = GOSSIP_VOTED, .op = vote->changes->at[i] };
    }
    return count;
}

bool
membership_rings_append(const struct ring_entries *ops, enum gossip_kind kind, struct buf *out)
{
    for (size_t i = 0; i < ring_entries_count(ops); i++) {
        struct gossip_message m = { .kind = kind, .op = *ring_entries_at(ops, i) };

        if (!gossip_codec_append(&m, out)) {
            return false;
        }
    }
    return true;
}
