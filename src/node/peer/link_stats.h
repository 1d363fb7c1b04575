/*
 * link_stats.h - what each worker's links to the other nodes are doing: the rows of "stats peers".
 *
 * A link opens a row and closes it; the worker that owns the link keeps the row up to date by
 * relaxed stores; any thread may print.  Rows are never freed before the registry is, only reused.
 * Opening, closing and printing take the registry's lock (printing for a few rows at a time),
 * updating does not.
 */
#pragma once
#include "base/clock.h"
#include "types/cluster.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum peer_row_state {
    PEER_ROW_CLOSED,  /* no connection, and none under way */
    PEER_ROW_DIALING,
    PEER_ROW_UP,
    PEER_ROW_OPEN,    /* its breaker is open: nothing is sent but probes */
    PEER_ROW_HALF,    /* its breaker lets in a few */
};

/* Why there is no connection, or why the last one ended. */
enum link_error {
    PEER_FAULT_NONE,
    PEER_FAULT_REFUSED,     /* nobody listens there */
    PEER_FAULT_UNREACHABLE, /* no way there */
    PEER_FAULT_TIMEOUT,     /* neither connected nor greeted in time */
    PEER_FAULT_RESET,       /* the connection broke */
    PEER_FAULT_ENDED,       /* the other closed it */
    PEER_FAULT_LABEL,       /* of another cluster */
    PEER_FAULT_VERSION,     /* no version in common */
    PEER_FAULT_BUSY,        /* it greets too many already */
    PEER_FAULT_SELF,        /* it is ourselves who answered */
    PEER_FAULT_STRANGER,    /* another node answered */
    PEER_FAULT_MALFORMED,   /* what came was no greeting, or no answer */
    PEER_FAULT_RESOURCES,   /* of ours: descriptors, memory, ports */
    PEER_FAULT_UNTRUSTED,   /* keys or certificates: one of us does not believe the other */
    PEER_FAULT_PLAIN,       /* it wants encryption, and we do not encrypt */
    PEER_FAULTS
};

/* What is counted and told of a link; all are 0 at first. */
enum peer_row_field {
    PEER_ROW_STATE,        /* enum peer_row_state */
    PEER_ROW_SINCE,        /* usec_t: when it began */
    PEER_ROW_QUEUED_BYTES, /* not given to the kernel yet */
    PEER_ROW_IN_FLIGHT,    /* commands that wait for an answer */
    PEER_ROW_SENT,         /* commands, ever */
    PEER_ROW_ANSWERED,
    PEER_ROW_TIMEOUTS,
    PEER_ROW_RETRIES,
    PEER_ROW_RECONNECTS,   /* connections made after the first */
    PEER_ROW_FAULT,        /* enum link_error: the last one */
    PEER_ROW_FIELDS
};

struct link_stats_row {
    void            *link; /* reserved for base/row_table.h */
    node_id          node;
    unsigned         worker;    /* whose link it is */
    bool             open;
    _Atomic int64_t  value[PEER_ROW_FIELDS]; /* written by the owning worker only */
};

struct link_stats;
struct link_stats *link_stats_new(void);
/* NULL is fine. */
void link_stats_free(struct link_stats *r);
/* NULL without memory; the functions on a row take that.  Any thread. */
struct link_stats_row *link_stats_open(struct link_stats *r, node_id node, unsigned worker,
                                       usec_t now);
/* row may be NULL.  Any thread. */
void link_stats_close(struct link_stats *r, struct link_stats_row *row);
/*
 * Notes why a worker has no connection to a node, in its row; for who has not got that at hand.
 * True if it is not what was noted before.  Unknown ones are fine, and false.  Any thread.
 */
bool link_stats_fault(struct link_stats *r, node_id node, unsigned worker, enum link_error fault);
/*
 * Calls each() with a copy of every open row, without the registry's lock, which is taken for a few
 * rows at a time: what opens or closes meanwhile may be seen or not.  Any thread.
 */
void link_stats_each(struct link_stats *r,
                     void (*each)(void *arg, const struct link_stats_row *row), void *arg);

static inline int64_t
link_stats_get(const struct link_stats_row *row, enum peer_row_field field)
{
    return atomic_load_explicit(&row->value[field], memory_order_relaxed);
}

static inline void
link_stats_set(struct link_stats_row *row, enum peer_row_field field, int64_t value)
{
    if (row) {
        atomic_store_explicit(&row->value[field], value, memory_order_relaxed);
    }
}

static inline void
link_stats_add(struct link_stats_row *row, enum peer_row_field field, int64_t n)
{
    if (row) {
        link_stats_set(row, field, link_stats_get(row, field) + n);
    }
}

/* Notes the state, and since when if it is another. */
void link_stats_set_state(struct link_stats_row *row, enum peer_row_state state, usec_t now);

/* "closed", "dialing", "up", "open", "half"; static. */
const char *link_stats_state_text(int64_t state);
/* "none", "refused", ...: one word; static. */
const char *link_stats_error_text(int64_t fault);
