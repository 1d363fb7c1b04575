/*
 * flush_all.h - runs a client's flush_all on all nodes, so that they end with one version floor.
 *
 * A probe comes first, which changes nothing. The command is refused unless all nodes answer it,
 * except those that have failed over. Any round that fails is repeated for some seconds.
 *
 * The first round carries this node's version. Each node flushes up to its own version if that is
 * higher, because its clock may be ahead, and reports it. The last round gives the highest version
 * to all nodes. Otherwise a resync would spread it later, and remove writes made after the flush.
 *
 * A frame can arrive long after its timeout. A node therefore uses its own version only within a
 * margin above the sender's. Beyond the margin it asks for another round. proto/peer.h has the
 * fields. Tested in t/unit/node/forward/flush_all.c.
 */
#pragma once
#include <stdbool.h>

struct client;
struct command;

/* Returns false while it waits for other nodes; the command then stays in the input. */
bool flush_all_run(struct client *d, const struct command *c);
