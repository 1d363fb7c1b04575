#include "node/core/gateway_table.h"
#include "base/row_table.h"
#include "base/spin.h"

#include <stdlib.h>

struct gateway_table {
    struct spin lock;
    struct row_table rows;
    _Atomic int links;
    _Atomic bool has_discovery;
};

struct gateway_table *
gateway_table_new(void)
{
    return calloc(1, sizeof(struct gateway_table));
}

void
gateway_table_free(struct gateway_table *t)
{
    if (t) {
        row_table_fini(&t->rows);
        free(t);
    }
}

struct gateway_row *
gateway_table_put(struct gateway_table *t, struct gateway_row *row, const struct gateway_row *value)
{
    spin_lock(&t->lock);
    row = row ? row : row_table_alloc(&t->rows, sizeof *row);
    if (row) {
        *row = *value;
        row->is_open = true;
    }
    spin_unlock(&t->lock);
    return row;
}

void
gateway_table_close(struct gateway_table *t, struct gateway_row *row)
{
    spin_lock(&t->lock);
    row->is_open = false;
    row_table_release(&t->rows, row);
    spin_unlock(&t->lock);
}

bool
gateway_table_has(struct gateway_table *t, node_id id, uint64_t nonce)
{
    bool has = false;

    spin_lock(&t->lock);
    for (size_t i = 0; !has && i < t->rows.count; i++) {
        const struct gateway_row *row = row_table_at(&t->rows, i);

        has = row->is_open && row->report.id == id && row->report.nonce == nonce;
    }
    spin_unlock(&t->lock);
    return has;
}

bool
gateway_table_next(struct gateway_table *t, size_t *cursor, struct gateway_row *ret)
{
    bool has = false;

    spin_lock(&t->lock);
    while (!has && *cursor < t->rows.count) {
        *ret = *(const struct gateway_row *)row_table_at(&t->rows, (*cursor)++);
        has = ret->is_open;
    }
    spin_unlock(&t->lock);
    return has;
}

struct gateway_table_sum
gateway_table_sum(struct gateway_table *t, usec_t now)
{
    struct gateway_table_sum sum = { 0 };

    spin_lock(&t->lock);
    for (size_t i = 0; i < t->rows.count; i++) {
        const struct gateway_row *row = row_table_at(&t->rows, i);

        if (row->is_open && now - row->heard < GATEWAY_TABLE_SILENT) {
            sum.connections += row->report.load.connections;
            sum.older += !row->reports_apps;
        }
    }
    spin_unlock(&t->lock);
    return sum;
}

unsigned
gateway_table_links(struct gateway_table *t, int change)
{
    return (unsigned)(atomic_fetch_add(&t->links, change) + change);
}

void
gateway_table_note_discovery(struct gateway_table *t)
{
    atomic_store_explicit(&t->has_discovery, true, memory_order_relaxed);
}

bool
gateway_table_has_discovery(const struct gateway_table *t)
{
    return atomic_load_explicit(&t->has_discovery, memory_order_relaxed);
}
