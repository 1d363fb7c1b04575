/*
 * login.h - handles the commands of unauthenticated clients.
 *
 * If the node has users (auth.h), clients stay here until they log in, so command handlers need no
 * access check. Text uses memcached's "set" with any key and the value "name password". Binary uses
 * SASL. Redis uses AUTH, or HELLO with AUTH.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/auth/login_check.h"
#include "node/core/client.h"

/* Processes input. Returns true once the client is authenticated; leaves the remaining input. */
bool login_run(struct client *d);

/* Takes the next deferred session (auth_lookup.h) that may continue, for the driver to run.
 * Returns NULL if there is none, or if no login is required. */
struct session *login_next_session(struct worker *w);
/* True if the last command awaits the user database. Then rewinds the input to in and parser,
 * and suspends the client until login_next_session() returns it. */
bool login_defer(struct client *d, struct slice in, union parser parser);
/* Removes a deferred client that is closing. */
void login_abandon(struct client *d);
