/*
 * membership_anti_entropy_impl.h - defines the state that says what this node may have missed.
 *
 * Private to membership_anti_entropy.c and membership_coverage.c. t/model copies and hashes it.
 */
#pragma once
#include "cluster/view.h"

/* A period in which nodes may miss writes. It lasts a moment longer than its cause, because a
 * report of missed updates may be in flight. */
struct membership_lapse {
    bool is_open;
    usec_t clear_at; /* the last time outside such a period */
    usec_t cause_at; /* the last time with a cause; 0: before the first step */
};

struct membership_anti_entropy {
    /* The resync or comparison. */
    uint64_t copy_round;    /* incremented to restart it */
    enum view_part part;    /* of that round */
    uint64_t compare_round; /* incremented to make the other nodes compare */
    usec_t sure_until;      /* this node has received all writes up to this time */
    bool ring_missed;       /* the next view marks all replicas as unverified */
    bool misses_some;       /* it serves, but its replicas have missed updates */
    bool fills;             /* struct view */
    bool copied;            /* the resync for the current view is complete */
    bool caught_up;         /* the barrier after the resync has begun; it drains writes in flight */
    bool owns_orphans;      /* only a resyncing node may have some of its keys */
    /* The records. */
    bool unverified;      /* the store has such records */
    bool has_skipped;     /* in this round, some had no serving owner to be offered to */
    bool has_judged;      /* all those of its last run above level one have had a verdict */
    bool was_away;        /* they may predate the time when this node began to serve */
    bool had_gap;         /* they may predate missed updates */
    bool keeps_deletions; /* a member may come back with old records */
    /* The cluster. */
    struct membership_lapse degraded;  /* a member is away, or this node is not in sync */
    struct membership_lapse uncovered; /* the same, apart from replaced members */
    usec_t in_sync_at;                 /* the end of the last of those; 0: none has ended */
    usec_t informed_until;             /* it has got every flush_all up to this time, */
    bool informed;                     /* ... or up to now */
    usec_t grown_at;                   /* struct view */
    usec_t clustered_at; /* since when it has seeds or members; INT64_MAX: it has neither */
    bool merges;         /* it has met another cluster, and is not in sync with it yet */
    /* Packets from other nodes. */
    usec_t heard;                /* time of the last one */
    usec_t silence, silence_end; /* the last long period without any */
};
