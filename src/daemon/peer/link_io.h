/*
 * link_io.h - does the socket I/O for one worker's links to other nodes (node/peer/link.h).
 *
 * Every worker connects to every node, so a forwarded command stays in its thread.  The output of a
 * loop iteration is sent in one write per node.
 *
 * All calls: that worker's thread, except link_io_init().
 */
#pragma once
#include "base/clock.h"
#include "net/loop.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stdint.h>

#define LINK_IO_CALL_TIMEOUT USEC_PER_SEC /* until the hello is answered */
#define LINK_IO_CALLS_MAX    32           /* concurrent connection attempts; others queue */
/* Limit of unsent bytes in the kernel, at both ends of a link.  It bounds how long a short frame
 * waits behind large values. */
#define LINK_IO_UNSENT_MAX   (128 << 10)

struct session;
struct peer_auth;
struct wire;
struct worker;

struct link_io_config {
    struct worker    *worker; /* not owned */
    struct loop      *loop;   /* not owned */
    struct peer_auth *peer_auth; /* not owned; NULL: other nodes need no keys */
    /* Runs a session that has output or accepts input again; must end with session_park(). */
    void         (*push)(struct session *s);
    /* Reports on a node's liveness.  May be NULL. */
    void         (*evidence)(void *arg, node_id id, enum member_evidence what);
    void             *arg;    /* not owned */
};

struct link_io {
    struct link_io_config config;
    struct wire     *first; /* unordered list */
    unsigned         calls;  /* connection attempts in progress */
    bool             queued; /* attempts are waiting for LINK_IO_CALLS_MAX */
    struct ev_timer  timer;  /* only wakes the loop */
    usec_t           timer_at;    /* 0: it is not armed */
    usec_t           evidence_at; /* next check for liveness evidence */
    uint64_t         view;   /* number of the last view processed */
};

void link_io_init(struct link_io *all, const struct link_io_config *config);
/* Resumes the sessions that have finished waiting, also on a standalone node. */
void link_io_push_woken(struct link_io *all);
/* Ends a loop iteration: connects to new nodes, sends output and resumes answered sessions.
 * Does nothing on a standalone node. */
void link_io_turn_end(struct link_io *all);
/* Closes all links and abandons pending requests.  Close the sessions first. */
void link_io_fini(struct link_io *all);
