/*
 * large_cluster.h - runs the real membership of up to some thousand nodes in virtual time.
 *
 * A node's main thread handles one input at a time. Its workers are models: they adopt a view, and
 * report it as applied, swept and copied after fixed times. Nodes share equal ring tables and
 * member infos.
 */
#pragma once
#include "../engine/event_queue.h"
#include "base/rng.h"
#include "membership/membership.h"
#include "settings/settings.h"

struct input;

struct large_node {
    struct membership *control; /* NULL: it does not run */
    struct metrics metrics;
    struct view *used;          /* by its workers; NULL: none yet */
    struct membership_progress work;
    struct input *first, **last; /* for its main thread */
    unsigned datagrams;          /* among them */
    bool has_progress, is_queued, has_left, has_vanished;
    usec_t busy_until, wake_at;
};

struct large_traffic {
    uint64_t datagrams, datagram_bytes, states, state_bytes;
};

struct large_cluster {
    struct large_node *node;
    unsigned count;
    usec_t now;
    bool counts_cpu; /* a call of membership takes its real CPU time; else none */
    bool at_quorum;  /* all keys have that level, and three replicas */
    unsigned zones;  /* node i is in zone i % zones; 0: none */
    struct rng rng;
    struct settings settings;
    struct event_queue events;
    struct member_cache *infos;
    struct large_traffic sent;
    /* Called when node[i].used has changed, and for the events of large_cluster_at(). */
    void (*on_view)(struct large_cluster *c, unsigned i);
    void (*on_event)(struct large_cluster *c, void *ptr);
};

/* Makes count nodes, of which the first `running` form a settled cluster. Set the callbacks and
 * counts_cpu first. Aborts if out of memory. */
void large_cluster_init(struct large_cluster *c, unsigned count, unsigned running, uint64_t seed);
/* No event of large_cluster_at() may be pending. */
void large_cluster_fini(struct large_cluster *c);
void large_cluster_run(struct large_cluster *c, usec_t time);
/* Starts a node, with node 0 as its seed. */
void large_cluster_start(struct large_cluster *c, unsigned i);
/* Tells a node to stop or to drain; it ends when it has handed over. */
void large_cluster_leave(struct large_cluster *c, unsigned i, bool for_good);
/* Ends a node as a power cut does: its machine answers nothing. */
void large_cluster_vanish(struct large_cluster *c, unsigned i);
void large_cluster_at(struct large_cluster *c, usec_t at, void *ptr);
/* Draws the time that a packet takes. */
usec_t large_cluster_latency(struct large_cluster *c);
/* Returns the index of the node with this address. */
unsigned large_cluster_index(const struct addr *addr);
