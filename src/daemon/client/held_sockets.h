/*
 * held_sockets.h - reuses the listening sockets that systemd has held open during a restart.
 *
 * They come from the service's file descriptor store, or from magpied-gateway.socket.  The settings
 * decide where the process listens: a socket at any other address is shut down.
 *
 * Main thread, during the start.  Tested in t/system/handover.py and t/package/service.
 */
#pragma once
#include "daemon/os/systemd.h"
#include "net/listener.h"
#include "settings/settings.h"
#include <netdb.h>

/* As listener_open_tcp() and listener_open_unix(), but these take a fitting socket out of *held.
 * They ask systemd to hold a new one. */
MUST_CHECK err_t held_sockets_open_tcp(struct systemd_sockets *held, struct listener *l,
                                       const struct addrinfo *ai, int backlog,
                                       struct err_detail *d);
MUST_CHECK err_t held_sockets_open_unix(struct systemd_sockets *held, struct listener *l,
                                        const struct settings_net *s, struct err_detail *d);

/* Shuts down the remaining sockets, so that their clients are refused and do not wait. */
void held_sockets_close(struct systemd_sockets *held);
