/*
 * removal_sketch.h - bounds, for each key, the highest version that has been removed.
 *
 * It is a count-min sketch (Cormode and Muthukrishnan 2005) with maxima instead of sums.  A key has
 * two cells in one cache line, and its bound is the lower one.  A bound is never too low.  It is
 * too high by up to a second, or if other keys have raised both cells.
 *
 * Private to store/.  Any thread.  Tested in t/unit/store/tombstone_gc.c.
 */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct removal_sketch {
    _Atomic uint32_t *cells;
    size_t lines;
};

/* Takes about so many bytes, as they are used.  Returns false if out of memory. */
bool removal_sketch_init(struct removal_sketch *k, size_t bytes);
/* A zeroed sketch is allowed. */
void removal_sketch_fini(struct removal_sketch *k);
void removal_sketch_raise(struct removal_sketch *k, uint64_t hash, uint64_t version);
uint64_t removal_sketch_bound(const struct removal_sketch *k, uint64_t hash);
