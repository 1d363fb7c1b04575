/*
 * sockaddr.h - converts between struct addr and socket addresses, and finds the local address.
 *
 * Any thread.  Tested in t/unit/net/sockaddr.c and t/unit/daemon/cluster/seeds.c.
 */
#pragma once
#include "base/addr.h"
#include <sys/socket.h>

/* False if it is neither IPv4 nor IPv6. */
bool sockaddr_to_addr(const struct sockaddr *sa, struct addr *ret);
/* Uses AF_INET for an IPv4 address.  Returns the length. */
socklen_t sockaddr_of(const struct addr *a, struct sockaddr_storage *ret);

/* Parses a literal IP address without port or brackets.  ret may be NULL; its port is 0. */
bool sockaddr_parse_ip(const char *text, struct addr *ret);
/* Parses what addr_print() writes. */
bool sockaddr_parse(const char *text, struct addr *ret);

/* Gets the source address, without port, of the route to there.  Returns false if there is no
 * route.  Sends nothing. */
bool sockaddr_towards(const struct addr *there, struct addr *ret);
/* The same for the default route. */
bool sockaddr_outward(struct addr *ret);
