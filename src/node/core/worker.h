/*
 * worker.h - what one worker thread owns: its handle on the store, its counters, its large buffers.
 *
 * The buffers are shared by all sessions of the worker, one at a time: see session.h.  Open to
 * node/ and its drivers; all fields belong to the worker's thread, metrics and holder may be read
 * by any.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "cluster/view.h"
#include "node/core/latency.h"
#include "node/core/node.h"
#include "node/core/replyq.h"
#include "node/core/time_slice.h"
#include "proto/resp.h"
#include "proto/text.h"
#include "settings/write_level.h"
#include "store/store.h"
#include "types/command.h"
#include "types/reply.h"

#define WORKER_RX_BYTES (64u << 10)  /* room for one read */
#define WORKER_TX_BYTES (256u << 10) /* replies of one turn; a full one ends the turn's parsing */

struct commit;        /* node/replication/replicate.c */
struct client;        /* node/core/client.h */
struct wal_wait;      /* node/wal/wal_wait.c */
struct hotkeys;       /* node/stats/hotkeys.h */
struct login_state; /* node/session/login.h */
struct peers;         /* node/peer/peers.h */
struct upload;        /* node/core/upload.h */
struct session;       /* node/session/session.h */
struct slow_commands; /* node/stats/slow_commands.h */

/* What the parser of a connection's protocol remembers. */
union parser {
    struct text_parser text;
    struct resp_parser resp;
    struct {
        bool                  in_plain; /* a PLAIN login has begun, its next step is to come */
        struct sasl_exchange *exchange; /* a login by another mechanism has, or NULL */
    } sasl;
};

/* Where a command of the batch began, should it have to be parsed again. */
struct worker_mark {
    struct slice in;
    union parser parser;
    uint16_t     place; /* of the node that executes it, in the view; ROUTE_HERE: this one */
};

/* What waits for the journal, see wal_wait.h. */
struct worker_gates {
    bool             passed;    /* what else the batch in work changes need not ask */
    struct wal_wait *now;       /* in front of the answers that are being made; NULL: none */
    struct wal_wait *first, *last; /* those that wait for the disk, in order */
    struct wal_wait *spare;
    struct client   *held;      /* dialogs that wait for room, the last first */
    struct client   *going;     /* ... and those that may go on, the first first */
    bool             went;      /* one of them just did */
};

/* Bits of observed beside those of enum watch_stream. */
#define WORKER_DETAIL     0x80000000u
#define WORKER_RECOVERING 0x40000000u /* nobody observes, but keys are not there yet */

struct worker {
    struct node          *node;
    unsigned              index;
    struct store_ctx     *ctx;
    struct metrics        metrics;
    usec_t                now;      /* of this turn */
    const struct view *view;        /* of the cluster, as of this turn; NULL: the node is alone */
    bool                  tells;    /* what changes is told: there is a view, or a journal */
    bool                  unverified; /* the store may have unverified records: ownership.h */
    struct peers         *peers;    /* links to the other nodes; NULL until there is a view */
    /* hits until one is noted for others, see replica_heat.h; 0: none is */
    uint32_t              hint_in;
    uint32_t              hot_in;   /* commands before one that is looked at: hotkeys.h */
    uint32_t              done[LATENCY_TURN_KINDS]; /* commands of this turn of the loop, by kind */
    struct latency       *latency;
    struct hotkeys       *hotkeys;
    struct slow_commands *slow;     /* for the daemon, which empties it after each turn */
    struct login_state   *strangers; /* node/session/login.h; NULL: nobody has to log in */
    bool                  names;    /* slow_log is set: a command of each batch is remembered */
    _Atomic uint64_t      view_seen; /* number of the view in use: older ones may be freed */
    /* number of the view in use, once all that was told by older facts has arrived: replicate.h */
    _Atomic uint64_t      lives_by;
    /* view->copies, once it has read all that is its share: resync.h */
    _Atomic uint64_t      copied;
    char                 *rx;       /* WORKER_RX_BYTES, and 8 bytes of slack behind */
    char                 *tx;       /* WORKER_TX_BYTES */
    size_t                tx_used;  /* bytes of tx that hold replies of the holder */
    size_t                tx_queued; /* the first so many of them are in its queue */
    /* bytes that a client may be owed: reply_writer_update_limit() */
    size_t                owes_max;
    struct time_slice     quantum;  /* of the holder */
    bool                  limits_requests; /* request_limit.h applies */
    size_t                replies_max; /* ... with this bound on stacked replies */
    size_t                read_max; /* ... and on the bytes of one read, so that they can be kept */
    _Atomic(struct session *) holder; /* see worker_holder() */
    struct command        batch[BATCH_MAX];
    struct worker_mark marks[BATCH_MAX]; /* of the batch */
    struct buf            blob;     /* RPL_BLOB answers are built here; who sends them takes it */
    struct replyq_pool    txq;      /* spare segments of reply queues */
    struct upload        *pending_spare;
    unsigned              pending_spare_count;
    uint64_t              slept_view; /* number of the view by which it was stopped: others may have
                                         gone on without this node until there is another */
    usec_t                slept_until; /* ... or until then */
    struct commit        *commit_spare;
    struct worker_gates gates;
    unsigned              observed; /* by whom, as of the last watch_refresh(); 0: by nobody */
    struct session       *watching; /* list of sessions that watch */
    uint64_t              redis_clients; /* that it has had */
};

/* Whose bytes lie in rx and tx, or NULL.  Any thread; session.c asserts on it and sets it. */
static inline struct session *
worker_holder(const struct worker *w)
{
    return atomic_load_explicit(&w->holder, memory_order_relaxed);
}

static inline void
worker_set_holder(struct worker *w, struct session *s)
{
    atomic_store_explicit(&w->holder, s, memory_order_relaxed);
}

/* True if this node acts, but may not execute anything yet: others may act for it still. */
static inline bool
worker_is_blocked(const struct worker *w)
{
    return w->view && (w->view->waits || (w->slept_view == w->view->number &&
                                          w->now < w->slept_until));
}

/* The same for the key of a command, whose hash is filled. */
static inline bool
worker_waits_for(const struct worker *w, const struct command *c)
{
    return worker_is_blocked(w) &&
           (!w->view->before || w->slept_view == w->view->number ||
            view_acting(w->view->before, c->key, c->hash) != w->view->before->self);
}

/* Returns the worker's share of read_buf_mem_limit, in bytes. */
size_t worker_buffer_share(const struct worker *w);

/* Returns the time of day of this turn in ms; w->now is steady time (base/clock.h). */
static inline int64_t
worker_wall_ms(const struct worker *w)
{
    return store_wall(w->node->store, w->now) / USEC_PER_MSEC;
}
