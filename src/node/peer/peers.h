/*
 * peers.h - all data links of one worker: made and dropped as the view says, timed, and gone
 * through at the end of a turn.  No socket; link.h says how the driver moves their bytes.
 *
 *     worker_turn() adopts a view -> for each link of peers_next(): link_is_due() -> connect
 *     a turn's events; each link_rx() -> session_next_answered() -> push
 *     at its end: peers_next_dirty() -> write; session_next_answered() -> push
 *     when peers_due() is over: peers_tick() -> the same again
 *
 * Struct peers is open to node/ only.  All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "cluster/view.h"
#include "node/peer/link.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct handoff;
struct worker;

/* Callbacks into forwarding and replication.  All are set. */
struct link_ops {
    bool (*init)(struct link *l); /* false: no memory */
    void (*fini)(struct link *l);
    /* Handles a received frame other than PONG.  Returns false on a protocol error. */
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

struct peers {
    struct worker    *worker;
    const struct link_ops *ops;
    struct rng        rng;
    struct link      *first;    /* all links */
    struct link     **at;       /* by their places in the view; NULL: this node, or none */
    unsigned          at_count;
    struct link      *making;   /* those that have a frame in the making */
    struct link      *news_at;  /* where peers_next_evidence() goes on; NULL: at the first */
    struct link      *dirty;    /* those that peers_next_dirty() will name */
    struct client    *answered; /* those that session_next_answered() will name */
    struct client    *answered_last;
    struct request  **request;  /* all of them, by index */
    uint32_t          request_count;
    struct request   *request_spare;
    /* those that look for another node, the first first: forward_retry.h */
    struct request   *roaming;
    struct request   *roaming_last;
    usec_t            roam_at;  /* when they are looked at next */
    uint32_t          origin;   /* of this worker's frames: no other's, nor an earlier run's */
    struct client    *held;     /* those that wait for another view */
    uint64_t          facts;         /* ring_number of the view */
    unsigned          copies_flight; /* frames of records that are not acknowledged, */
    unsigned          copies_old;    /* ... and those of them from before this view's facts */
    uint64_t          compare_round; /* of the view */
    struct handoff   *offers;        /* of the first worker */
    usec_t            hints_at;      /* when hints are sent next: replica_heat.h */
    unsigned          notes_left;    /* hits that may be noted until then */
    struct sendq_pool pool;
    char             *rx;       /* WORKER_RX_BYTES: what links read, one at a time */
    usec_t            due;      /* when peers_tick() is to be called */
};

/* NULL without memory; the worker keeps it.  seed: of jitter. */
struct peers *peers_new(struct worker *w, const struct link_ops *ops, uint64_t seed);
/* Sessions that wait have been freed by then.  NULL is fine. */
void peers_free(struct peers *p);

/*
 * The worker's view is another: links to new nodes appear; those to nodes that are off it are over
 * (link_is_over), and freed by link_down().  Called by worker_turn().
 */
void peers_view(struct peers *p, const struct view *v, usec_t now);

/* -- for the driver ---------------------------------------------------------------------------- */

/* The next link after the given one (NULL: the first), or NULL. */
struct link *peers_next(struct peers *p, struct link *after);
/* A link that has something to send and is up; each is named once a turn.  NULL: no more. */
struct link *peers_next_dirty(struct peers *p);
/* Takes the next client that has got replies or may continue; NULL if there is none. */
struct client *peers_next_answered(struct peers *p);

/* When peers_tick() is to be called next; it changes as requests are made.  p may be NULL. */
usec_t peers_due(const struct peers *p);
/* Time-outs, pings, connections that are due.  Sessions may have got answers. */
void peers_tick(struct peers *p, usec_t now);

/*
 * What is new of a member since the last call; false: nothing.  For membership_peer_alive(),
 * membership_peer_silent() and membership_peer_refused(); good news at most twice a second for each
 * member.
 */
bool peers_next_evidence(struct peers *p, usec_t now, node_id *ret_id,
                         enum member_evidence *ret_what);

/* -- for node/peer/link.c and node/forward/forward.c ------------------------------------------- */

/* The link to the node at this place of the view, or NULL. */
static inline struct link *
peers_at(const struct peers *p, uint16_t place)
{
    return p && place < p->at_count ? p->at[place] : NULL;
}

/* The link has a frame in the making: peers_finish() will end it. */
static inline void
peers_making(struct peers *p, struct link *l)
{
    if (!l->is_making) {
        l->is_making = true;
        l->making_next = p->making;
        p->making = l;
    }
}
/* Ends all frames that are being made. */
void peers_finish(struct peers *p);

/* An empty REQUEST_COMMANDS with an id; NULL: no memory. */
struct request *peers_request_new(struct peers *p);
/* It is on no list any more. */
void peers_request_free(struct peers *p, struct request *r);
/* The request with this id, or NULL if it is over. */
struct request *peers_request(const struct peers *p, uint64_t id);

/* The dialog got answers.  Its session will be named. */
void peers_answered(struct peers *p, struct client *d);
/* What is lent to them out of a link's input is copied: that input goes. */
void peers_keep_answers(struct peers *p);
/* Its session goes: it is not to be named. */
void peers_forget_client(struct peers *p, struct client *d);
/* A frame of records is on its way, or is over. */
void peers_copies_sent(struct peers *p, struct request *r);
void peers_copies_over(struct peers *p, const struct request *r);
/* This dialog goes on when this node may act: worker_is_blocked(). */
void peers_hold(struct peers *p, struct client *d);
void peers_unhold(struct peers *p, struct client *d);
/* False: so many breakers are open that the fault is rather ours. */
bool peers_may_open(const struct peers *p);
/* Frees a link that is down. */
void peers_remove(struct peers *p, struct link *l);
