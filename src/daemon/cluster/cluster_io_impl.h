/*
 * cluster_io_impl.h - declares the state that the cluster_io files share.
 *
 * cluster_io.c drives membership, cluster_io_tcp.c handles TCP exchanges, cluster_io_events.c
 * events from other threads, and cluster_io_keys.c the key ring.
 */
#pragma once
#include "cluster/isolation.h"
#include "daemon/cluster/cluster_io.h"
#include "daemon/cluster/cluster_log.h"
#include "daemon/cluster/duplicate_log.h"
#include "daemon/cluster/seeds.h"
#include "daemon/cluster/sync_log.h"
#include "daemon/cluster/view_reclaim.h"
#include "daemon/peer/cluster_conns.h"
#include "daemon/peer/cluster_sockets.h"
#include "membership/membership.h"
#include <pthread.h>

#define CLUSTER_IO_EVIDENCE_MAX 1024
#define CLUSTER_IO_PORT_DEFAULT 21211 /* for seeds, if the local port gives no hint */

_Static_assert(SEEDS_MAX <= ISOLATION_SEEDS, "membership keeps all seeds");

struct evidence {
    node_id              id;
    enum member_evidence what;
};

struct cluster_io {
    struct cluster_io_config config;
    const struct settings *settings;
    struct worker_threads     *workers; /* NULL until cluster_io_start() */
    struct membership         *membership;
    struct seeds              *seeds; /* NULL: there are none */
    struct seeds              *added; /* by "cluster join"; or NULL */
    struct seeds              *requested; /* the latest of those, until resolved once; or NULL */
    char                       join[SETTINGS_TEXT_MAX]; /* the list of seeds */
    struct cluster_conns       conns;
    struct member_info         self;
    struct cluster_sockets     places;
    struct ev_timer            wake;
    struct ev_async            news; /* signals new seeds or evidence */
    struct membership_progress work; /* of other threads, as last reported */
    struct view_reclaim        views;
    struct cluster_log_dead    dead;
    struct cluster_log_reasons reasons;
    struct duplicate_log       duplicates;
    struct sync_log            sync_log;
    bool                       is_up, leaves, has_left, has_exited;
    bool                       is_alone; /* logged; no node has joined since */
    struct addr                foreigner; /* has just answered for another installation */
    struct addr                twin; /* has this node's ID, by the gossip of this cluster */
    struct addr                refuser; /* that node.refusal names; port 0: none */
    usec_t                     refresh_next; /* of seeds */
    /* Separate log rate limits, so that unreachable nodes do not hide misconfigured ones. */
    usec_t                     odd_next, fail_next, wrong_next, shut_next;
    usec_t                     gateways_next;
    /* Liveness evidence from the workers. */
    pthread_mutex_t            lock;
    struct evidence            evidence[CLUSTER_IO_EVIDENCE_MAX];
    size_t                     evidence_count;
};

/* Executes the actions that membership has requested. */
void cluster_io_apply(struct cluster_io *g, const struct membership_out *out);
/* Lets membership run soon, after a report that has no output. */
void cluster_io_hurry(struct cluster_io *g);
/* Scales a duration to the configured gossip speed. */
usec_t cluster_io_scale(const struct cluster_io *g, usec_t lan);
/* True if the rate limit allows a log line now; advances *next. */
bool cluster_io_may_log(const struct cluster_io *g, usec_t *next);

/* Copies the key ring to *room and returns it; NULL if there is none. */
const struct keyring *cluster_io_keys_ring(const struct cluster_io *g, struct keyring *room);
/* begin warns if keys are needed but missing; take installs a key ring; obey applies a client's
 * key request. */
void cluster_io_keys_begin(struct cluster_io *g);
void cluster_io_keys_take(struct cluster_io *g, const struct keyring *ring);
void cluster_io_keys_obey(struct cluster_io *g);

/* Publishes the key IDs to the workers. */
void cluster_io_keys_show(struct node *n, const struct keyring *ring);
/* Warns if a reloaded ring lacks the key in use.  For a process that is in contact with nodes. */
void cluster_io_keys_warn_if_dropped(const struct node *n, const struct keyring *ring);

/* cluster_io_tcp.c.  Describes a failed connection.  Except for plain I/O errors, the text follows
 * "it". */
const char *cluster_io_failure_text(const struct view *v, const struct cluster_conns_result *r);
/* Returns the problem that a gateway's failed push/pull shows; RPL_GATEWAY_LOST if the node may be
 * down. */
enum reply_code cluster_io_failure_reply(const struct cluster_conns_result *r);
/* Withdraws node.refusal once a live member has its address. */
void cluster_io_review_refusal(struct cluster_io *g);
extern const struct cluster_conns_ops cluster_io_tcp_ops;

/* cluster_io_events.c.  Passes new addresses of the seeds on. */
void cluster_io_take_seeds(struct cluster_io *g);
/* The callback of g->news. */
void cluster_io_on_event(struct ev_loop *ev, struct ev_async *w, int events);
/* Starts to resolve seeds (seeds.h).  An empty list leaves *ret unchanged. */
MUST_CHECK err_t cluster_io_resolve(struct cluster_io *g, const char *list, struct seeds **ret,
                                    struct err_detail *d);
