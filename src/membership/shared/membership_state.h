/*
 * membership_state.h - defines the handle that every part of membership gets.
 *
 * The folders are floors, and a part includes only those below it and its own (src/LAYERS):
 *
 *   step       takes the driver's calls, runs the parts in order, and builds the view
 *   decisions  decide this node's next step, and the failover of other nodes
 *   agreement  turns requests into the next ring, and acts on that
 *   repair     knows which writes this node or another may have missed
 *   gossip     tells the other nodes, and hears their answers
 *   knowledge  holds the ring and this node's life, and answers questions; it decides nothing
 *   shared     this handle, and the outbox
 *
 * A part's state is defined in its own header, so a lower floor cannot see it. A part that has
 * news for a higher one returns it, or leaves it in the outbox.
 */
#pragma once
#include "base/array.h"
#include "base/rng.h"
#include "cluster/consensus.h"
#include "membership/gossip_crypto.h"
#include "membership/membership.h"

/* What the parts ask of the driver, and of the end of the call. Any part may write it. */
struct membership_outbox {
    /* Emptied at the start of each call. */
    struct buf bytes;  /* the datagrams, concatenated */
    struct array send; /* struct membership_datagram */
    struct array sync; /* struct addr */
    struct array tcp;  /* struct swim_tcp */
    struct array note; /* struct membership_event */
    struct buf votes;  /* to save */
    usec_t wake_at;    /* of all timers except swim's */
    bool is_other_installation;
    /* Kept until a step has acted on it. */
    struct array changed; /* node_id: members that SWIM has news of */
    bool has_lost_member; /* one of them is suspected or dead */
    bool was_dead;        /* this node has refuted its death */
    bool view_stale;      /* a new view is needed, */
    usec_t view_next;     /* ... at this time or later, */
    usec_t view_soon;     /* ... or at this one after a member has died */
    bool view_given;      /* the driver owns the latest view */
    bool members_moved;   /* the gauges need an update */
    bool tell_ready;      /* self.ready or self.first_run has to be announced */
    bool keys_new;        /* the driver has not seen the key ring yet */
    bool keys_told;       /* the others know whether this node has saved it */
    /* Of all packets. */
    uint64_t sequence;   /* of the one that was sent last */
    usec_t differs_next; /* see MEMBERSHIP_DIFFERS_EVERY */
};

struct membership {
    /* Fixed at the start; see struct membership_config. */
    struct node *node;           /* may be NULL */
    struct heartbeat *heartbeat; /* may be NULL */
    const struct settings *settings;
    struct metrics *metrics;
    uint16_t label;
    /* Cores with an interface of their own. */
    struct rng rng;
    struct swim *swim;
    struct consensus *consensus;
    struct gossip_crypto *crypto; /* NULL: nothing is encrypted */
    /* The current call, as step/membership.c has begun it. */
    struct membership_progress work; /* the latest report of the other threads */
    usec_t due;                      /* the last wake_at given to the driver */
    bool is_routine;                 /* it leaves out the steps that visit all members */
    usec_t ring_ran, ring_wake;      /* those steps: last time, next timer */
    usec_t swim_now;                 /* of the last step of gossip/membership_members.c */
    /* Output. Each part fills in its own fields of the announcement. */
    struct membership_outbox out;
    struct member_info self;
    /* Of knowledge/membership_ring.c. */
    struct ring_entries *ops; /* the entries in use */
    uint64_t digest;          /* of those */
    struct view *view;        /* the latest */
#define PART(name, type) struct type *name;
#include "membership/shared/membership_parts.def"
#undef PART
};
