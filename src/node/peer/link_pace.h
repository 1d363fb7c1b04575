/*
 * link_pace.h - feeds cluster/slow_judge.h from pings and pongs, and publishes its findings.
 *
 * The pings of LINK_PING_REPORTER measure the round trips, on the connections that carry the data.
 * Each names its sender and that node's load. The pong tells whether the sender seems slow or busy.
 *
 * The worker's thread. Tested in t/sim/cluster/slow_check.c and t/scenarios/slow.py.
 */
#pragma once
#include "cluster/slow_judge.h"

struct link;
struct peer_ping;
struct peer_pong;
struct peers;
struct worker;

/* Of one link. A zeroed struct is a new one. */
struct link_pace {
    uint64_t nonce;   /* of the peer's process */
    usec_t lost_ping; /* when the last connection sent its unanswered ping; 0: it had none */
    struct slow_judge_meter meter;
    struct slow_judge_vote vote;
};

/* Of the worker. Likewise. */
struct link_pace_totals {
    usec_t judged_at, sampled_at;
    usec_t cpu; /* used until sampled_at */
    int64_t bytes;
};

/* Completes a ping, and the pong that answers one. */
void link_pace_ask(const struct link *l, struct peer_ping *ping);
void link_pace_answer(const struct worker *w, const struct peer_ping *ping, struct peer_pong *pong);
/* Call these for a pong, before l->pinged is cleared, and for a new connection. */
void link_pace_answered(struct link *l, const struct peer_pong *pong, usec_t now);
void link_pace_connected(struct link *l, usec_t now);
/* Updates the node's struct slow_nodes. Call before each round of pings. */
void link_pace_round(struct peers *p, usec_t now);
