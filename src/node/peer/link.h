/*
 * link.h - one worker's data link to one node: frames of commands out, frames of answers in.
 *
 * A frame stays in its block of the outbox until all of its commands are answered, so that they can
 * be tried again, or excused in the client's own protocol, without a copy of their own.  Answers
 * are found by their frame's id, in any order.
 *
 * The driver keeps the connection and moves bytes as with a session:
 *
 *     link_is_due -> connect, greet -> link_up
 *     link_rx_space -> read -> link_rx -> session_next_answered(): push those sessions
 *     at the end of a turn, peers_next_dirty(): link_tx -> writev -> link_tx_done
 *
 * Answers are lent to the waiting sessions out of the worker's buffer for links: push those
 * sessions, which ends with session_park(), before the next link_rx_space().
 *
 * Struct link is open to node/ only.  All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "cluster/view.h"
#include "node/core/recvbuf.h"
#include "node/core/worker.h"
#include "node/peer/breaker.h"
#include "node/peer/bulkq.h"
#include "node/peer/link_stats.h"
#include "node/peer/sendq.h"
#include "proto/peer.h"
#include "types/limits.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define LINK_QUEUE_MAX  (8u << 20) /* bytes that wait to be sent; more are refused */
#define LINK_FLIGHT_MAX 10000u     /* frames that wait for answers; more are refused */
#define LINK_RENEWALS_MAX 8 /* a node that is slow, not silent, gets so many time-outs more */

struct commit_wait; /* node/replication/replicate.c */
struct client;
struct peers;
struct resync;
struct replyq_segment;

enum request_kind {
    REQUEST_COMMANDS,  /* forwarded commands of one client */
    REQUEST_FLUSH,     /* flush_all; the reply only says whether it was done */
    REQUEST_COALESCED, /* a get that shares another request's reply; never sent, on no list */
    REQUEST_RECORDS,   /* records for a replica */
    REQUEST_OFFER,     /* unverified records for their primary: handoff.h */
};

/* A frame that waits for its reply. */
struct request {
    struct request     *next, *prev;   /* among the link's, the oldest first */
    struct request     *waiter_next;   /* among the waiter's */
    struct link        *link;          /* NULL: it looks for another node, see forward_retry.h */
    struct peers       *peers;
    struct client      *waiter;        /* NULL: it is gone, nobody wants the answers */
    struct sendq_block *block;         /* where the frame lies */
    uint32_t            at, len;       /* ... in the block, header included */
    uint32_t            index;         /* among the worker's requests */
    uint64_t            id;            /* index, and above it how often it was used */
    uint64_t            position;      /* of its first byte among all that the link sent */
    usec_t              deadline;
    uint16_t            count;         /* commands or records */
    uint16_t            missing;       /* replies that have not arrived */
    enum request_kind   kind;
    bool                in_parts;      /* a value of it is in the lane */
    union {
        struct { /* COMMANDS, FLUSH, COALESCED */
            usec_t          asked;       /* when its first command arrived */
            uint64_t        begun;       /* bit i: the client has a part of reply i, so that the
                                            command can neither fail nor be retried */
            node_id         named;       /* the primary that the last NOT_OWNER named, or 0 */
            struct request *joiners;     /* COALESCED requests that share one of its replies */
            uint32_t        origin;      /* of its first attempt, once it is retried */
            uint8_t         renewals;    /* of its deadline */
            uint8_t         turned_away; /* NOT_OWNER replies so far */
            bool            is_hearsay;  /* follows a redirect: the receiver checks ownership */
            uint16_t        join_index;  /* COALESCED: which reply it shares */
            struct request *join_next;   /* COALESCED: in the list of joiners */
            /* where each reply belongs; NULL: it is there */
            struct replyq_segment *hole[BATCH_MAX];
        };
        struct { /* RECORDS, OFFER */
            uint64_t               ring_number; /* of the view by which it was sent */
            struct commit_wait    *commits;     /* replies that wait for its acknowledgement */
            bool                   has_gap;     /* it reports that earlier records were dropped */
            bool                   has_relays;  /* some records come from an offer */
        };
    };
};

static inline bool
request_has_records(const struct request *r)
{
    return r->kind == REQUEST_RECORDS || r->kind == REQUEST_OFFER;
}

#define LINK_RECENT 16u /* gets that others may join */

/* A plain get that is in the outbox. */
struct link_get {
    uint64_t hash;
    uint64_t id;    /* of its request */
    uint32_t at, n; /* its bytes in the request's frame, which may move */
    uint16_t index;
};

enum link_state { LINK_DOWN, LINK_DIALING, LINK_UP };

