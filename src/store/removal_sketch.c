#include "store/removal_sketch.h"

#include <stdlib.h>

#define LINE_CELLS 16u
#define LINE_BYTES (LINE_CELLS * sizeof(uint32_t))
#define UNIT_SHIFT 30 /* a cell counts versions in units of 1,024 ms */

bool
removal_sketch_init(struct removal_sketch *k, size_t bytes)
{
    k->lines = bytes / LINE_BYTES + 1;
    k->cells = calloc(k->lines + 1, LINE_BYTES); /* one more, for alignment */
    return k->cells != NULL;
}

void
removal_sketch_fini(struct removal_sketch *k)
{
    free(k->cells);
    k->cells = NULL;
}

/* One cell in each half of the line.  The top bits of the hash are left to the partition. */
static _Atomic uint32_t *
cell_of(const struct removal_sketch *k, uint64_t hash, unsigned half)
{
    size_t skipped = -(uintptr_t)k->cells % LINE_BYTES / sizeof *k->cells;
    size_t line = (size_t)((hash >> 6 & UINT32_MAX) * k->lines >> 32);

    return &k->cells[skipped + line * LINE_CELLS + half * 8 + (hash >> 3 * half & 7)];
}

void
removal_sketch_raise(struct removal_sketch *k, uint64_t hash, uint64_t version)
{
    uint64_t units = (version >> UNIT_SHIFT) + 1;
    uint32_t to = units < UINT32_MAX ? (uint32_t)units : UINT32_MAX;

    for (unsigned half = 0; half < 2; half++) {
        _Atomic uint32_t *cell = cell_of(k, hash, half);
        uint32_t have = atomic_load_explicit(cell, memory_order_relaxed);

        while (have < to && !atomic_compare_exchange_weak(cell, &have, to)) {
        }
    }
}

uint64_t
removal_sketch_bound(const struct removal_sketch *k, uint64_t hash)
{
    uint32_t a = atomic_load_explicit(cell_of(k, hash, 0), memory_order_relaxed);
    uint32_t b = atomic_load_explicit(cell_of(k, hash, 1), memory_order_relaxed);
    uint32_t units = a < b ? a : b;

    return units < UINT32_MAX ? (uint64_t)units << UNIT_SHIFT : UINT64_MAX;
}
