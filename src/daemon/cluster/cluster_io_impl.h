/*
 * cluster_io_impl.h - what the files of gossip share.
 *
 * cluster_io.c drives control and has what others call; cluster_io_tcp.c is what conversations by
 * TCP lead to, cluster_io_events.c what other threads have to say, cluster_io_keys.c the key ring.
 */
#pragma once
#include "daemon/cluster/cluster_io.h"
#include "daemon/cluster/cluster_log.h"
#include "daemon/cluster/seeds.h"
#include "daemon/cluster/view_reclaim.h"
#include "daemon/peer/cluster_conns.h"
#include "daemon/peer/cluster_sockets.h"
#include "membership/membership.h"
#include <pthread.h>

#define CLUSTER_IO_EVIDENCE_MAX 1024

struct evidence {
    node_id              id;
    enum member_evidence what;
};

struct cluster_io {
    struct cluster_io_config config;
    const struct settings *settings;
    struct worker_threads     *workers; /* NULL until cluster_io_start() */
    struct membership         *control;
    struct seeds              *seeds; /* NULL: there are none */
    struct cluster_conns       talks;
    struct member_info         self;
    struct cluster_sockets     places;
    struct ev_timer            wake;
    struct ev_timer            leaving;
    struct ev_async            news; /* of seeds, or evidence */
    struct membership_progress work; /* of the other threads, as control was told last */
    struct view_reclaim        views;
    struct cluster_log_dead    dead;
    uint64_t                   facts_told; /* digest of those that config.facts() was told */
    bool                       is_up, leaves, has_left;
    bool                       is_alone; /* said so, and nobody has come since */
    usec_t                     refresh_next; /* of seeds */
    /* Lines of the log; who is not reached does not keep out who answers and is wrong. */
    usec_t                     odd_next, fail_next, wrong_next, double_next, shut_next;
    /* What workers know of the others. */
    pthread_mutex_t            lock;
    struct evidence            evidence[CLUSTER_IO_EVIDENCE_MAX];
    size_t                     evidence_count;
};

/* Does what control asked for. */
void cluster_io_apply(struct cluster_io *g, const struct membership_out *out);
/* A time that depends on how fast gossip goes. */
usec_t cluster_io_scale(const struct cluster_io *g, usec_t lan);
/* True, and sets the time of the next, if a line of that kind may be written now. */
bool cluster_io_may_log(const struct cluster_io *g, usec_t *next);

/* cluster_io_keys.c: the ring, in *room; NULL: there is none. */
const struct keyring *cluster_io_keys_ring(const struct cluster_io *g, struct keyring *room);
/* Warns if there is no ring, and there should be; keeps another one; does what a
 * client asked for. */
void cluster_io_keys_begin(struct cluster_io *g);
void cluster_io_keys_take(struct cluster_io *g, const struct keyring *ring);
void cluster_io_keys_obey(struct cluster_io *g);

/* cluster_io_tcp.c */
extern const struct cluster_conns_ops cluster_io_tcp_ops;

/* cluster_io_events.c: what g->news is for. */
void cluster_io_on_event(struct ev_loop *ev, struct ev_async *w, int events);
/* Looks for others at these places, see seeds.h; none is fine. */
MUST_CHECK err_t cluster_io_add_seeds(struct cluster_io *g, const char *list, struct err_detail *d);
