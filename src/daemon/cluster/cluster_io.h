/*
 * cluster_io.h - drives the membership state machine from the cluster port and timers.
 *
 * The port carries gossip over UDP.  Over TCP it carries full states, probes and incoming data
 * links, which go to the workers after the hello (cluster_conns.h).  A thread resolves seeds
 * (seeds.h).  All decisions are made in membership/membership.h.
 *
 * Main thread, unless noted.  Tested in t/cluster/basics.py.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "membership/last_run.h"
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

struct cluster_io_config {
    struct node      *node; /* not owned */
    struct loop      *loop; /* main loop; not owned */
    struct peer_auth *peer_auth; /* not owned; NULL: other nodes need no keys */
    unsigned          client_port; /* TCP port where clients are served; 0: none */
    unsigned (*gateway_links_max)(const struct settings *s); /* connections of all gateways */
    /* Returns the ID of a node without node_id.  The arguments are those of own_id_choose(). */
    node_id       (*choose_id)(void *arg, const struct member_info *self, bool is_placeholder);
    /* An earlier process at that other address has this node's ID.  NULL: the node waits. */
    void          (*id_taken)(void *arg, const struct addr *by);
    /* The node has joined and has its ring entry: it can serve clients.  Called once. */
    void          (*up)(void *arg);
    /* Live nodes reject this one, or do not serve yet; it waits, and clients get an error.  Called
     * repeatedly. */
    void          (*shut_out)(void *arg);
    /* The view has changed: the maintenance thread may have work. */
    void          (*changed)(void *arg);
    /* The ring has to be saved; see membership_out.ring. */
    void          (*saved_ring)(void *arg, struct slice saved_ring);
    /* These members have to be saved, unless the node has a data directory; they may be the same
     * as before. */
    void          (*saved_members)(void *arg, struct slice members);
    /* Votes have to be saved, and node->votes_saved set to the number then. */
    void          (*saved_votes)(void *arg, struct slice votes, uint64_t number);
    /* Has to remove some records; returns true if none is left.  See membership_discards(). */
    bool          (*discard)(void *arg);
    /* The node has announced its departure; follows cluster_io_leave(). */
    void          (*left)(void *arg);
    void             *arg; /* not owned */
};

/* Binds the cluster port on each client address and determines the advertised address.  May
 * block for a second to resolve a seed.  The caller owns the result. */
MUST_CHECK err_t cluster_io_new(const struct cluster_io_config *config, struct cluster_io **ret,
                             struct err_detail *d);
/* This node's id, the same each time it is started; 0 for NULL. */
node_id cluster_io_id(const struct cluster_io *g);
/* Returns the hello that this node sends; zeroed for NULL. */
struct peer_hello cluster_io_hello(const struct cluster_io *g);
/* Writes "CLUSTER: PORT".  NULL is allowed. */
void cluster_io_write_ports(const struct cluster_io *g, FILE *out);

/* Shows workers and statistics a joining node during recovery.  Call before cluster_io_start(). */
void cluster_io_recovers(struct cluster_io *g);
/* See membership_saved_whole_at().  Returns 0 if g is NULL. */
usec_t cluster_io_was_whole_at(const struct cluster_io *g, struct slice saved_ring);
/* See membership_resume().  Call before cluster_io_start(). */
bool cluster_io_resume(struct cluster_io *g, const struct last_run_files *files);
/* Starts gossip.  Stores workers, which receive views and incoming data links. */
void cluster_io_start(struct cluster_io *g, struct worker_threads *workers);
/*
 * Begins shutdown.  With for_good or leave_on_stop, the node hands off its data and leaves the
 * ring.  Otherwise it keeps its ring entry and replicas take over at once.  config.left is called
 * when the other nodes know, or at once if there are none.
 */
void cluster_io_leave(struct cluster_io *g, bool for_good);
/* Reloads the key file, if gossip has started.  NULL is allowed. */
void cluster_io_keys_reload(struct cluster_io *g);
/* Does the next step of the rotation to keyring_file_wanted(), once all live members and connected
 * gateways have the last one.  NULL is allowed. */
void cluster_io_keys_step(struct cluster_io *g);
/* Tells the other members whether the key file has been written.  NULL is allowed. */
void cluster_io_keys_tell_saved(struct cluster_io *g);
/* Passes the progress of other threads to membership.  Call after each loop iteration.  NULL is
 * allowed. */
void cluster_io_poll(struct cluster_io *g);
/* Applies a change of the live settings, such as join.  NULL is allowed. */
void cluster_io_follow_settings(struct cluster_io *g);
/* Closes all sockets and stops callbacks.  Call before the workers stop.  NULL is allowed. */
void cluster_io_stop(struct cluster_io *g);
/* Returns the output of membership_write_clean_stop(); nothing if g is NULL or out of memory.  Call
 * after cluster_io_stop().  The caller frees the result with buf_free(). */
struct buf cluster_io_clean_stop(const struct cluster_io *g);
/* Frees g and all views.  Call after the workers and the node are freed.  NULL is allowed. */
void cluster_io_free(struct cluster_io *g);

/* Queues liveness evidence from a data link; drops it if the queue is full.  Any thread, from
 * cluster_io_start() until the workers have stopped.  NULL is allowed. */
void cluster_io_report(struct cluster_io *g, node_id id, enum member_evidence what);
