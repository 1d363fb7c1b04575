/*
 * prefix_sync.h - logs the deletions by prefix (store/replica/prefix_rules.h), and passes them to
 * all nodes.
 *
 * A deletion reaches the running nodes by its walk (node/forward/cluster_walk.h), and a returning
 * node at the end of its resync (removal_sync.h). But a node that serves can lack one too: after a
 * partition, a failed walk, or a restart of all nodes. So every node sends each rule that is new to
 * it to all others, and all rules on a new connection. Each worker serves a share of the nodes.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/cluster_walk.c and in the
 * simulator.
 */
#pragma once

struct peers;
struct removal_note;
struct worker;

/* Applies a note of kind PREFIX from another node, and logs it if it is new. */
void prefix_sync_learn(struct worker *w, const struct removal_note *note);
/* Logs and sends a note that the store has got. Call it for a client's deletion even if that was
 * not new, so that the reply waits for the disk. */
void prefix_sync_pass_on(struct worker *w, const struct removal_note *note);
/* Sends the rules that the worker's links have not carried yet. */
void prefix_sync_step(struct peers *p);
