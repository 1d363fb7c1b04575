/*
 * admit.h - decides whether a command runs here, is forwarded, waits or is refused.
 *
 * Clients, uploads, other nodes and retries all ask admit_command(). Each origin is a set of the
 * checks below. The function is inline, so a caller pays only for its own checks. The client of a
 * standalone node without a log skips it for complete commands, because all of them run.
 *
 * A command that passes may still find its way full: overload.h has the last word.
 *
 * Commands of one client on one key use one link and so stay in order. These cases stay at the
 * front of the input until all earlier commands are answered:
 * - a large value, which is sent in chunks
 * - flush_all, which goes to all nodes
 * - the end of a multiget that reports failures as an error
 * - a command after a ring change, because the key may have a new primary
 * - a command while one is being retried, which it could overtake
 * - in the second after a ring change, a command on the same key, unless both only read.  A ring
 *   barrier may end between the two, and primaries up to 0.4.0 lack the rule of retry_order.h.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/admit.c and forward.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/core/route.h"
#include "node/flash/flash_admit.h"
#include "node/peer/peers.h"
#include "node/peer/start_wait.h"
#include "node/replication/quorum.h"
#include "node/wal/wal_wait.h"

/* The checks, in their order. */
enum admit_check {
    ADMIT_CHECK_ORDER = 1 << 0,   /* it cannot overtake an earlier command: see above */
    ADMIT_CHECK_LOG = 1 << 1,     /* a write has room in the log; its reply waits for fsync */
    ADMIT_CHECK_BATCH = 1 << 2,   /* ... which one write checks for the rest of its batch */
    ADMIT_CHECK_DISK = 1 << 3,    /* the disk takes writes; exec_owned() checks that too */
    ADMIT_CHECK_ROOM = 1 << 4,    /* the log has room. Reads wait too, or they overtake writes */
    ADMIT_CHECK_AGE = 1 << 5,     /* it was not held up on its way, or the sender must try again */
    ADMIT_CHECK_OWNER = 1 << 6,   /* it runs here and now, or likewise */
    ADMIT_CHECK_ALONE = 1 << 7,   /* a value that is forwarded in chunks travels alone */
    ADMIT_CHECK_PRIMARY = 1 << 8, /* no start, ring barrier or lease is pending for its key */
    ADMIT_CHECK_MEMORY = 1 << 9,  /* with flash: its value finds memory without an eviction */
    ADMIT_CHECK_VALUE = 1 << 10,  /* with flash: the value that it changes is in memory */
};

/* Where a command comes from. */
enum admit_origin {
    /* a client's command, with its whole value */
    ADMIT_CLIENT = ADMIT_CHECK_ORDER | ADMIT_CHECK_LOG | ADMIT_CHECK_BATCH | ADMIT_CHECK_DISK |
                   ADMIT_CHECK_ALONE | ADMIT_CHECK_PRIMARY | ADMIT_CHECK_MEMORY | ADMIT_CHECK_VALUE,
    /* a client's streamed value: before it, before each part, and after the last part */
    ADMIT_UPLOAD_BEGIN =
        ADMIT_CHECK_ORDER | ADMIT_CHECK_LOG | ADMIT_CHECK_DISK | ADMIT_CHECK_MEMORY,
    ADMIT_UPLOAD_PART = ADMIT_CHECK_LOG | ADMIT_CHECK_MEMORY,
    ADMIT_UPLOAD_END =
        ADMIT_CHECK_ORDER | ADMIT_CHECK_ALONE | ADMIT_CHECK_PRIMARY | ADMIT_CHECK_VALUE,
    /* another node's command, and the last chunk of its value; flash: see peer_parked.h */
    ADMIT_PEER = ADMIT_CHECK_ROOM | ADMIT_CHECK_AGE | ADMIT_CHECK_OWNER,
    ADMIT_PEER_UPLOAD_END = ADMIT_CHECK_AGE | ADMIT_CHECK_OWNER,
    /* a forwarded command that needs another attempt */
    ADMIT_RETRY = ADMIT_CHECK_ROOM | ADMIT_CHECK_PRIMARY | ADMIT_CHECK_VALUE,
};

enum admit_verdict {
    ADMIT_RUN,
    ADMIT_FORWARD, /* never for a peer's command */
    ADMIT_BLOCK,   /* ask again. A client is now blocked or has failed; a peer is not */
    ADMIT_REFUSE,  /* a client gets the error, a peer a redirect to the node */
};

struct admission {
    enum admit_verdict verdict;
    uint16_t node;         /* a route: see route.h */
    enum reply_code error; /* of ADMIT_REFUSE, for a client */
};

/* Blocks the client until its forwarded commands are answered. Returns false if there are none. */
bool admit_waits_for_replies(struct client *client);
/* The same, but only if the command could overtake a retry of one of them. */
bool admit_waits_for_new_ring(struct client *client, const struct command *c);
/* Blocks a gateway's client that asks for the cluster's status until the nodes have reported. */
bool admit_waits_for_reports(struct client *client, const struct command *c);
/* The same for the cluster's totals, which are to include the client's earlier writes. */
bool admit_waits_for_totals(struct client *client);

