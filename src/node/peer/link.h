/*
 * link.h - sends one worker's request frames to one node and matches the replies.
 *
 * A frame stays in its send queue block until all its commands are answered, so a retry or an error
 * reply needs no copy. Replies are matched by frame id, in any order.
 *
 * The driver owns the connection and moves the bytes:
 * - link_is_due -> link_route_next -> connect, handshake -> link_up
 * - link_rx_space -> read -> link_rx -> session_next_woken: flush those sessions
 * - after each loop iteration: peers_next_dirty -> link_tx -> writev -> link_tx_done
 *
 * Sessions borrow their replies from the worker's link buffer. Flush them and call session_park()
 * before the next link_rx_space().
 *
 * Struct link is open to node/ only. All calls: the worker's thread.
 * Tested in t/unit/node/forward/forward.c and t/fuzz/link.c.
 */
#pragma once
#include "base/clock.h"
#include "cluster/view.h"
#include "node/core/bulkq.h"
#include "node/core/deferred_reason.h"
#include "node/core/recvbuf.h"
#include "node/core/worker.h"
#include "node/peer/breaker.h"
#include "node/peer/link_pace.h"
#include "node/peer/link_route.h"
#include "node/peer/link_stats.h"
#include "node/peer/sendq.h"
#include "proto/peer.h"
#include "types/cache_totals.h"
#include "types/limits.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define LINK_QUEUE_MAX  (8u << 20) /* bytes that wait to be sent; more are refused */
#define LINK_FLIGHT_MAX 10000u     /* frames that await replies; more are refused */
#define LINK_RENEWALS_MAX 2 /* deadline extensions for a slow but responding node */
#define LINK_SILENCE    (100 * USEC_PER_MSEC) /* without input while replies are due: report it */
#define LINK_STALL      (400 * USEC_PER_MSEC) /* without progress: a pause or fault, no overload */
#define LINK_LATE       (200 * USEC_PER_MSEC) /* TCP's shortest retransmission timeout */
#define LINK_LAG        (50 * USEC_PER_MSEC)  /* of copies, beyond their shortest delay */
#define LINK_CONGESTED_FOR (10 * USEC_PER_SEC)

struct held_wait;
struct client;
struct invalidation;
struct peers;
struct frame_value;
struct resync;
struct replyq_segment;

enum request_kind {
    REQUEST_COMMANDS,  /* forwarded commands of one client */
    REQUEST_FLUSH,     /* flush_all, or a step of a walk; the reply is not for the client */
    REQUEST_COALESCED, /* a get that shares another request's reply; never sent, on no list */
    REQUEST_WAITING,   /* a read that waits for a claim, or has: refill_read.h */
    REQUEST_RECORDS,   /* records for a replica */
    REQUEST_OFFER,     /* unverified records for their primary: handoff.h */
};

