/*
 * link_io.h - the connections of one worker to the other nodes: sockets on one side,
 * node/peer/link.h on the other.
 *
 * Every worker calls every other node for itself, so that a command that belongs elsewhere crosses
 * no thread.  What came in a turn for a node leaves at its end in one write.  All calls: that
 * worker's thread, except link_io_init().
 */
#pragma once
#include "base/clock.h"
#include "net/loop.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stdint.h>

#define LINK_IO_CALL_TIMEOUT USEC_PER_SEC /* until the greeting is answered */
#define LINK_IO_CALLS_MAX    32           /* under way at once: who calls a thousand nodes queues */
/* Bytes that the kernel may hold without having sent them, at both ends of a link: a frame that is
 * short waits for no more of the long values in front of it. */
#define LINK_IO_UNSENT_MAX   (128 << 10)

struct session;
struct peer_auth;
struct wire;
struct worker;

struct link_io_config {
    struct worker    *worker; /* kept */
    struct loop      *loop;   /* kept */
    struct peer_auth *trust;  /* kept; NULL: other nodes need no keys */
    /* This session has something to send, or takes input again: run a turn of it, which ends with
     * session_park(). */
    void         (*push)(struct session *s);
    /* What is known of a node by its link.  May be NULL. */
    void         (*evidence)(void *arg, node_id id, enum member_evidence what);
    void             *arg;    /* kept */
};

struct link_io {
    struct link_io_config config;
    struct wire     *first; /* a list, in no order */
    unsigned         calls;  /* under way */
    bool             queued; /* some could not be begun because of LINK_IO_CALLS_MAX */
    struct ev_timer  timer;  /* makes the loop run a turn, no more */
    usec_t           timer_at;    /* 0: it is not armed */
    usec_t           evidence_at; /* next look for some */
    uint64_t         view;   /* number of that which was looked at */
};

void link_io_init(struct link_io *all, const struct link_io_config *config);
/*
 * The turn is over: calls nodes that are new, writes what is to be sent, pushes sessions that were
 * answered.  On a node that is alone: nothing.
 */
void link_io_turn_end(struct link_io *all);
/* Closes everything at once.  The sessions should be gone: what they wait for is given up. */
void link_io_fini(struct link_io *all);
