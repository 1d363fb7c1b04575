/*
 * link_route.h - chooses the route of a link: direct, or through a third node that copies bytes.
 *
 * One dial tries the direct route and up to LINK_ROUTE_RELAYS relays, until the peer answers. The
 * relays come first if the last connection has gone silent or was relayed. A relay needs working
 * direct links to both nodes, so a route has one relay at most. A slow node relays only if no other
 * one can.
 *
 * While a link is relayed, the driver probes the direct route once a second, with full packets in
 * both directions. A quick series follows an answer, since a lossy route passes single probes. The
 * link moves back after one more. That number doubles each time that the route fails again soon.
 *
 * A relay can hold frames for any time. So a driver that accepts a data connection closes the
 * earlier ones of the same remote worker, and their frames cannot follow those of the new one.
 *
 * If no route brings an answer from a live peer, the link reports that for
 * membership/decisions/membership_unreachable.h. It does the same if the peer's pongs have
 * PEER_CUT_OFF.
 *
 * All calls: the worker's thread. Tested in t/unit/node/peer/link_route.c and t/scenarios/links.py.
 */
#pragma once
#include "base/clock.h"
#include "types/cluster.h"

#define LINK_ROUTE_RELAYS     3u  /* tried in one dial */
#define LINK_ROUTE_SERIES     5u  /* answered probes that the next one follows quickly */
#define LINK_ROUTE_PROBES_MAX 32u /* further answers that a direct route needs at most */

struct link;
struct peers;

enum link_route_probe {
    ROUTE_PROBE_IDLE,
    ROUTE_PROBE_SENT,
    ROUTE_PROBE_PASSED, /* the connection closes, and the next dial begins with the direct route */
};

/* A zeroed one is direct. */
struct link_route {
    node_id relay; /* of the connection or the current attempt; 0: direct */
    /* The current dial. */
    bool relays_first;
    bool has_tried_direct;
    bool has_tried_slow; /* a slow relay, as the last one; the link then stays on it */
    unsigned relays_tried;
    node_id first_relay;
    node_id last_relay; /* the next one follows it in the view */
    /* The way back. */
    enum link_route_probe probe;
    usec_t probe_at;
    unsigned answers;   /* consecutive answered probes */
    unsigned relapses;  /* binary logarithm of the answers needed */
    usec_t returned_at; /* to the direct route; 0: not since it was last relayed */
    /* Whether any route works. */
    usec_t up_at;       /* of the last connection */
    usec_t answered_at; /* the last input after a hello; 0: none */
    usec_t waits_since; /* since when the peer has to answer; 0: it does not have to */
    usec_t judged_at;   /* gossip last found no fault with the peer */
    uint64_t run;       /* nonce of that peer */
    usec_t cut_off_at;  /* since when its pongs have PEER_CUT_OFF; 0: they do not */
    usec_t report_at;
    bool has_report; /* for peers_next_evidence(): */
    enum member_evidence report;
};

/* -- for the driver ---------------------------------------------------------------------------- */

/* Chooses the next route of a dial, after link_dialing() and after each attempt without an answer.
 * *ret is the address to connect to. Returns false if no route is left: call link_down(). */
bool link_route_next(struct link *l, usec_t now, struct addr *ret);
/* Returns the relay of that route, or 0. */
node_id link_route_relay(const struct link *l);

/* True if the driver has to send a PEER_ECHO to link_addr() now, and report the result. It cancels
 * the probe when the link's connection ends. */
bool link_route_take_probe(struct link *l, usec_t now);
void link_route_probed(struct link *l, bool is_answered, usec_t now);
/* True if link_is_over() only because the direct route works again. */
bool link_route_returns(const struct link *l);

/* For a relay: gets the address of a member. Returns false unless this worker has a working direct
 * link to it. p may be NULL. */
bool link_route_find_target(const struct peers *p, node_id id, usec_t now, struct addr *ret);

/* -- for node/peer ----------------------------------------------------------------------------- */

/* Call in link_up(), and in link_down() before the link's state changes. */
void link_route_up(struct link *l, usec_t now);
void link_route_down(struct link *l, usec_t now);
/* Call for each pong. */
void link_route_answered(struct link *l, bool is_cut_off, usec_t now);
/* True unless this node and those that answer this worker are most of the live members. Silent
 * suspects do not count: a peer that sees their deaths first would blame this node for them. */
bool link_route_is_cut_off(const struct peers *p, usec_t now);
/* Sets the node's failover_is_near while no link works, until the peers have had time to take it
 * out. After that their links have failed too, and it stays. Also sets its reaches_peer_since.
 * For peers_tick(). */
void link_route_watch_self(struct peers *p, usec_t now);
/* Gives up a relay that is dead, slow or no longer needed, and makes reports. For peers_tick(). */
void link_route_step(struct link *l, usec_t now);
/* Returns the time of the next probe, or INT64_MAX. */
usec_t link_route_due(const struct link *l, usec_t now);

/* True if large values are on the way. A new connection retries all requests, but a client that has
 * a part of a value loses its own. */
bool link_route_carries_values(const struct link *l, usec_t now);
