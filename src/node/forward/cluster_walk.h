/*
 * cluster_walk.h - takes a client's walk over all keys (node/command/key_walk.h) from node to node.
 *
 * The client's node sends one short step at a time (node/command/walk_step.h) to the nodes of the
 * ring, in the order of their ids. Each lists the keys that it is the primary of, by the cursor of
 * its hash table. So a position is a node and a cursor, and the other nodes keep nothing. A
 * standalone node takes all steps itself.
 *
 * A position is valid for one layout: the ring, and the processes that serve in it. The walk starts
 * again if that changes, because keys may have moved to a node that it has passed. A step that
 * fails is repeated until a failover changes the ring. Without one, the command fails.
 *
 * A deletion or a dry run sends its steps to all nodes at once, in rounds. A deletion collects a
 * version above the writes of all nodes, and lets each node check it. A refusal so far changes
 * nothing. Each node then adds a rule (store/replica/prefix_rules.h) with a version of its own,
 * which also covers what an incr or append has made of an old value since. As in flush_all.h, a
 * late step is not raised, and a last round gives the highest version to all nodes. The keys are
 * gone then. For their number, it waits until each node has freed them. Only nodes that must resync
 * before they serve are skipped.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/cluster_walk.c and in the
 * simulator.
 */
#pragma once
#include "base/slice.h"
#include "types/cluster.h"

struct client;

/* Takes the next step of the client's walk. That may block the client, or end the walk. */
void cluster_walk_step(struct client *d);
/* Takes another node's reply to a step; it is empty if the node has not executed the step. */
void cluster_walk_on_reply(struct client *d, node_id from, struct slice reply);
