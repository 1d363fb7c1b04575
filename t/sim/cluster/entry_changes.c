/*
 * entry_changes.c - fails a simulation if a node requests a change of a ring entry that is not in
 * the diagram of doc/dev/architecture.md, or among its shortcuts.
 */
#include "membership/agreement/membership_votes.h"
#include "membership/knowledge/membership_ring.h"

#include <stdio.h>

enum { UP = 1, LEAVING = 2, JOINING = 4, SYNCING = 8, REPLACED = 16, NONE = 32, ANY = 63 };

static const struct {
    bool is_own; /* the node itself requests it */
    unsigned from, to;
    const char *when;
} changes[] = {
    { true, NONE, JOINING, "it starts" },
    { true, JOINING | SYNCING, UP, "it has copied its keys" },
    { true, UP, SYNCING, "it stops, is slow, or has restarted" },
    { true, UP, LEAVING, "it drains" },
    { true, REPLACED, SYNCING, "it returns" },
    { false, UP, SYNCING, "it is dead" },
    { false, SYNCING, REPLACED, "it has been dead for rereplicate_after" },
    /* The shortcuts. */
    { true, ANY, UP, "it has no keys, or no other node serves" },
    { true, ANY, NONE, "its drain ends" },
    { true, REPLACED | LEAVING, JOINING, "it returns, and cannot take its place back" },
    { true, LEAVING, SYNCING, "it returns with quorum keys, or other nodes await its return" },
    { true, LEAVING | SYNCING, REPLACED, "it stops beside other nodes, or its device has failed" },
    { false, LEAVING, SYNCING, "it has died during its drain" },
    { false, UP | LEAVING | JOINING, REPLACED, "keys would lack an owner, or it is forgotten" },
    { false, ANY, NONE, "its keys are copied, it had none, or it has been dead for long" },
};

static unsigned
state_of(const struct ring_entry *op)
{
    static const unsigned of[] = {
        [RING_UP] = UP,
        [RING_LEAVING] = LEAVING,
        [RING_JOINING] = JOINING,
        [RING_SYNCING] = SYNCING,
        [RING_SYNCING_DISPUTED] = SYNCING,
        [RING_REPLACED] = REPLACED,
        [RING_REPLACED_DISPUTED] = REPLACED,
    };

    return op && op->kind == RING_ENTRY_MEMBER ? of[op->state] : NONE;
}

typeof(membership_votes_request) __real_membership_votes_request, __wrap_membership_votes_request;

void
__wrap_membership_votes_request(struct membership *c, const struct ring_entry *op, usec_t now)
{
    unsigned from = state_of(membership_entry(c, op->node)), to = state_of(op);
    bool is_own = op->node == c->self.id, is_known = from == to;

    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        is_known |= changes[i].is_own == is_own && (changes[i].from & from) && changes[i].to == to;
    }
    if (!is_known) {
        fprintf(stderr, "sim: %s requests an entry's change from %u to %u, which is not listed\n",
                is_own ? "the node itself" : "another node", from, to);
        abort();
    }
    __real_membership_votes_request(c, op, now);
}
