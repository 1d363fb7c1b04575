/*
 * region_link_status.h - judges a region's status, and so decides what its link may send.
 *
 * Clocks are compared by the time of day. After a fast clock was set right, the versions of its
 * region stay ahead for a while, and this node's versions follow them, as within a cluster
 * (node/core/clock_skew.h).
 *
 * Private to node/region/. Tested in t/scenarios/regions_faults.py and t/fuzz/regions.c.
 */
#pragma once
#include "node/region/region_link.h"
#include "proto/region_codec.h"

/* Takes the reply to the question about the status. */
void region_link_status_take(struct region_link *l, enum region_reply_kind kind,
                             const struct region_reply *r);
/* Notes why there is no status. what: REGION_REFUSED or REGION_UNREACHABLE. */
PRINTF(3, 4)
void region_link_status_fail(struct region_link *l, enum region_state what, const char *format,
                             ...);
/* Replaces the connection unless it is new. A load balancer may then choose another server. */
void region_link_status_redial(struct region_link *l);
