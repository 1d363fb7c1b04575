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

#define SWARM_START ((usec_t)1764000000 * USEC_PER_SEC) /* time of day when a run starts */
#define SWARM_PORT  11311
#define SWARM_QUEUE 256 /* datagrams that a socket keeps, each way */

struct swim_cluster;

struct packet {
    struct packet *next;
    uint32_t from, to;
    node_id  from_id;
    uint64_t asked; /* TCP_PING: who is meant; PULL: not 0: it answers a digest alone */
    enum packet_kind {
        PACKET_UDP,
        PACKET_SYNC, /* a connection for push/pull: a digest, or nothing yet if there are none */
        PACKET_WANT, /* on it, if there are none: greetings */
        PACKET_PUSH, /* a whole state: on it, or, if there are digests, a connection */
        PACKET_PULL, /* the answer: a whole state, or a digest alone: of the same */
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
    struct swim *swim; /* NULL: does not run */
    bool     leaving;
    bool     left;      /* the last thing it did was to leave in peace */
    bool     started;   /* ever */
    unsigned io, stop;  /* how many faults block it; stop those that also stop its timers */
    unsigned runs;
    usec_t   wake_at;
    usec_t   timer_at;  /* the next event of a timer in the heap; INT64_MAX: none */
    unsigned same_time; /* ticks without time passing */
    usec_t   last_tick;
    struct packets in, out; /* kept by its sockets */
    /* What it sent. */
    uint64_t sent, sent_bytes;           /* datagrams */
    uint64_t stream_bytes, connections;  /* TCP */
    uint64_t messages[GOSSIP_DIGEST + 1];
};

/* What a run counts. */
struct swim_cluster_figures {
    uint64_t events, datagrams, lost;
    uint64_t suspicions, deaths, refuted, returned, accused;
};

struct swim_cluster_config {
    unsigned nodes;
    uint64_t seed;
    struct swim_config swim; /* of every node but for self and seed */
    bool   joining;          /* the first three are known at the start, and nobody else */
    bool   codec;
    bool   digests;      /* push/pull is that of src/membership/membership_sync.c, of members alone;
                            without, whole states are exchanged each time */
    bool   own_infos;        /* each node keeps descriptions of its own */
    bool   check;            /* safety after every step; for small swarms */
    bool   refuses;          /* the machine of a process that ended answers for it: connections are
                                refused, of probes and of the data links that all have */
    double loss;
    FILE  *trace;            /* NULL: none */
    /* Told of every change that a node sees.  Must not step. */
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
    char failed[512]; /* not empty: what was violated first; the run has ended */
};

/*
 * Nodes begin at once and know each other, or at moments within the first probe interval if they
 * have to join.  plan may be NULL.
 */
void swim_cluster_init(struct swim_cluster *w, const struct swim_cluster_config *config,
                       const struct plan *plan);
void swim_cluster_fini(struct swim_cluster *w);
/* Until that moment, or until something is violated. */
void swim_cluster_run(struct swim_cluster *w, usec_t until);
/* on_call() with this number at that moment. */
void swim_cluster_call(struct swim_cluster *w, usec_t at, uint64_t number);

/* What a call may do to a node.  behind: how much its clock is. */
void swim_cluster_crash(struct swim_cluster *w, unsigned node);
void swim_cluster_restart(struct swim_cluster *w, unsigned node, usec_t behind);
void swim_cluster_leave(struct swim_cluster *w, unsigned node);
void swim_cluster_change(struct swim_cluster *w, unsigned node);

node_id swim_cluster_id(unsigned node);
/* The number of a node; `of` and more: none of ours. */
unsigned swim_cluster_node(node_id id);
struct cluster_addr swim_cluster_addr(unsigned node);
bool swim_cluster_runs(const struct swim_cluster *w, unsigned node);
/* True if all running nodes hold the same, and it is true.  If not, says into why what differs. */
bool swim_cluster_agrees(const struct swim_cluster *w, char *why, size_t size);
/* Ends the run, unless it has failed already. */
void __attribute__((format(printf, 2, 3)))
swim_cluster_fail(struct swim_cluster *w, const char *fmt, ...);

/* The parameters of a profile. */
void profile_config(struct swim_config *c, enum plan_profile p);

/* The same member_info for the same content, valid for the whole run.  Gives NULL for none. */
const struct member_info *member_cache_keep(struct member_cache *t, const struct member_info *info);
struct member_cache *member_cache_new(void);
void member_cache_free(struct member_cache *t);
