/*
 * swim_trial.h - runs one fault plan, checks invariants and convergence, and shrinks failing plans.
 */
#pragma once
#include "swim_cluster.h"
#include "swim_faults.h"

struct swim_trial {
    bool     failed, crashed; /* crashed: the process of the run ended */
    uint64_t hash;
    double   agreed; /* seconds from the last fault to convergence */
    double   packets; /* per probe interval and node, once idle */
    struct swim_cluster_figures figures;
    char     why[512];
};

/* Runs in this process; an assertion ends it. trace may be NULL. */
void swim_trial_run(struct swim_trial *t, const struct plan *plan, FILE *trace);
/* Runs in a child process. */
void swim_trial_run_apart(struct swim_trial *t, const struct plan *plan);
/*
 * Removes faults and nodes while the run still fails. *keep is the mask of the original plan's
 * faults that remain.
 */
void swim_trial_shrink(struct plan *plan, uint64_t *keep);
/* Prints the failure and how to repeat it. */
void swim_trial_report(const struct plan *plan, uint64_t keep, const struct swim_trial *t,
                       FILE *out);
