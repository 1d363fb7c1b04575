/*
 * region_backlog.h - tells which regions have missed deletes, in the pools with regions=deletes.
 *
 * Comparing such a pool costs the keys that any region has filled meanwhile. So only a region that
 * has missed deletes does it. The invariant: if a region may never get a delete that a node here
 * knows of, that link's `dropped` is not below the delete's version, and a gap follows. For the own
 * region, the delete is one that it was to repeat. Members pass on the highest value. It rises if:
 *
 * - a queue overflows, or a deletion cannot be queued;
 * - a member ends with a delete that no other node has. Each replica queues a delete, so that takes
 *   a second end, or a replica that was away. A member that stops hands its deletes over;
 * - a member returns from files that say so, or that say that deletes waited when all replicas of
 *   some keys ended (node/core/region_facts.h). After a crash of those, the files may also lack
 *   the last deletes that this region has acknowledged;
 * - the region has known an earlier cluster of this name, and was out of reach when this one began
 *   without files. The cut may be older than the end of that cluster, and of its queues;
 * - a member does not list the region, or has release 0.5.0;
 * - this region ignores a delete, because its pools differ, or lists no region before its repeat;
 * - the region's address leads to another cluster than before.
 *
 * The other region compares if `dropped` is above that link's `reached`, up to which it has ever
 * been in sync.
 *
 * Private to node/region/. Tested in t/sim/regions.c and t/scenarios/regions_restarts.py.
 */
#pragma once
#include "node/region/region_input.h"

/* It outlasts changes of the regions. */
struct region_backlog {
    struct region_waiting restored; /* by the files, until the node has judged that */
    uint64_t restored_at;           /* they have known the regions then; 0: there are none */
    uint64_t restored_deleted;      /* their deleted_until */
    uint64_t quiet_at;              /* when all members were last quiet */
    uint8_t ended;                  /* the links that waited for a member that has ended since */
    bool is_judged;
    bool has_old_member;
    uint8_t is_torn;  /* a bit for each link that reaches another cluster than a member's link */
    uint64_t born;    /* as in a report */
    uint64_t reached; /* by all links, also those that it has no longer */
    usec_t save_at;
};

/* What the marks know in a step. */
struct region_backlog_marks {
    uint64_t as_of;
    const uint64_t *synced_until; /* for each link */
    bool has_begun;
    bool is_quiet; /* all members are, and this one has begun */
};

/* Reads what the node's files have said. */
void region_backlog_init(struct region_backlog *b, const struct node *n);
/* Notes that the deletes so far may be lost for the links with these bits, and asks for a gap. */
void region_backlog_drop(const struct region_input *in, unsigned links);

/* A step of the marks calls these in this order: first for the view, ... */
void region_backlog_begin(const struct region_input *in, bool has_old_member);
/* ... then for each other member, with its last report, ... */
void region_backlog_member_ended(const struct region_input *in, const struct region_report *r);
void region_backlog_member_runs(const struct region_input *in, const struct region_report *r);
/* ... and last for the own report, which it returns. */
struct region_report_tail region_backlog_end(const struct region_input *in,
                                             struct region_backlog_marks m);

/* True if this node has to list its pools with regions=deletes to that link's region. */
bool region_backlog_has_missed(const struct region_input *in, unsigned link);
