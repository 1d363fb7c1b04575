/*
 * testbed.h - runs the machines of a scenario, and makes them fail.
 *
 * All nodes have flash, compression and keys at all three levels. The gateway has a machine of its
 * own, which stays with the majority.
 */
#pragma once
#include "../cluster/sim_host.h"
#include "scenario.h"

struct testbed {
    struct sim_clock world;
    struct sim_network paths;
    const struct scenario *scenario;
    struct host host[SCENARIO_NODES_MAX];
    struct host gateway;
    const char *options[12];
};

/* Starts all processes. Stores s; it must outlive t. */
void testbed_start(struct testbed *t, const struct scenario *s, uint64_t seed);
/* Lets so much time pass. */
void testbed_run(struct testbed *t, usec_t time);

void testbed_fail(struct testbed *t, const struct episode *e);
/* Ends the failure, and starts the process again if it has ended. */
void testbed_mend(struct testbed *t, const struct episode *e);
