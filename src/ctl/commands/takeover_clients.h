/*
 * takeover_clients.h - finds an idle client that can still write to the old server after the move.
 *
 * The server also lists connections that a firewall has cut, because they end only with their next
 * packet. So only those count that a move spares: on a Unix socket, and local ones of root or of
 * the user of magpiectl, which must still reach the server. Tested in t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"

#define TAKEOVER_CLIENTS_NAME_MAX 80 /* bytes, with the NUL */

/* Reconnects, and gets the address of such a client, or "" if there is none. Waits a second for
 * connections to close. */
MUST_CHECK err_t takeover_clients_find(struct text_client *old, char ret[TAKEOVER_CLIENTS_NAME_MAX],
                                       struct err_detail *d);
