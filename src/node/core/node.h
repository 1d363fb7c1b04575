/*
 * node.h - holds the state that all workers of a node share.
 *
 * The daemon or a test creates it once; workers and sessions store a pointer to it. It has no
 * socket, clock or thread.
 */
#pragma once
#include "base/cert_chain.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/hash_set.h"
#include "base/spin.h"
#include "crypto/keyring.h"
#include "node/core/buffer_budget.h"
#include "node/core/clock_skew.h"
#include "node/core/gateway_inbox.h"
#include "node/core/heartbeat.h"
#include "node/core/node_config.h"
#include "node/core/overload_state.h"
#include "node/core/node_pools.h"
#include "node/core/node_rights.h"
#include "node/core/slow_nodes.h"
#include "settings/settings.h"
#include "store/store.h"
#include "types/crash_times.h"
#include "types/cluster.h"
#include "types/metrics.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct app_stats;
struct auth;
struct flash;
struct store;
struct conn_table;
struct gateway_table;
struct history;
struct hit_meter;
struct key_filter;
struct wal_buffer;
struct latency;
struct link_stats;
struct member_request;
struct prefix_traffic;
struct slow_commands_history;
struct regions;
struct stampedes;
struct stats_prefix;
struct stats_survey;
struct request_dedup;
struct watches;
struct view;
struct worker;

#define NODE_WORKERS_MAX 64

/* A request to the process. The daemon polls it after each loop iteration and every second. */
enum node_request {
    NODE_REQUEST_NONE,
    NODE_REQUEST_STOP,
    NODE_REQUEST_STOP_GRACEFUL,
    NODE_REQUEST_DRAIN, /* the same, but idempotent */
};

/* Facts about the process that "stats" shows and only the daemon knows. */
struct process_info {
    int64_t     pid;
    usec_t      start;            /* time of day */
    uint64_t    secret;           /* random; keeps others from guessing its request ids */
    const char *event_library;    /* e.g. "libev 4.33" */
    const char *commit, *build_id; /* NULL: unknown */
    struct crash_times crashes;   /* of its predecessors; set before the workers start */
    unsigned    reserved_fds;
    unsigned    relays_max;       /* connections that it relays at once, by its descriptors */
    bool        in_file;          /* items are in a memory file: see store_restart() */
    bool        is_warm;          /* that file had items at the start */
    int         memory_file;      /* its descriptor; must stay open */
    size_t      file_reserve;     /* bytes of its file system that the items leave free */
    /* CPU used so far; called by "stats".  May be NULL. */
    void (*cpu)(usec_t *ret_user, usec_t *ret_system);
    /* clock_now() and clock_step(), for leases.  NULL: the time of the loop iteration, and 0. */
    usec_t (*clock)(void);
    usec_t (*clock_step)(void);
    /* True if the process is told to stop; called while memory is preallocated.  May be NULL. */
    bool (*is_stopping)(void);
};

/* The workers' view of the main thread's key ring, and their change request: "cluster keys". */
struct node_keys {
    _Atomic uint64_t id[KEYRING_MAX]; /* the first encrypts; 0 ends the list */
    _Atomic int      asked;           /* enum keyring_change, or NODE_KEYS_ASKING */
    _Atomic uint64_t asked_id;        /* the key to change; written before asked */
    _Atomic(usec_t)  changed_at;      /* when id[] was last set */
};
#define NODE_KEYS_ASKING (-1) /* a worker is writing a request */

enum node_chain { NODE_CHAIN_TLS, NODE_CHAIN_PEER, NODE_CHAINS };

/* Access to the TLS certificates of the client listeners. */
struct node_certs {
    /* Reloads them if they have changed. Any thread. NULL without TLS. */
    err_t (*refresh)(void *arg, struct err_detail *d);
    void *arg;                       /* not owned */
    _Atomic(usec_t) read_at;         /* time of the last load */
};

