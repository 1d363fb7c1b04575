/*
 * worker.h - holds the state of one worker thread: store context, counters and I/O buffers.
 *
 * The worker's sessions use the buffers one at a time: see session.h. Open to node/ and its
 * drivers. All fields belong to the worker's thread; any thread may read metrics and holder. Tested
 * in t/unit/node/session/buffers.c.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/sampler.h"
#include "cluster/view.h"
#include "node/core/blocked_reason.h"
#include "node/core/deferred_reason.h"
#include "node/core/latency.h"
#include "node/core/node.h"
#include "node/core/replyq.h"
#include "node/core/time_slice.h"
#include "proto/resp.h"
#include "proto/text.h"
#include "settings/write_level.h"
#include "store/store.h"
#include "types/client_addr.h"
#include "types/command.h"
#include "types/reply.h"

#define WORKER_RX_BYTES (64u << 10)  /* room for one read */
#define WORKER_TX_BYTES (256u << 10) /* for replies; parsing stops when it is full */
/* The range of owes_max. A session with that many unsent bytes takes no input. Values sent from the
 * slab count too. One reply may overshoot the limit. */
#define WORKER_OWES_MIN (8u << 10)
#define WORKER_OWES_MAX (1u << 20)

struct flash_reader;  /* node/flash/flash_read_impl.h */
struct held_reply;
struct client;        /* node/core/client.h */
struct wal_wait;      /* node/wal/wal_wait.c */
struct heavy_hitters; /* node/stats/heavy_hitters.h */
struct login_state; /* node/auth/login_check.h */
struct peers;         /* node/peer/peers.h */
struct session;       /* node/session/session.h */
struct slow_commands; /* node/stats/slow_commands.h */

/* Per-connection parser state. */
union parser {
    struct text_parser text;
    struct resp_parser resp;
    struct {
        bool                  in_plain; /* a PLAIN login has begun, its next step is to come */
        struct sasl_exchange *exchange; /* a login by another mechanism, or NULL */
    } sasl;
};

/* Where a command of the batch began, should it have to be parsed again. */
struct worker_mark {
    struct slice in;
    union parser parser;
    uint16_t     target; /* view index of the executing node, or ROUTE_HERE */
};

/* Waits for the write-ahead log, see wal_wait.h. */
struct worker_wal_waits {
    bool             passed;    /* the rest of the current batch is admitted */
    struct wal_wait *now;       /* precedes the replies being written, or NULL */
    struct wal_wait *first, *last; /* fsync waits, in order */
    size_t           expected;  /* bytes of replies in flight that will be logged and cannot wait */
};

/* Waits for claims, see claim_wait.h. */
struct claim_waits {
    struct claim_wait *first, *last;
    unsigned           count;
    usec_t             due;      /* no wait ends earlier, unless its claim does */
    _Atomic bool       is_armed; /* any thread that ends an awaited claim clears it */
};

#define WORKER_SAMPLE_LARGE (16u << 10) /* bytes of a value or a transfer */

struct worker_samplers {
    struct sampler commands, large_commands;             /* node/stats/hotkeys.h */
    struct sampler requests, transfers, large_transfers; /* node/stats/client_load.h */
    struct sampler misses;                               /* node/stats/miss_causes.h */
    usec_t review_at;
};

/* Bits of observed beside those of enum watch_stream. */
#define WORKER_DETAIL     0x80000000u
#define WORKER_RECOVERING 0x40000000u /* keys are unavailable: node.recovering */

