/*
 * client_addr.h - the address of a client or listener, and its text form.
 */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* An address, small: the socket library stays outside. */
struct conn_addr {
    enum { CONN_NONE, CONN_TCP, CONN_TCP6, CONN_UDP, CONN_UDP6, CONN_UNIX } kind;
    uint16_t port;
    union {
        uint8_t     ip[16];  /* network order; 4 bytes for v4 */
        const char *path;    /* kept */
    } u;
};

/*
 * Writes "tcp:1.2.3.4:5", "tcp6:[::1]:5", "unix:/path" with its NUL into out (at least 140
 * bytes).
 */
void conn_addr_print(const struct conn_addr *a, char *out, size_t size);
/* The address alone, with its NUL, into out (at least CONN_IP_TEXT bytes); not of a Unix socket. */
#define CONN_IP_TEXT 46
void conn_ip_print(const struct conn_addr *a, char *out);
