/*
 * region_notices.h - remembers for an hour that keys were lost between regions.
 *
 * The regions are in sync again after such an event, so no state tells of it. Each notice is a fact
 * in the node's files, and members pass it on in their reports. So it outlasts any restart that the
 * keys outlast. Other regions read it in the status. A region that has lost its data has lost its
 * notices too, so the others also note its return themselves (node/region/region_link_status.c).
 *
 * Any thread. Tested in t/scenarios/regions_gaps.py and t/integration/findings.py.
 */
#pragma once
#include "node/core/node.h"
#include "types/region.h"

/* Notes that the event has happened in this region at that version; 0 has no effect. Returns true
 * if the notice was not shown before. */
bool region_notices_raise(const struct node *n, enum region_notice notice, uint64_t version);
/* Returns the version of the last such event, or 0. */
uint64_t region_notices_last(const struct node *n, enum region_notice notice);
/* Returns for how long an event of that version is still to be shown; 0 for the version 0. */
usec_t region_notices_left(uint64_t version, uint64_t clock);
/* Returns a bit for each notice that is still to be shown at that version. */
unsigned region_notices_shown(const struct node *n, uint64_t clock);
