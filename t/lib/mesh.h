/*
 * mesh.h - connects a few in-memory nodes by links without sockets, for unit tests.
 *
 * Each node has one worker. The test decides when bytes move: mesh_pump() carries them until all
 * links are idle.
 */
#pragma once
#include "drive.h"
#include "node/peer/peers.h"
#include <stdbool.h>
#include <stddef.h>

#define MESH_MAX 5

struct mesh_wire {
    struct link    *link; /* of the calling node; NULL: not connected */
    struct session *peer; /* at the node that is called */
};

struct mesh {
    unsigned          count;
    struct drive_node node[MESH_MAX];
    struct mesh_wire  wire[MESH_MAX][MESH_MAX]; /* from, to */
    bool              cut[MESH_MAX][MESH_MAX];  /* connections fail */
    bool              held[MESH_MAX][MESH_MAX]; /* bytes are held back */
    bool              mute[MESH_MAX][MESH_MAX]; /* only replies are held back */
    bool              deaf[MESH_MAX][MESH_MAX]; /* only requests are held back */
    size_t            piece;                    /* most bytes that move at once; 0: any */
    unsigned          replicas;                 /* replicas per key; 0: one */
    enum ring_state   place[MESH_MAX];          /* each node's ring state in future views */
    bool              is_demoted[MESH_MAX];     /* with RING_SYNCING */
    uint64_t          copies;                   /* resync round of the nodes that lack records */
    usec_t            sure_until;               /* ... and until when they missed no update */
    bool              dead[MESH_MAX];           /* in views from now on, like the next four */
    bool              no_offers[MESH_MAX];      /* like 0.1.0, it announces no features */
    bool              no_copies[MESH_MAX];      /* like 0.2.0, it lacks CAN_COPIES and CAN_WALKS */
    bool              stops[MESH_MAX];          /* it has announced its stop, */
    bool              will_return;              /* ... and keeps its records */
    usec_t            degraded_at, grown_at, in_sync_at;
    bool              was_away[MESH_MAX];       /* its unverified records predate its return */
    bool              is_foreign[MESH_MAX];     /* they are those of another cluster */
    const struct view *saved[MESH_MAX];         /* the ring of its last run */
    bool              has_handed_over;          /* in that ring */
    bool              lacks_later_writes;       /* a node of that ring has lost its files */
    bool              hides[MESH_MAX];          /* its restored records at level all */
    bool              parts[MESH_MAX];          /* it stops, and keeps its place and its keys */
    bool              lacks_room;               /* ... and hands none over */
    bool              has_left[MESH_MAX];       /* if dead: it has announced its stop */
    enum view_lag     lag;
    usec_t            former_since;             /* if set, the nodes have served all keys */
    bool              is_behind[MESH_MAX], has_served[MESH_MAX];
    bool              compares[MESH_MAX];       /* it serves, and resyncs all its keys */
    bool              is_ketama;
    bool              keeps_deletions, minority;
    struct view_quorum quorum;
    usec_t            complete_until[MESH_MAX]; /* replaces that of quorum */
    struct view_stand_in stand_in;
    uint32_t          complete_ring;
    uint64_t          view;                     /* number of the last view */
    uint64_t          frames;                   /* transfers from calling nodes so far */
    struct drive     *slow;                     /* a client that reads nothing; or NULL */
    void (*datagram)(void *driver);             /* flushes a UDP session; or NULL */
};

/* Starts nodes 0..count-1 in one ring; options as for drive_node_init(). */
void mesh_init(struct mesh *m, unsigned count, const char *const *options);
/* Likewise with a write-ahead log per node; the test is their writer, see mesh_sync(). */
void mesh_init_log(struct mesh *m, unsigned count, const char *const *options, bool always);
/* Likewise for m->count nodes that the caller has started in a zeroed mesh. */
void mesh_start(struct mesh *m);
void mesh_fini(struct mesh *m);
/* Gives node i a new view. in[] is true for the nodes in the ring, by index. */
void mesh_view(struct mesh *m, unsigned i, const bool in[MESH_MAX]);
/* Publishes two views; no worker ever sees the first. */
void mesh_views(struct mesh *m, unsigned i, const bool in[MESH_MAX], const bool then[MESH_MAX]);
/* Hides the records that node i has to compare, like the maintenance thread; false: nothing to do.
 */
bool mesh_sweep(struct mesh *m, unsigned i);
node_id mesh_id(unsigned i);
/* Gives all nodes the same view, with the members and ring states as currently set. */
void mesh_settle(struct mesh *m);
/* The same, followed by mesh_sweep() on all nodes. */
void mesh_settle_and_sweep(struct mesh *m);
/* Returns a key's primary in the view of node i. */
unsigned mesh_owner(struct mesh *m, unsigned i, const char *key);
/* Writes into out the n-th key that begins with prefix and is owned by this node. */
void mesh_key(struct mesh *m, unsigned owner, const char *prefix, unsigned n, char out[64]);

/* A client of node i; see drive.h.  Its session is known to mesh_pump(). */
void mesh_client(struct mesh *m, unsigned i, struct drive *d);
/* Sends all of in, in reads of at most cut bytes, and pumps until it is consumed. */
void mesh_say(struct mesh *m, struct drive *d, const char *in, size_t len, size_t cut);

/* Connects, and moves one piece each way on every link. Returns false if nothing has moved. */
bool mesh_step(struct mesh *m);
/* Connects, and moves bytes until nothing moves. */
void mesh_pump(struct mesh *m);
/* Marks all of node i's log as synced, which releases waiting replies. mesh_pump() moves the
 * bytes. */
void mesh_sync(struct mesh *m, unsigned i);
/* Breaks the connection from one node to another. */
void mesh_break(struct mesh *m, unsigned from, unsigned to);
/* Advances every node's clock and runs the timers that are due. */
void mesh_wait(struct mesh *m, usec_t time);
