#include "node/core/conn_table.h"
#include "base/hash.h"
#include "base/row_table.h"
#include "base/spin.h"
#include "encoding/uri.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define COPY_MAX 64u /* rows per lock acquisition */
#define USERS    4096u

struct conn_table {
    struct spin      lock;
    struct row_table table;
    uint32_t         of_user[USERS]; /* open rows, by the hash of their user */
};

static uint32_t *
user_count(struct conn_table *c, const struct conn_row *row)
{
    return &c->of_user[hash_bytes(row->user, strlen(row->user)) % USERS];
}

struct conn_table *
conn_table_new(void)
{
    return calloc(1, sizeof(struct conn_table));
}

void
conn_table_free(struct conn_table *c)
{
    if (!c) {
        return;
    }
    row_table_fini(&c->table);
    free(c);
}

struct conn_row *
conn_table_open(struct conn_table *c, int fd, const struct conn_addr *peer,
                const struct conn_addr *local, usec_t now)
{
    struct conn_row *row;

    assert(c && peer && local);
    spin_lock(&c->lock);
    row = row_table_alloc(&c->table, sizeof *row);
    if (row) {
        row->fd = fd;
        row->peer = *peer;
        row->local = *local;
        atomic_store_explicit(&row->state, CONN_NEW_CMD, memory_order_relaxed);
        atomic_store_explicit(&row->last_cmd, now, memory_order_relaxed);
        row->user[0] = '\0';
        row->reached = local->addr;
        row->is_remote = false;
        row->open = true;
    }
    spin_unlock(&c->lock);
    return row;
}

void
conn_table_print_user(struct slice name, struct conn_row *ret)
{
    size_t len = 0;

    for (size_t i = 0; i < name.len && len + URI_TEXT_MAX(1) < sizeof ret->user; i++) {
        len += uri_encode(slice_of(name.ptr + i, 1), ret->user + len);
    }
    ret->user[len] = '\0';
}

void
conn_table_set_user(struct conn_table *c, struct conn_row *row, struct slice name)
{
    spin_lock(&c->lock);
    *user_count(c, row) -= row->user[0] != '\0';
    conn_table_print_user(name, row);
    *user_count(c, row) += row->user[0] != '\0';
    spin_unlock(&c->lock);
}

uint32_t
conn_table_count_user(struct conn_table *c, struct slice name)
{
    struct conn_row row;

    conn_table_print_user(name, &row);
    spin_lock(&c->lock);
    uint32_t count = *user_count(c, &row);

    spin_unlock(&c->lock);
    return count;
}

void
conn_table_close(struct conn_table *c, struct conn_row *row)
{
    assert(c && row);
    spin_lock(&c->lock);
    assert(row->open);
    row->open = false;
    *user_count(c, row) -= row->user[0] != '\0';
    atomic_store_explicit(&row->state, CONN_CLOSED, memory_order_relaxed);
    row_table_release(&c->table, row);
    spin_unlock(&c->lock);
}

uint64_t
conn_table_rows(struct conn_table *c)
{
    uint64_t rows;

    spin_lock(&c->lock);
    rows = c->table.count;
    spin_unlock(&c->lock);
    return rows;
}

/* Copies up to COPY_MAX open rows from *at on, advances *at and returns the count. Copies field
 * by field, because a worker may be writing the atomics. */
static unsigned
rows_copy(struct conn_table *c, uint64_t *at, struct conn_row copy[COPY_MAX])
{
    unsigned count = 0;

    spin_lock(&c->lock);
    for (unsigned looked = 0; *at < c->table.count && looked < COPY_MAX; looked++, (*at)++) {
        const struct conn_row *row = row_table_at(&c->table, *at);

        if (!row->open) {
            continue;
        }
        copy[count].fd = row->fd;
        copy[count].open = true;
        copy[count].peer = row->peer;
        copy[count].local = row->local;
        memcpy(copy[count].user, row->user, sizeof row->user);
        atomic_init(&copy[count].state, atomic_load_explicit(&row->state, memory_order_relaxed));
        atomic_init(&copy[count].last_cmd,
                    atomic_load_explicit(&row->last_cmd, memory_order_relaxed));
        count++;
    }
    spin_unlock(&c->lock);
    return count;
}

void
conn_table_each(struct conn_table *c, void (*each)(void *arg, const struct conn_row *row),
                void *arg)
{
    struct conn_row copy[COPY_MAX];
    uint64_t at = 0, end = conn_table_rows(c);

    assert(each);
    /* The end is fixed, so that new rows cannot prolong the loop. */
    while (at < end) {
        unsigned count = rows_copy(c, &at, copy);

        for (unsigned i = 0; i < count; i++) {
            each(arg, &copy[i]);
        }
    }
}

/* -- addresses --------------------------------------------------------------------------------- */

bool
conn_is_local(const struct conn_row *row)
{
    switch (row->peer.kind) {
    case CONN_TCP:
    case CONN_TCP6:
        return addr_is_loopback(&row->peer.addr) ||
               (row->local.kind == row->peer.kind &&
                addr_has_same_ip(&row->peer.addr, &row->local.addr));
    case CONN_UNIX:
        return true;
    case CONN_NONE:
    case CONN_UDP:
    case CONN_UDP6:
        break;
    }
    return false;
}