/* A frame that waits for its reply. */
struct request {
    struct deferred     deferred;      /* without a client, its replies are discarded */
    struct request     *next, *prev;   /* in the link's list, by deadline */
    struct link        *link;          /* NULL: awaits a retry, see forward_retry.h */
    struct peers       *peers;
    struct sendq_block *block;         /* holds the frame */
    struct item        *item;          /* private: a command's chunked value, kept for a retry */
    uint64_t            near;          /* bit i: near_track.h follows command i */
    bool                changes_all;   /* ... and counts the request as a write of all keys */
    uint32_t            at, len;       /* of the frame in the block, header included */
    uint32_t            index;         /* in peers.request */
    uint64_t            id;            /* index, with a generation count in the high bits */
    uint64_t            position;      /* offset in the link's output stream */
    usec_t              deadline;
    uint16_t            count;         /* commands or records */
    uint16_t            missing;       /* replies that have not arrived */
    enum request_kind   kind;
    bool                is_paused;     /* in the link's list of paused requests, without a block */
    uint8_t             charged;       /* bit i: charge[i] is valid */
    uint32_t            charge[FLOW_WINDOW_CLASSES]; /* bytes in the link's windows */
    bool                in_parts;      /* has records with a value in the bulk queue */
    union {
        struct { /* COMMANDS, FLUSH, COALESCED, WAITING */
            usec_t          asked;       /* when its first command arrived */
            uint64_t        begun;       /* bit i: the text around the value of reply i has come,
                                            so that the command is not retried */
            uint64_t        held;        /* bit i: the primary holds its value: forward_pull.h */
            uint64_t        pulled;      /* bit i: that value has a part of the client's credit */
            node_id         named;       /* the primary that the last NOT_OWNER named, or 0 */
            node_id         awaited;     /* the node that has delayed earlier attempts, or 0 */
            usec_t          resent;      /* with awaited: when this attempt began */
            struct request *joiners;     /* COALESCED requests that share one of its replies */
            node_id         refuser;     /* the node that has just refused it, or 0 */
            uint32_t        origin;      /* its stream: retry_order.h */
            uint8_t         renewals;    /* of its deadline */
            uint8_t         turned_away; /* NOT_OWNER replies so far */
            bool            is_hearsay;  /* follows a redirect: the receiver checks ownership */
            bool            has_no_id;   /* a retry would run again, or for no client */
            bool            is_unsure;   /* an earlier attempt may have been executed */
            bool            is_kept;     /* at the last overload_renew() */
            uint16_t        join_index;  /* COALESCED: which reply it shares */
            union {
                struct request *join_next; /* COALESCED: in the list of joiners */
                uint64_t        rank;      /* WAITING: refill_rank() */
            };
            /* the reserved replies; NULL once filled */
            struct replyq_segment *slot[BATCH_MAX];
        };
        struct { /* RECORDS, OFFER */
            uint64_t               ring_number; /* of the view by which it was sent */
            uint64_t               held_number; /* OFFER: likewise */
            usec_t                 sent_at;     /* RECORDS: when it was first queued */
            struct request        *older, *newer; /* RECORDS: in the link's list, by sent_at */
            struct held_wait      *held_replies; /* replies that wait for its acknowledgement */
            struct frame_value    *values;      /* kept for a resend: frame_values.h */
            uint8_t                gap;         /* enum cluster_gap that it reports */
            bool                   has_relays;  /* some records come from an offer */
            bool                   is_emptied;  /* its records were lost with a connection */
            bool                   is_overdue;  /* invalidation.h has reported it */
        };
    };
};

static inline bool
request_has_records(const struct request *r)
{
    return r->kind == REQUEST_RECORDS || r->kind == REQUEST_OFFER;
}

/* Returns the encoded records of a REQUEST_RECORDS that has been sent. */
static inline struct slice
request_records(const struct request *r)
{
    return slice_from(slice_of(r->block->bytes + r->at, r->len), PEER_HEADER + PEER_RECORDS_HEAD);
}

#define LINK_RECENT 16u /* recent gets kept for coalescing */

/* A plain get in the send queue. */
struct link_get {
    uint64_t hash;
    uint64_t id;    /* of its request */
    uint32_t at, n; /* its bytes in the request's frame, which may move */
    uint16_t index;
};

enum link_state { LINK_DOWN, LINK_DIALING, LINK_UP };