struct link {
    struct peers          *peers;
    struct link           *next;       /* among the worker's */
    struct link           *dirty_next;
    node_id                node;
    struct cluster_addr    addr;
    uint64_t               nonce;    /* of the run of its process that is connected; 0: not known */
    void                  *driver;
    enum link_state        state;
    bool                   is_gone;    /* off the view */
    bool                   is_bad;     /* its connection is to be closed: no pong, another address,
                                          a later run of the node, no memory for a long value */
    bool                   stood;      /* it had a connection once */
    bool                   is_dirty;   /* among those that peers_next_dirty() names */
    bool                   news_good, news_bad, news_refused; /* for peers_take_evidence() */
    bool                   news_differs;        /* it lives by other facts */
    struct breaker         breaker;
    unsigned               failures;   /* to connect, in a row */
    usec_t                 dial_at;
    usec_t                 lost;       /* when its last connection ended */
    usec_t                 heard;      /* when something came last */
    usec_t                 parts_at;   /* when a part of a long answer came last */
    usec_t                 pinged;     /* when a ping was sent that is not answered; 0: none */
    usec_t                 told;       /* when the news were taken last */
    struct request        *first, *last; /* in flight */
    unsigned               flight;
    struct request        *making;     /* the frame that is being filled, or NULL */
    struct request        *copying;    /* the frame of records that is being filled, or NULL */
    struct request        *offering;   /* the offer that is being filled, or NULL */
    unsigned               relays;     /* frames with has_relays that are not acknowledged */
    bool                   gap;        /* it was not told everything */
    bool                   is_making;  /* among those that peers_finish() goes through */
    struct link           *making_next;
    struct link_get        recent[LINK_RECENT]; /* by their hashes */
    struct sendq           out;
    uint64_t               position;   /* bytes put into the outbox, ever */
    bool                   part_first; /* link_tx() named a part in front of the frames */
    struct bulkq           lane;
    struct recvbuf         in;
    struct resync         *pull;       /* resync state; resync.c owns it */
    /* hashes to be told it, by place, 0: none; or NULL: replica_heat.h */
    uint64_t              *hot;
    struct link_stats_row *row;        /* of "stats peers" */
};

/* NULL without memory. */
struct link *link_new(struct peers *p, const struct view_node *n, usec_t now);
/* Nothing may be in flight. */
void link_free(struct link *l);

/* -- for node/forward/forward.c and node/peer/peers.c ------------------------------------------ */

/* True if a command may be sent there now; false: it cannot, or the peer is not worth asking. */
bool link_allow(struct link *l, usec_t now);
/*
 * Room for n bytes more (PEER_COMMAND_MAX + PEER_INLINE_MAX at most) in the frame that is made
 * for this waiter; begins one if there is none, or that is full.  NULL: no memory.
 */
char *link_room(struct link *l, struct client *waiter, size_t n, usec_t now);
/* n bytes were written there: a command whose answer belongs in hole.  Returns its frame. */
struct request *link_add(struct link *l, size_t n, struct replyq_segment *hole);
/* The frame that is being made is whole: it will be sent. */
void link_finish(struct link *l);
/* A frame of r->len bytes lies at the front of its own block: writes its header and sends it. */
void link_send_block(struct link *l, struct request *r, const struct peer_frame *f);
/* Sends such a frame once more, on another connection.  False: no memory. */
bool link_send_again(struct link *l, struct request *r);
/* Sends a frame that is not awaited, with its body.  False: no memory. */
bool link_send_frame(struct link *l, const struct peer_frame *f, const char *body);
/* Takes a request off the link; it is not answered any more.  The caller frees it. */
void link_take_off(struct link *l, struct request *r);
/* How long a request may wait in all, as long as the link is not silent. */
usec_t link_patience(const struct worker *w);
/* The request's waiter waits for it. */
void link_await(struct request *r);
/* It has another deadline. */
void link_renew(struct link *l, struct request *r, usec_t deadline);
/* True if a byte of its frame was sent already, so that it may have been executed. */
bool link_has_sent(const struct link *l, const struct request *r);
/* Takes all that is in flight, and throws away what is not sent: a list by next. */
struct request *link_take_all(struct link *l);
/* Puts a list of requests, by next, into the order in which they were sent. */
struct request *link_sort(struct request *list);
/* It failed: hard if there can be no connection.  Its breaker may open. */
void link_failed(struct link *l, bool hard, usec_t now);
/* Tells "stats peers" how it is. */
void link_show(struct link *l, usec_t now);
/* Sends a ping; the pong says that the peer is there. */
bool link_ping(struct link *l, usec_t now);
/* Puts it among those that peers_next_dirty() names. */
void link_mark_dirty(struct link *l);

/* -- for the driver ---------------------------------------------------------------------------- */

node_id link_node(const struct link *l);
struct cluster_addr link_addr(const struct link *l);
/* The driver's own pointer. */
void link_set_driver(struct link *l, void *driver);
void *link_driver(const struct link *l);

/* True if it has no connection and it is time to make one. */
bool link_is_due(const struct link *l, usec_t now);
/* The driver began to connect. */
void link_dialing(struct link *l, usec_t now);
/* The connection stands, its greeting was answered by the run of this nonce (0: not known). */
void link_up(struct link *l, uint64_t nonce, usec_t now);
/* The one that was being made was refused: nobody listens there.  Before link_down(). */
void link_refused(struct link *l);
/*
 * The connection ended, or could not be made: what is not answered is excused, or tried again.
 * Sessions may have got answers.  A link whose node is off the view is freed.
 */
void link_down(struct link *l, usec_t now);
/* The node is off the view, or does not answer pings: close the connection and call link_down(). */
bool link_is_over(const struct link *l);

/* Where the next bytes belong; {NULL, 0}: no memory.  Lent until link_rx(). */
struct iovec link_rx_space(struct link *l);
/* n bytes were read there.  False: what came is no answer; close the connection. */
MUST_CHECK bool link_rx(struct link *l, size_t n, usec_t now);
/* The turn is over: what is left of the input moves out of the worker's buffer.  False: no memory;
 * close the connection. */
MUST_CHECK bool link_park(struct link *l);
/* Up to max spans to send; lent until link_tx_done(). */
int link_tx(struct link *l, struct iovec *iov, int max);
void link_tx_done(struct link *l, size_t n);
