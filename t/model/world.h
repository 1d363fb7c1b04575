/*
 * world.h - represents a small cluster as one value that can be copied, changed and compared.
 *
 * It combines the real src/membership and src/cluster/view.c with a model of the workers and one
 * key. Worlds share nodes copy-on-write.
 */
#pragma once
#include "membership/membership_impl.h"
#include "swim_model.h"
#include <stdio.h>

#define WORKERS_MAX 2
#define FLIGHT_MAX  2 /* records on one link at a time */

/* A view, and how many use it. */
struct sight {
    struct view *view;
    unsigned     users;
};

/* A frame with one record (replicate.c). */
struct effect {
    uint64_t ring;        /* digest of the facts by which it was sent, */
    uint64_t facts;       /* ring_number of the view that had them, */
    usec_t   entry_stamp; /* and stamp of the one about the receiver */
    uint8_t  version;     /* of the record: even for a deletion */
    bool     relay;       /* it comes from an offer */
    bool     gap;
};

/* From one worker to another node (link.h). */
struct track {
    struct effect flight[FLIGHT_MAX];
    uint8_t       flights;
    bool          gap;
    uint64_t      round;  /* of reading copies there */
    bool          done;
    bool          paged;  /* a page is on its way here, */
    uint8_t       page;   /* with this version of the record; 0: without any */
};

struct node {
    unsigned      users;
    bool          runs;
    uint8_t       run;
    struct membership control; /* its lists are its own */
    struct swim   swim;
    struct sight *made;              /* the newest view */
    struct sight *lives[WORKERS_MAX]; /* those that the workers live by */
    struct track  track[WORKERS_MAX][MODEL_NODES];
    uint64_t      copied[WORKERS_MAX], swept;
    bool          gap;
    uint64_t      offered; /* the last round of copying whose offers were answered */
    uint8_t       record;  /* the version that is in the store; 0: none */
    bool          hidden;  /* it is unverified */
    uint8_t       drop;    /* a verdict DROP for this version is on its way here; 0: none */
    uint8_t       told;    /* the newest version that the store has had in this run */
};

/* A write at level all that is not acknowledged. */
struct commit_wait {
    uint8_t version, missing, by;
    bool    failed;
    bool    vain;    /* its node is cut off: others may show older values until it is offered */
    bool    forgets; /* it was made upon an old value */
};

/* How often what does not happen by itself still may. */
struct budget {
    uint8_t writes, kills, starts, burials, rests, drops, timeouts;
};

struct world {
    struct node       *node[MODEL_NODES];
    uint64_t           agreed[MODEL_NODES][MODEL_NODES]; /* the digest of an AGREED on its way */
    struct budget      left;
    uint8_t            version;  /* the last one */
    uint8_t            floor;    /* what is older may not be shown */
    struct commit_wait wait[2];
    uint16_t           forgets;  /* a bit for each write that was made upon an old value */
    bool               cut_off[MODEL_NODES]; /* held for dead, and still acts */
    bool               doubts[MODEL_NODES]; /* held most for dead, and lives by that or by less */
};

/* Rules that are left out, to see that their lack is found. */
enum rule {
    RULE_NONE,
    RULE_AGREE,      /* who newly acts waits for the others' word */
    RULE_COPY,       /* who was buried copies before it acts */
    RULE_REFUSE,     /* effects of who was deposed are refused */
    RULE_TOLD,       /* a page is read when all workers tell who asks, and nobody copies earlier */
    RULE_TOMBSTONES, /* deletions leave one */
    RULE_OFFERS,     /* an unverified record is offered before it is removed */
    RULES
};

struct model {
    unsigned    workers;
    bool        all;     /* write_level all; else one */
    bool        gaps;    /* a primary may have missed writes: only the end has to be right */
    enum rule   without;
    uint64_t    hash;    /* of the key */
    char        wrong[200]; /* the first property that failed; "": none */
};
extern struct model model;

enum move_kind {
    /* What goes on by itself. */
    MOVE_TALK, MOVE_ASK, MOVE_AGREED, MOVE_ADOPT, MOVE_SWEEP, MOVE_EFFECT, MOVE_GIVE_UP, MOVE_PULL,
    MOVE_PAGE, MOVE_EXIT, MOVE_MISS, MOVE_GAP, MOVE_OFFER, MOVE_VERDICT, MOVE_PONG,
    /* What is counted by the budget. */
    MOVE_WRITE, MOVE_KILL, MOVE_START, MOVE_BURY, MOVE_REST, MOVE_DROP, MOVE_TIMEOUT,
    MOVES
};

struct transition {
    uint8_t kind, i, j, w;
};

/* A world of so many nodes, all of which act; the key's owners are first and then second, and third
 * is the first of them when all nodes are there. */
struct world *world_new(unsigned nodes, unsigned first, unsigned second, unsigned third);
struct world *world_copy(const struct world *w);
void world_free(struct world *w);
/* The same for worlds that do the same from now on. */
uint64_t world_hash(const struct world *w);
/* Does it, if it can be done and makes a difference; false: not. */
bool transition_apply(struct world *w, struct transition m);
/* False: another move does the same, or it makes no sense. */
bool move_is_one(struct transition m, unsigned workers);
void transition_print(struct transition m, FILE *out);
/* Without any more faults, until nothing changes.  log: NULL, or where it is told. */
void world_settle(struct world *w, FILE *log);
/* Looks at what may never be. */
void world_check(const struct world *w);
/* Looks at what has to be the case when all has settled. */
void world_check_end(const struct world *w);
void world_print(const struct world *w, FILE *out);

/* -- between the files of the model ------------------------------------------------------------ */

/* The node, for this world alone. */
struct node *world_own(struct world *w, int i);
/* A new run. */
void node_start(struct world *w, int i, bool alone);
void node_end(struct node *n);
/* Control does what is due, and hears of the workers. */
void node_control(struct world *w, int i);
/* A datagram, or a whole state. */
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
