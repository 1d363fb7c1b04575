/*
 * takeover_sockets.h - reads where a server listens and which clients it has, from "stats conns".
 *
 * Tested in t/cluster/takeover.py and t/integration/takeover_machines.py.
 */
#pragma once
#include "base/addr.h"
#include "ctl/cli/subcommand.h"

#define TAKEOVER_SOCKETS_MAX      64u /* addresses in a list */
#define TAKEOVER_SOCKETS_NAME_MAX 80  /* bytes, with the NUL */

/* One socket, other than UDP. */
struct takeover_socket {
    char name[TAKEOVER_SOCKETS_NAME_MAX]; /* of a client or listener: tcp:127.0.0.1:40000 */
    struct addr addr;                     /* the same; its port is 0 unless the socket is TCP */
    struct addr server;                   /* of a client: the address that it has connected to */
    bool is_listener;
    bool is_asking; /* it runs a command, as the one that has asked for the list does */
};

struct takeover_addresses {
    struct addr addr[TAKEOVER_SOCKETS_MAX];
    unsigned sockets[TAKEOVER_SOCKETS_MAX]; /* with that address */
    unsigned count;
    bool is_incomplete;
};

struct takeover_sockets {
    bool is_here; /* the server shares this program's network, so its addresses are local ones */
    struct takeover_addresses listening; /* only those with the port of the link */
    struct takeover_addresses used;      /* by clients that a move of that port reaches */
    unsigned staying; /* spared clients, and those on another port or a Unix socket */
    char used_by[TAKEOVER_SOCKETS_NAME_MAX], staying_name[TAKEOVER_SOCKETS_NAME_MAX]; /* examples */
};

/* Gets the address of either end of a socket. Returns false for a Unix socket. */
bool takeover_sockets_address(int fd, bool of_peer, struct addr *ret);
/* True if the open link's server runs on this machine. */
bool takeover_sockets_is_local(const struct text_client *l);
/* True if this machine has the IP address. */
bool takeover_sockets_is_own(const struct addr *a);

/* Takes the next socket from the rows. Returns false at their end. */
bool takeover_sockets_next(struct slice *rows, struct takeover_socket *ret);
/* True for a client on this machine that runs as root or as this user. A move must spare it,
 * because this program must still reach the old server. */
bool takeover_sockets_is_spared(const struct takeover_socket *client);
/* Asks the link's server. The link itself is left out. */
MUST_CHECK err_t takeover_sockets_ask(struct text_client *l, struct takeover_sockets *ret,
                                      struct err_detail *d);
/* Counts a socket with this address. */
void takeover_sockets_add(struct takeover_addresses *list, const struct addr *a);
