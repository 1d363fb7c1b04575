/*
 * node.h - the node as a value: what its workers share.
 *
 * Made once by the daemon (or a test); workers and sessions keep a pointer to
 * it.  No socket, no clock, no thread of its own.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/spin.h"
#include "crypto/keyring.h"
#include "node/core/clock_skew.h"
#include "settings/settings.h"
#include "types/metrics.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct auth;
struct store;
struct store_tuning;
struct conn_table;
struct wal_buffer;
struct latency;
struct link_stats;
struct stats_prefix;
struct request_dedup;
struct watches;
struct view;
struct worker;

#define NODE_WORKERS_MAX 64

/* What a command asked of the process; the daemon looks at it after each turn and at least once a
 * second. */
enum node_request {
    NODE_REQUEST_NONE,
    NODE_REQUEST_STOP,
    NODE_REQUEST_STOP_GRACEFUL,
    NODE_REQUEST_DRAIN, /* the same, but asked twice it is no more than asked once */
};

/* Facts about the process that "stats" shows and only the daemon knows. */
struct node_facts {
    int64_t     pid;
    usec_t      start;            /* time of day */
    const char *event_library;    /* e.g. "libev 4.33" */
    unsigned    reserved_fds;
    bool        in_file;          /* items lie in a file: see store_restart() */
    int         memory_file;      /* its descriptor; kept */
    /* CPU used so far; called by "stats".  May be NULL. */
    void (*cpu)(usec_t *ret_user, usec_t *ret_system);
};

/* What workers know of the key ring, which is main's, and ask it to change: "cluster keys". */
struct node_keys {
    _Atomic uint64_t id[KEYRING_MAX]; /* the first seals; 0: there are no more */
    _Atomic int      asked;           /* enum keyring_change, or NODE_KEYS_ASKING */
    _Atomic uint64_t asked_id;        /* ... of this key; written before that */
};
#define NODE_KEYS_ASKING (-1) /* somebody is about to */

/* The certificates that clients are shown, as far as commands have to do with them. */
struct node_certs {
    /* Reads them again if they have changed, and says what is wrong.  Any thread; NULL: there is no
     * TLS. */
    err_t (*refresh)(void *arg, struct err_detail *d);
    void *arg;                       /* kept */
    _Atomic(usec_t) read_at;         /* when they were */
};

struct node {
    struct settings      *settings;   /* LIVE values are read as they are now */
    struct store         *store;
    struct conn_table    *conns;      /* node/core/conn_table.h */
    struct link_stats    *peer_rows;  /* node/peer/link_stats.h: "stats peers" */
    struct request_dedup *requests;   /* node/replication/request_dedup.h */
    /* node/wal/wal_buffer.h; NULL: nothing is logged.  The node's from the moment it is set, which
     * is before workers are made */
    struct wal_buffer    *journal;
    struct auth          *auth;       /* node/auth/auth.h: who may log in; NULL: nobody has to.  The
                                         node's from the moment it is set, which is before workers
                                         are made */
    struct node_certs     certs;      /* the node's from the moment they are set, as auth */
    struct stats_prefix  *prefixes;   /* node/stats/stats_prefix.h: "stats detail" */
    struct watches       *watches;    /* node/stats/watch.h: "watch" */
    struct node_facts     facts;
    struct worker        *workers[NODE_WORKERS_MAX];
    unsigned              worker_count;
    struct metrics        shared;     /* the row of the main thread: accepts, refusals */
    struct metrics        upkeep;     /* the row of the upkeep thread */
    struct metrics        disk;       /* ... of the one that writes the log */
    struct metrics        snapshots;  /* ... and of the one that takes snapshots */
    struct metrics        recovery;   /* what the start found on the disk */
    struct metrics_sum    baseline;   /* of "stats reset"; under baseline_lock */
    _Atomic int           baseline_lock;
    struct latency       *latency_base; /* the same for node/core/latency.h; NULL: none.  Under
                                           latency_lock */
    struct spin           latency_lock;
    _Atomic(struct view *) view;      /* NULL: the node is alone.  See worker_turn() */
    _Atomic uint64_t      upkeep_seen; /* number of the view that the upkeep thread uses */
    _Atomic uint64_t      swept;      /* held_number for which strays were looked for */
    _Atomic bool          gap;        /* another node could not tell us everything: what this one
                                         holds is to be copied anew */
    struct clock_skew     skew;
    _Atomic int           request;    /* enum node_request */
    _Atomic uint64_t      forget;     /* node_id of a dead member whose place is to end; 0: none */
    _Atomic(char *)       join;       /* where else members may be found, as in the setting of that
                                         name; who takes it frees it.  NULL: nothing new */
    struct node_keys      keys;
    _Atomic int           accepting;  /* 1 while listeners accept */
    _Atomic bool          recovering; /* the data is being read, or others shut the node out: keys
                                         are not there yet */
    _Atomic int64_t       clock_shift; /* usec; debugtime: see node_time() */
    _Atomic int64_t       clock_held;  /* usec_t; debugtime stopped the clock here; 0: it runs */
};

/* The steady time that the node believes in, when really it is now: see debugtime.  Any
 * thread. */
static inline usec_t
node_time(const struct node *n, usec_t now)
{
    usec_t held = atomic_load_explicit(&n->clock_held, memory_order_relaxed);

    return held != 0 ? held : now + atomic_load_explicit(&n->clock_shift, memory_order_relaxed);
}

/* True if a command asked for something that main has not seen yet.  Any thread. */
static inline bool
node_is_asked(const struct node *n)
{
    return atomic_load_explicit(&n->request, memory_order_relaxed) != NODE_REQUEST_NONE ||
           atomic_load_explicit(&n->forget, memory_order_relaxed) != 0 ||
           atomic_load_explicit(&n->join, memory_order_relaxed) != NULL ||
           atomic_load_explicit(&n->keys.asked, memory_order_relaxed) > KEYRING_NOTHING;
}

/* The key ring has a key with that id.  Any thread. */
bool node_has_key(const struct node *n, uint64_t id);

/* Returns the current values of the store's LIVE settings. */
struct store_tuning node_tuning(const struct settings *s);
/* Tells the store what the LIVE settings are now; to be called after one of its own has changed.
 * Any thread. */
void node_tune(struct node *n);

/* Sums all rows.  Any thread. */
void node_metrics(struct node *n, struct metrics_sum *ret);
