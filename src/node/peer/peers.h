/*
 * peers.h - manages one worker's links to the nodes of the view, and their timers.
 *
 * The driver moves the bytes (link.h):
 * - after worker_turn adopts a view: peers_next -> link_is_due -> connect
 * - after each link_rx: session_next_woken -> flush
 * - after each loop iteration: peers_next_dirty -> write; session_next_woken -> flush
 * - at peers_due: peers_tick, then the same again
 *
 * Struct peers is open to node/ only. All calls: the worker's thread.
 * Tested in t/unit/node/forward/forward.c and t/unit/node/forward/mesh_faults.c.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "cluster/agreement.h"
#include "cluster/view.h"
#include "node/peer/link.h"
#include "node/peer/network_pause.h"
#include "store/replica/kept_values.h"
#include "types/gateway_report.h"
#include "types/sync_fault.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct gateway_server;
struct handoff;
struct worker;

/* Callbacks into forwarding and replication.  All are set. */
struct link_ops {
    bool (*init)(struct link *l); /* false: no memory */
    void (*fini)(struct link *l);
    /* Handles a received frame.  Returns false on a protocol error. */
    bool (*frame)(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);
    void (*flush_records)(struct link *l);       /* sends l->copying */
    void (*disconnected)(struct link *l);
    void (*reroute)(struct link *l, usec_t now); /* takes over all requests in flight */
    void (*hand_over)(struct link *l);           /* the ring has changed; the peer is a primary */
    void (*expire)(struct link *l, usec_t now);  /* handles requests past their deadline */
    void (*report_gap)(struct link *l);          /* tells the peer if it has missed records */
    bool (*peers_init)(struct peers *p);         /* false: no memory */
    void (*peers_fini)(struct peers *p);
    void (*peers_tick)(struct peers *p, usec_t now);
};

/* This node's last report for its pongs; node/stats/sync_verdict.c owns it. */
struct peers_report {
    uint64_t        view; /* its number */
    usec_t          made_at, replicated_at;
    enum sync_fault fault;
    node_id         peer;
};

/* This node's side of the links of gateways; node/forward/gateway_server.c owns it. */
struct peers_gateways {
    uint64_t               view;     /* its number */
    uint64_t               digest;   /* gateway_state_digest() of that view */
    struct gateway_server *watchers; /* list of the connections that get each change */
    double                 primary_share; /* the last sample of node/stats/totals.c */
    uint64_t               sampled_view;
    usec_t                 sampled_at;
};

/* A gateway's own pings; node/peer/link_gateway.c owns it. */
struct peers_gateway {
    node_id silent;         /* during a tick: a node that leaves commands unanswered, or 0 */
    node_id polled;         /* the link that was last pinged in turn */
    usec_t  poll_at;        /* of the next ping in turn, because a link fails; 0: none is planned */
    usec_t  observed_at;    /* a client has read the cluster's status, so all links were pinged */
    usec_t  totals_asked;   /* start of the open round of pings for totals; 0: none is open */
    usec_t  totals_began, totals_ended; /* of the last complete round */
    bool    wants_events;   /* node/forward/eviction_relay.c sets these three */
    usec_t  events_at, events_until; /* the next and the last pings for them */
    uint32_t keys;          /* digest of the key ring in its view */
    usec_t  sampled_at;     /* of the load: */
    int64_t commands, bytes;
    struct gateway_load load;
};

#define PEERS_CAPTURES 16u

/* A chunked value that is kept as it arrives; node/forward/conditional_read.c owns it. */
struct peers_capture {
    bool              is_used;
    bool              is_near; /* its end releases the claim on its key: near_table.h */
    unsigned          index; /* of the reply */
    uint64_t          id;    /* of the request */
    struct kept_value value;
};

