/*
 * parting.h - hands over the keys above level one that would stop with this node.
 *
 * A stopping node keeps its place if the others lack room for its keys. If the other owners of a
 * key are down too, a fallback serves the key, and has no copy. The stopping node may never return,
 * so it offers such records to the fallback, and keeps them too. The fallback holds a command for a
 * moment if its key may still arrive.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/resync/handoff.c.
 */
#pragma once
#include "base/clock.h"

#include <stdbool.h>
#include <stdint.h>

struct command;
struct peers;
struct worker;

/* Zeroed: no walk has begun. */
struct parting {
    uint64_t ring_number; /* of the view in which the walk began */
    uint64_t cursor;
    unsigned losses; /* of the worker's offers, when it began */
    bool has_ended;
    usec_t next; /* no step before then */
};

/* Offers the next records if view->parts asks for that. Sets node.parted at the end. The first
 * worker. */
void parting_step(struct peers *p, usec_t now);
/* True if this node is the primary of the command's key, and a handover may yet bring it. */
bool parting_is_awaited(const struct worker *w, const struct command *c);
