/*
 * history.h - records client requests, their replies and their effects on the nodes.
 *
 * This is the input of history_check.h.
 */
#pragma once
#include "base/clock.h"
#include "key_log.h"
#include "partition_log.h"
#include "settings/write_level.h"
#include "value.h"

struct gone;
struct inventory;
struct sim_clock;

enum req_kind {
    REQ_GET,
    REQ_GETS,
    REQ_GAT,
    REQ_TOUCH,
    REQ_SET,
    REQ_ADD,
    REQ_REPLACE,
    REQ_APPEND,
    REQ_PREPEND,
    REQ_CAS,
    REQ_DELETE,
    REQ_INCR,
    REQ_FLUSH,
    REQ_KINDS
};

enum done {
    DONE_PENDING,
    DONE_UNKNOWN, /* an error or no reply: it may have taken effect, or may do so later */
    DONE_OK,
    DONE_MISS,       /* not found */
    DONE_NOT_STORED, /* add, replace, append, prepend */
    DONE_EXISTS,     /* cas: the value has changed */
};

#define HISTORY_NEVER INT64_MAX /* end time of an operation with an unknown outcome */
#define HISTORY_HOSTS SIDES_HOSTS /* bits in a host mask */

struct operation {
    enum req_kind kind;
    enum done done;
    unsigned key, user;
    unsigned prefix; /* flush: 0 for flush_all, else delete_prefix of the name of this key */
    unsigned host; /* the node that the client is connected to */
    usec_t began, ended;
    usec_t failed_at;        /* of an error reply; 0: none */
    usec_t host_started;     /* when the process of its node began to serve */
    usec_t executor_started; /* likewise */
    unsigned ttl;            /* set: seconds; 0: none */
    uint32_t length;         /* bytes of its value */
    uint64_t delta;          /* incr; set of a counter: the number */
    struct content expected; /* cas: the content when the token was read */
    struct content got;      /* get; incr: the number */
    uint64_t token;          /* gets, gat: cas unique; cas: the one sent */
    uint32_t newest;         /* the operation in `got` that ended last */
    unsigned executed;       /* times, by any node */
    unsigned executor;
    unsigned forwards; /* number of frames that forwarded it */
    bool is_gated;     /* its client uses the gateway beside that node */
    bool in_minority;  /* its executor reached no majority */
    bool is_plain;     /* a get that also misses if the primary is unreachable */
    bool is_numbered;  /* the nodes' probes can tell its number from any command of it */
    bool is_last;      /* a final read, after all faults and writes */
    uint64_t request;  /* request id used by the nodes */
    uint64_t version;  /* of the resulting record; 0: unknown */
    uint32_t held_by;  /* mask of the nodes that applied it */
    uint8_t held_run[HISTORY_HOSTS]; /* ... and each node's process run at that time */
    uint32_t had_by;  /* held_by at the time of the reply */
    unsigned era;     /* era at the time of the reply; see struct loss */
    uint32_t owed_to; /* nodes that must apply it before the reply, in the executor's view */
};

/* A list of time spans. */
struct times {
    struct span {
        usec_t from, until;
    } * span;
    size_t count, size;
};

/* A node lost its data: its process ended, or it was away and resyncs everything. */
struct loss {
    usec_t at;
    unsigned host;
    unsigned era; /* a new era begins when all replicas are restored */
};

struct history_key {
    uint64_t hash; /* store_hash() of its name */
    enum write_level level;
    usec_t exact_until; /* when its owners were absent, and could be given up; see exactness.h */
    struct key_log log;
};

struct history {
    struct sim_clock *world;
    struct operation *op; /* [0] is unused */
    uint32_t count, size;
    unsigned keys;
    struct history_key *key; /* [keys] */
    unsigned copies;        /* replicas per key */
    usec_t skew;            /* the greatest difference between two clocks */
    bool only_counts;       /* counters are only added, incremented and read */
    bool lacks_offers;      /* some nodes lack CAN_OFFERS, on which partition_check.h relies */
    usec_t exact_until;     /* when two unrelated clusters first served; see exactness.h */
    /* For history_check(): linked lists of each key's operations, and of the flushes. */
    uint32_t *key_first, *key_next, flush_first;
    /* When nodes disagreed on the ring, or it changed. */
    struct times moved;
    /* When a running node was declared dead by another, and could miss a flush_all. */
    struct times apart;
    /* When some nodes were unreachable or suspended. */
    struct times cut;
    struct loss *loss; /* sorted by time */
    size_t losses, losses_size;
    unsigned era;
    struct partition_log sides;
    usec_t met_at[HISTORY_HOSTS][HISTORY_HOSTS]; /* when a view of one first had the other */
    usec_t yielded_at[HISTORY_HOSTS]; /* when its records last gave way to those of a cluster */
    struct gone *gone;
    struct inventory *inventory;
    size_t gones, inventories;
    /* Counted by history_check(). */
    uint64_t checked, hits, misses, unknown;
    uint64_t exact;     /* operations that exactness.h has checked */
    uint64_t exempt;    /* hits that may be stale, because their key's nodes were apart */
    uint64_t linearized; /* operations in the searches of linearizability.h */
    uint64_t undecided; /* keys for which the linearizability search hit its limit */
};

void history_init(struct history *h, struct sim_clock *w, unsigned keys);
void history_fini(struct history *h);

/* Records an operation that begins now. Returns its number. */
uint32_t history_begin(struct history *h, const struct operation *op);
/* Records that a node applied the operation with this request id, at this version. */
void history_held(struct history *h, uint64_t request, uint64_t version, unsigned host,
                  uint8_t run);
void history_end(struct history *h, uint32_t number, enum done done);

/* True if the flush_all or delete_prefix f applies to the key. */
bool history_flush_covers(const struct operation *f, unsigned key);

/* Records that a node lost its data. */
void history_lose(struct history *h, unsigned host);
/* Records that all replicas are restored. */
void history_whole(struct history *h);

/* Adds a span, which must not end before the last one. Merges overlapping spans. */
void times_add(struct times *t, usec_t from, usec_t until);
/* True if any span overlaps this one. */
bool times_touch(const struct times *t, usec_t from, usec_t until);
