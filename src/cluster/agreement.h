/*
 * agreement.h - finds the values that a cluster is to adopt for its settings.
 *
 * A setting gets another value once all members with keys ask for that one. A dead member counts
 * with its last announcement until it is superseded or forgotten: it may run behind a partition.
 * Rules come into force when they are adopted. Placement and replicas follow when the keys have
 * moved: membership/decisions/membership_config.h.
 *
 * Pure functions. Any thread.
 */
#pragma once
#include "cluster/view.h"

enum agreement_state {
    AGREEMENT_STABLE,    /* nothing is to change; single members may ask for other values */
    AGREEMENT_OLDER,     /* nothing can change beside a member of an older release */
    AGREEMENT_FEW_NODES, /* all ask for so many replicas that quorum keys would have no majority */
    AGREEMENT_WAITING,   /* a change waits until all members serve */
    AGREEMENT_ADOPTING,  /* the members prepare for it */
    AGREEMENT_MOVING,    /* they copy the keys of the new placement or replicas */
};

struct agreement {
    enum agreement_state state;
    uint16_t cause;               /* the member that holds a change up, or VIEW_NO_NODE */
    unsigned unanimous;           /* the set of settings for which all ask the same */
    struct cluster_values target; /* what is in force once the change is complete */
    unsigned members, ready;      /* that count; of those, that have copied their new keys */
    bool uses_quorum;             /* one of them has such keys, or is about to */
    bool has_witness;
    uint64_t digest; /* of what they announce; 0 with AGREEMENT_OLDER */
};

struct agreement agreement_of(const struct view *v);
/* Returns the operators of live members, and the pools that members ask for instead of v->config,
 * as far as the texts are among the known ones. That array ends with NULL. The result has no names.
 * The operators of a dead member do not count, because only an operator can forget it. */
struct rights_news agreement_find_asked(const struct view *v,
                                        const struct rights_news *const known[]);

/* True if the members are a majority of so many replicas, as quorum keys require. */
static inline bool
agreement_can_hold(const struct agreement *a, unsigned replicas)
{
    return 2 * a->members > replicas || a->has_witness; /* view_quorum_replicas() */
}

/* True if the values that the member asks for count. */
static inline bool
agreement_counts(const struct view_node *n)
{
    return n->info.weight > 0 && (n->in_ring || n->in_next);
}

/* Also true for a dead member that has lost its place: its last request still counts. */
bool agreement_heeds(const struct view_node *n);
