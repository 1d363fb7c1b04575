/*
 * prefixed_batch.h - puts a gateway's `key_prefix` before the keys of a parsed batch.
 *
 * Rights, routes and all later steps see only the stored keys (proto/key_namespace.h).
 * node/forward/sent_keys.h takes the prefix out of the replies. The handlers of commands without
 * CMD_KEY add it themselves.
 *
 * All calls: the worker's thread, if w->key_prefix is not empty. Tested in t/cluster/key_prefix.py.
 */
#pragma once
#include "node/core/client.h"

/* Returns how many of the n commands of the worker's batch may run; the caller puts the others
 * back. Blocks the client if none may. A key of a text multiget stays in its command's `args`. */
unsigned prefixed_batch_admit(struct client *d, unsigned n);
/* Gives one command with CMD_KEY its stored key. */
void prefixed_batch_set_key(const struct worker *w, struct command *c);
