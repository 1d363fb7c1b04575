/*
 * membership_search.h - looks for the cluster, and calls the nodes that SWIM would not call.
 *
 * Every node starts isolated, and cluster/isolation.h decides when that ends. SWIM calls only a few
 * seeds at a time, and hardly any once it has a peer. So this part calls the other seeds, and the
 * members of the last run.
 *
 * Those members follow the saved ring as GOSSIP_ALIVE, which older releases skip. Only the same
 * node with the same seeds calls them: a moved or copied directory must not merge two clusters.
 * A stranger at such an address stays apart; a node without a data directory accepts one that has
 * the same seeds. A ring of 0.4.0 or earlier has no such list, so its own nodes count.
 *
 * Tested in t/unit/membership/membership_search.c, t/sim/promises and t/scenarios/isolation.py.
 */
#pragma once
#include "cluster/isolation.h"
#include "membership/shared/membership_outbox.h"

struct membership_search {
    struct isolation isolation;
    uint64_t first_join;   /* hash of the setting join at the start */
    uint64_t judged_view;  /* number of the view that was judged last; 0: judge again */
    usec_t round_at;       /* the next round of calls; 0: no node is missing */
    usec_t sweep_at;       /* all seeds are called then, unless one has answered; 0: not planned */
    usec_t founds_at;      /* if GROUND_MET lasts until then; 0: it does not hold */
    unsigned rounds;       /* so far */
    bool is_skipped;       /* membership_config.skips_search */
    bool had_peers;        /* membership_config.had_peers */
    bool has_met;          /* another member has been alive in this run */
    bool is_first;         /* it may start a cluster without any other node */
    bool depends_on_calls; /* see membership_depends_on_calls() */
};

/* Call before this node first announces itself. */
void membership_search_init(struct membership *c, const struct membership_config *config);
/* Reads the members of the last run from a saved ring, unless another file has had some. */
void membership_search_restore(struct membership *c, struct slice saved_ring);
/* Appends the members for the next run. Returns false if out of memory. */
MUST_CHECK bool membership_search_save(const struct membership *c, struct buf *out);
/* The setting join has these addresses now. */
void membership_search_on_seeds(struct membership *c, const struct addr *addr, size_t count,
                                usec_t now);
/* Call once the view is current. Returns true if this node has announced something new. */
bool membership_search_step(struct membership *c, usec_t now);
