/*
 * login.h - handles the commands of unauthenticated clients.
 *
 * If the node has users (auth.h), clients stay here until they log in, so command handlers need no
 * access check. Text uses memcached's "set" with any key and the value "name password". Binary uses
 * SASL. Redis uses AUTH, or HELLO with AUTH.
 *
 * With require_login=no, the first text command is a login if it is such a "set" with the name of a
 * user. The password then stays out of the cache.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/auth/login_check.h"
#include "node/core/client.h"

/* Processes input. Returns true once the client is authenticated; leaves the remaining input. */
bool login_run(struct client *d);

/* True if the last command awaits the user database (auth_lookup.h). Then rewinds the input to in
 * and parser, and blocks the client. */
bool login_defer(struct client *d, struct slice in, union parser parser);
/* Wakes those clients if the database has given any answer. Requires such a client. */
void login_poll(struct worker *w);