struct peers {
    struct worker    *worker;
    const struct link_ops *ops;
    struct rng        rng;
    struct link      *first;       /* all links */
    struct link     **at;          /* by view index; NULL: this node, or no link */
    unsigned          at_count;
    struct link      *open_links;  /* links with an open frame */
    struct link      *news_at;     /* cursor of peers_next_evidence(); NULL: at the start */
    struct link      *dirty;       /* queue of peers_next_dirty() */
    struct request  **request;     /* all of them, by index */
    uint32_t          request_count;
    uint32_t          request_used;
    uint64_t          request_generation; /* of new ones; above that of any freed one */
    struct request   *request_spare;
    size_t            counted;     /* bytes of requests and blocks in the buffer budget */
    /* requests to retry, oldest first: forward_retry.h */
    struct request   *retrying;
    struct request   *retrying_last;
    usec_t            retrying_at; /* time of the next retry */
    struct request   *waiting;     /* reads that wait for a claim: refill_read.h */
    unsigned          waiting_count;
    uint32_t          origin;      /* of the newest stream; it starts at random */
    uint64_t          ring_number;   /* ring_number of the view */
    uint64_t          primaries;     /* digest of its rings, and of the nodes that serve */
    usec_t            ring_since;    /* when it changed */
    usec_t            start_wait_since, start_wait_until; /* start_wait.h */
    usec_t            invalidated_at; /* as a replica, unless 0: invalidation.h */
    unsigned          copies_flight; /* frames of records that are not acknowledged, */
    unsigned          copies_old;    /* ... and those sent under an older ring */
    unsigned          relays_unread; /* records that count there while they are read from flash */
    uint64_t          compare_round; /* of the view */
    struct handoff   *offers;        /* only the first worker walks the store */
    struct replica_heat *heat;
    usec_t            lookups_at;    /* when all that waits is sent next: key_lookup.h */
    usec_t            kept_until;    /* it looks for questions of copy_keep.h often until then */
    struct flow_window own[FLOW_WINDOW_CLASSES]; /* of the replies that wait for replicas */
    usec_t            crowded_at;    /* when a copy last found link_is_crowded() */
    usec_t            lossy_until;   /* a link with late copies has lately lost packets */
    usec_t            expired_at;    /* the last fair_queue_expire() */
    struct sendq_pool pool;
    char             *rx;          /* WORKER_RX_BYTES: receive buffer shared by the links */
    struct peers_report report;
    enum agreement_state agreement;   /* of the view with this number, for sync_verdict.c: */
    uint64_t          agreement_view;
    usec_t            ping_at;     /* time of the next round: link_ping.h */
    usec_t            ping_before; /* idle links last heard before that time are pinged at once */
    bool              is_cut_off;  /* at the last round, its links to most live members failed */
    usec_t            ticked_at;   /* the last peers_tick() */
    usec_t            resumed_at;  /* the first one after a pause of this worker */
    usec_t            all_fail_since; /* 0: a link works; link_route_watch_self() */
    usec_t            due;         /* when peers_tick() is to be called */
    struct network_pause pause;
    struct link_pace_totals pace;
    struct peers_gateways gateways;
    struct peers_gateway  gateway;
    struct peers_capture  capture[PEERS_CAPTURES];
    const struct pools   *pools;       /* of a gateway, as near_track.h has last seen them */
    bool                  has_near;
    struct command        conditional; /* the result of conditional_read_begin() */
};

/* The worker owns the result. seed is for jitter. Returns NULL if out of memory. */
struct peers *peers_new(struct worker *w, const struct link_ops *ops, uint64_t seed);
/* Free waiting sessions first. NULL is allowed. */
void peers_free(struct peers *p);

/* Applies a new view, for worker_turn(). Creates links to new nodes. Links to removed nodes
 * report link_is_over() and are freed by link_down(). before is NULL for the first view. */
void peers_view(struct peers *p, const struct view *v, const struct view *before, usec_t now);

/* -- for the driver ---------------------------------------------------------------------------- */

