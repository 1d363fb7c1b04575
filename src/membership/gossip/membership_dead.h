/*
 * membership_dead.h - keeps dead members visible on all nodes.
 *
 * A member counts as dead until it is back, an operator forgets it, or swim drops it after three
 * days. Its ring entry does not matter. A forgotten member counts as one that has left.
 * Reports leave out the dead members that others have replaced (membership_superseded.h).
 *
 * Push/pull carries both kinds as GOSSIP_GONE, and its digest covers the dead. So a node learns of
 * a death or its end even if it starts later or misses the broadcast.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* Returns what the dead members add to the digest of push/pull; 0 if there are none. */
uint64_t membership_dead_digest(const struct membership *c);
/* Makes the GOSSIP_GONE of a member.  Returns false if it is alive or suspected. */
bool membership_dead_message(const struct swim_member *m, usec_t now, struct gossip_message *ret);
/* Keeps the last view's dead nodes that have since left the ring. Call before the next view. */
void membership_dead_keep(struct membership *c, usec_t now);
/* Stops counting a member as dead, on all nodes.  Returns false if it is not dead. */
bool membership_dead_forget(struct membership *c, node_id id, usec_t now);