/* Access to the other members, for "stats member". Any thread. NULL without a daemon. */
struct node_members {
    void (*post)(void *arg, struct member_request *r);
    void (*wake)(void *arg, unsigned worker);
    void *arg; /* not owned */
};

/* When the process did not run, in steady time: see delay_cause.h. */
struct node_gaps {
    _Atomic(usec_t) ticked;       /* written last; 0: the ticks rest, because the process is idle */
    _Atomic(usec_t) began, ended; /* of the last gap */
};

struct node {
    struct settings      *settings;   /* LIVE values may change at any time */
    struct store         *store;
    struct conn_table    *conns;      /* node/core/conn_table.h */
    struct link_stats    *peer_rows;  /* node/peer/link_stats.h: "stats peers" */
    struct gateway_table *gateways;   /* node/core/gateway_table.h: "stats gateways" */
    struct gateway_inbox  inbox;      /* of a gateway */
    struct near_table    *near;       /* node/core/near_table.h; NULL unless it is a gateway */
    struct refill_table  *refills;    /* node/core/refill_table.h */
    struct regions       *regions;    /* node/core/regions.h */
    struct request_dedup *requests;   /* node/replication/request_dedup.h */
    /* NULL without a write-ahead log. Owned by the node; set before workers are created. */
    struct wal_buffer    *wal;
    struct flash         *flash;      /* node/flash/flash.h, or NULL. Owned and set likewise */
    struct auth *_Atomic  auth;       /* the users, or NULL. Owned; set once, at any time */
    _Atomic unsigned      cluster_guards; /* of a witness: node/session/no_users.h */
    _Atomic bool          has_external_users; /* Cyrus SASL has accepted a login: tenant.c */
    struct node_certs     certs;      /* set before workers are created */
    struct node_members   members;    /* likewise */
    struct stats_prefix  *prefixes;   /* node/stats/stats_prefix.h: "stats detail" */
    struct stats_survey  *stats_survey;    /* node/stats/stats_survey.c: "stats prefixes" */
    struct prefix_traffic *prefix_traffic; /* node/stats/prefix_traffic.h */
    struct stampedes     *stampedes;  /* node/stats/stampedes.h */
    void (*on_refill_wait)(struct worker *w, struct slice key, bool is_saved); /* likewise */
    struct slow_commands_history *slow_history; /* node/stats/slow_commands.h: "stats slow" */
    struct app_stats     *apps;       /* node/core/app_stats.h: "stats apps" */
    struct watches       *watches;    /* node/stats/watch.h: "watch" */
    struct history       *history;    /* node/stats/history.h: "stats history" */
    struct own_findings  *findings;   /* node/stats/own_findings.h: "stats findings" */
    struct hit_meter     *hit_meter;  /* node/core/hit_meter.h */
    struct process_info   facts;
    struct worker        *workers[NODE_WORKERS_MAX];
    unsigned              worker_count;
    struct metrics        shared;     /* the row of the main thread: accepts, refusals */
    struct metrics        maintenance; /* of the maintenance thread */
    struct metrics        disk;       /* of the write-ahead log thread */
    struct metrics        snapshots;  /* of the snapshot thread */
    struct metrics        recovery;   /* of recovery at startup */
    struct metrics        flash_metrics; /* of the thread that writes to flash */
    struct metrics_sum    baseline;   /* of "stats reset"; under baseline_lock */
    struct metrics_sum    forwarded_baseline; /* the same of worker.forwarded */
    struct spin           baseline_lock;
    struct latency       *latency_base; /* the same for latency.h, or NULL; under latency_lock */
    struct spin           latency_lock;
    _Atomic(struct view *) view;      /* NULL: standalone. See worker_turn() */
    _Atomic uint64_t      maintenance_seen; /* number of the maintenance thread's view */
    _Atomic uint64_t      swept;      /* held_number of the last sweep: ownership.h */
    struct spin           confirmed_lock; /* no other lock follows it */
    struct hash_set       confirmed;      /* keys: node/replication/resync/restored.h */
    struct spin           strays_lock; /* bucket locks follow it */
    struct buf            strays;     /* hashes of records that it has marked, for handoff.h */
    _Atomic uint8_t       gap;        /* enum cluster_gap: this node must resync */
    _Atomic(usec_t)       lease_until; /* steady time; see node/replication/quorum.h */
    _Atomic(usec_t)       lease_step;  /* clock_step() when the lease was granted */
    _Atomic uint64_t      votes_saved; /* for struct membership_progress */
    struct clock_skew     skew;
    struct heartbeat      heartbeat;
    struct node_gaps      gaps;
    struct slow_nodes     slow;
    _Atomic unsigned relayed; /* connections: daemon/peer/relay.h */
    _Atomic bool failover_is_near; /* its data links fail: node/peer/link_route.h */
    _Atomic(usec_t) reaches_peer_since; /* 0 unless it is one of two nodes, and its link works */
    _Atomic(usec_t) unheard_since, paused_until; /* node/peer/network_pause.h */
    _Atomic(usec_t) gateway_heard_at; /* the last ping of a gateway; 0: none */
    struct buffer_budget  buffers;
    _Atomic int           request;    /* enum node_request */
    _Atomic uint64_t      forget;     /* node_id of a dead member to remove; 0: none */
    _Atomic(char *)       join;       /* a new seed, as in the join setting, or NULL. The
                                         consumer frees it */
    _Atomic unsigned      seeds;      /* enum cluster_join */
    char                  missing_seeds[128]; /* that have never answered; under config.lock */
    char                  refusal[192];       /* as in "stats cluster"; under config.lock */
    _Atomic unsigned      no_udp_count; /* live members from which no datagram arrives */
    _Atomic node_id       no_udp_first; /* the lowest of them */
    struct node_keys      keys;
    _Atomic int           accepting;  /* 1 while listeners accept */
    _Atomic bool          recovering; /* keys are unavailable: data is loading, or the cluster
                                         rejects this node */
    _Atomic int64_t       clock_shift; /* usec; debugtime: see node_time() */
    _Atomic int64_t       clock_held;  /* usec_t; debugtime stopped the clock here; 0: it runs */
    struct spin           chains_lock; /* no other lock follows it */
    struct cert_chain     chains[NODE_CHAINS];
    struct node_config    config;
    struct node_pools pools;
    struct node_rights rights;
    _Atomic uint64_t      offered_early; /* view->copies, after the early walk: handoff.h */
    _Atomic bool          all_hidden; /* the unverified records are: resync/restored.h */
    _Atomic uint64_t      parted; /* view->ring_number, after the walk of resync/parting.h */
    _Atomic uint64_t      dropped_at; /* second of the last write that a live replica missed */
    _Atomic usec_t        delivered_until; /* the last that a sync verdict knew, in any run */
    _Atomic usec_t        had_all_until; /* its last run had each write at level all until then */
    _Atomic uint64_t      restored_until; /* no record of an earlier run has a higher version */
    _Atomic bool          has_cut_files;  /* that run crashed, so its last writes may be lost */
    _Atomic int64_t       copied_before_move; /* node_copied_bytes() when view.is_reshaping began */
    _Atomic uint64_t      missed[CLUSTER_PARTITIONS]; /* node/replication/missed_writes.h */
    struct key_filter    *missed_keys;                /* likewise */
    struct key_heat      *heat;       /* node/replication/copies/key_heat.h */
    struct copy_keep     *kept;       /* node/replication/copies/copy_keep.h */
    struct page_scan     *page_scan;  /* node/replication/resync/page_scan.h */
    _Atomic(usec_t)       pull_at;    /* when resync_rate allows the next page: page_pull.h */
    _Atomic unsigned      pulls;      /* requests in flight: page_lanes.h */
    /* During a stop: nodes that have fetched what they take over, and the last time one asked */
    _Atomic uint64_t      taken_over;
    _Atomic(usec_t)       fetched_at;
    _Atomic bool          holds_stop; /* its last changes have yet to leave the cluster */
    _Atomic(usec_t)       moved_at;   /* ... and the last progress of any transfer */
    struct key_filter    *stand_in_keys;  /* node/replication/resync/stand_in.h */
    _Atomic uint64_t      stand_in_ended; /* view_stand_in.since of the last one that is void */
    struct overload_log overload;
};

