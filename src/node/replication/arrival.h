/*
 * arrival.h - decides how the store ranks a record, from the way in which it has arrived.
 *
 * Any thread. Tested in t/unit/node/replication/arrival.c.
 */
#pragma once
#include "node/replication/copies/copy_role.h"

enum arrival {
    ARRIVAL_RESYNC,   /* in a page of a resync */
    ARRIVAL_TAKEOVER, /* in a page from a primary that is about to stop */
    ARRIVAL_FETCH,    /* in a page of single keys that this node has requested */
    ARRIVAL_WRITE,    /* by replication: a client has just written it */
    ARRIVAL_RELAY,    /* by replication: an older record that the primary passes on */
    /* Only at the key's primary, after it has judged the record as current: */
    ARRIVAL_OFFER,
    ARRIVAL_REPEATED_OFFER, /* the sender repeats it until it finds the record here */
    ARRIVAL_SPARE_OFFER, /* the primary needs it only if it has room; see store_lacks_room_for() */
};

/* What the policy needs to know about the receiving node. */
struct arrival_receiver {
    enum copy_role role;  /* for the record's key; NONE: the node is not a member */
    bool keeps_copies;    /* the key's write level is all or quorum */
    bool has_steady_ages; /* it was not away, so its clock of ages has not stood still */
    bool ring_changes;
};

/* Sets the record's standing, is_bulk and is_dated; for an offer also as_of and is_new. */
void arrival_set_policy(enum arrival how, struct arrival_receiver to, struct store_record *r);

static inline bool
arrival_is_replicated(enum arrival how)
{
    return how == ARRIVAL_WRITE || how == ARRIVAL_RELAY;
}