/* The next link after the given one (NULL: the first), or NULL. */
struct link *peers_next(struct peers *p, struct link *after);
/* Takes the next connected link with data to send; NULL if there is none. */
struct link *peers_next_dirty(struct peers *p);

/* When peers_tick() is to be called next; it changes as requests are made.  p may be NULL. */
usec_t peers_due(const struct peers *p);
/* Handles timeouts, pings and reconnects. Sessions may get replies. */
void peers_tick(struct peers *p, usec_t now);
/* Returns since when this worker has run without a long pause. A peer's silence before that time
 * is no fault of the peer. */
usec_t peers_awake_since(const struct peers *p, usec_t now);

/*
 * Takes the next liveness evidence, for membership_evidence(). Returns false if there is
 * none. Reports a member as alive at most twice a second, and at once after a silence. Repeats
 * a silence every LINK_SILENCE.
 */
bool peers_next_evidence(struct peers *p, usec_t now, node_id *ret_id,
                         enum member_evidence *ret_what);

/* -- for node/ --------------------------------------------------------------------------------- */

/* Returns the link to the node at this view index, or NULL. */
static inline struct link *
peers_at(const struct peers *p, uint16_t target)
{
    return p && target < p->at_count ? p->at[target] : NULL;
}

/* Returns the link's node in the worker's view, or NULL. */
static inline const struct view_node *
peers_node_of(const struct link *l)
{
    return view_find_node(l->peers->worker->view, l->node);
}

/* True if that node is in the view, and has the capability. */
static inline bool
peers_node_can(const struct link *l, enum member_capability capability)
{
    const struct view_node *n = peers_node_of(l);

    return n && member_can(&n->info, capability);
}

/* Makes the next tick come at that time or earlier. */
static inline void
peers_wake_by(struct peers *p, usec_t at)
{
    p->due = at < p->due ? at : p->due;
}

/* Registers a link with an open frame for peers_finish(). */
static inline void
peers_mark_open(struct peers *p, struct link *l)
{
    if (!l->is_open) {
        l->is_open = true;
        l->open_next = p->open_links;
        p->open_links = l;
    }
}
/* Updates the buffer budget. */
static inline void
peers_count_buffers(struct peers *p)
{
    size_t bytes = p->pool.bytes + p->request_used * sizeof(struct request);

    worker_count_buffers(p->worker, BUFFER_LINKS, (int64_t)bytes - (int64_t)p->counted);
    p->counted = bytes;
}
/* Finishes all open frames. */
void peers_finish(struct peers *p);

/* Returns an empty REQUEST_COMMANDS with an id, or NULL if out of memory. */
struct request *peers_request_new(struct peers *p);
/* The request must be on no list. */
void peers_request_free(struct peers *p, struct request *r);
/* Returns the request with this id, or NULL if it has ended. */
struct request *peers_request(const struct peers *p, uint64_t id);

/* Frees the upper part of the table of requests if a burst has left it unused. */
void peers_shrink_requests(struct peers *p);

/* Count the record frames in flight. */
void peers_copies_sent(struct peers *p, struct request *r);
void peers_copies_over(struct peers *p, const struct request *r);
/* The same for a record that is read from flash before it is relayed. */
void peers_relay_unread(struct peers *p);
void peers_relay_read(struct peers *p, uint64_t ring_number);
/* Suspends the client until the next view, or briefly, if it is not blocked by then. */
void peers_hold(struct peers *p, struct client *d);
/* Makes the next tick come soon, for a connection that waits because of overload. */
void peers_look_soon(struct peers *p);
/* True if commands wait for their turns, or on a congested link. */
bool peers_are_behind(const struct peers *p);
/* Returns false if so many circuit breakers are open that the fault is probably local. */
bool peers_may_open(const struct peers *p);
/* True if a command for a lost node can wait for a replica to take over. A gateway without any link
 * would not hear of that. */
bool peers_expect_failover(const struct peers *p);
/* Frees a link that is down. */
void peers_remove(struct peers *p, struct link *l);
