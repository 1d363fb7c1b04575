/*
 * sim_latency.h - computes delay and loss for datagrams and connections between SWIM nodes.
 *
 * Stores no packets; the caller queues them.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "swim_faults.h"

#define WIRE_NEVER (-1) /* instead of a delay */

struct sim_latency {
    unsigned nodes;
    usec_t delay_min, delay_max; /* one way, even */
    double loss;                 /* of every link */
    const struct fault *active[PLAN_FAULTS_MAX]; /* of links; kept */
    unsigned active_count;
};

/* 0.2 to 1 ms, no loss. */
void sim_latency_init(struct sim_latency *w, unsigned nodes);
void sim_latency_begin(struct sim_latency *w, const struct fault *f);
void sim_latency_end(struct sim_latency *w, const struct fault *f);

/* How many copies of a datagram arrive, 0 to 2, and after how long each. */
unsigned sim_latency_datagram(const struct sim_latency *w, struct rng *r, unsigned from,
                              unsigned to, usec_t ret_delay[2]);
/*
 * How long it takes until the first bytes of a new connection are there; a lost SYN costs 1 s, a
 * lost segment 0.2 s, twice as much each time.  WIRE_NEVER: a way is blocked, or 10 s are over.
 */
usec_t sim_latency_connect(const struct sim_latency *w, struct rng *r, unsigned from, unsigned to);
/* Likewise, the bytes that come back on it. */
usec_t sim_latency_answer(const struct sim_latency *w, struct rng *r, unsigned from, unsigned to);
