/*
 * link_ping.h - pings a worker's links, to find dead connections and to collect reports.
 *
 * A worker pings all its links in rounds, idle or not. A pong proves for a short time that the link
 * works, and carries the peer's reports for node/stats/sync_verdict.h and node/stats/survival.h. A
 * connection that stays silent is replaced: after a network fault, TCP's backoff would keep it
 * silent for longer. But in a pause of the network (network_pause.h), TCP gets 7 s to deliver the
 * commands under way, because a retry cannot always tell whether its command has run.
 *
 * The worker's thread, unless noted. Tested in t/unit/node/stats/sync_verdict.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "types/hit_report.h"
#include "types/size_report.h"

struct link;
struct link_stats_row;
struct peer_frame;
struct peers;

#define LINK_PING_REPORTER 0u /* the worker that collects the reports */
/* A report counts for this long: a second, less the 7 % by which two clocks may differ. */
#define LINK_PING_TRUST    (930 * USEC_PER_MSEC)

/* Returns the longest time between two rounds. */
usec_t link_ping_interval(const struct peers *p);
/* Returns the time until the next round. The reporter's is random, or its pings could keep missing
 * the stalls of a peer with a CPU quota. It varies more after a late pong, which costs more pings.
 */
usec_t link_ping_pause(struct peers *p);
/* Returns how long a connection from another node is silent at most, unless it is held up. */
usec_t link_ping_silence_max(const struct peers *p);
/* Returns after how long without input a connection is given up at the latest. */
usec_t link_ping_give_up_time(const struct peers *p);
/* Sends a ping. None may be unanswered. If out of memory, a later step retries. */
void link_ping_send(struct link *l, usec_t now);
/* Sends a ping if one is due, and gives up a connection that does not answer it. */
void link_ping_step(struct link *l, bool is_round, usec_t now);
/* Returns when link_ping_step() is due between two rounds, or INT64_MAX. */
usec_t link_ping_due(const struct link *l);
/* Call when the link gets a new connection, after its circuit breaker is updated. */
void link_ping_connected(struct link *l, usec_t now);
/* Handles PONG. Returns true. */
bool link_ping_answered(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);
/* Gets the peer's hit report from a row of LINK_PING_REPORTER. Returns false if the peer has sent
 * none, or if the link is silent. Any thread. */
bool link_ping_hits(const struct link_stats_row *row, usec_t now, struct hit_report *ret);
/* The same for its hit ratios. They may come from two successive reports. */
bool link_ping_sizes(const struct link_stats_row *row, usec_t now, struct size_report *ret);
