/*
 * overload_state.h - defines the state behind fair_queue.h and overload_log.h.
 */
#pragma once
#include "base/freelist.h"
#include "base/spin.h"
#include "node/core/flow_window.h"
#include "types/cluster.h"

/* The accounts of the tenants are a set-associative cache. */
#define FAIR_QUEUE_SETS   16u
#define FAIR_QUEUE_WAYS   8u
/* Two tenants with the same remainder of their hashes only take turns at each window. */
#define FAIR_QUEUE_SHARES 1021u
#define OVERLOAD_SOURCES  251u

struct client;

/* How long the clients of a tenant wait. */
struct fair_queue_account {
    usec_t used_at; /* when it last met a full window */
    usec_t closed_at, until;
    uint32_t tenant;
    uint32_t closes, least_ms;  /* since a pause in the closes */
    uint32_t admitted, refused; /* commands, since until was set */
};

/* One per worker. Zeroed: no client waits. */
struct fair_queues {
    struct flow_window *first; /* list of the windows with a queue */
    struct {
        const struct client *client; /* NULL: it is no client's turn */
        const struct flow_window *window;
        struct fair_group *group;
    } turn;
    struct freelist spare_groups;
    usec_t stalled_at;         /* when a link last stood still, which is no overload */
    struct flow_window worker; /* the time that tenants have had in this loop iteration */
    uint32_t first_reply;      /* mean bytes of a connection's first remote reply */
    uint32_t last_tenant;      /* that has run; 0: a connection without one */
    usec_t shared_at;          /* when that last changed */
    struct fair_queue_account account[FAIR_QUEUE_SETS][FAIR_QUEUE_WAYS];
};

struct overload_log_entry {
    char client[64];
    node_id node;    /* that is behind; 0: a replica of this node */
    bool is_replica; /* it lags with copies, not with commands */
    usec_t since, at, refused_at;
};

/* One per node. Any thread, with the lock. */
struct overload_log {
    struct spin lock;
    struct overload_log_entry last;
    /* These need no lock. */
    _Atomic usec_t waited_at;                   /* when a client last waited for its turn */
    _Atomic usec_t storm_until;                 /* see overload_log_add_storm() */
    _Atomic usec_t wasted_at;                   /* see overload_log_add_waste() */
    _Atomic usec_t wasted_by[OVERLOAD_SOURCES]; /* the same, by a hash of the address */
    _Atomic usec_t reconnects_until;            /* see overload_log_add_reconnect() */
    _Atomic int64_t served[FAIR_QUEUE_SHARES];  /* bytes of a tenant, at all full windows */
    _Atomic int64_t most_served;
};

/* One per worker. */
struct overload_log_vote {
    struct overload_log_entry entry;
    uint64_t client; /* a hash */
    int64_t lead;    /* bytes */
};
