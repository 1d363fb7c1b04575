/*
 * cluster_sockets.h - binds the cluster port, UDP and TCP, on each client address.
 *
 * Main thread.  Tested in t/cluster/basics.py.
 */
#pragma once
#include "base/err.h"
#include "net/listener.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stddef.h>

#define CLUSTER_SOCKETS_MAX 16
#define PLACE_RX_BYTES      2048 /* longer datagrams are invalid */

struct cluster_sockets;
struct settings;

/* Callbacks; arg is that of cluster_sockets_start(). */
struct cluster_sockets_ops {
    /* A datagram of n bytes is in rx; it is truncated if n > PLACE_RX_BYTES. */
    void (*datagram)(void *arg, const struct addr *from, size_t n);
    /* See listener_ops. */
    void (*accepted)(void *arg, int fd, const struct addr *from);
    void (*starved)(void *arg, int error);
};

/* One address. */
struct place {
    struct cluster_sockets *all;
    int                     udp_fd; /* -1: closed */
    struct ev_io            udp;
    struct listener         tcp;
    struct addr             local;
};

/* A zeroed one is closed. */
struct cluster_sockets {
    const struct settings            *settings; /* not owned */
    struct loop                      *loop;     /* NULL until cluster_sockets_start() */
    const struct cluster_sockets_ops *ops;
    void                             *arg;
    unsigned                          port;
    struct place                      place[CLUSTER_SOCKETS_MAX];
    size_t                            count;
    size_t                            advertised; /* index of the place that is tried first */
    bool                              had_peers;  /* within a minute before this process began */
    /* they do not accept until cluster_sockets_resume() */
    bool                              paused;
    char                              rx[PLACE_RX_BYTES];
};

/* Binds the configured port, by default client_port + SETTINGS_CLUSTER_OFFSET.  On failure
 * nothing is open.  Stores settings. */
MUST_CHECK err_t cluster_sockets_open(struct cluster_sockets *p, const struct settings *settings,
                                      unsigned client_port, struct err_detail *d);
/* Starts receiving and accepting.  Stores ops and arg. */
void cluster_sockets_start(struct cluster_sockets *p, struct loop *loop,
                           const struct cluster_sockets_ops *ops, void *arg);
/* Sends a datagram.  Returns false if sending fails or no socket suits the address. */
bool cluster_sockets_send(struct cluster_sockets *p, const struct addr *to,
                          const void *bytes, size_t n);
/* After starved(): accepts again. */
void cluster_sockets_resume(struct cluster_sockets *p);
/* Idempotent. */
void cluster_sockets_close(struct cluster_sockets *p);

/* True if only this machine reaches them. */
bool cluster_sockets_are_local(const struct cluster_sockets *p);
/* Sends from this address from now on.  Returns false if no socket receives at it. */
bool cluster_sockets_advertise(struct cluster_sockets *p, const struct addr *a);
/* Gets a bound address, preferably not loopback.  Returns false for a wildcard address. */
bool cluster_sockets_address(const struct cluster_sockets *p, struct addr *ret);
