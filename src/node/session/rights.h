/*
 * rights.h - refuses the commands that a tenant (node/core/tenant.h) has no right to.
 *
 * The process that has the client's connection decides, before it executes or forwards a command.
 * A command is closed to tenants unless its row in commands.def or redis_commands.def opens it. An
 * open command with CMD_KEY needs the right to that key. The handler of any other one limits what
 * it shows or deletes.
 *
 * A login that may repair the process can also run the few commands of command_is_repair().
 *
 * All calls: the worker's thread, for a client with d->tenant. Tested in t/cluster/rights.py, and
 * by t/lib/split_input.h.
 */
#pragma once
#include "node/core/client.h"

/* Returns how many of the n commands of the worker's batch may run; the client's input is rewound
 * to the others. If the first command is refused, it becomes an error and runs alone. Sets
 * *ret_is_cut if the input has moved. In the first seconds of a node that starts alone, a client
 * is blocked instead while its rights are not known. */
unsigned rights_admit(struct client *d, unsigned n, bool *ret_is_cut);
/* Returns RPL_OK, or counts the refusal of a command with a key and returns its error. */
enum reply_code rights_check_key(struct client *d, const struct command *c);
/* The same for a Redis command about the connection or the server. */
enum reply_code rights_check_verb(struct client *d, enum redis_verb verb);
/* For resp_env.allows; client is d. */
bool rights_allow_redis_key(void *client, enum redis_verb verb, struct slice key);
