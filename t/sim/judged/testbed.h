/*
 * testbed.h - runs the machines of a scenario, and makes them fail.
 *
 * All nodes have pools and keys at all three levels. Those of a full cluster have flash and
 * compression too. The gateway has a machine of its own, which stays with the majority.
 */
#pragma once
#include "../cluster/sim_host.h"
#include "scenario.h"

#define TESTBED_OPTIONS_MAX 20u

struct testbed {
    struct sim_clock world;
    struct sim_network paths;
    const struct scenario *scenario;
    struct machines machines;
    struct host_ops ops;
    struct host host[SCENARIO_MACHINES];
    struct host gateway;
    const char *options[TESTBED_OPTIONS_MAX]; /* of the gateway; a node adds its zone */
    const char *node_options[SCENARIO_MACHINES][1 + TESTBED_OPTIONS_MAX];
    char resync_rate[32], write_level[32], write_levels[64], pools[1024];
    unsigned wiped;                      /* the machines that have lost their files */
    unsigned unseeded;                   /* the machines without join */
    usec_t spare_is_alone_until;         /* its readiness may be that of a cluster of one */
    unsigned replicas, placement, rules; /* what the nodes ask for; indices of testbed.c */
};

/* Starts all processes but the spares. Stores s; it must outlive t. */
void testbed_start(struct testbed *t, const struct scenario *s, uint64_t seed);
/* Lets so much time pass. */
void testbed_run(struct testbed *t, usec_t time);

/* Gives these settings other values on all nodes, live and for their next start. */
void testbed_change(struct testbed *t, unsigned changes, uint64_t random);
/* Ends the run unless all nodes and the gateway have the values in force that were asked for. */
void testbed_assert_settings(struct testbed *t);

void testbed_fail(struct testbed *t, const struct episode *e);
/* Ends the failure, and starts the processes that have ended or their replacement. */
void testbed_mend(struct testbed *t, const struct episode *e);

/* Begins a planned stop. */
void testbed_stop(struct testbed *t, unsigned machine);
/* Starts new machines with these seeds. */
void testbed_launch(struct testbed *t, unsigned machines, unsigned seeds);
/* Gives stopped machines other seeds, and the gateway too. */
void testbed_set_seeds(struct testbed *t, unsigned machines, unsigned seeds);
/* Empties all files of stopped machines. */
void testbed_wipe(struct testbed *t, unsigned machines);
/* Lets an operator forget dead machines. Time passes while the nodes count them as alive. */
void testbed_forget(struct testbed *t, unsigned machines);
/* True if a repair by a running node has deleted a value. */
bool testbed_has_repaired(struct testbed *t);
/* Ends the run if a stop takes too long. */
void testbed_assert_stops_end(struct testbed *t);
/* Lets time pass until all stops and drains have ended. */
void testbed_await_exits(struct testbed *t);
