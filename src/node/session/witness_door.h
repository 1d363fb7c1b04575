/*
 * witness_door.h - refuses the clients of a witness without users, if its cluster requires logins.
 *
 * node.cluster_guards has the nodes' guards. It lacks GUARD_KNOWN while one is older than 0.5.0, or
 * none is known. Clients then get only what "status" and "sync-status" need, after any text login.
 *
 * The worker's thread. Tested in t/cluster/witness_logins.py and t/release/witness_release.py.
 */
#pragma once
#include "node/core/client.h"

/* Takes the place of login_run() on a node without users. */
bool witness_door_run(struct client *d);
