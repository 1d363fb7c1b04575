/*
 * region_marks.h - decides when regions are in sync, and when they have to compare.
 *
 * Members exchange reports in their pongs, and regions ask each other for a status
 * (types/region.h). Five invariants hold:
 *
 * 1. `sent` never passes a change that a region lacks, unless a gap covers it. So a node that owes
 *    a gap holds `sent` until it has declared it. It owes one for a full queue, for other regions,
 *    clusters or pools, and for a member that ends or returns without having closed. It waits until
 *    the cluster is quiet, because only then the primaries know all that is left of lost changes.
 * 2. After a gap in any region, each node compares its records with every region
 *    (region_compare.h): a third one may be the only one that has seen a lost change. A record that
 *    arrives from before a gap is checked likewise, because its sender may not have compared yet.
 *    After a change of the members, a node trusts only what all members had finished. The pools
 *    with regions=deletes are left out unless the node's region has missed some (region_backlog.h).
 * 3. A node's mark advances only while it is in sync with all regions. Until then it falls to the
 *    lowest mark anywhere, but never below it. All regions remember their removals since then, and
 *    only those cast doubt on a record.
 * 4. Clocks differ, so a new gap may be lower than one that a region has finished. The node that
 *    has declared it therefore raises it above each region's next status, and holds `sent` until
 *    then. `checked` is never above the gap, so each higher gap causes a comparison.
 * 5. A region without a mark takes that of the others, so its past costs them no key. It may have
 *    been removed, and have values that they have deleted. So until that mark has advanced, its own
 *    records count as of `since`. Members pass `since` on even while they have no other regions.
 *
 * Private to node/region/. Tested in t/sim/regions.c.
 */
#pragma once
#include "base/num.h"
#include "node/region/region_backlog.h"

enum region_debt {
    REGION_OWES_NOTHING,
    REGION_OWES_RETURN, /* a member may have brought changes back that were lost earlier */
    REGION_OWES_LOSS,
};

/* Zeroed, with the saved mark: the node has just started. */
struct region_marks {
    struct region_report own;
    struct region_report all; /* the lowest of the members; sent and checked only if is_complete */
    uint64_t checked[REGIONS_MAX];      /* as in a report */
    uint64_t synced_until[REGIONS_MAX]; /* as in a row */
    enum region_debt debt;
    uint64_t declared; /* this node's last gap, */
    usec_t declared_at;
    unsigned unheard; /* ... and a bit for each link without a status since then */
    unsigned live;    /* other members */
    node_id lacking;  /* one that reports other regions or pools, or none; 0: is_complete */
    bool has_begun;   /* it has taken over the state of the running members, or knows of none */
    bool is_moved;    /* the members have changed, and have not been quiet since */
};

void region_marks_owe(struct region_marks *m, enum region_debt debt);
/* Takes the news of members and regions. Returns true if the members have changed. */
bool region_marks_step(struct region_marks *m, const struct region_input *in);
/* Returns the longest lag of the pools that travel in that way; -1 if there is none. */
usec_t region_marks_lag(const struct pools *p, enum pool_regions way);
/* True if the link's region has the same regions and pools as this node. */
bool region_marks_agree(const struct region_input *in, unsigned link);
/* True if neither side of the link has to compare. */
bool region_marks_are_level(const struct region_marks *m, const struct region_input *in,
                            unsigned link);
/* Returns what this region tells the others. */
struct region_status region_marks_status(const struct region_marks *m,
                                         const struct region_input *in);

/* Returns the bytes that each queue of a link may take. */
size_t region_marks_queue_limit(const struct region_input *in, unsigned link);

/* Returns the version up to which this node's records reflect the changes of all regions. */
static inline uint64_t
region_marks_as_of(const struct region_marks *m)
{
    return m->own.mark > m->own.met ? m->own.mark : num_min_u64(m->own.mark, m->own.since);
}

/* True if a comparison that begins now will count. */
static inline bool
region_marks_may_compare(const struct region_marks *m)
{
    return m->own.mark != 0 && m->lacking == 0 && m->all.is_quiet && !m->is_moved &&
           m->debt == REGION_OWES_NOTHING;
}