struct worker {
    struct node          *node;
    unsigned              index;
    struct store_ctx     *ctx;
    struct metrics        metrics;
    usec_t                now;        /* of this loop iteration */
    const struct view *view;          /* as of this loop iteration; NULL: standalone */
    bool                  replicates; /* changes are propagated: there is a view or a log */
    bool                  admits;     /* a command may have to wait: it replicates or has flash */
    bool                  unverified; /* the store may have unverified records: ownership.h */
    bool                  uses_quorum; /* with a view: some keys have that level */
    struct peers         *peers;      /* links to the other nodes; NULL until there is a view */
    struct flash_reader  *flash;      /* NULL without a flash file */
    /* reads until the next sample for replica_heat.h; 0: off */
    uint32_t              hint_in;
    _Atomic uint32_t      lookup_interval; /* the least that this worker needs: replica_heat.c */
    struct worker_samplers samplers;
    uint32_t              done[LATENCY_TURN_KINDS]; /* commands of this loop iteration, by kind */
    uint32_t              indirect;   /* of these, with a key but timed elsewhere: latency.h */
    struct latency       *latency;
    struct heavy_hitters *hotkeys, *clients;
    struct slow_commands *slow;       /* the daemon drains it after each loop iteration */
    struct login_state   *login_state;
    struct pool_counts *pool_counts;
    bool                  overwrites; /* the last set has found a value of the same length */
    bool                  names;      /* slow_log is set: a command of each batch is remembered */
    _Atomic uint64_t      view_seen; /* number of the view in use: older ones may be freed */
    /* number of the view in use, once all records sent under older rings have arrived */
    _Atomic uint64_t      applied_view;
    _Atomic unsigned      unacked;    /* frames of those records that have not */
    /* view->copies, once this worker has finished its resync: resync.h */
    _Atomic uint64_t      copied;
    char                 *rx;         /* WORKER_RX_BYTES, and 8 bytes of slack behind */
    char                 *tx;         /* WORKER_TX_BYTES */
    size_t                tx_used;    /* bytes of tx that hold replies of the holder */
    size_t                tx_queued; /* of these, already in its queue */
    size_t                owes_max;   /* limit on a client's unsent bytes: buffer_budget.h */
    size_t                read_max;   /* ... and on one read, so that its bytes can be kept */
    struct buffer_use     buffers;
    struct time_slice     time_slice; /* of the holder */
    bool                  limits_requests; /* request_limit.h applies */
    size_t                replies_max; /* ... with this bound on stacked replies */
    bool                  edits_batches; /* limits_requests, or there is a key_prefix */
    _Atomic(struct session *) session; /* see worker_session() */
    struct command        batch[BATCH_MAX];
    struct worker_mark marks[BATCH_MAX]; /* of the batch */
    struct store_prefetch prefetch;      /* keys that are about to be used */
    struct buf            blob;       /* RPL_BLOB replies are built here; the sender takes it */
    struct buf            scratch[3]; /* of exec_transaction.c, or of prefixed_batch.c */
    struct conn_addr      script_client; /* the last one that has sent a Redis script, */
    bool                  has_script;    /* ... until the driver has logged it */
    struct replyq_pool    replyq;     /* spare segments of reply queues */
    struct freelist       upload_spare, frame_spare;
    struct freelist       sent_value_spare, applied_value_spare; /* for replicated long values */
    struct freelist       deferred_spare[DEFERRED_CLASSES];
    uint64_t              slept_view; /* view number at a stall. The node may have been declared
                                         dead, so it waits for a newer view */
    usec_t                slept_until; /* ... or until then */
    usec_t                paused;     /* the last pause that it has seen: heartbeat.h */
    struct held_reply    *held_unagreed; /* replies that wait for a lease or an epoch */
    struct worker_wal_waits wal_waits;
    struct stats_member  *member_waits; /* list: node/stats/stats_member.c */
    struct blocked_queues queues;     /* of blocked and woken clients */
    uint64_t              wakes;      /* other workers that the driver is to wake: claim_wait.h */
    unsigned              observed;   /* flags as of the last watch_refresh(); 0: none */
    struct session       *watching;   /* list of sessions that watch */
    uint64_t              redis_clients; /* RESP connections so far */
    _Atomic uint64_t      deferred_errors; /* error replies that M_SESSION_ERRORS lacks */
    _Atomic uint64_t      region_errors; /* of both, those to the links between regions */
    _Atomic uint64_t      region_unanswered; /* likewise of M_FORWARD_ERRORS and _MISSES */
    bool                  is_plain_turn; /* standalone, and no command of this iteration waits */
    uint32_t              unblocked;  /* clients that a disk has blocked until this iteration */
    usec_t                unblocked_usec; /* the sum of their waits */
    struct metrics        forwarded;  /* outcomes at a gateway: node/forward/outcomes.h */
    struct fair_queues    fair;       /* of the clients that wait for their turn */
    struct overload_log_vote overload;
    struct slice          key_prefix; /* that setting: node/session/prefixed_batch.h */
    struct claim_waits    claims;
    uint64_t              refill_readers; /* clients that have met a claim: refill.h */
    usec_t                refill_claimed; /* when the last claim began */
    struct refill_held   *refill_held;    /* owned; NULL before its first claim */
};