struct link {
    struct peers          *peers;
    struct link           *next;       /* in the worker's list */
    struct link           *dirty_next;
    node_id                node;
    struct addr            addr;
    uint64_t               nonce;    /* identifies the connected process; 0: unknown */
    uint64_t               expected; /* the nonce in the view */
    void                  *driver;
    enum link_state        state;
    bool                   is_gone;    /* the node has left the view */
    bool                   is_bad;     /* must close: ping timeout, new address, peer restart, or
                                          no memory for a large value */
    bool                   stood;      /* has been connected before */
    bool                   is_refused; /* its last connect was refused */
    bool                   is_dirty;   /* queued for peers_next_dirty() */
    bool                   news_good, news_bad, news_refused; /* for peers_next_evidence() */
    bool                   news_differs;        /* the peer has a different ring */
    bool                   was_silent; /* that is the last evidence reported */
    uint8_t                stream_flag; /* PEER_STREAM if the peer knows it, else 0 */
    struct breaker         breaker;
    unsigned               failures;   /* consecutive failed connects */
    usec_t                 dial_at;
    usec_t                 lost;       /* when its last connection ended */
    usec_t                 heard;      /* time of the last input; see link_ping_answered() */
    usec_t                 awaited;    /* since when replies are due, or the last report of it */
    usec_t                 moved_at;   /* of the last input or sent chunk, or when it got work */
    usec_t                 congested_until; /* see link_is_congested() */
    usec_t                 parts_at;   /* time of the last reply chunk */
    usec_t                 pinged;     /* time of the unanswered ping; 0: none */
    usec_t                 reported;   /* a gateway's last ping: link_gateway.h */
    bool                   is_watched; /* ... which had PEER_WATCH */
    usec_t                 told;       /* when evidence was last reported */
    struct request        *first, *last; /* in flight */
    unsigned               flight;
    struct request        *paused;       /* they wait for their clients, not for the peer */
    struct request        *oldest, *newest; /* frames of records that are not acknowledged */
    struct request        *open_frame; /* the frame that is being filled, or NULL */
    struct request        *copying;    /* the frame of records that is being filled, or NULL */
    struct request        *offering;   /* the offer that is being filled, or NULL */
    unsigned               relays;     /* frames with has_relays that are not acknowledged */
    uint8_t                gap;        /* enum cluster_gap, to be reported to the peer */
    bool                   is_full;    /* the peer declines copies of cold keys: PEER_FULL */
    bool                   crosses_zones; /* both ends have a zone, and they differ */
    uint64_t               zones_view; /* number of the view that said so */
    uint32_t               read_credit; /* reads that may be conditional: conditional_read.h */
    bool                   is_open;    /* queued for peers_finish() */
    struct link           *open_next;
    struct link_get        recent[LINK_RECENT]; /* indexed by hash */
    struct sendq           out;
    uint64_t               position;   /* total bytes queued */
    bool                   part_first; /* link_tx() put a chunk before the frames */
    struct bulkq           bulk;
    struct recvbuf         in;
    struct resync         *resync;     /* resync state; resync.c owns it */
    struct invalidation   *invalidation; /* being collected; may be NULL: invalidation.h */
    struct copy_fetch     *fetch;      /* may be NULL: copy_fetch.h */
    struct key_lookup     *lookups;    /* to be sent; may be NULL: key_lookup.h */
    struct eviction_report *evictions; /* may be NULL: eviction_report.h */
    uint64_t               prefixes_sent; /* store_prefix_changes() then: prefix_sync.h */
    usec_t                 prefixes_at;   /* the earliest time for further ones */
    struct link_stats_row *row;        /* of "stats peers" */
    struct flow_window     window[FLOW_WINDOW_CLASSES]; /* of its commands */
    struct flow_window     copies;     /* of its records at level one */
    usec_t                 lossy_until; /* it has lately lost packets while its copies were late */
    bool                   has_paced;  /* replies at level one may wait for those */
    struct link_route      route;
    struct link_pace       pace;
    usec_t                 totals_asked; /* when a gateway last did: link_gateway.h */
    bool                   has_totals;
    struct cache_totals    totals;
};

/* Returns the node that a request of commands has waited for longest, or 0. */
static inline node_id
request_awaited(const struct request *r, usec_t now)
{
    bool is_earlier = !r->link || (r->awaited != 0 && now - r->resent <= r->resent - r->asked);

    return is_earlier ? r->awaited : r->link->node;
}

/* True if stream a has begun after stream b. */
static inline bool
request_stream_is_later(uint32_t a, uint32_t b)
{
    return (int32_t)(a - b) > 0;
}

