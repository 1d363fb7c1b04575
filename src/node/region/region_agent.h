/*
 * region_agent.h - sends a node's changes to the other regions, and repairs what they have missed.
 *
 * The agent takes the changes from the workers' inboxes (node/core/regions.h), and gives them to a
 * link for each region (region_link.h). It follows the settings and the pools while it runs.
 * region_repeats.h repeats deletes, and region_marks.h decides when regions are in sync.
 *
 * It does no I/O. Its driver calls region_agent_step(), and then serves the connections as
 * region_conn.h says. One thread, which is no worker. Tested in t/sim/regions.c.
 */
#pragma once
#include "node/region/region_conn.h"

#define REGION_AGENT_CONNS (2 * REGIONS_MAX)

struct region_agent;
struct view;

/* Call in the main thread, once the node has loaded its files. Returns NULL if out of memory. */
struct region_agent *region_agent_new(struct node *n);
/* NULL is allowed. */
void region_agent_free(struct region_agent *a);
/* v: the node's view, or NULL; it must stay valid during the call. now: steady time. Returns the
 * time until the next call is due; call it earlier if a connection has news. */
usec_t region_agent_step(struct region_agent *a, const struct view *v, usec_t now);
/* Returns one of REGION_AGENT_CONNS connections. */
struct region_conn *region_agent_conn(struct region_agent *a, unsigned index);
/* True if changes are on their way to a region that answers. */
bool region_agent_is_sending(const struct region_agent *a);
