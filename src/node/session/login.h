/*
 * login.h - what a client may say before he has said who he is: the dialog of a stranger.
 *
 * Where the node has logins (auth.h) a client's dialog begins here, in whatever protocol, and goes
 * on as any other once he is let in; so commands are not asked who sends them.  Text: memcached's
 * "set", whose key means nothing and whose value is "name password".  Binary: SASL.  Redis:
 * AUTH, and HELLO with AUTH.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/auth/login_check.h"
#include "node/core/client.h"

/* Listens until there is nothing more to hear, or the client is let in: then true, and what is left
 * of the input is for his protocol. */
bool login_run(struct client *d);

/* The next who was put off (auth_lookup.h) and may speak again: to be pushed; NULL: there is none.
 * Where nobody has to log in, too. */
struct session *login_next_session(struct worker *w);
/*
 * True if the dialog is put off by what it has just said, which is its input again: in, read by
 * parser.  It takes no more until login_next_session() names it.
 */
bool login_defer(struct client *d, struct slice in, union parser parser);
/* The dialog was put off, and goes. */
void login_abandon(struct client *d);
