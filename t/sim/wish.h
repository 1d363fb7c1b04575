/*
 * wish.h - which run is wanted: a seed, and what is to differ from the plan that it draws.
 */
#pragma once
#include "nodes.h"

struct wish {
    int watch; /* struct plan */
    uint64_t seed, seeds;
    unsigned nodes, users, keys;
    double until, cut;
    uint32_t skip;         /* bits of troubles */
    unsigned depth, large; /* the shrinker's; 0 and UINT32_MAX: as drawn */
    enum planted planted;
    bool plan, trace, fixed, quiet;
    bool cuts; /* plan_draw_cuts() */
};

void wish_plan(const struct wish *w, uint64_t seed, struct plan *p);
/* The command line that repeats it.  Lent until the next call. */
const char *wish_text(const struct wish *w, uint64_t seed);
/* Runs it; returns the hash of the trace. */
uint64_t wish_run(const struct wish *w, uint64_t seed, struct run_figures *figures);

#define WISH_WHY_MAX 300
/*
 * Runs it in a process of its own.  True if it ends badly: a property that does not hold, an
 * assertion, a crash, no end; why (may be NULL) has the last line that it said then.
 */
bool wish_fails(const struct wish *w, uint64_t seed, char why[WISH_WHY_MAX]);
