/*
 * client_addr.h - represents and formats the address of a client or listener.
 *
 * Tested in t/unit/node/core/conn_table.c.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* A compact address that needs no socket headers. */
struct conn_addr {
    enum { CONN_NONE, CONN_TCP, CONN_TCP6, CONN_UDP, CONN_UDP6, CONN_UNIX } kind;
    uint16_t port;
    union {
        uint8_t     ip[16];  /* network order; 4 bytes for v4 */
        const char *path;    /* must outlive the struct */
    } u;
};

/* Writes "tcp:1.2.3.4:5", "tcp6:[::1]:5" or "unix:/path" and a NUL. out needs 140 bytes. */
void conn_addr_print(const struct conn_addr *a, char *out, size_t size);
/* Writes only the IP address and a NUL. out needs CONN_IP_TEXT bytes. Not for Unix sockets. */
#define CONN_IP_TEXT 46
void conn_ip_print(const struct conn_addr *a, char *out);
