/*
 * conn_table.h - tracks open connections and listeners for "stats conns".
 *
 * The driver opens and closes rows. The connection's worker updates its row with relaxed stores,
 * without the lock. Any thread may read. Rows are reused, and freed only with the table.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "types/client_addr.h"
#include "types/metrics.h"
#include <stdbool.h>
#include <stdint.h>

enum conn_state {
    CONN_LISTENING,
    CONN_NEW_CMD,
    CONN_WAITING,
    CONN_READ,
    CONN_PARSE_CMD,
    CONN_WRITE,
    CONN_NREAD,
    CONN_SWALLOW,
    CONN_CLOSING,
    CONN_MWRITE,
    CONN_CLOSED,
    CONN_WATCH,
};

struct conn_row {
    void            *link; /* reserved for base/row_table.h */
    int              fd;
    bool             open;
    bool             is_remote; /* a TCP client on another machine; the acceptor sets it */
    struct conn_addr peer, local;
    struct addr      reached; /* local; the acceptor may replace a wildcard with what was used */
    _Atomic int      state;       /* enum conn_state */
    _Atomic int64_t  last_cmd;    /* usec_t */
    char             user[64];    /* percent-encoded, and maybe cut; empty: none */
};

struct conn_table;
struct conn_table *conn_table_new(void);
void conn_table_free(struct conn_table *c);
/* Returns NULL if out of memory. Any thread. */
struct conn_row *conn_table_open(struct conn_table *c, int fd, const struct conn_addr *peer,
                                 const struct conn_addr *local, usec_t now);
void conn_table_set_user(struct conn_table *c, struct conn_row *row, struct slice name);
/* Returns the open rows of that user. Rarely, those of another one count too. */
uint32_t conn_table_count_user(struct conn_table *c, struct slice name);
/* Writes a name as conn_row.user has it. */
void conn_table_print_user(struct slice name, struct conn_row *ret);
void conn_table_close(struct conn_table *c, struct conn_row *row);
/* Returns the number of allocated rows: "connection_structures". */
uint64_t conn_table_rows(struct conn_table *c);
/* Calls each() with a copy of every open row, outside the lock. May miss rows that open or close
 * meanwhile. Any thread. */
void conn_table_each(struct conn_table *c, void (*each)(void *arg, const struct conn_row *row),
                     void *arg);
/* True if the client is on this machine: it uses a Unix socket, a loopback address or the
 * listening address. False for UDP, where the source can be spoofed. */
bool conn_is_local(const struct conn_row *row);
