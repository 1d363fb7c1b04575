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

#define SITES_MAX 13 /* of a run with random faults: 12 nodes, and the clients */
#define NETWORK_SITES_MAX 255 /* of any run */

struct path {
    usec_t delay;     /* minimum */
    usec_t jitter;    /* maximum extra delay */
    /* fraction of packets; on a stream each loss costs a retransmission timeout */
    double loss;
    double duplicate; /* fraction of datagrams */
    double reorder;   /* fraction of datagrams that arrive out of order */
    unsigned blocks;  /* number of active faults that block the path */
    bool rejects;     /* with blocks: a segment is answered by a reset, as a firewall may do */
    bool no_tcp;      /* streams that were opened this way lose all segments, in both directions */
};

struct tcp;
struct tcp_end;
struct datagram;

/* A host's state and its handlers for incoming traffic. */
struct site {
    bool powered;   /* false: no response at all, not even a reset */
    bool listening; /* false: connections are refused, datagrams dropped */
    bool has_wrong_keys; /* no other node understands it, nor it them */
    void (*datagram)(void *arg, unsigned from, struct slice bytes);
    void (*accept)(void *arg, struct tcp_end *end, int port);
    void *arg;
    /* Further processes, on the ports from SITE_PORT_GATEWAYS on. */
    void (*accept_gateway)(void *gateways, struct tcp_end *end, int port);
    void *gateways;
    int64_t bytes_per_sec;         /* of its streams, in each direction; 0: no limit */
    usec_t sends_until, gets_until; /* its network is busy until then */
};

#define SITE_PORT_GATEWAYS 20000

struct sim_network {
    struct sim_clock *world;
    struct rng rng;
    unsigned count; /* sites */
    struct site site[NETWORK_SITES_MAX];
    struct path *path[NETWORK_SITES_MAX]; /* [from][to] */
    struct datagram *datagrams; /* in flight */
    struct tcp *streams;
    unsigned squeeze; /* if not 0, replaces the TCP window, in bytes */
    uint64_t sent, lost; /* datagrams */
    unsigned open;       /* streams */
};

void sim_network_init(struct sim_network *p, struct sim_clock *w, unsigned sites);
/* Drops the remaining streams and datagrams. */
void sim_network_fini(struct sim_network *p);

/* Returns a random latency for one packet. */
usec_t path_delay(struct sim_network *p, unsigned from, unsigned to);
static inline bool
path_is_blocked(const struct sim_network *p, unsigned from, unsigned to)
{
    return p->path[from][to].blocks > 0;
}
/* Returns true with probability `share`. */
bool sim_network_chance(struct sim_network *p, double share);

void sim_network_datagram(struct sim_network *p, unsigned from, unsigned to, struct slice bytes);

/* Convert between a site and its gossip address. An unknown address gives NETWORK_SITES_MAX. */
struct addr site_addr(unsigned site);
unsigned site_of(const struct addr *addr);
