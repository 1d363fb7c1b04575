/*
 * membership_stopped.h - decides whether stopped nodes with data directories keep their places.
 *
 * No node can tell a scale-down from the first stops of a shutdown. If the ring shrank with each,
 * the last nodes would evict what the disks have kept. So several stopped nodes keep their places
 * unless the others have room for their keys. They hand over each pool above level one that fits,
 * and are replaced later if at least half of the members go on serving.
 */
#pragma once
#include "membership/shared/membership_state.h"

enum stopped_awaited {
    AWAITED_BY_NONE,
    AWAITED_BY_RUNNING,  /* all members run, so they will soon have judged their records */
    AWAITED_WITH_ABSENT, /* that takes until a member returns */
};

/* True if that node, which may be this one, stops or has stopped and must keep its place for now.
 * has_orphans: some keys may be only on nodes that do not serve. */
bool membership_stopped_stays(const struct membership *c, node_id id, bool has_orphans);
/* Tells whether this node will return, and other nodes may have the only copies of keys in their
 * files. They would drop those if this node left the ring, because it has served after them. */
enum stopped_awaited membership_stopped_awaited(const struct membership *c);
/* True if most nodes of the ring serve, and have announced no stop. Half of them count if
 * the others stop at once, or are older machines that they replace. Half of them, and most in a
 * series of stops, also need room for the keys above level one. */
bool membership_stopped_most_go_on(const struct membership *c);
/* True if two nodes go on, and that one has stopped last. Quorum keys then need only the earlier
 * ones replaced, and a ring of three outlasts the loss of any machine. */
bool membership_stopped_is_third(const struct membership *c, node_id id);
/* The same for this node, which still serves, until the earlier ones have left the ring. */
bool membership_stopped_self_is_third(const struct membership *c);
/* True if the nodes that go on have room for all keys above level one. */
bool membership_stopped_locks_have_room(const struct membership *c);
/* Returns when such a node is replaced, or INT64_MAX. regular: the end of rereplicate_after. */
usec_t membership_stopped_replaced_at(const struct membership *c, usec_t regular);
/* True if quorum keys would be refused only until that replacement, and no other stop is recent. */
bool membership_stopped_yields_to_locks(const struct membership *c);
/* Sets keeps_keys and parting of this node's view. */
void membership_stopped_instruct(const struct membership *c, struct view *v);
/* Returns the cluster_restart_bits() of this node's temporary stop; not 0 with a data directory. */
uint64_t membership_stopped_restart_bits(const struct membership *c);
