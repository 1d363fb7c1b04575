/*
 * membership_former_keys.h - tracks the keys that this node has served, but does not own.
 *
 * A node serves other nodes' keys while their owners are out of reach. It also loses keys in ring
 * changes, even while it is down. The owners may lack its writes of those keys, so its repair
 * (node/replication/resync/repair.h) has to cover them. That ends when the node is in sync again.
 *
 * Keys count by groups (cluster/view_quorum.h), which are saved with the ring. A doubt in a repair
 * can delete an untouched key, so few nodes may count any one group. For the same reason, only
 * writes since the last complete change of the ring count: the owners have all earlier ones. And a
 * group does not count while its primary has stayed, because that has seen every write of it.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_former_keys {
    bool ignores_saved; /* the saved ring: it has been in sync since, or has no records */
    uint64_t groups[VIEW_QUORUM_WORDS];
    uint64_t new_primaries[VIEW_QUORUM_WORDS]; /* the others have had one primary all the time */
};

/* Takes the groups that were saved with the ring. */
void membership_former_keys_restore(struct membership *c, const uint64_t groups[VIEW_QUORUM_WORDS]);
/* Updates a view that is about to replace c->view, after its lag is known. */
void membership_former_keys_on_view(struct membership *c, struct view *v, usec_t now);
/* No node lacks a write of this one any more, or it has no records. */
void membership_former_keys_forget(struct membership *c);
