/*
 * listen_addr.h - parses and resolves listen addresses (-l).
 *
 * Resolving may block on DNS: call it only at startup.
 */
#pragma once
#include "base/err.h"
#include <netdb.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#define LISTEN_ADDR_HOST_MAX  255 /* bytes */
#define LISTEN_ADDR_TAG_MAX   8   /* bytes */
#define LISTEN_ADDR_PORT_NONE (-1)

enum listen_addr_tls {
    LISTEN_ADDR_TLS_UNSAID,
    LISTEN_ADDR_TLS_OFF,
    LISTEN_ADDR_TLS_ON,
    LISTEN_ADDR_TLS_MUTUAL
};
enum listen_addr_proto {
    LISTEN_ADDR_PROTO_UNSAID,
    LISTEN_ADDR_PROTO_AUTO,
    LISTEN_ADDR_PROTO_TEXT,
    LISTEN_ADDR_PROTO_BINARY
};

/* One entry of a list. */
struct listen_addr_spec {
    /* without brackets; empty: every interface */
    char                   host[LISTEN_ADDR_HOST_MAX + 1];
    int                    port;                           /* 0..65535, or LISTEN_ADDR_PORT_NONE */
    enum listen_addr_tls   tls;
    enum listen_addr_proto proto;
    char                   tag[LISTEN_ADDR_TAG_MAX + 1];
};

/*
 * Parses the first entry of a list separated by commas or semicolons.
 * Sets *rest to the next entry, or to NULL at the end.
 *
 *     [prefix:]... host | host:port | [v6] | [v6]:port | v6 | * | *:port
 *
 * The prefixes are notls, btls, mtls, proto[ascii|binary|negotiating], tag[name] and tag_name_.
 * Empty entries are skipped.  An empty list means "*"; a list of only empty entries and an entry
 * without a host are errors.
 */
MUST_CHECK err_t listen_addr_parse(const char *list, struct listen_addr_spec *ret,
                                   const char **rest, struct err_detail *d);

/* Parses all entries of the setting listen, without resolving them. */
MUST_CHECK err_t listen_addr_check(const char *list, struct err_detail *d);

/* Resolves an entry to stream socket addresses.  port is the default; family is AF_UNSPEC,
 * AF_INET or AF_INET6.  The caller frees *ret with freeaddrinfo(). */
MUST_CHECK err_t listen_addr_resolve(const struct listen_addr_spec *spec, int port, int family,
                                     struct addrinfo **ret, struct err_detail *d);

typedef err_t listen_addr_bind_fn(void *arg, const struct addrinfo *ai, struct err_detail *d);

/*
 * Calls bind_one for each address of an entry; at least one call must succeed.  ERR_INUSE,
 * ERR_DENIED, ERR_NOMEM and ERR_RANGE are fatal.  Other errors skip the address, because the
 * machine may lack its family.
 */
MUST_CHECK err_t listen_addr_each(const struct listen_addr_spec *spec, int port,
                                  listen_addr_bind_fn *bind_one, void *arg, struct err_detail *d);

/* The port of an IP socket address, or 0. */
uint16_t listen_addr_port(const struct sockaddr *sa);
