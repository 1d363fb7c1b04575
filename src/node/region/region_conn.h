/*
 * region_conn.h - holds one connection of the agent as bytes in and bytes out.
 *
 * The agent asks for a connection, and the driver (daemon/region/ or the simulator) provides it.
 * The agent's thread.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "node/core/regions.h"

enum region_conn_state {
    REGION_CONN_CLOSED, /* the driver closes its socket */
    REGION_CONN_WANTED, /* the driver connects and logs in, and then sets the state */
    REGION_CONN_OPEN,   /* the driver appends to `in`, and sends `out` */
    REGION_CONN_FAILED, /* set by the driver, with the reason */
};

struct region_conn {
    enum region_conn_state state;
    uint64_t number;     /* changes with each attempt; a socket of another number is to be closed */
    const char *address; /* as in the setting regions; empty: a trusted connection to this node */
    struct buf in, out;
    size_t out_sent; /* bytes at the start of `out`; the agent removes them */
    char reason[REGIONS_REASON_MAX];
    bool is_refusal; /* the server has answered, but does not let the node in */
};
