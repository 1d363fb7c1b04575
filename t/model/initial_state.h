/*
 * initial_state.h - defines the state in which a search starts and the faults it may use.
 */
#pragma once
#include "world.h"

struct initial_state {
    const char   *name;
    unsigned      nodes, first, second, third, workers;
    bool          all; /* write_level */
    struct budget left;
};

/* Its first world; nothing is wrong yet. */
struct world *initial_state_build(const struct initial_state *c);
void initial_state_print(const struct initial_state *c, FILE *out);
/* Looks at so many ways that chance draws; false: something is wrong with one. */
bool random_walk(const struct initial_state *c, unsigned ways, uint64_t seed, bool show);
