/*
 * run_options.h - describes a run: a seed and overrides for its fault plan.
 */
#pragma once
#include "run.h"

struct run_options {
    int watch; /* struct plan */
    uint64_t seed, seeds;
    unsigned nodes, users, keys;
    double until, cut;
    uint32_t skip;         /* bits of troubles */
    unsigned depth, large; /* the shrinker's; 0 and UINT32_MAX: as drawn */
    enum mutant planted;
    bool plan, trace, fixed, quiet;
    bool cuts; /* plan_draw_cuts() */
};

void run_options_plan(const struct run_options *w, uint64_t seed, struct plan *p);
/* The command line that repeats it.  Lent until the next call. */
const char *run_options_text(const struct run_options *w, uint64_t seed);
/* Runs it; returns the hash of the trace. */
uint64_t run_options_run(const struct run_options *w, uint64_t seed, struct run_figures *figures);

#define WISH_WHY_MAX 300
/*
 * Runs it in a process of its own.  True if it ends badly: a property that does not hold, an
 * assertion, a crash, no end; why (may be NULL) has the last line that it said then.
 */
bool run_options_fails(const struct run_options *w, uint64_t seed, char why[WISH_WHY_MAX]);
