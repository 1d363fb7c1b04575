/*
 * row_table.h - allocates numbered, reusable rows with stable addresses.
 *
 * Blocks double in size, so a thread may write to its row while the table grows.  The first member
 * of a row is a pointer reserved for the table.  The caller serializes all calls.
 * Tested in t/unit/node/core/conn_table.c.
 */
#pragma once
#include "base/freelist.h"
#include <stdint.h>

#define ROW_TABLE_BLOCKS 26

/* Zeroed: empty. */
struct row_table {
    char           *block[ROW_TABLE_BLOCKS];
    size_t          row_bytes;
    uint64_t        count; /* rows in use or released */
    struct freelist released;
};

void row_table_fini(struct row_table *t);
/* Returns a released or zeroed row, or NULL if out of memory.  row_bytes must not vary. */
void *row_table_alloc(struct row_table *t, size_t row_bytes);
void row_table_release(struct row_table *t, void *row);
/* Returns row i, which may be a released one; i < t->count. */
void *row_table_at(const struct row_table *t, uint64_t i);
