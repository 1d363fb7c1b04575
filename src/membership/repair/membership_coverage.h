/*
 * membership_coverage.h - tracks since when this node or another may have missed writes.
 *
 * The views tell the workers those times, and which nodes are behind (resync/repair.h).
 *
 * Invariant: the time that a node claims for its records is one at which they lacked no write. A
 * crash can leave it with the records of an earlier time than its saved ring. If it was comparing
 * them then, they count only up to the start of that lapse, although the lapse has ended since.
 */
#pragma once
#include "membership/knowledge/saved_run.h"
#include "membership/shared/membership_outbox.h"

/* A period in which nodes may miss writes. It lasts a moment longer than its cause, because a
 * report of missed updates may be in flight. */
struct membership_lapse {
    bool is_open;
    usec_t clear_at; /* the last time outside such a period */
    usec_t cause_at; /* the last time with a cause; 0: before the first step */
};

struct membership_coverage {
    bool keeps_deletions;              /* a member may come back with old records */
    struct membership_lapse degraded;  /* a member is away, or this node is not in sync */
    struct membership_lapse uncovered; /* the same, apart from replaced members */
    usec_t in_sync_at;                 /* the end of the last of those; 0: none has ended */
    bool is_stale;                     /* it had unverified records at the last step */
    usec_t stale_from;                 /* the start of the lapse in which it last had some, */
    usec_t stale_until;                /* ... and when they were gone; 0: never */
    usec_t informed_until;             /* it has got every flush_all up to this time, */
    bool informed;                     /* ... or up to now */
    usec_t grown_at;                   /* struct view */
    usec_t clustered_at; /* since when it has seeds or members; INT64_MAX: it has neither */
};

/* It has loaded or discarded the records of its last run. They have all writes up to sure_until.
 * All members were last present at whole_at, and all but replaced ones at covered_at. */
void membership_coverage_on_records(struct membership *c, usec_t sure_until, usec_t whole_at,
                                    usec_t covered_at);
/* Its records have had no write of this cluster. */
void membership_coverage_on_foreign_records(struct membership *c);
void membership_coverage_on_entry(struct membership *c, const struct ring_entry *was,
                                  const struct ring_entry *is, usec_t now);
/* Sets since when the cluster is degraded, if it is. */
void membership_coverage_save(const struct membership *c, struct saved_run *next);
/* Tracks whether the cluster is degraded. */
void membership_coverage_step(struct membership *c, usec_t now);
/* Marks the nodes that were out while this one served, or have changed since it was last in sync
 * with them, and sums up what they may lack. */
void membership_coverage_on_view(const struct membership *c, struct view *v);
/* Tells the workers of a view, about to replace c->view, since when writes may be missing. */
void membership_coverage_instruct(const struct membership *c, struct view *v);
