/*
 * probe.h - sends a pipeline of commands to a simulated node on a new connection, as a client.
 */
#pragma once
#include "../engine/sim_tcp.h"
#include "start_case.h"

#define PROBE_SITE     NODES
#define PROBE_PATIENCE (3 * USEC_PER_SEC) /* a later reply counts as a failure */

/* A probe starts as all zeroes. The caller adds the commands to `out`. */
struct probe {
    struct sim_clock *world;
    struct tcp_end *tcp; /* NULL: the probe has ended */
    struct buf out, in;
    size_t taken; /* bytes of `in` */
    struct timer look;
};

/* What `stats cluster` says. All is false without a reply. */
struct probe_status {
    bool answers;
    bool is_isolated;
    bool is_in_sync; /* with all nodes */
    unsigned alive;  /* a bit for each node that this one counts as alive */
    unsigned dead;   /* the number of absent members */
};

/* Connects, and lets no time pass. */
void probe_send(struct probe *p, struct sim_network *paths, unsigned node);
/* Lets time pass until all probes have their replies, or until that time. Then ends them. */
void probe_await(struct sim_clock *world, struct probe *probes, unsigned count, usec_t until);
/* Returns the next reply: a value, or else its line, or else "no reply". Valid until
 * probe_fini(). */
const char *probe_take(struct probe *p);
void probe_fini(struct probe *p);

/* Asks the nodes that have a bit in `nodes`. Waits at most until that time. */
void probe_ask_status(struct sim_network *paths, unsigned nodes, usec_t until,
                      struct probe_status ret[static NODES]);
