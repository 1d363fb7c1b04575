/*
 * globe.h - runs the clusters of two or three regions under one simulated clock.
 *
 * Each region has a network of its own. Its sites are the machines, the gateway, one site for each
 * region that connects to it, and the clients. A process has one globe.
 */
#pragma once
#include "../cluster/sim_host.h"
#include "node/region/region_agent.h"

#define GLOBE_REGIONS  3u
#define GLOBE_MACHINES 4u /* of a region; one is spare */
#define GLOBE_LAG      (2 * USEC_PER_SEC)
#define GLOBE_DISTANCE (50 * USEC_PER_MSEC) /* each way */
#define SECONDS(n)     ((n) * USEC_PER_SEC)
#define MSEC(n)        ((n) * USEC_PER_MSEC)

enum { SITE_GATEWAY = GLOBE_MACHINES, SITE_FOREIGN, SITE_CLIENTS = SITE_FOREIGN + GLOBE_REGIONS };
/* The port tells how a connection is logged in. */
enum { PORT_TRUSTED = 1, PORT_TENANT, PORT_REGION };

enum globe_kind {
    GLOBE_WILD,    /* any faults */
    GLOBE_GENTLE,  /* cuts that fit the queue, and rolling restarts */
    GLOBE_EMPTIED, /* whole regions return empty */
    GLOBE_KINDS,
};

struct machine_socket {
    struct tcp_end *tcp;
    uint64_t number; /* of the agent's connection */
    usec_t give_up;
};

struct machine {
    struct host host; /* the first member */
    struct region *region;
    unsigned bit; /* in a set of all machines */
    struct region_agent *agent;
    struct machine_socket socket[REGION_AGENT_CONNS];
    struct timer step;
    char traced[160];
};

struct region {
    unsigned index, nodes;
    struct sim_network paths;
    struct machine machine[GLOBE_MACHINES];
    struct host gateway;
    bool has_gateway, has_disks;
    bool is_full;       /* it has little memory, and evicts */
    bool has_flash;     /* and compression */
    bool is_listed;     /* it and the other listed regions name each other */
    bool shares_x;      /* its pool x travels */
    usec_t troubled_at; /* by a fault of its own, until it is in sync again; else INT64_MAX */
    usec_t calm_since;
    usec_t missed_at;    /* it may have missed deletes, and compared for them, until then */
    bool keeps_sessions; /* it has region_flush=no */
    usec_t offset;       /* of its clocks; each node has a smaller one too */
    const char *options[20];
    char name_option[16], list_option[96], pools[512];
};

struct globe {
    struct sim_clock world;
    struct rng rng;
    enum globe_kind kind;
    bool is_hasty; /* a fault may follow before its cluster has recovered from the last one */
    bool repeats_at_home;
    unsigned count;
    usec_t skew;         /* the most by which two clocks differ */
    size_t queue_limit;  /* in place of regions_queue_limit(); 0: that */
    const char *watched; /* a key to trace, or NULL */
    struct region region[GLOBE_REGIONS];
};

extern struct globe globe;

#define EACH_REGION(r) for (struct region *r = globe.region; r < globe.region + globe.count; r++)
#define EACH_MACHINE(m, r)                                                                         \
    for (struct machine *m = (r)->machine; m < (r)->machine + GLOBE_MACHINES; m++)

/* Chooses the clusters by the seed, and starts them. */
void globe_start(uint64_t seed);
void globe_run(usec_t time);
/* Blocks or opens the connections that one region makes to another. */
void globe_cut(const struct region *from, struct region *to, bool is_cut);
/* Gives the nodes of a region the settings that follow from is_listed and shares_x. */
void globe_configure(struct region *r);
/* Returns the running machine that has this store, or NULL. */
struct machine *globe_machine_of(const struct store *s);
/* Returns a random node that takes clients, or NULL. */
struct machine *region_any_node(struct region *r);
/* True if the node's view has that machine's process as a live member. */
bool machine_sees(const struct machine *m, const struct machine *other);
/* True if the node is the primary of the key by its own view. */
bool machine_is_primary(const struct machine *m, struct slice key);
/* Empties the disk and the flash file of a machine that does not run. */
void machine_wipe(struct machine *m);

static inline bool
globe_is_cut(const struct region *from, const struct region *to)
{
    return path_is_blocked(&to->paths, SITE_FOREIGN + from->index, 0);
}

static inline unsigned
globe_random(unsigned below)
{
    return (unsigned)rng_below(&globe.rng, below);
}
