/*
 * old_release.h - makes a node's membership act like that of release 0.1.0, which has no voters.
 */
#pragma once
#include "membership/membership_impl.h"

/* Call right after membership_new(). */
static inline void
old_release_act(struct membership *c, usec_t now)
{
    c->self.features &= ~(uint64_t)(CLUSTER_VOTES | CLUSTER_IDENTITY | CLUSTER_GROUP_JOINS |
                                    CLUSTER_RELAYS);
    c->facts.in_use = true;
    membership_announce(c, now);
}
