/*
 * sim_latency.h - computes delay and loss for datagrams and connections between SWIM nodes.
 *
 * Stores no packets; the caller queues them.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "swim_faults.h"

#define WIRE_NEVER (-1) /* returned instead of a delay */

struct sim_latency {
    unsigned nodes;
    usec_t delay_min, delay_max; /* one way, uniformly distributed */
    double loss;                 /* of every link */
    const struct fault *active[PLAN_FAULTS_MAX]; /* link faults; must outlive their use */
    unsigned active_count;
};

/* 0.2 to 1 ms, no loss. */
void sim_latency_init(struct sim_latency *w, unsigned nodes);
void sim_latency_begin(struct sim_latency *w, const struct fault *f);
void sim_latency_end(struct sim_latency *w, const struct fault *f);

/* Returns how many copies of a datagram arrive, 0 to 2, and the delay of each. */
unsigned sim_latency_datagram(const struct sim_latency *w, struct rng *r, unsigned from,
                              unsigned to, usec_t ret_delay[2]);
/*
 * Returns the delay until the first bytes of a new connection arrive. A lost SYN costs 1 s, a lost
 * segment 0.2 s, doubling each time. Returns WIRE_NEVER if a direction is blocked or 10 s pass.
 */
usec_t sim_latency_connect(const struct sim_latency *w, struct rng *r, unsigned from, unsigned to);
/* Likewise for the reply on that connection. */
usec_t sim_latency_answer(const struct sim_latency *w, struct rng *r, unsigned from, unsigned to);
