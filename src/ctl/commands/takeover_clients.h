/*
 * takeover_clients.h - closes the old server's connections after the move, and finds those left.
 *
 * An idle connection looks the same whether a firewall has cut it or not, so none may stay.
 * Tested in t/cluster/takeover.py and t/integration/takeover_load.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"

struct takeover_clients {
    unsigned count;
    char example[80]; /* the address of one, such as tcp:192.0.2.1:40000 */
};

/* Reconnects, and closes the TCP connections that the server lists for that port. Closes none
 * unless the server is on this machine and the process has CAP_NET_ADMIN. Leaves the local ones of
 * root and of this user: a move must spare them, so they would only connect again. */
MUST_CHECK err_t takeover_clients_close(struct text_client *old, struct err_detail *d);
/* Reconnects, and counts the other connections. Waits a second for them to close. */
MUST_CHECK err_t takeover_clients_find(struct text_client *old, struct takeover_clients *ret,
                                       struct err_detail *d);
