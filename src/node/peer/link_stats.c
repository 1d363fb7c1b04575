#include "node/peer/link_stats.h"
#include "base/row_table.h"
#include "base/spin.h"

#include <assert.h>
#include <stdlib.h>

#define COPY_MAX 32u /* rows per lock acquisition */

struct link_stats {
    struct spin      lock;
    struct row_table table;
};

struct link_stats *
link_stats_new(void)
{
    return calloc(1, sizeof(struct link_stats));
}

void
link_stats_free(struct link_stats *r)
{
    if (!r) {
        return;
    }
    row_table_fini(&r->table);
    free(r);
}

struct link_stats_row *
link_stats_open(struct link_stats *r, node_id node, unsigned worker, usec_t now)
{
    struct link_stats_row *row;

    assert(r && node != 0);
    spin_lock(&r->lock);
    row = row_table_alloc(&r->table, sizeof *row);
    if (row) {
        assert(!row->open);
        row->node = node;
        row->worker = worker;
        for (unsigned i = 0; i < PEER_ROW_FIELDS; i++) {
            link_stats_set(row, i, 0);
        }
        link_stats_set(row, PEER_ROW_SINCE, now);
        row->open = true;
    }
    spin_unlock(&r->lock);
    return row;
}

void
link_stats_close(struct link_stats *r, struct link_stats_row *row)
{
    assert(r);
    if (!row) {
        return;
    }
    spin_lock(&r->lock);
    assert(row->open);
    row->open = false;
    row_table_release(&r->table, row);
    spin_unlock(&r->lock);
}

bool
link_stats_fault(struct link_stats *r, node_id node, unsigned worker, enum link_error fault)
{
    bool is_new = false;

    assert(r && fault < PEER_FAULTS);
    spin_lock(&r->lock);
    for (uint64_t i = 0; i < r->table.count; i++) {
        struct link_stats_row *row = row_table_at(&r->table, i);

        if (row->open && row->node == node && row->worker == worker) {
            is_new = link_stats_get(row, PEER_ROW_FAULT) != (int64_t)fault;
            link_stats_set(row, PEER_ROW_FAULT, fault);
        }
    }
    spin_unlock(&r->lock);
    return is_new;
}

/* Copies up to COPY_MAX open rows from *at on, advances *at and returns the count. Copies field
 * by field, because a worker may be writing the atomics. */
static unsigned
rows_copy(struct link_stats *r, uint64_t *at, uint64_t end, struct link_stats_row copy[COPY_MAX])
{
    unsigned count = 0;

    spin_lock(&r->lock);
    for (unsigned looked = 0; *at < end && looked < COPY_MAX; looked++, (*at)++) {
        const struct link_stats_row *row = row_table_at(&r->table, *at);

        if (!row->open) {
            continue;
        }
        copy[count].node = row->node;
        copy[count].worker = row->worker;
        copy[count].open = true;
        for (unsigned i = 0; i < PEER_ROW_FIELDS; i++) {
            atomic_init(&copy[count].value[i], link_stats_get(row, i));
        }
        count++;
    }
    spin_unlock(&r->lock);
    return count;
}

void
link_stats_each(struct link_stats *r, void (*each)(void *arg, const struct link_stats_row *row),
                void *arg)
{
    struct link_stats_row copy[COPY_MAX];
    uint64_t at = 0, end;

    assert(r && each);
    spin_lock(&r->lock);
    end = r->table.count;
    spin_unlock(&r->lock);
    /* The end is fixed, so that new rows cannot prolong the loop. */
    while (at < end) {
        unsigned count = rows_copy(r, &at, end, copy);

        for (unsigned i = 0; i < count; i++) {
            each(arg, &copy[i]);
        }
    }
}

/* -- one row ----------------------------------------------------------------------------------- */

void
link_stats_set_state(struct link_stats_row *row, enum peer_row_state state, usec_t now)
{
    if (row && link_stats_get(row, PEER_ROW_STATE) != (int64_t)state) {
        link_stats_set(row, PEER_ROW_STATE, state);
        link_stats_set(row, PEER_ROW_SINCE, now);
    }
}

const char *
link_stats_state_text(int64_t state)
{
    static const char *const text[] = {
        [PEER_ROW_CLOSED] = "closed", [PEER_ROW_DIALING] = "dialing", [PEER_ROW_UP] = "up",
        [PEER_ROW_OPEN] = "open",     [PEER_ROW_HALF] = "half",
    };

    assert(state >= 0 && state < (int64_t)(sizeof text / sizeof *text));
    return text[state];
}

const char *
link_stats_error_text(int64_t fault)
{
    static const char *const text[PEER_FAULTS] = {
        [PEER_FAULT_NONE] = "none",
        [PEER_FAULT_REFUSED] = "refused",
        [PEER_FAULT_UNREACHABLE] = "unreachable",
        [PEER_FAULT_TIMEOUT] = "timeout",
        [PEER_FAULT_RESET] = "reset",
        [PEER_FAULT_ENDED] = "ended",
        [PEER_FAULT_LABEL] = "label",
        [PEER_FAULT_VERSION] = "version",
        [PEER_FAULT_BUSY] = "busy",
        [PEER_FAULT_SELF] = "self",
        [PEER_FAULT_WRONG_NODE] = "stranger",
        [PEER_FAULT_MALFORMED] = "malformed",
        [PEER_FAULT_RESOURCES] = "resources",
        [PEER_FAULT_UNTRUSTED] = "untrusted",
        [PEER_FAULT_PLAIN] = "plain",
    };

    assert(fault >= 0 && fault < PEER_FAULTS);
    return text[fault];
}
