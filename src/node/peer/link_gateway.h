/*
 * link_gateway.h - decides when a gateway pings its links, and takes the states that they bring.
 *
 * A thousand gateways cannot ping as often as members do. The first worker pings one link a second,
 * in turn, and each link at least every LINK_GATEWAY_REPORT. A node answers with its state if the
 * gateway has another one. LINK_GATEWAY_WATCHES nodes also send each change at once, so a gateway
 * learns of a failover one message after the members. A worker with failing requests pings other
 * links too, in case those nodes are cut off. Such a ping names a node that is silent, and the
 * receiver probes that node: if all clients use gateways, the nodes' own links may be idle.
 *
 * The status of the cluster needs recent reports from all nodes. So a worker that is asked for it
 * pings all its links first.
 *
 * All calls: a worker of a gateway. Tested in t/cluster/gateways.py and by
 * t/sim/nodes.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"

#define LINK_GATEWAY_WATCHES 3u
#define LINK_GATEWAY_REPORT  (10 * USEC_PER_SEC)

struct link;
struct peer_ping;
struct peers;
struct view;

/* For peers_view(): plans the dials, so that the gateways do not all connect at the same moment. */
void link_gateway_view(struct peers *p, const struct view *v, usec_t now);
/* For peers_tick(): sends the pings that are due. */
void link_gateway_step(struct peers *p, bool is_round, usec_t now);
/* Returns the time until the next round. */
usec_t link_gateway_pause(struct peers *p);

/* Makes the next step send a report to every node. */
void link_gateway_report_soon(struct peers *p);
/* Adds the gateway's report to a ping. body needs GATEWAY_CODEC_MAX + APP_CODEC_MAX bytes. */
void link_gateway_report(struct link *l, struct peer_ping *ping, char *body, usec_t now);
/* Call for each pong. */
void link_gateway_answered(struct link *l, struct slice body, usec_t now);
/* Handles a PEER_VIEW. */
void link_gateway_on_view(struct link *l, struct slice body);
/* Reports that the link's node uses another ring. */
void link_gateway_doubt(struct link *l, usec_t now);

/* True if any link is connected. */
bool link_gateway_reaches_any(const struct peers *p);
/* True while the worker waits for the nodes' reports. Asks for them unless they are recent. */
bool link_gateway_awaits_reports(struct peers *p, usec_t now);
/* True until the links have totals that were asked for at `since` or later. Asks for them. Clients
 * that wait together share a round of pings. A silent node keeps its earlier totals. */
bool link_gateway_awaits_totals(struct peers *p, usec_t since, usec_t now);
