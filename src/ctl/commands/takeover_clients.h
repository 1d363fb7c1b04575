/*
 * takeover_clients.h - finds the clients that can still write to the old server after the move.
 *
 * The server also lists connections that a firewall has cut, because they end only with their next
 * packet. A client has stayed for certain if it has sent a command since the move, or if a move
 * spares it: on a Unix socket, and local ones of root or of the user of magpiectl, which must still
 * reach the server. Tested in t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"

struct takeover_clients {
    char stayed[80];   /* the address of such a client, or "" */
    unsigned doubtful; /* other connections, which may or may not be cut */
};

/* Reconnects, and looks at the connections. Waits a second for them to close. moved_at: a
 * clock_nsec() after the move. */
MUST_CHECK err_t takeover_clients_find(struct text_client *old, nsec_t moved_at,
                                       struct takeover_clients *ret, struct err_detail *d);
