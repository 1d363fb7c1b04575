/*
 * cluster_io.h - the node among others: its cluster port, and what drives its view of the cluster.
 *
 * One port, by UDP for gossip and by TCP for whole states, probes and the data links of other
 * nodes' workers, which are greeted here and handed to our own workers
 * (daemon/peer/cluster_conns.h).  Seeds are looked up in a thread of their own
 * (daemon/cluster/seeds.h).  What is decided is decided by membership/membership.
 *
 * Main thread, except where said.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "proto/peer.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stdio.h>

struct cluster_io;
struct loop;
struct node;
struct settings;
struct peer_auth;
struct worker_threads;

/* True if the settings make the node one of a cluster. */
bool cluster_io_wanted(const struct settings *s);

struct cluster_io_config {
    struct node      *node; /* kept */
    struct loop      *loop; /* main's; kept */
    struct peer_auth *trust; /* kept; NULL: other nodes need no keys */
    unsigned          client_port; /* TCP port where clients are served; 0: none */
    /* This node has looked for others and has its place: clients may come.  Called once. */
    void          (*up)(void *arg);
    /* Others live and shut it out: it waits for them, and who comes is told.  Called again and
     * again. */
    void          (*shut_out)(void *arg);
    /* The node has another view: there may be work for the upkeep thread. */
    void          (*changed)(void *arg);
    /* By these facts about the ring it holds its records from now on: membership_write_ring(). */
    void          (*facts)(void *arg, struct slice facts);
    /* It has left, and has told; called after cluster_io_leave(). */
    void          (*left)(void *arg);
    void             *arg; /* kept */
};

/*
 * Binds the cluster port at each address that clients are served at, and finds out by which address
 * others reach this node: that may take a second if it depends on how a seed's name is resolved.
 * Gives.
 */
MUST_CHECK err_t cluster_io_new(const struct cluster_io_config *config, struct cluster_io **ret,
                             struct err_detail *d);
/* This node's id, the same each time it is started; 0 for NULL. */
node_id cluster_io_id(const struct cluster_io *g);
/* What it says of itself when it greets others; zeroed for NULL. */
struct peer_hello cluster_io_hello(const struct cluster_io *g);
/* Writes "CLUSTER: PORT".  NULL is fine. */
void cluster_io_write_ports(const struct cluster_io *g, FILE *out);

/* The node has records of its last run, which ended at about this time of day, and the facts that
 * were told last.  Before cluster_io_start(). */
void cluster_io_holds(struct cluster_io *g, usec_t until, struct slice facts);
/* Begins to gossip; views go to these workers, as do the data links of others.  Keeps workers. */
void cluster_io_start(struct cluster_io *g, struct worker_threads *workers);
/*
 * The node ends: it hands over what it holds and gives up its place, if for_good or leave_on_stop
 * says so; or it keeps the place, and others act for it at once.  config.left is called when they
 * know it, or at once if there are none.
 */
void cluster_io_leave(struct cluster_io *g, bool for_good);
/* Reads the file of keys again, if it has begun.  NULL is fine. */
void cluster_io_keys_reload(struct cluster_io *g);
/* Other threads may have done what control waits for.  At the end of each turn; NULL is fine. */
void cluster_io_poll(struct cluster_io *g);
/* Closes every socket; nothing is called any more.  Before the workers end.  NULL is fine. */
void cluster_io_stop(struct cluster_io *g);
/* Frees it and all views.  With the workers gone and the node freed.  NULL is fine. */
void cluster_io_free(struct cluster_io *g);

/*
 * What a data link knows of a node.  Any thread, from cluster_io_start() until
 * the workers have ended; NULL is fine.  Too many at once are forgotten.
 */
void cluster_io_report(struct cluster_io *g, node_id id, enum member_evidence what);
