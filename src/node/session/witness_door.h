/*
 * witness_door.h - refuses the clients of a witness without users, if its cluster requires logins.
 *
 * The daemon keeps the nodes' guards in node.cluster_guards. Until it knows any, that is
 * GUARD_LOGIN without GUARD_KNOWN, and clients get only what "magpiectl status" needs.
 *
 * The worker's thread. Tested in t/cluster/witness_logins.py.
 */
#pragma once
#include "node/core/client.h"

/* Takes the place of login_run() on a node without users. */
bool witness_door_run(struct client *d);
