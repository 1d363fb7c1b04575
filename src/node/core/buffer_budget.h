/*
 * buffer_budget.h - keeps the buffers of all connections of a node within one total.
 *
 * The total (settings_buffer_total()) covers incomplete requests, unsent replies, replies of other
 * nodes, and the queues of links. The measures get stricter as it fills:
 *
 *   up to 1/2        the limit of each client's unsent replies (worker.owes_max) shrinks
 *   3/8 for links    the windows of a busy node shrink (forward/overload.h)
 *   1/2 for links    that node misses writes, and commands for it fail
 *   5/8              only one client at a time may continue a long request
 *   7/8              the driver closes clients that hold buffers and make no progress; while
 *                    commands wait for their turn, only short requests are read
 *   all              a client that needs more is closed
 *
 * A client that reads its replies always has a small allowance, so it never waits for another
 * client. Connections from other nodes are counted, but never wait for the budget; otherwise two
 * nodes could deadlock.
 *
 * A worker counts in its struct buffer_use, and publishes only large changes. All calls: the
 * worker's thread, unless stated. Tested in t/unit/node/session/buffers.c and
 * t/scenarios/memory.py.
 */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct worker;

enum buffer_kind {
    BUFFER_CLIENTS,  /* requests and replies */
    BUFFER_LINKS,    /* frames that are unsent or unanswered */
    BUFFER_PROMISED, /* not allocated yet: replies that other nodes are expected to send */
    BUFFER_KINDS,
};

/* How much of the total is used. */
enum buffer_level { BUFFER_AMPLE, BUFFER_SCARCE, BUFFER_CRITICAL, BUFFER_EXHAUSTED };

/* One per node. Zeroed: nothing is used. */
struct buffer_budget {
    _Atomic int64_t bytes[BUFFER_KINDS];
    _Atomic uint64_t changes;     /* of bytes */
    _Atomic int64_t peak;         /* see buffer_budget_has_shrunk() */
    _Atomic(const void *) reader; /* the client that may continue a long request, or NULL */
};

/* One per worker. */
struct buffer_use {
    int64_t unpublished[BUFFER_KINDS]; /* bytes */
    int64_t step;                      /* bytes; a change of this size is published */
    uint64_t seen;                     /* buffer_budget.changes, when the fields below were set */
    enum buffer_level level;
    enum buffer_level links; /* SCARCE: writes wait; EXHAUSTED: slow links refuse frames */
    bool is_large;           /* a quarter of the total is used */
    bool needs_driver;       /* that is set, or a client has blocked; the driver resets it */
    size_t link_floor;       /* bytes; a link with a smaller backlog is not slow */
};

/* Publishes the worker's changes, and derives its limits from the use of all workers. */
void buffer_budget_update(struct worker *w);

/* Counts a change by so many bytes. Returns true if buffer_budget_update() is due. */
static inline bool
buffer_budget_count(struct buffer_use *u, enum buffer_kind kind, int64_t bytes)
{
    u->unpublished[kind] += bytes;
    return u->unpublished[kind] >= u->step || u->unpublished[kind] <= -u->step;
}

/* Publishes a change at once. Any thread. */
void buffer_budget_add(struct buffer_budget *b, enum buffer_kind kind, int64_t bytes);

/* Makes client the one that may continue a long request. Returns false if another one is. */
bool buffer_budget_claim(struct buffer_budget *b, const void *client);
static inline bool
buffer_budget_is_claimed(const struct buffer_budget *b)
{
    return atomic_load_explicit(&b->reader, memory_order_relaxed) != NULL;
}
/* Ends that, if client is the one. */
void buffer_budget_yield(struct buffer_budget *b, const void *client);

/* True once after the use has dropped far below its peak, so that the heap is worth trimming.
 * Any one thread. */
bool buffer_budget_has_shrunk(struct buffer_budget *b);
