/*
 * overload.h - decides whether a command has room on its way, waits for its turn, or is refused.
 *
 * A client's command needs room in a window (flow_window.h): that of the link to its primary, or
 * the worker's own, which counts the replies that wait for replicas. A primary also holds the reply
 * to a write at level one while the copies for a replica fill their window (replica_wait.h). So
 * pressure reaches the client that causes it, through any number of gateways.
 *
 * Many remote clients can take the network from the few links. So their bulk writes at level one
 * wait while copies lag and packets are lost. If the clients keep reconnecting, such a write is
 * refused, but only after half a second: an early error would make room for the next value.
 *
 * A refused command is not executed. A delete, and a write without a reply, are never
 * refused: the client would leave an outdated value behind. On a congested link (link.h) they
 * also outlast timeouts, an open circuit breaker and reconnects. In a pause of the network
 * (network_pause.h) all links count as congested, and the other commands are kept too.
 *
 * All calls: the worker's thread, with a view. Tested in t/unit/node/forward/overload.c and
 * t/sim/overload.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/core/route.h"

struct link;
struct request;

enum overload_verdict {
    OVERLOAD_RUN,
    OVERLOAD_WAIT,   /* the connection is now blocked */
    OVERLOAD_REFUSE, /* with RPL_OVERLOADED */
    OVERLOAD_SKIP,   /* without a reply, because the client is gone */
};

/* False for a command that must take effect. */
bool overload_may_refuse(const struct command *c);

/* Call last before a client's command with a key runs here, or is forwarded to that node. */
enum overload_verdict overload_admit(struct client *client, const struct command *c, uint16_t node);
/* For blocked_end_if() of BLOCKED_NETWORK. Marks the client if its write is to be refused. */
bool overload_network_wait_is_over(struct client *client);

/* True if the command is to be queued on a link that admits no others. */
bool overload_keeps(const struct link *l, const struct command *c);
/* True if a client waits for the request, and a pause of the network holds it. */
bool overload_holds(const struct request *r);
/* Decides whether a request is kept, and notes that in it. Returns its next deadline. */
usec_t overload_renew(struct request *r);

/* Blocks another node's link, and returns true, while its command's copy would overflow the queue
 * of a replica. The windows of many senders add up, and releases up to 0.4.0 have none. */
bool overload_blocks_peer(struct client *peer, const struct command *c);
