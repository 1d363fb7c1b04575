/*
 * old_release.h - makes a node's membership announce the protocol level of another release.
 *
 * The other nodes then treat it as that release. It still runs today's code, except that it has no
 * voters at level 1.
 */
#pragma once
#include "membership/step/membership_whole.h"

/* Makes a node of any level lack voters. Call before old_release_act(). */
static inline void
old_release_drop_votes(struct membership *c)
{
    c->self.features &= ~(uint64_t)CLUSTER_VOTES;
    c->ring->uses_facts = true;
}

/* Call right after membership_new(). */
static inline void
old_release_act(struct membership *c, uint8_t level, usec_t now)
{
    member_level_set(&c->self, level);
    if (level < 4) {
        c->self.features &= ~(uint64_t)CLUSTER_WITNESSES;
    }
    if (level < 2) {
        old_release_drop_votes(c);
    }
    membership_announce(c, now);
}
