/*
 * parting.h - hands over the keys above level one that would stop with this node.
 *
 * A stopping node keeps its place if the others lack room for its keys. If the other owners of a
 * key are down too, a fallback serves the key, and has no copy. The stopping node may never return,
 * so it offers such records to the fallback, and keeps them too. The fallback holds a command for a
 * moment if its key may still arrive (quorum.h).
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/resync/handoff.c.
 */
#pragma once
#include "base/clock.h"

struct peers;

/* Offers the next records that view->parting names. Sets node.parted at the end. The first
 * worker. */
void parting_step(struct peers *p, usec_t now);
