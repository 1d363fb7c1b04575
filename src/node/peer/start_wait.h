/*
 * start_wait.h - holds the commands of keys that have no primary just after a member has started.
 *
 * Nodes that serve while most others are down use a ring of their own. When a further node starts,
 * they return to the voters' last ring. Its primaries may be absent, or still starting, so the ring
 * changes several times within a few seconds. A command waits for that instead of failing, unless
 * the operator has set peer_timeout.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/forward_retry.c, and by the outages
 * of t/sim/promises.
 */
#pragma once
#include "base/clock.h"

#include <stdint.h>

struct peers;

/* Call when a view has a process that the previous one lacked. */
void start_wait_begin(struct peers *p, usec_t now);
/* True while a retry waits beyond its deadline. */
bool start_wait_lasts(const struct peers *p);
/* True if, besides, a command with this route has to wait. node: as in node/core/route.h. */
bool start_wait_holds(const struct peers *p, uint16_t node);