/* Returns the session that uses rx and tx, or NULL. Set by session.c. Any thread. */
static inline struct session *
worker_session(const struct worker *w)
{
    return atomic_load_explicit(&w->session, memory_order_relaxed);
}

static inline void
worker_set_session(struct worker *w, struct session *s)
{
    atomic_store_explicit(&w->session, s, memory_order_relaxed);
}

/* Returns the commands with a key that this loop iteration has executed. */
static inline uint32_t
worker_key_commands(const struct worker *w)
{
    return w->done[LATENCY_GET] + w->done[LATENCY_STORE] + w->done[LATENCY_DELETE] +
           w->done[LATENCY_ARITH] + w->done[LATENCY_TOUCH];
}

/* Returns those of them that have answered a client of this process. */
static inline uint32_t
worker_direct_commands(const struct worker *w)
{
    uint32_t all = worker_key_commands(w);

    return all > w->indirect ? all - w->indirect : 0;
}

/* Returns the client that has been blocked longest for this reason, or NULL. */
static inline struct client *
worker_first_blocked(const struct worker *w, enum blocked_reason reason)
{
    return w->queues.blocked[reason].first;
}

/* True if this node may not serve as primary yet, because another node may still do so. */
static inline bool
worker_is_blocked(const struct worker *w)
{
    return w->view && (w->view->waits || (w->slept_view == w->view->number &&
                                          w->now < w->slept_until));
}

/* The same for one key. c->hash must be set. */
static inline bool
worker_waits_for(const struct worker *w, const struct command *c)
{
    return worker_is_blocked(w) &&
           (!w->view->before || w->slept_view == w->view->number ||
            view_primary(w->view->before, c->key, c->hash) != w->view->before->self);
}

/* Returns the worker's share of read_buf_mem_limit in bytes, or the node's total without one. */
size_t worker_buffer_share(const struct worker *w);

/* Counts a change in the size of buffers. */
static inline void
worker_count_buffers(struct worker *w, enum buffer_kind kind, int64_t bytes)
{
    if (buffer_budget_count(&w->buffers, kind, bytes)) {
        buffer_budget_update(w);
    }
}

/* Returns the time of day of this iteration in ms; w->now is steady time (base/clock.h). */
static inline int64_t
worker_wall_ms(const struct worker *w)
{
    return store_wall(w->node->store, w->now) / USEC_PER_MSEC;
}

static inline enum write_level
worker_level_of(const struct worker *w, struct slice key)
{
    return write_level_of_key(w->node->settings, key);
}

/* True if the key has a verified value. Takes no lock, and counts no access. */
static inline bool
worker_has_value(const struct worker *w, struct slice key, uint64_t hash)
{
    struct store_hit hit;

    return store_get(w->ctx, key, hash, STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT;
}

/* Returns the number of the oldest view that a worker uses. Any thread. */
static inline uint64_t
workers_oldest_view(const struct node *n)
{
    uint64_t oldest = UINT64_MAX;

    for (unsigned i = 0; i < n->worker_count; i++) {
        uint64_t seen = atomic_load_explicit(&n->workers[i]->view_seen, memory_order_acquire);

        oldest = seen < oldest ? seen : oldest;
    }
    return oldest;
}
