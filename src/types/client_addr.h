/*
 * client_addr.h - represents and formats the address of a client or listener.
 *
 * Tested in t/unit/node/core/conn_table.c.
 */
#pragma once
#include "base/addr.h"
#include <stddef.h>

/* One end of a connection. An IPv4 client of an IPv6 socket has that kind, and an IPv4 address. */
struct conn_addr {
    enum { CONN_NONE, CONN_TCP, CONN_TCP6, CONN_UDP, CONN_UDP6, CONN_UNIX } kind;
    struct addr addr; /* zeroed for CONN_NONE and CONN_UNIX */
    const char *path; /* CONN_UNIX; must outlive the struct */
};

/* Writes "tcp:1.2.3.4:5", "tcp6:[::1]:5" or "unix:/path" and a NUL. out needs 140 bytes. */
void conn_addr_print(const struct conn_addr *a, char *out, size_t size);
