/*
 * cluster_sockets.h - the sockets of the cluster port: UDP and TCP, at each address that clients
 * are served at.
 *
 * Main thread.
 */
#pragma once
#include "base/err.h"
#include "net/listener.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stddef.h>

#define CLUSTER_SOCKETS_MAX 16
#define PLACE_RX_BYTES      2048 /* a longer datagram is none of ours */

struct cluster_sockets;
struct settings;

/* What the sockets tell their owner; arg is that of cluster_sockets_start(). */
struct cluster_sockets_ops {
    /* n bytes came, in places->rx; more than PLACE_RX_BYTES: not all of them are there. */
    void (*datagram)(void *arg, const struct cluster_addr *from, size_t n);
    /* As listener_ops says. */
    void (*accepted)(void *arg, int fd, const struct cluster_addr *from);
    void (*starved)(void *arg, int error);
};

/* One address. */
struct place {
    struct cluster_sockets *all;
    int                     udp_fd; /* -1: closed */
    struct ev_io            udp;
    struct listener         tcp;
    struct cluster_addr     local;
};

/* A zeroed one is closed. */
struct cluster_sockets {
    const struct settings            *settings; /* kept */
    struct loop                      *loop;     /* NULL until cluster_sockets_start() */
    const struct cluster_sockets_ops *ops;
    void                             *arg;
    unsigned                          port;
    struct place                      place[CLUSTER_SOCKETS_MAX];
    size_t                            count;
    /* they do not accept until cluster_sockets_resume() */
    bool                              paused;
    char                              rx[PLACE_RX_BYTES];
};

/*
 * Binds the port that the settings name: SETTINGS_CLUSTER_OFFSET above the clients' if they name
 * none.  On failure nothing is open.  Keeps settings.
 */
MUST_CHECK err_t cluster_sockets_open(struct cluster_sockets *p, const struct settings *settings,
                                      unsigned client_port, struct err_detail *d);
/* Begins to receive and to accept.  Keeps ops and arg. */
void cluster_sockets_start(struct cluster_sockets *p, struct loop *loop,
                           const struct cluster_sockets_ops *ops, void *arg);
/* Sends a datagram; false: the system did not take it, or there is no place to send it from. */
bool cluster_sockets_send(struct cluster_sockets *p, const struct cluster_addr *to,
                          const void *bytes, size_t n);
/* After starved(): accepts again. */
void cluster_sockets_resume(struct cluster_sockets *p);
/* Closes all; twice is fine. */
void cluster_sockets_close(struct cluster_sockets *p);

/* True if only this machine reaches them. */
bool cluster_sockets_are_local(const struct cluster_sockets *p);
/* The address that we are bound to, not a loopback one if there is a choice; false: any will do. */
bool cluster_sockets_address(const struct cluster_sockets *p, struct cluster_addr *ret);