/* Returns the newest request on the node's link with a command that the node may yet refuse, or
 * NULL. Searches a client's deferred replies from d on. */
static inline const struct request *
request_find_unanswered(const struct deferred *d, node_id node)
{
    for (; d != NULL; d = d->next) {
        const struct request *r = (const struct request *)d;
        bool is_on_link = d->reason == DEFERRED_FORWARD && r->link != NULL &&
                          r->link->node == node && r->kind != REQUEST_WAITING;

        for (unsigned i = is_on_link ? r->count : 0; i-- > 0;) {
            if (r->slot[i] != NULL && (r->begun >> i & 1) == 0) {
                return r;
            }
        }
    }
    return NULL;
}

/* Returns NULL if out of memory. */
struct link *link_new(struct peers *p, const struct view_node *n, usec_t now);
/* Nothing may be in flight. */
void link_free(struct link *l);

/* -- for node/ --------------------------------------------------------------------------------- */

/* True if so much is unsent or unacknowledged that the link counts against the buffer budget. */
bool link_is_slow(const struct link *l);
/* True if the link is within its own limits. */
static inline bool
link_is_in_bounds(const struct link *l)
{
    return l->out.unsent < LINK_QUEUE_MAX && l->flight < LINK_FLIGHT_MAX;
}
/* True if the buffer budget allows it another frame too. */
static inline bool
link_has_room(const struct link *l, const struct worker *w)
{
    return link_is_in_bounds(l) && (w->buffers.links != BUFFER_EXHAUSTED || !link_is_slow(l));
}
/* True if its queue is nearly full. */
static inline bool
link_is_crowded(const struct link *l)
{
    return l->out.unsent + l->bulk.bytes > LINK_QUEUE_MAX / 4 * 3;
}

/* Notes that the peer was heard while a reply had been due since then. */
static inline void
link_note_delay(struct link *l, usec_t since, usec_t heard)
{
    if (heard - since >= LINK_LATE) {
        l->congested_until = heard + LINK_CONGESTED_FOR;
    }
}
/* True if the peer has lately answered late, or this node's network is flooded or has paused.
 * A timeout then does not mean that the peer has failed. */
bool link_is_congested(const struct link *l);

/* Returns how long its oldest copy is overdue; 0 or less if none is. */
static inline usec_t
link_lag(const struct link *l, usec_t now)
{
    return l->state == LINK_UP && l->oldest ? now - l->oldest->sent_at - l->copies.least : 0;
}
/* True if writes at level one are to slow down for the link's node, n. They do not for one that
 * stands still, is unreachable or is demoted. */
bool link_sets_pace(const struct link *l, const struct view_node *n);
/* True if replies are due, and nothing has moved for LINK_STALL. Notes that for fair_queue.h. */
bool link_check_stall(const struct link *l);

/* Counts a command or record of the request in its link's window, until it is answered. */
static inline void
link_charge(struct request *r, struct flow_window *f, struct flow_window_charge charge)
{
    uint32_t had = (r->charged >> charge.kind & 1) != 0 ? r->charge[charge.kind] : 0;

    r->charge[charge.kind] = had + charge.bytes;
    r->charged |= (uint8_t)(1u << charge.kind);
    f->flight += charge.bytes;
}

/* Takes the request out of those windows. May be repeated. */
void link_discharge(struct request *r);

/* True if the link and its circuit breaker admit a command now. */
bool link_allow(struct link *l, usec_t now);
/* Returns room for n <= PEER_COMMAND_MAX + PEER_INLINE_MAX bytes in the waiter's open frame.
 * Starts a new frame if needed. Returns NULL if out of memory. */
