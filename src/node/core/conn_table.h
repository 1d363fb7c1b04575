/*
 * conn_table.h - who is connected: the rows of "stats conns".
 *
 * The driver opens a row for each connection and listener and closes it; the worker that owns the
 * connection keeps state and activity up to date by relaxed stores; any thread may print.  Rows
 * are never freed before the registry is, only reused.  Opening, closing and printing take the
 * registry's lock (printing for a few rows at a time), updating does not.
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
    struct conn_addr peer, local;
    _Atomic int      state;       /* enum conn_state */
    _Atomic int64_t  last_cmd;    /* usec_t */
};

struct conn_table;
struct conn_table *conn_table_new(void);
void conn_table_free(struct conn_table *c);
/* NULL without memory.  Any thread. */
struct conn_row *conn_table_open(struct conn_table *c, int fd, const struct conn_addr *peer,
                                 const struct conn_addr *local, usec_t now);
void conn_table_close(struct conn_table *c, struct conn_row *row);
/* Rows ever made: "connection_structures". */
uint64_t conn_table_rows(struct conn_table *c);
/*
 * Calls each() with a copy of every open row, without the registry's lock, which is taken for a few
 * rows at a time: what opens or closes meanwhile may be seen or not.  Any thread.
 */
void conn_table_each(struct conn_table *c, void (*each)(void *arg, const struct conn_row *row),
                     void *arg);
/*
 * True if a connection begins on this machine: by a Unix socket, from a loopback address, or from
 * the very address that is listened at.  Of datagrams nobody knows.
 */
bool conn_is_local(const struct conn_row *row);
