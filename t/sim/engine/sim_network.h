/*
 * sim_network.h - simulates network paths between hosts, their faults and their datagrams.
 *
 * A host is identified by a number, its site. The last site represents all clients. A path has one
 * direction: faults from a to b do not affect b to a.
 */
#pragma once
#include "base/rng.h"
#include "sim_clock.h"
#include "types/cluster.h"

#define SITES_MAX 13 /* 12 nodes, and the clients */

struct path {
    usec_t delay;     /* at least */
    usec_t jitter;    /* and up to so much more */
    double loss;      /* share of packets; of a stream each costs a time-out */
    double duplicate; /* share of datagrams */
    double reorder;   /* share of datagrams that are overtaken */
    unsigned blocks;  /* reasons for which nothing gets through */
};

struct tcp;
struct tcp_end;
struct datagram;

/* What a machine does with what comes. */
struct site {
    bool powered;   /* false: nothing answers, not even to refuse */
    bool listening; /* false: connections are refused, datagrams dropped */
    void (*datagram)(void *arg, unsigned from, struct slice bytes);
    void (*accept)(void *arg, struct tcp_end *end, int port);
    void *arg;
};

struct sim_network {
    struct sim_clock *world;
    struct rng rng;
    unsigned count; /* sites */
    struct site site[SITES_MAX];
    struct path path[SITES_MAX][SITES_MAX];
    struct datagram *datagrams; /* in flight */
    struct tcp *streams;
    unsigned squeeze; /* bytes that a stream may have under way, instead of its usual window; 0 */
    uint64_t sent, lost; /* datagrams */
    unsigned open;       /* streams */
};

void sim_network_init(struct sim_network *p, struct sim_clock *w, unsigned sites);
/* Streams and datagrams that are left are dropped. */
void sim_network_fini(struct sim_network *p);

/* How long one packet takes. */
usec_t path_delay(struct sim_network *p, unsigned from, unsigned to);
static inline bool
path_is_blocked(const struct sim_network *p, unsigned from, unsigned to)
{
    return p->path[from][to].blocks > 0;
}
/* True once in so many, by chance. */
bool sim_network_chance(struct sim_network *p, double share);

void sim_network_datagram(struct sim_network *p, unsigned from, unsigned to, struct slice bytes);

/* Node i as gossip names it, and back; SITES_MAX: nobody's. */
struct cluster_addr site_addr(unsigned site);
unsigned site_of(const struct cluster_addr *addr);
