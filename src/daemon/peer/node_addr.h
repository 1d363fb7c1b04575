/*
 * node_addr.h - converts, parses and prints node addresses, and finds the local one.
 *
 * Any thread.  Tested through its users, as in t/unit/daemon/cluster/seeds.c.
 */
#pragma once
#include "types/cluster.h"
#include <stdbool.h>
#include <sys/socket.h>

#define NODE_ADDR_TEXT_MAX 56 /* bytes of node_addr_print(), with its NUL */

/* False if it is neither IPv4 nor IPv6. */
bool node_addr_from_sockaddr(const struct sockaddr *sa, struct cluster_addr *ret);
/* Uses AF_INET for an IPv4 address.  Returns the length. */
socklen_t node_addr_sockaddr(const struct cluster_addr *a, struct sockaddr_storage *ret);
bool node_addr_is_v4(const struct cluster_addr *a);
/* 0.0.0.0 or [::] */
bool node_addr_is_any(const struct cluster_addr *a);
bool node_addr_is_loopback(const struct cluster_addr *a);

/* "1.2.3.4:5" or "[v6]:5"; returns out. */
const char *node_addr_print(const struct cluster_addr *a, char out[NODE_ADDR_TEXT_MAX]);
/* The same without port and brackets. */
const char *node_addr_print_ip(const struct cluster_addr *a, char out[NODE_ADDR_TEXT_MAX]);
/* Parses a literal IP address without port or brackets.  ret may be NULL; its port is 0. */
bool node_addr_parse_ip(const char *text, struct cluster_addr *ret);

/* Gets the source address, without port, of the route to there.  Returns false if there is no
 * route.  Sends nothing. */
bool node_addr_towards(const struct cluster_addr *there, struct cluster_addr *ret);
/* The same for the default route. */
bool node_addr_outward(struct cluster_addr *ret);
