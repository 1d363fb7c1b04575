/*
 * swim_cluster.h - runs many SWIM instances in one process, on simulated links, in virtual time.
 *
 * Datagrams are passed as values and counted with their encoded size. With config.codec they are
 * really encoded. A node that is stopped or blocked on I/O receives its buffered datagrams when it
 * resumes.
 *
 * The same config and plan give the same run, which a hash verifies.
 */
#pragma once
#include "../engine/event_queue.h"
#include "cluster/swim.h"
#include "sim_latency.h"
#include "swim_faults.h"
#include <stdarg.h>
#include <stdio.h>

#define SWIM_CLUSTER_START ((usec_t)1764000000 * USEC_PER_SEC) /* time of day when a run starts */
#define SWIM_CLUSTER_PORT  11311
#define SWIM_CLUSTER_QUEUE 256 /* datagrams that a socket buffers, each way */

struct swim_cluster;

struct packet {
    struct packet *next;
    uint32_t from, to;
    node_id  from_id;
    uint64_t asked; /* TCP_PING: the probed node; PULL: not 0 if it replies to a digest */
    enum packet_kind {
        PACKET_UDP,
        PACKET_SYNC, /* opens a push/pull: a digest, or empty without digests */
        PACKET_WANT, /* without digests: the handshake reply */
        PACKET_PUSH, /* a full state; with digests it opens a connection */
        PACKET_PULL, /* the reply: a full state, or only the digest if equal */
        PACKET_TCP_PING,
        PACKET_TCP_ACK,
        PACKET_TCP_REFUSED,
    } kind;
    uint32_t count;
    uint32_t bytes;
    struct gossip_message message[];
};

struct packets {
    struct packet *first, **last;
    unsigned count;
};

struct sim_node {
    struct swim *swim; /* NULL: not running */
    bool     leaving;
    bool     left;      /* its last process left gracefully */
    bool     started;   /* at least once */
    unsigned io, stop;  /* active faults that block its I/O; those that also stop its timers */
    unsigned runs;
    usec_t   wake_at;
    usec_t   timer_at;  /* its next timer event in the heap; INT64_MAX: none */
    unsigned same_time; /* ticks without time passing */
    usec_t   last_tick;
    struct packets in, out; /* socket buffers */
    /* Traffic sent. */
    uint64_t sent, sent_bytes;           /* datagrams */
    uint64_t stream_bytes, connections;  /* TCP */
    uint64_t messages[GOSSIP_DIGEST + 1];
};

/* Statistics of a run. */
struct swim_cluster_figures {
    uint64_t events, datagrams, lost;
    uint64_t suspicions, deaths, refuted, returned, accused;
};

struct swim_cluster_config {
    unsigned nodes;
    uint64_t seed;
    struct swim_config swim; /* for every node, except self and seed */
    bool   joining;          /* nodes initially know only the first three */
    bool   codec;
    /* push/pull as in src/membership/step/membership_sync.h; false: full states only */
    bool   digests;
    bool   own_infos;        /* each node has its own copies of member data */
    bool   check;            /* check invariants after every step; for small clusters */
    bool   refuses;          /* a host refuses probes and data links after its process has ended */
    double loss;
    FILE  *trace;            /* NULL: none */
    /* Called for every change that a node observes. Must not step a node. */
    void (*on_change)(struct swim_cluster *w, unsigned observer, const struct swim_change *c);
    /* Called when an event added by swim_cluster_call() is due. */
    void (*on_call)(struct swim_cluster *w, uint64_t number);
    void *ctx;
};

struct swim_cluster {
    struct swim_cluster_config config;
    struct event_queue events;
    struct sim_latency wire;
    struct rng rng;
    usec_t now; /* since the start */
    struct sim_node *node;
    struct plan plan; /* a copy; zeroed without one */
    struct member_cache *infos;
    struct invariants *safety;
    struct swim_cluster_figures figures;
    uint64_t hash;
    char failed[512]; /* the first violation; if not empty, the run has ended */
};

/*
 * Nodes start at once and know each other. With config.joining they start within the first probe
 * interval. plan may be NULL.
 */
void swim_cluster_init(struct swim_cluster *w, const struct swim_cluster_config *config,
                       const struct plan *plan);
void swim_cluster_fini(struct swim_cluster *w);
/* Runs until that time or the first violation. */
void swim_cluster_run(struct swim_cluster *w, usec_t until);
/* Schedules on_call() with this number. */
void swim_cluster_call(struct swim_cluster *w, usec_t at, uint64_t number);

/* Actions for on_call(). behind: how far the node's clock is set back. */
void swim_cluster_crash(struct swim_cluster *w, unsigned node);
void swim_cluster_restart(struct swim_cluster *w, unsigned node, usec_t behind);
void swim_cluster_leave(struct swim_cluster *w, unsigned node);
void swim_cluster_change(struct swim_cluster *w, unsigned node);

node_id swim_cluster_id(unsigned node);
/* Returns a node's index; at least config.nodes for an unknown id. */
unsigned swim_cluster_node(node_id id);
struct addr swim_cluster_addr(unsigned node);
bool swim_cluster_runs(const struct swim_cluster *w, unsigned node);
/* True if all running nodes have the correct membership. Otherwise describes a difference in
 * why. */
bool swim_cluster_agrees(const struct swim_cluster *w, char *why, size_t size);
/* Fails the run. Only the first failure is kept. */
void __attribute__((format(printf, 2, 3)))
swim_cluster_fail(struct swim_cluster *w, const char *fmt, ...);

/* The parameters of a profile. */
void profile_config(struct swim_config *c, enum plan_profile p);

/* Returns the shared copy of a member_info, valid for the whole run. Returns NULL for NULL. */
const struct member_info *member_cache_keep(struct member_cache *t, const struct member_info *info);
struct member_cache *member_cache_new(void);
void member_cache_free(struct member_cache *t);
