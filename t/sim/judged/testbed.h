/*
 * testbed.h - runs the machines of a scenario, and makes them fail.
 *
 * All nodes have flash, compression, pools and keys at all three levels. The gateway has a machine
 * of its own, which stays with the majority.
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
    const char *options[16];
    unsigned replicas, placement, rules; /* what the nodes ask for; indices of testbed.c */
};

/* Starts all processes. Stores s; it must outlive t. */
void testbed_start(struct testbed *t, const struct scenario *s, uint64_t seed);
/* Lets so much time pass. */
void testbed_run(struct testbed *t, usec_t time);

/* Gives these settings other values on all nodes, live and for their next start. */
void testbed_change(struct testbed *t, unsigned changes, uint64_t random);
/* Ends the run unless all nodes and the gateway have the values in force that were asked for. */
void testbed_assert_settings(struct testbed *t);

void testbed_fail(struct testbed *t, const struct episode *e);
/* Ends the failure, and starts the process again if it has ended. */
void testbed_mend(struct testbed *t, const struct episode *e);