/* Returns the steady time now, as adjusted by debugtime. Any thread. */
static inline usec_t
node_time(const struct node *n, usec_t now)
{
    usec_t held = atomic_load_explicit(&n->clock_held, memory_order_relaxed);

    return held != 0 ? held : now + atomic_load_explicit(&n->clock_shift, memory_order_relaxed);
}

/* Reads the clock, if the process has one. turn: the time of the loop iteration. Any thread. */
static inline usec_t
node_exact_time(const struct node *n, usec_t turn)
{
    return n->facts.clock ? node_time(n, n->facts.clock()) : turn;
}

/* True if a request to the main thread is pending. Any thread. */
static inline bool
node_is_asked(const struct node *n)
{
    return atomic_load_explicit(&n->request, memory_order_relaxed) != NODE_REQUEST_NONE ||
           atomic_load_explicit(&n->forget, memory_order_relaxed) != 0 ||
           atomic_load_explicit(&n->join, memory_order_relaxed) != NULL ||
           gateway_inbox_has_state(&n->inbox) ||
           atomic_load_explicit(&n->config.has_notes, memory_order_relaxed) ||
           atomic_load_explicit(&n->config.unsent, memory_order_relaxed) != NULL ||
           atomic_load_explicit(&n->keys.asked, memory_order_relaxed) > KEYRING_NOTHING;
}

