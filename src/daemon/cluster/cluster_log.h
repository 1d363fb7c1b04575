/*
 * cluster_log.h - what happens in the cluster, as lines of the log, and for watchers.
 *
 * Main thread.
 */
#pragma once
#include "membership/membership.h"
#include "node/stats/watch.h"

/* One line for a note of control, or none. */
void cluster_log_event(const struct membership *c, const struct membership_event *n);
/* The same for who watches "sysevents", if it is about a member or its place. */
void cluster_log_tell(const struct watch_from *f, const struct membership_event *n);

/* What cluster_log_dead_members() saw last.  Starts zeroed. */
struct cluster_log_dead {
    uint64_t view, ring_digest;
    unsigned count;
    usec_t   at;
};
/* Warns of dead members without a place: after each change of the ring, and once an hour. */
void cluster_log_dead_members(struct cluster_log_dead *last, const struct view *v, usec_t now);
