/*
 * swim_trial.h - runs one fault plan, checks invariants and convergence, and shrinks failing plans.
 */
#pragma once
#include "swim_cluster.h"
#include "swim_faults.h"

struct swim_trial {
    bool     failed, crashed; /* crashed: the process of the run ended */
    uint64_t hash;
    double   agreed; /* s after the last fault */
    double   packets; /* for each probe interval and node, when all had agreed for a while */
    struct swim_cluster_figures figures;
    char     why[512];
};

/* In this process; an assertion ends it.  trace may be NULL. */
void swim_trial_run(struct swim_trial *t, const struct plan *plan, FILE *trace);
/* In a process of its own. */
void swim_trial_run_apart(struct swim_trial *t, const struct plan *plan);
/*
 * Drops faults and nodes as long as it still fails.  *keep: bits of those faults of the plan as it
 * was drawn that are left.
 */
void swim_trial_shrink(struct plan *plan, uint64_t *keep);
/* What fails, and how to see it again. */
void swim_trial_report(const struct plan *plan, uint64_t keep, const struct swim_trial *t,
                       FILE *out);
