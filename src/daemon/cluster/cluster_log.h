/*
 * cluster_log.h - reports membership and ring events to the log and to watchers.
 *
 * Main thread.  Tested in t/scenarios/deaths.py.
 */
#pragma once
#include "membership/membership.h"
#include "node/stats/watch.h"

/* Logs at most one line for the event.  is_empty: the node has no items to lose. */
void cluster_log_event(const struct membership *c, const struct membership_event *n, bool is_empty);
/* Sends member and ring events to watchers of "sysevents". */
void cluster_log_tell(const struct membership *c, const struct watch_from *f,
                      const struct membership_event *n);

/* What cluster_log_dead_members() saw last.  Starts zeroed. */
struct cluster_log_dead {
    uint64_t view, ring_digest;
    unsigned count;
    usec_t   at;
};
/* Warns of dead members without a ring entry: after each ring change, and once an hour. */
void cluster_log_dead_members(struct cluster_log_dead *last, const struct view *v, usec_t now);

/* When each reason may be logged again.  Starts zeroed. */
struct cluster_log_reasons {
    usec_t next[2][MEMBERSHIP_REASONS]; /* [1]: while the node is empty */
};
/* Logs the reason of a MEMBERSHIP_COMPARES, at most once a minute. Ignores other events.
 * The line of an empty node needs -v, because each first start has several. */
void cluster_log_comparison(struct cluster_log_reasons *last, const struct membership_event *n,
                            bool is_empty, usec_t now);

struct history;
/* Records a change of a member or of its ring entry for "stats history". */
void cluster_log_keep(const struct membership *c, struct history *h,
                      const struct membership_event *n);
