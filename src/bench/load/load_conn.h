/*
 * load_conn.h - sends one benchmark connection's requests; parses, counts and verifies replies.
 *
 * The owner chooses and schedules requests. The connection adds its own only to handle misses. All
 * calls: the load thread. Tested in t/system/bench.py.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "bench/load/incr_check.h"
#include "bench/load/load_options.h"
#include "bench/load/pipeline.h"
#include "bench/load/result.h"
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>

struct load_conn {
    struct channel link;
    bool              heard;     /* true after the first reply that is not an error */
    bool              waits_out; /* true if EPOLLOUT is armed */
    bool              queued, dirty; /* for the owner */
    struct load_conn *next;      /* for the owner */
    struct buf        out;
    size_t            sent;
    struct buf        rest;      /* an incomplete reply */
    struct pipeline line;        /* requests in flight; a trace key's ID is its hash */
    uint32_t          value_left, tail_left; /* bytes of the value being received */
    uint64_t          id;        /* verify: of the value's key */
    const char       *expected;  /* verify: the remaining bytes; NULL: not compared */
    bool              value_wrong;
    bool              in_value;
    bool              ends;      /* true if the value completes the request */
};

/* State shared by the connections of one thread. */
struct load_conn_pool {
    const struct load_options *plan;
    const struct connector    *way;
    const struct keyspace     *keys;
    struct incr_check         *counters; /* NULL: not verified */
    struct load_result        *result;
    struct err_detail         *detail;
    int                        epoll;    /* data.ptr is the connection */
    nsec_t                     now;   /* updated by the owner and on each receive */
    nsec_t                     answered; /* time of the last reply */
    uint64_t                   busy;     /* requests in flight */
    unsigned                   count;
    struct load_conn          *conns;
    /* scratch buffers */
    struct slice *names;
    char         *name_room;
    char         *rx;
};

/* Allocates count unopened connections. The objects that p points to must outlive it. */
MUST_CHECK err_t load_conn_pool_init(struct load_conn_pool *p, unsigned count);
void load_conn_pool_fini(struct load_conn_pool *p);

/* Connects; blocks for some seconds at most. */
MUST_CHECK err_t load_conn_open(struct load_conn_pool *p, struct load_conn *c);

/* True if another request may be added. */
bool load_conn_has_room(const struct load_conn_pool *p, const struct load_conn *c);
/* Serializes and pushes s, the pipeline's new request. */
MUST_CHECK err_t load_conn_push(struct load_conn_pool *p, struct load_conn *c, struct slot *s);

/* Sends without blocking. Arms EPOLLOUT if bytes remain. */
MUST_CHECK err_t load_conn_send(struct load_conn_pool *p, struct load_conn *c);
/* Reads from the socket once and handles the replies. */
MUST_CHECK err_t load_conn_receive(struct load_conn_pool *p, struct load_conn *c);
