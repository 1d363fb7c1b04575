/*
 * membership_group.h - lets the nodes that join at the same time take over in one epoch.
 *
 * Each of them has copied its share of the next ring, which has them all. A ring with only some of
 * them would give those more keys than they have copied. Such keys would miss, and all nodes would
 * compare their records, once for each joining node.
 *
 * So a node that is ready to take over announces that (CLUSTER_CAUGHT_UP), for the current entries.
 * A node that sees this from all joining nodes requests one change for the group. Like any request,
 * it is void if the ring changes first.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

bool membership_group_is_caught_up(const struct membership *c, const struct member_info *m);
/* Call while this node is ready to take over. Returns false if it has to request that alone. */
bool membership_group_take_over(struct membership *c, usec_t now);