/* Runs the checks for flash, which the node has. A retry is not blocked. */
bool admit_waits_for_flash(struct client *client, const struct command *c,
                           enum admit_origin origin);

static inline bool
admit_waits_for_ring(struct client *client, const struct command *c)
{
    const struct worker *w = client->worker;

    return __builtin_expect(w->replicates && w->view &&
                                (w->view->ring_number & CLIENT_RING_NUMBER) != client->ring,
                            0) &&
           admit_waits_for_new_ring(client, c);
}

/* Returns the verdict of the write-ahead log on a command that runs here. */
static inline __attribute__((always_inline)) enum admit_verdict
admit_to_log(struct client *client, const struct command *c, unsigned checks)
{
    struct worker *w = client->worker;
    struct reply refusal;

    if (((checks & ADMIT_CHECK_BATCH) && w->wal_waits.passed) || !w->node->wal ||
        !wal_wait_applies(c)) {
        return ADMIT_RUN;
    }
    if (!wal_wait_admit(client, c)) {
        return ADMIT_BLOCK;
    }
    if ((checks & ADMIT_CHECK_DISK) && wal_wait_reject(w, c, &refusal)) {
        return ADMIT_REFUSE;
    }
    if (checks & ADMIT_CHECK_BATCH) {
        w->wal_waits.passed = wal_wait_is_write(c);
    }
    return ADMIT_RUN;
}

/* True if the sender may have retried the command on another node long ago. A write would now undo
 * the later ones of its key. A sender that still waits sends all commands again, and those run, so
 * that they keep their order. A chunked value travels alone, so it has no order to keep. */
static inline bool
admit_is_too_late(const struct client *peer, const struct command *c, enum admit_origin origin)
{
    return __builtin_expect(peer->is_held_up, 0) && route_has_key(c) &&
           (c->request == 0 || origin == ADMIT_PEER_UPLOAD_END);
}

/* A peer's command never waits for the ring or a lease: that would block the records behind it. */
static inline __attribute__((always_inline)) struct admission
admit_from_peer(const struct worker *w, const struct command *c, uint16_t node)
{
    bool must_wait =
        !w->view || (route_has_key(c) &&
                     (node == ROUTE_HERE ? quorum_must_wait(w, c) : worker_waits_for(w, c)));

    node = must_wait ? ROUTE_NO_NODE : node;
    return (struct admission){ .verdict = node == ROUTE_HERE ? ADMIT_RUN : ADMIT_REFUSE,
                               .node = node };
}

static inline __attribute__((always_inline)) bool
admit_waits_for_primary(const struct worker *w, const struct command *c, uint16_t node)
{
    return node == ROUTE_HERE ? w->view && route_has_key(c) && quorum_must_wait(w, c)
                              : start_wait_holds(w->peers, node);
}

/* node is the command's route, or ROUTE_UNKNOWN. c->hash must be set if the command has a key. */
static inline __attribute__((always_inline)) struct admission
admit_command(struct client *client, const struct command *c, enum admit_origin origin,
              uint16_t node)
{
    struct worker *w = client->worker;
    unsigned checks = origin;
    struct admission block = { .verdict = ADMIT_BLOCK };
    enum admit_verdict log;

    if (node == ROUTE_UNKNOWN) {
        node = route_has_key(c) ? route_command(w, c) : ROUTE_HERE;
    }
    block.node = node;
    if ((checks & ADMIT_CHECK_ORDER) && admit_waits_for_ring(client, c)) {
        return block;
    }
    if ((checks & ADMIT_CHECK_LOG) && node == ROUTE_HERE &&
        (log = admit_to_log(client, c, checks)) != ADMIT_RUN) {
        return (struct admission){ .verdict = log, .node = node, .error = RPL_READ_ONLY };
    }
    if ((checks & ADMIT_CHECK_ROOM) && node == ROUTE_HERE && !wal_wait_has_room(w)) {
        return block;
    }
    if ((checks & ADMIT_CHECK_AGE) && admit_is_too_late(client, c, origin)) {
        return (struct admission){ .verdict = ADMIT_REFUSE, .node = ROUTE_NO_NODE };
    }
    if (checks & ADMIT_CHECK_OWNER) {
        return admit_from_peer(w, c, node);
    }
    if ((checks & ADMIT_CHECK_ALONE) && node != ROUTE_HERE && c->has_value &&
        c->value_len > PEER_INLINE_MAX && admit_waits_for_replies(client)) {
        return block;
    }
    if ((checks & ADMIT_CHECK_PRIMARY) && admit_waits_for_primary(w, c, node)) {
        if (origin != ADMIT_RETRY) {
            peers_hold(w->peers, client);
        }
        return block;
    }
    if (node != ROUTE_HERE) {
        return (struct admission){ .verdict = ADMIT_FORWARD, .node = node };
    }
    if (origin == ADMIT_CLIENT && __builtin_expect(c->op == OP_STATS, 0) &&
        admit_waits_for_reports(client, c)) {
        return block;
    }
    if (__builtin_expect(w->flash != NULL, 0) && admit_waits_for_flash(client, c, origin)) {
        return block;
    }
    return (struct admission){ .verdict = ADMIT_RUN, .node = node };
}
