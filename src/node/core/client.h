/*
 * client.h - holds the state of one client connection: input, reply queue and wait state.
 *
 * A session (session.h) owns it and dispatch.h runs its commands. All calls: the worker's thread.
 * Tested in t/unit/node/session/session.c.
 */
#pragma once
#include "base/clock.h"
#include "node/core/blocked.h"
#include "node/core/deferred_reason.h"
#include "node/core/listener_protocol.h"
#include "node/core/recvbuf.h"
#include "node/core/reply_writer.h"
#include "node/core/replyq.h"
#include "node/core/worker.h"
#include "proto/peer.h"
#include "proto/text.h"
#include "types/metrics.h"

struct metadump;
struct key_walk; /* node/command/key_walk.h */
struct bulkq;
struct upload;
struct redis_session; /* node/session/redis_session.h */
struct peer_server;   /* node/forward/peer_server.h */
struct sent_keys;     /* node/forward/sent_keys.h */
struct tenant;        /* node/core/tenant.h */
struct watcher;

enum __attribute__((packed)) client_protocol {
    CLIENT_UNKNOWN,
    CLIENT_TEXT_LOGIN, /* from here on: unauthenticated, see login.h */
    CLIENT_BINARY_LOGIN,
    CLIENT_RESP_LOGIN,
    CLIENT_TEXT, /* from here on: authenticated, or no login required */
    CLIENT_BINARY,
    CLIENT_RESP,
    CLIENT_PEER,
};

/* Where the client's current command resumes after its remote replies have arrived. */
enum __attribute__((packed)) client_resume_point {
    BEGUN_NOTHING,
    BEGUN_FLUSH, /* these four are still at the front of the input */
    BEGUN_LINE,
    BEGUN_NEAR,
    BEGUN_TURN,
    BEGUN_WALK,
};

/* The parts of client.ring.  With either flag, admit.c looks at every command. */
enum client_ring {
    CLIENT_RING_NUMBER = 0x3fff, /* the low bits of the ring number when the requests were sent */
    CLIENT_RING_NEW = 0x4000,    /* that ring had just changed */
    CLIENT_RING_RETRY = 0x8000,  /* one of them is being retried */
};

/* Starts zeroed, except for worker and accepts. */
struct client {
    struct worker           *worker;
    struct recvbuf           in;
    struct replyq            out;
    union parser             parser;
    struct upload           *pending; /* the upload in progress, or NULL */
    union {
        struct metadump     *dump;    /* the key dump in progress, or NULL */
        struct key_walk     *walk;    /* in its place with BEGUN_WALK */
    };
    /* set after "watch", when input is ignored; else NULL */
    struct watcher          *watcher;
    uint64_t                 discard; /* bytes of input to discard next */
    usec_t                   active;  /* time of the last command, or bytes of a value */
    enum session_accepts     accepts;
    enum client_protocol     protocol;
    bool                     waiting; /* the input ends within a value */
    bool                     work;    /* executable input remains */
    bool                     closing; /* takes no input; closes when out is empty */
    /* closing after a protocol error or out of memory */
    bool                     broken;
    bool                     aborted; /* client_abort() was called, and dispatch_reap() not yet */
    bool                     is_datagram : 1; /* no more input will follow */
    bool                     has_locked : 1;    /* locked_at is valid: near_read.h */
    bool                     is_locking : 1;    /* the reply to a lock is outstanding */
    bool                     near_waited : 1;   /* in vain, among its unanswered reads */
    bool                     was_isolated : 1;  /* its input has waited in an isolation */
    bool                     lost;    /* a reply was lost; the connection must close */
    bool                     is_woken; /* blocked_wake() was called */
    bool                     flush_failed : 1; /* a node has not confirmed flush_all */
    bool                     flush_again : 1;  /* a node asks for another round: flush_all.h */
    unsigned                 flush_round : 3;
    bool                     is_held_up : 1; /* a peer's input may be seconds old: peer_server.h */
    bool                     is_logged_in : 1;
    bool                     has_late_values : 1; /* a read from flash has timed out for it */
    uint8_t                  flush_began; /* the second of its flush_all, modulo 256 */
    bool                     flush_refused : 1; /* a node does not allow flush_all */
    bool                     is_overdue : 1;    /* it has waited too long for a turn */
    bool                     is_gone : 1;       /* its connection is reset, but input remains */
    bool                     has_read_all : 1;  /* the last read has emptied the socket */
    bool                     line_failed : 1;   /* a key of the current multiget has failed */
    bool                     line_reports_error : 1; /* such a failure ends it with an error */
    bool                     part_first : 1;    /* peer_server_tx() began with a chunk */
    bool                     has_timed_out : 1; /* its input waits behind that: forward_stall.h */
    enum blocked_reason      blocked;
    enum client_resume_point begun;
    uint8_t                  reply_units;  /* as expect, but without a cautious start */
    uint32_t                 behind_since : 31; /* its first wait since has_read_all, or 0 */
    bool                     waits_quietly : 1; /* its last wait was one that is never refused */
    /* estimated bytes of the next remote reply; 0: no sample yet */
    uint32_t                 expect;
    uint32_t                 credit;   /* bytes asked of held values: forward_pull.h */
    uint32_t                 held;     /* reserved replies with a held value */
    struct deferred         *deferred; /* list of replies that are not ready: deferred.h */
    uint16_t                 ring;         /* of its forwarded commands: enum client_ring */
    uint16_t                 keys_read;    /* by them, as one bit of each hash: admit.c */
    uint32_t                 keys_written;
    struct client           *queue_next[2]; /* blocked.c */
    struct peer_server      *serve;    /* set if the client is another node */
    union {
        struct bulkq        *bulk;          /* large values for that node; serve owns it */
        uint64_t             flush_version; /* any other client: the highest of its flush_all */
        usec_t               locked_at;     /* ... or when it last took a lock */
    };
    struct refill_reader    *refill;   /* owned; NULL until it meets a claim: refill.h */
    struct conn_row         *row;      /* its entry in "stats conns", or NULL */
    struct sent_keys        *sent_keys; /* owned; NULL until a key_prefix shortens a key */
    struct redis_session    *redis;    /* of a client that speaks RESP, else NULL */
    struct tenant           *tenant;   /* owned; NULL without a login or a gateway's tenant */
    char                    *key_tenant; /* owned; of the key that the peer has proved, or NULL */
};

