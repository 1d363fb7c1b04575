/*
 * relay.h - copies bytes between two other nodes that cannot reach each other.
 *
 * A node asks for that with a hello of PEER_RELAY. The worker connects only to a member to which it
 * has a working direct link (node/peer/link_route.h); otherwise it closes the connection. The two
 * nodes then greet and authenticate each other, so the relay cannot read encrypted traffic.
 *
 * The worker's thread, unless noted. Tested in t/unit/daemon/peer/relay.c and t/scenarios/links.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/mailbox.h"
#include "types/cluster.h"

struct relay_conn;
struct worker;

struct relay {
    struct mailbox requests;
    const struct worker *worker; /* not owned */
    struct loop *loop;           /* not owned */
    struct relay_conn *first;
    usec_t log_next;
};

/* Stores the pointers. Call before the worker's thread starts. */
MUST_CHECK err_t relay_init(struct relay *r, const struct worker *worker, struct loop *loop);
/* Takes ownership of fd, on which the hello has been answered. Tenants get only half of the
 * connections, so that the members find room. Main thread. */
void relay_post(struct relay *r, int fd, node_id target, bool is_tenant);
/* Resets all connections. Call after the worker's thread has ended. A zeroed r is allowed. */
void relay_fini(struct relay *r);
