/*
 * clock_skew.h - accepts or refuses records with versions far ahead of this node's clock.
 *
 * Versions never go back, so they stay ahead for a while after a fast clock was corrected. The
 * sender's clock therefore decides. If it is at most max_clock_ahead ahead, this node's versions
 * follow and the record is accepted. Otherwise the record counts as a missing replica until
 * membership_clock.h has it read again. Tested in t/scenarios/clocks.py.
 */
#pragma once
#include "types/cluster.h"
#include <stdatomic.h>

struct record;
struct worker;

/* Shared by the workers and membership. Starts zeroed. Any thread. */
struct clock_skew {
    _Atomic usec_t  refused_at;    /* when a worker last refused a record; 0: none is missing */
    _Atomic usec_t  refused_ahead; /* by how much its sender's clock was ahead */
    _Atomic node_id peer;          /* the member with the largest skew; 0: all agree */
    _Atomic usec_t  lag;           /* of the slowest member's clock behind this node's versions */
    _Atomic bool    is_refused;    /* another node refuses this node's records */
};

/*
 * Judges a record above store_version_limit().  sender_ms is the sender's time of day.  A record
 * that this node asked for is always admitted: the node may be about to become its primary.
 * Returns false if it is refused; the value that it replaces is then removed.  The worker's thread.
 */
bool clock_skew_admits(struct worker *w, const struct record *r, int64_t sender_ms, bool asked);

/* True if replicas from or to this node are missing because of clock skew. */
bool clock_skew_lacks_replicas(const struct clock_skew *k);
