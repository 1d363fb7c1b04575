/*
 * sync_verdict.h - decides whether the cluster is in sync, for all outputs of a node.
 *
 * A cluster is "settled" if commands work, and the death of any one node would undo no write that
 * is older than a second. It is "in sync" if, beside that, the clocks agree and no member is dead.
 * A dead member counts even outside the ring, because it may run behind a partition.
 *
 * A node judges its own view, records and links. It gets the same judgment from every other node
 * with each pong (node/peer/link_ping.h). A report also tells up to which time its sender has
 * replicated all writes, and it counts for one second from then.
 *
 * Any thread; no allocation. Tested in t/unit/node/stats/sync_verdict.c and t/scenarios/links.py.
 */
#pragma once
#include "base/clock.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "proto/peer_control.h"
#include "types/sync_fault.h"

/* What this node knows of one member. Only live members have faults. */
struct sync_member {
    enum sync_fault link;  /* the worst link of all workers; UNKNOWN: there is none */
    node_id relay;         /* of one of those links; 0: none is relayed */
    usec_t round_trip;     /* 0: unknown */
    bool lacks_writes;     /* of this node */
    enum sync_fault fault; /* the member's own worst fault, */
    node_id peer;          /* ... and the node that it concerns, or 0 */
};

struct sync_verdict {
    bool is_in_sync;        /* by this node and by all others */
    bool is_settled;        /* likewise */
    enum sync_fault fault;  /* this node's own worst fault */
    node_id peer;           /* that it concerns; without a fault: the slowest replica */
    usec_t replicated_at;   /* replicas have acknowledged all its writes before this time */
    usec_t delivered_until; /* all members have all writes with older versions; 0: unknown */
    bool is_ready;          /* it serves, and has all its replicas */
    bool is_isolated;       /* it should have a cluster, and has none */
    bool copies;            /* it fetches replicas from other nodes */
    bool is_skewed;         /* replication from or to it was refused for clock skew */
};

/* v is a view of the node that the calling thread holds. ret_members is NULL, or has room for
 * v->count members, and gets them in the order of the view. */
struct sync_verdict sync_verdict_of(const struct node *n, const struct view *v, usec_t now,
                                    struct sync_member *ret_members);

/* The same with the worker's view. A gateway judges only the nodes' reports on this worker's links;
 * see link_gateway_awaits_reports(). It is ready if a primary answers. The worker's thread. */
struct sync_verdict sync_verdict_of_worker(const struct worker *w, struct sync_member *ret_members);

/* Adds the node's report to a PONG, and updates node->delivered_until. The worker's thread. */
void sync_verdict_report(struct worker *w, struct peer_pong *pong);
