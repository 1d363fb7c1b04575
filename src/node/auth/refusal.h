/*
 * refusal.h - counts a command that a tenant has no right to, and records it for the log.
 *
 * All calls: the worker's thread. Tested in t/cluster/rights.py.
 */
#pragma once
#include "node/core/client.h"

/* Returns the error for the client, which has a tenant. command must be static. key is empty if the
 * command as such is refused. */
enum reply_code refusal_count(const struct client *d, const char *command, struct slice key);
