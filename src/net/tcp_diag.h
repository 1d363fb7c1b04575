/*
 * tcp_diag.h - looks up and closes the TCP sockets of other processes, by sock_diag(7).
 *
 * It sees the established connections of this network namespace. Any thread.
 * Tested in t/integration/takeover_load.py.
 */
#pragma once
#include "base/addr.h"
#include <sys/types.h>

/* Gets the user of the socket with these addresses. Returns false if it finds none. */
bool tcp_diag_owner(const struct addr *local, const struct addr *peer, uid_t *ret);
/* Resets that connection, as "ss -K" does. Does nothing without CAP_NET_ADMIN, or if the kernel
 * lacks CONFIG_INET_DIAG_DESTROY. */
void tcp_diag_close(const struct addr *local, const struct addr *peer);
