#include "base/row_table.h"

#include <assert.h>

#define FIRST_ROWS UINT64_C(64)

/* Block b starts at row FIRST_ROWS * (2^b - 1). */
static unsigned
block_of(uint64_t row)
{
    return 63u - (unsigned)__builtin_clzll(row / FIRST_ROWS + 1);
}

void
row_table_fini(struct row_table *t)
{
    for (unsigned b = 0; b < ROW_TABLE_BLOCKS; b++) {
        free(t->block[b]);
    }
}

void *
row_table_alloc(struct row_table *t, size_t row_bytes)
{
    unsigned b = block_of(t->count);

    if (t->released.first) {
        return freelist_pop(&t->released);
    }
    if (b >= ROW_TABLE_BLOCKS) {
        return NULL;
    }
    if (!t->block[b]) {
        t->block[b] = calloc(FIRST_ROWS << b, row_bytes);
        t->row_bytes = row_bytes;
    }
    return t->block[b] ? row_table_at(t, t->count++) : NULL;
}

void
row_table_release(struct row_table *t, void *row)
{
    freelist_push(&t->released, row);
}

void *
row_table_at(const struct row_table *t, uint64_t i)
{
    unsigned b = block_of(i);

    assert(i < t->count);
    return t->block[b] + (i + FIRST_ROWS - (FIRST_ROWS << b)) * t->row_bytes;
}
