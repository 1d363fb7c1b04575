/*
 * world.h - represents a small cluster as one value that can be copied, changed and compared.
 *
 * It combines the real src/membership and src/cluster/view.c with a model of the workers and one
 * key. Worlds share nodes copy-on-write.
 */
#pragma once
#include "consensus_model.h"
#include "membership/agreement/membership_request.h"
#include "membership/step/membership_whole.h"
#include "swim_model.h"
#include <stdio.h>

#define WORKERS_MAX   2
#define FLIGHT_MAX    2 /* records on one link at a time */
#define FIRST_VERSION 3 /* of the value that both owners have at the start */

/* A reference-counted view. */
struct sight {
    struct view *view;
    unsigned     users;
};

/* A frame with one record (replicate.c). */
struct effect {
    uint64_t ring;        /* digest of the sender's ring entries */
    uint64_t facts;       /* ring_number of the sender's view */
    usec_t   entry_stamp; /* stamp of the receiver's ring entry */
    uint8_t  version;     /* of the record: even for a deletion */
    uint8_t  gap;         /* enum cluster_gap, as in a track and a node */
};

/* The link from one worker to another node (link.h). */
struct track {
    struct effect flight[FLIGHT_MAX];
    uint8_t       flights;
    uint8_t       gap;
    uint64_t      round;  /* resync round on this link */
    bool          done;
    bool          paged;  /* a page is in flight to this node, */
    uint8_t       page;   /* with this version of the record; 0: none */
};

struct node {
    unsigned      users;
    bool          runs;
    uint8_t       run;
    struct membership_whole whole; /* owns its lists */
    struct swim   swim;
    struct consensus consensus;
    struct sight *made;              /* the newest view */
    struct sight *lives[WORKERS_MAX]; /* each worker's current view */
    struct track  track[WORKERS_MAX][MODEL_NODES];
    uint64_t      copied[WORKERS_MAX], swept;
    uint8_t       gap;
    uint64_t      offered; /* the last resync round with a complete handoff */
    uint8_t       record;  /* the version that is in the store; 0: none */
    bool          hidden;  /* it is unverified */
    uint8_t       told;    /* the newest version that the store has had, and not handed off */
    bool          missed_live; /* a live replica may have missed a write, or any in a minority */
};

/* A write at level all that awaits acknowledgement. */
struct commit_wait {
    uint8_t version, missing, by;
    bool    failed;
    bool    vain;    /* its node is isolated: others may serve older values until it is offered */
    bool    forgets; /* it is based on a stale value */
};

/* How many writes and faults of each kind remain. */
struct budget {
    uint8_t writes, kills, starts, burials, rests, drops, timeouts;
};

struct world {
    struct node       *node[MODEL_NODES];
    struct consensus   voters;   /* the latest ring */
    uint64_t           agreed[MODEL_NODES][MODEL_NODES]; /* digest of an AGREED in flight */
    struct budget      left;
    uint8_t            version;  /* the latest version written */
    uint8_t            floor;    /* older versions must not be served */
    struct commit_wait wait[2];
    uint16_t           forgets;  /* a bit for each write based on a stale value */
    bool               cut_off[MODEL_NODES]; /* declared dead, but still serving */
    /* declared most nodes dead, and still uses such a view */
    bool               doubts[MODEL_NODES];
};

/* Rules that a mutant omits; the search must detect each omission. */
enum rule {
    RULE_NONE,
    RULE_AGREE,      /* a new primary waits for the ring barrier */
    RULE_COPY,       /* a node declared dead resyncs before it serves */
    RULE_REFUSE,     /* replication from a former primary is refused */
    RULE_TOLD,       /* a page is read only once all workers replicate to the requester */
    RULE_TOMBSTONES, /* deletions leave a tombstone */
    RULE_HANDOFF,    /* an unverified record reaches its primary before it is removed */
    RULES
};

struct model {
    unsigned    workers;
    bool        all;     /* write_level all; else one */
    bool        facts;   /* the nodes act as release 0.1.0, without voters */
    bool        gaps;    /* a primary may have missed writes: only the final state is checked */
    bool        exits_whole; /* one node stops, and none fails */
    enum rule   without;
    uint64_t    hash;    /* of the key */
    char        wrong[200]; /* the first violated invariant; "": none */
};
extern struct model model;

enum move_kind {
    /* Spontaneous transitions. */
    MOVE_TALK, MOVE_ASK, MOVE_AGREED, MOVE_ADOPT, MOVE_SWEEP, MOVE_EFFECT, MOVE_GIVE_UP, MOVE_PULL,
    MOVE_PAGE, MOVE_EXIT, MOVE_MISS, MOVE_GAP, MOVE_HAND_OFF, MOVE_PONG, MOVE_VOTE, MOVE_FOLLOW,
    /* Transitions limited by the budget. */
    MOVE_WRITE, MOVE_KILL, MOVE_START, MOVE_BURY, MOVE_REST, MOVE_DROP, MOVE_TIMEOUT, MOVES
};

struct transition {
    uint8_t kind, i, j, w;
};

/* Builds a world in which all nodes serve. The key's owners are first, then second. third is its
 * first owner once all MODEL_NODES nodes have joined. */
struct world *world_new(unsigned nodes, unsigned first, unsigned second, unsigned third);
struct world *world_copy(const struct world *w);
void world_free(struct world *w);
/* Returns the same hash for worlds that behave the same from now on. */
uint64_t world_hash(const struct world *w);
/* Applies a transition. Returns false if it is not enabled or changes nothing. */
bool transition_apply(struct world *w, struct transition m);
/* False if the transition duplicates another or is meaningless. */
bool move_is_one(struct transition m, unsigned workers);
void transition_print(struct transition m, FILE *out);
/* Applies spontaneous transitions until nothing changes. Prints them to log (NULL is allowed). */
void world_settle(struct world *w, FILE *log);
/* Checks the safety invariants. */
void world_check(const struct world *w);
/* Checks the conditions that must hold after settling. */
void world_check_end(const struct world *w);
void world_print(const struct world *w, FILE *out);

/* -- internal to the model --------------------------------------------------------------------- */

/* Returns the node for writing; copies it first if it is shared. */
struct node *world_own(struct world *w, int i);
/* Starts a new process. */
void node_start(struct world *w, int i, bool alone);
void node_end(struct node *n);
/* Runs membership's timers and reports the workers' progress to it. */
void node_control(struct world *w, int i);
/* Delivers a datagram, or a full state. */
void node_hear(struct world *w, int i, int from, bool state, const struct gossip_message *m,
               size_t count);
void sight_use(struct sight **at, struct sight *s);
usec_t world_time(const struct world *w);
static inline int
node_of(const struct view *v, uint16_t place)
{
    return (int)(v->node[place].info.id - MODEL_ID);
}
/* True if the worker executes commands on the key. */
bool worker_serves(const struct node *n, unsigned worker);
extern const struct slice model_key;
