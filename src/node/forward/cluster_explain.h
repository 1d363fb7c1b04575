/*
 * cluster_explain.h - asks the replicas of a key what they know of it, for the command "explain".
 *
 * The command is a walk (cluster_walk.h) of one round.  A node that is dead, or does not answer
 * within peer_timeout, is reported as such.
 *
 * All calls: the worker's thread.  Tested in t/scenarios/explain_cluster.py.
 */
#pragma once
#include "base/slice.h"
#include "types/cluster.h"

struct client;
struct link;

/* Sends the walk's step.  Returns false if the link cannot take it. */
typedef bool cluster_explain_send_fn(struct client *d, struct link *l, uint64_t cursor);

/* Asks the nodes and blocks the client, or replies and ends its walk. */
void cluster_explain_step(struct client *d, cluster_explain_send_fn *ask);
/* Takes another node's reply; it is empty if the node has not executed the step. */
void cluster_explain_on_reply(struct client *d, node_id from, struct slice reply);
