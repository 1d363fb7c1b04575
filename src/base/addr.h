/*
 * addr.h - holds, compares and prints an IP address with a port, for clients and nodes alike.
 *
 * It needs no socket header; net/sockaddr.h converts. Any thread. Tested in t/unit/base/addr.c.
 */
#pragma once
#include <stdint.h>

#define ADDR_TEXT_MAX       56  /* bytes that the print functions need, with the NUL */
#define ADDR_V4_AT          12u /* offset of an IPv4 address in ip[] */
/* Initializes ip[] with an IPv4 address. */
#define ADDR_V4(a, b, c, d) [10] = 0xff, 0xff, a, b, c, d

/* An IPv6 address, or IPv4 as ::ffff:a.b.c.d, in network order. It has no padding. */
struct addr {
    uint8_t ip[16];
    uint16_t port; /* host order */
};

bool addr_is_v4(const struct addr *a);
/* True for 0.0.0.0 and [::]. */
bool addr_is_any(const struct addr *a);
bool addr_is_loopback(const struct addr *a);
/* Ignores the ports. */
bool addr_has_same_ip(const struct addr *a, const struct addr *b);

/* Returns the network: the first bytes of the address, by its family, and port 0. */
struct addr addr_network(const struct addr *a, unsigned v4_bytes, unsigned v6_bytes);

/* Writes "1.2.3.4:5" or "[::1]:5". Returns out. */
const char *addr_print(const struct addr *a, char out[ADDR_TEXT_MAX]);
/* The same without port and brackets. */
const char *addr_print_ip(const struct addr *a, char out[ADDR_TEXT_MAX]);
