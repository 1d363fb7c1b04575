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
    uint32_t skip;         /* mask of the faults to omit */
    unsigned depth, large; /* set by the shrinker; 0 and UINT32_MAX: as generated */
    enum mutant mutant;
    bool plan, trace, fixed, quiet;
    bool cuts; /* plan_draw_cuts() */
    bool quorum; /* plan_make_exact() */
    uint8_t protocol; /* plan.protocol */
    bool upgrade; /* plan.upgrades */
    bool returns; /* plan_add_returns() */
    bool links; /* plan_add_link_fault() */
    bool slow; /* plan_add_slow() */
    bool gateways; /* plan.gateways */
    bool flash; /* plan_add_flash() */
    bool prefixes; /* plan.prefixes */
    bool mixed; /* each seed of a hunt gets run_options_mix() */
    bool basic; /* without plan_add_load() */
};

void run_options_plan(const struct run_options *w, uint64_t seed, struct plan *p);
/* Returns the options with the modes that --mixed and the checks give this seed. */
struct run_options run_options_mix(const struct run_options *w, uint64_t seed);
/* Returns the command line that repeats the run. Valid until the next call. */
const char *run_options_text(const struct run_options *w, uint64_t seed);
/* Executes the run. Returns the trace hash. */
uint64_t run_options_run(const struct run_options *w, uint64_t seed, struct run_figures *figures);

#define RUN_WHY_MAX 300
/*
 * Executes the run in a child process. True if it fails by a violated invariant, an assertion, a
 * crash or a timeout. why (NULL is allowed) receives the failure message.
 */
bool run_options_fails(const struct run_options *w, uint64_t seed, char why[RUN_WHY_MAX]);