#define CLIENT_EXPECT      (32u << 10)  /* bytes; initial estimate of a remote reply */
#define CLIENT_EXPECT_NEW  (2u << 10)   /* the same for client_allowance() */
#define CLIENT_EXPECT_LONG (256u << 10) /* the estimate after a chunked reply of unknown size */
#define CLIENT_ALLOWANCE   (64u << 10)  /* bytes; a frame's least allowance while there is room */
#define CLIENT_REPLY_UNIT  256u         /* bytes */

/* Returns the estimated size of the next remote reply in bytes. */
static inline size_t
client_expected_reply(const struct client *d)
{
    return d->expect > 0 ? d->expect : CLIENT_EXPECT;
}

/* Returns the bytes of values that other nodes may send at once for so many replies. */
static inline size_t
client_allowance(const struct client *d, size_t replies)
{
    size_t bytes = replies * (d->expect > 0 ? d->expect : CLIENT_EXPECT_NEW);

    return bytes < d->worker->owes_max ? bytes : d->worker->owes_max;
}

/* Returns what the client's command, which has a key, takes of a window. */
static inline struct flow_window_charge
client_charge(const struct client *d, const struct command *c)
{
    bool writes = op_has(c->op, CMD_WRITE);
    uint32_t reply = d->reply_units < UINT8_MAX ? d->reply_units * CLIENT_REPLY_UNIT : d->expect;

    reply = d->expect > 0 ? reply : d->worker->fair.first_reply;
    uint32_t bytes = c->has_value ? c->value_len : writes ? 0 : reply;
    bool is_awaited = write_level_of_key(d->worker->node->settings, c->key) != WRITE_LEVEL_ONE;

    return (struct flow_window_charge){
        .bytes = FLOW_WINDOW_COMMAND + (bytes < FLOW_WINDOW_MAX ? bytes : FLOW_WINDOW_MAX),
        .kind = (writes ? FLOW_WINDOW_WRITE : 0) | (is_awaited ? FLOW_WINDOW_AWAITED : 0) |
                (bytes > PEER_INLINE_MAX ? FLOW_WINDOW_LONG : 0),
    };
}

/* Returns the client's newest deferred reply with one of these reasons, or NULL. */
static inline struct deferred *
client_find_deferred(const struct client *client, unsigned reasons)
{
    struct deferred *deferred = client->deferred;

    while (deferred && (deferred->reason & reasons) == 0) {
        deferred = deferred->next;
    }
    return deferred;
}

/* True if an event will fill a reserved reply. A sum does not count: the client itself ends it. */
static inline bool
client_awaits_event(const struct client *client)
{
    return client->out.reserved > 1 ||
           (client->out.reserved == 1 && !client_find_deferred(client, DEFERRED_SUM));
}

/* Stops executing commands until there is room for replies. */
void client_pause(struct client *d);
/* Call when remote replies have arrived. Ends the client's wait if possible. */
void client_peer_replied(struct client *d);

/* Returns the client's address, or NULL if it is unknown. */
const struct conn_addr *client_address(const struct client *d);
/* Calls node_config_tune() for this client. */
bool client_tune(const struct client *d, const char *name, const char *text);

/* Stops reading and sends an out-of-memory error. */
void client_out_of_memory(struct client *d);
/* Drops the input and marks the connection as aborted; dispatch_reap() drops the replies. */
void client_abort(struct client *d);
/* Aborts the running client for lack of memory, and counts reason. */
void client_fail(struct client *d, enum metric reason);

static inline void
client_reply(struct client *d, const struct command *c, const struct reply *r)
{
    bool close = r->code == RPL_CLOSE || c->close_after;

    if (!reply_writer_write(d->worker, &d->out, c, r)) {
        client_fail(d, M_RESP_BUF_OOM);
    }
    if (close) {
        d->closing = true;
    }
}

/* True if replies to earlier commands wait to be sent. */
static inline bool
client_owes(const struct client *d)
{
    return d->out.bytes > 0 || d->out.reserved > 0 || d->worker->tx_used > d->worker->tx_queued;
}

/* True if there is room for one more reply. Outstanding remote replies count with their
 * estimated size, which bounds the memory of a client that does not read. */
static inline bool
client_has_room(const struct client *d)
{
    const struct worker *w = d->worker;
    size_t owed = d->out.bytes + (w->tx_used - w->tx_queued);

    return reply_writer_has_room(w, &d->out) &&
           (d->out.reserved == 0 ||
            owed + d->out.reserved * client_expected_reply(d) < w->owes_max);
}
