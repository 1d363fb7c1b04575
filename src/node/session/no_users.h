/*
 * no_users.h - refuses the clients of a process without users, if logins are required.
 *
 * That is a witness without auth_file, or a process that has lost the setting (node_rights.h).
 *
 * At a witness, node.cluster_guards has the nodes' guards. It lacks GUARD_KNOWN while one is older
 * than 0.5.0, or none is known. Clients then get only what "status" and "sync-status" need, after
 * any text login.
 *
 * The worker's thread. Tested in t/cluster/witness_logins.py, t/scenarios/lost_lines.py and
 * t/release/witness_release.py.
 */
#pragma once
#include "node/core/client.h"

/* Takes the place of login_run() on a node without users. */
bool no_users_run(struct client *d);
