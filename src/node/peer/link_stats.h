/*
 * link_stats.h - tracks the state and counters of each link for "stats peers" and sync_verdict.h.
 *
 * A link opens and closes its row. Its worker updates the row with relaxed stores, without the
 * lock. Any thread may read. Rows are reused, and freed only with the table.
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
    PEER_ROW_OPEN,    /* circuit breaker open: only probes are sent */
    PEER_ROW_HALF,    /* circuit breaker half-open */
};

/* Why there is no connection, or why the last one ended. */
enum link_error {
    PEER_FAULT_NONE,
    PEER_FAULT_REFUSED,
    PEER_FAULT_UNREACHABLE,
    PEER_FAULT_TIMEOUT,     /* during connect or handshake */
    PEER_FAULT_RESET,
    PEER_FAULT_ENDED,       /* closed by the peer */
    PEER_FAULT_LABEL,       /* node of another cluster */
    PEER_FAULT_VERSION,     /* no version in common */
    PEER_FAULT_BUSY,        /* the peer has too many handshakes in progress */
    PEER_FAULT_SELF,        /* connected to this node itself */
    PEER_FAULT_WRONG_NODE,  /* an unexpected node answered */
    PEER_FAULT_MALFORMED,   /* invalid handshake or reply */
    PEER_FAULT_RESOURCES,   /* out of local descriptors, memory or ports */
    PEER_FAULT_UNTRUSTED,   /* one side rejects the other's key or certificate */
    PEER_FAULT_PLAIN,       /* the peer requires encryption, which is off here */
    PEER_FAULTS
};

/* All fields start at 0. */
enum peer_row_field {
    PEER_ROW_STATE,        /* enum peer_row_state */
    PEER_ROW_SINCE,        /* usec_t: when the state began */
    PEER_ROW_QUEUED_BYTES, /* not given to the kernel yet */
    PEER_ROW_IN_FLIGHT,    /* commands that await a reply */
    PEER_ROW_SENT,         /* total commands */
    PEER_ROW_ANSWERED,
    PEER_ROW_TIMEOUTS,
    PEER_ROW_RETRIES,
    PEER_ROW_RECONNECTS,   /* connections made after the first */
    PEER_ROW_FAULT,        /* enum link_error: the last one */
    PEER_ROW_UNACKED_AT,   /* usec_t: when the oldest unacknowledged records were queued; 0: none */
    PEER_ROW_GAP,          /* enum cluster_gap that the peer has not been told */
    PEER_ROW_GAP_UNTIL,    /* usec_t: until then, reports may predate the last gap that was told */
    PEER_ROW_WORKS_UNTIL,  /* usec_t: the link is silent afterwards; 0: it has no connection */
    PEER_ROW_REPORT,       /* the peer's last report (proto/peer.h): enum sync_fault, unchecked */
    PEER_ROW_REPORT_PEER,
    PEER_ROW_REPORT_RING,
    PEER_ROW_REPORT_SKEW,
    PEER_ROW_REPORT_UNTIL, /* usec_t: the report is too old afterwards */
    PEER_ROW_REPORT_ACKED, /* usec_t: the peer's replicas have acknowledged its earlier writes */
    PEER_ROW_ROUND_TRIP,   /* usec_t: as in cluster/slow_judge.h; 0: not measured */
    PEER_ROW_HITS,         /* the peer's last hit report: see link_ping_hits(); 0: none */
    PEER_ROW_OWN_RATE,     /* this node's hit_report.rate when that report arrived */
    PEER_ROW_SIZES,        /* two words of its size report: see link_ping_sizes(); 0: none */
    PEER_ROW_SIZES_MORE,
    PEER_ROW_RELAY,        /* node_id that relays the connection; 0: none */
    PEER_ROW_FIELDS
};

struct link_stats_row {
    void            *link; /* reserved for base/row_table.h */
    node_id          node;
    unsigned         worker;
    bool             open;
    _Atomic int64_t  value[PEER_ROW_FIELDS]; /* written by the owning worker only */
};

struct link_stats;
struct link_stats *link_stats_new(void);
/* NULL is allowed. */
void link_stats_free(struct link_stats *r);
/* Returns NULL if out of memory; the functions that update a row accept NULL. Any thread. */
struct link_stats_row *link_stats_open(struct link_stats *r, node_id node, unsigned worker,
                                       usec_t now);
/* row may be NULL.  Any thread. */
void link_stats_close(struct link_stats *r, struct link_stats_row *row);
/* Records a connection error in the row of that node and worker. Returns true if the row exists
 * and the error has changed. Any thread. */
bool link_stats_fault(struct link_stats *r, node_id node, unsigned worker, enum link_error fault);
/* Calls each() with a copy of every open row, outside the lock. May miss rows that open or close
 * meanwhile. Any thread. */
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

/* Sets the state, and PEER_ROW_SINCE if it has changed. */
void link_stats_set_state(struct link_stats_row *row, enum peer_row_state state, usec_t now);

/* "closed", "dialing", "up", "open", "half"; static. */
const char *link_stats_state_text(int64_t state);
/* "none", "refused", ...: one word; static. */
const char *link_stats_error_text(int64_t fault);
