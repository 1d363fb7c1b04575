/*
 * membership_heirs.h - tells a stopping node whether the others can take its keys and its vote.
 */
#pragma once
#include "membership/shared/membership_state.h"

/* True if this node may have the last copy of keys that other nodes are still resyncing: too
 * many replicas are in resync or suspected, or no other node serves. */
bool membership_heirs_still_copy(const struct membership *c);
/* True if another node serves and has announced no stop. */
bool membership_heirs_node_stays(const struct membership *c, const struct view_node *n);
/* True if this node owns keys of which no other owner stays, or may be the fallback of some. */
bool membership_heirs_lack_keys(const struct membership *c);
/* True if this node may give up its place at a temporary stop: a node of the majority remains. */
bool membership_heirs_can_take_place(const struct membership *c);
/* True if another node stops and may yet drain.  The next ring would then change again, and its
 * new primaries would lack the keys that this node had left to that one. */
bool membership_heirs_are_undecided(const struct membership *c);
/* True if quorum keys of this node could go to a dead one, which has not copied them. With more
 * replicas, a drain has dead nodes replaced unless the ring is held. */
bool membership_heirs_are_out(const struct membership *c);
