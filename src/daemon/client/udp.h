/*
 * udp.h - serves clients over UDP, with one socket per address and worker.
 *
 * memcached's threads share one socket.  With SO_REUSEPORT, a request wakes only one worker, and
 * the requests of one sender are served in order.
 *
 * struct udp: main thread.  struct udp_desk: its worker's thread once that runs.  Tested in
 * t/system/udp.py.
 */
#pragma once
#include "base/err.h"
#include "node/core/conn_table.h"
#include "node/core/node.h"
#include <stddef.h>
#include <stdio.h>

#define UDP_PLACES_MAX 64

struct rate_limit;
struct loop;
struct session;
struct udp_slot;
struct worker;

/* The sockets of one address, until the workers take them. */
struct udp_place {
    struct conn_addr local;
    int              fd[NODE_WORKERS_MAX]; /* -1: a worker has it */
};

/* A zeroed one is closed. */
struct udp {
    struct node       *node; /* not owned */
    unsigned           workers;
    struct rate_limit *limiters; /* UDP_SESSION_SHARES limiters for replies; see udp_rate */
    size_t             rate;     /* udp_rate, as of the last udp_follow_rate() */
    struct udp_place  *place;
    size_t             count;
};

/* Binds the configured addresses, if any.  On failure nothing is open. */
MUST_CHECK err_t udp_open(struct udp *u, struct node *n, struct err_detail *d);
/* Writes "UDP INET: PORT" and the like, a line for each address. */
void udp_write_ports(const struct udp *u, FILE *out);
/* Forgets the limiters' debts if udp_rate has changed: at a low rate they can last for days. */
void udp_follow_rate(struct udp *u);
/* Closes the sockets that no worker has taken.  Idempotent. */
void udp_close(struct udp *u);

/* The sockets of one worker.  Zeroed: none. */
struct udp_desk {
    struct worker   *worker;
    struct udp_slot *slot;
    size_t           count;
};

/* Takes the worker's sockets and begins to serve; before the worker's thread runs. */
MUST_CHECK err_t udp_start(struct udp_desk *desk, struct udp *u, struct worker *w,
                           struct loop *loop);
/* Resumes a session that has received replies from other nodes. */
void udp_push(struct session *s);
/* Closes the sockets, even with requests pending.  Idempotent. */
void udp_stop(struct udp_desk *desk);
