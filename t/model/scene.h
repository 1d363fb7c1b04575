/*
 * scene.h - where a search begins, and what may happen in it.
 */
#pragma once
#include "world.h"

struct scene {
    const char   *name;
    unsigned      nodes, first, second, third, workers;
    bool          all; /* write_level */
    struct budget left;
};

/* Its first world; nothing is wrong yet. */
struct world *scene_begin(const struct scene *c);
void scene_print(const struct scene *c, FILE *out);
/* Looks at so many ways that chance draws; false: something is wrong with one. */
bool scene_walk(const struct scene *c, unsigned ways, uint64_t seed, bool show);
