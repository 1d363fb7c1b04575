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

/* Builds the initial world and clears model.wrong. */
struct world *initial_state_build(const struct initial_state *c);
void initial_state_print(const struct initial_state *c, FILE *out);
/* Takes `ways` random walks. Returns false if one violates an invariant. */
bool random_walk(const struct initial_state *c, unsigned ways, uint64_t seed, bool show);