/* Publishes the certificates in use, and returns the one that ends first. Any thread. */
struct cert_chain_entry node_set_chain(struct node *n, enum node_chain which,
                                       const struct cert_chain *chain);
/* True if the key ring has a key with that id. Any thread. */
bool node_has_key(const struct node *n, uint64_t id);

/* True if the process refuses all clients for lack of auth_file (node_rights.h).  Any thread. */
static inline bool
node_lacks_users(const struct node *n)
{
    return n->auth == NULL && n->rights.needs_users;
}

/* True if clients must log in.  Any thread. */
static inline bool
node_requires_login(const struct node *n)
{
    return (n->auth != NULL ? SETTINGS_LIVE(n->settings->auth.require_login)
                            : n->rights.needs_users) ||
           (n->cluster_guards & GUARD_LOGIN) != 0;
}

/* Returns what the rights of logins follow from now.  Any thread. */
static inline const struct node_rights_table *
node_rights_table(const struct node *n)
{
    return atomic_load_explicit(&n->rights.table, memory_order_acquire);
}

/* Returns the current values of the store's LIVE settings. */
struct store_tuning node_tuning(const struct settings *s);
/* Returns seconds. In a cluster, a tombstone must outlive any record in flight. */
unsigned node_tombstone_life(const struct settings *s);
/* Applies the LIVE settings to the store. node_config.h calls it. Any thread. */
void node_tune(struct node *n);

/* Returns the bytes of all resyncs so far.  Any thread. */
int64_t node_copied_bytes(struct node *n);
/* Sums all rows.  Any thread. */
void node_metrics(const struct node *n, struct metrics_sum *ret);

/* True if item_size_max lets a client write this item. Stored items may be larger. Any thread. */
static inline bool
node_item_fits(const struct node *n, const struct store_spec *spec)
{
    return store_fits(n->store, spec, SETTINGS_LIVE(n->settings->store.item_size_max));
}