char *link_room(struct link *l, struct client *waiter, size_t n, usec_t now);
/* Adds the n-byte command written there; its reply will fill slot. Returns the frame. */
struct request *link_add(struct link *l, size_t n, struct replyq_segment *slot);
/* Finishes the open frame and queues it. */
void link_finish(struct link *l);
/* Writes the header of the r->len-byte frame at the start of r->block, and queues it. */
void link_send_block(struct link *l, struct request *r, const struct peer_frame *f);
/* Resends such a frame on a new connection. Returns false if out of memory. */
bool link_send_again(struct link *l, struct request *r);
/* Sends a frame without tracking its reply. Returns false if out of memory. */
bool link_send_frame(struct link *l, const struct peer_frame *f, const char *body);
/* Removes a request from the link, so that its reply is ignored. The caller frees it. */
void link_take_off(struct link *l, struct request *r);
/* Returns the longest total wait of a request on a link that still receives data. */
usec_t link_timeout(const struct worker *w);
/* Sets a new deadline, and ends a pause. */
void link_renew(struct link *l, struct request *r, usec_t deadline);
/* Adds a request that the peer knows without a frame of its own. */
void link_adopt(struct link *l, struct request *r);
/* Suspends the deadline of a request that can no longer be retried, and releases its frame. */
void link_pause(struct link *l, struct request *r);
/* True if part of the frame was sent, so that it may have been executed. */
bool link_has_sent(const struct link *l, const struct request *r);
/* Removes and returns the list of requests in flight. Discards unsent bytes and values. */
struct request *link_take_all(struct link *l);
/* Sorts a list of requests into sending order. */
struct request *link_sort(struct request *list);
/* Reports a failure to the circuit breaker. hard: no connection is possible. */
void link_failed(struct link *l, bool hard, usec_t now);
/* Updates the link's row in "stats peers". */
void link_show(struct link *l, usec_t now);
/* The same for the records that its peer lacks. */
static inline void
link_show_writes(struct link *l)
{
    link_stats_set(l->row, PEER_ROW_UNACKED_AT, l->oldest ? l->oldest->sent_at : 0);
    link_stats_set(l->row, PEER_ROW_GAP, l->gap);
}
/* Queues the link for peers_next_dirty(). */
void link_mark_dirty(struct link *l);

/* -- for the driver ---------------------------------------------------------------------------- */

node_id link_node(const struct link *l);
struct addr link_addr(const struct link *l);
/* The driver's own pointer. */
void link_set_driver(struct link *l, void *driver);
void *link_driver(const struct link *l);

/* True if it has no connection and it is time to make one. */
bool link_is_due(const struct link *l, usec_t now);
/* Reports that the driver has started to connect. */
void link_dialing(struct link *l, usec_t now);
/* True if the process that has answered the hello is the one in the view.  Otherwise it has
 * restarted or is a stranger, which membership has to find out; the driver calls link_down(). */
bool link_has_reached(struct link *l, uint64_t nonce);
/* Reports a completed handshake. nonce identifies the peer's process; 0: unknown. */
void link_up(struct link *l, uint64_t nonce, usec_t now);
/* Reports "connection refused". Call before link_route_next() and link_down(). */
void link_refused(struct link *l);
/* Reports a closed or failed connection. Retries or fails unanswered requests, so sessions may
 * get replies. Frees the link if its node has left the view. */
void link_down(struct link *l, usec_t now);
/* True if is_gone or is_bad: close the connection and call link_down(). */
bool link_is_over(const struct link *l);

/* Returns the space for the next read, valid until link_rx(); {NULL, 0} if out of memory. */
struct iovec link_rx_space(struct link *l);
/* Handles n bytes read there. Returns false on a protocol error: close the connection. */
MUST_CHECK bool link_rx(struct link *l, size_t n, usec_t now);
/* Moves remaining input out of the worker's buffer. Returns false if out of memory: close the
 * connection. */
MUST_CHECK bool link_park(struct link *l);
/* Fills up to max spans to send. Valid until link_tx_done(). */
int link_tx(struct link *l, struct iovec *iov, int max);
void link_tx_done(struct link *l, size_t n);
