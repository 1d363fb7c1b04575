/*
 * rig.h - runs servers in this process, with the daemon's worker threads on pairs of sockets.
 *
 * Clusters have a fixed view instead of gossip. No port is opened and no file is read, so nothing
 * depends on the machine. All of it lasts until the process exits. Main thread.
 */
#pragma once
#include "base/clock.h"

#define RIG_NODES 3

struct rig_server;

struct rig_cluster {
    struct rig_server *node[RIG_NODES], *gateway;
};

struct rig_server *rig_single(void);
struct rig_cluster rig_cluster(bool is_encrypted);
/* Returns the non-blocking socket of a new client. */
int rig_connect(struct rig_server *s);
/* Advances the clock, and runs all servers until they are idle. */
void rig_run(usec_t elapsed);
/* Does the work of each server's maintenance thread: expiry, eviction and compression. */
void rig_maintain(void);
