/*
 * leases_world.h - defines the nodes and the network of t/model/leases.c.
 */
#pragma once
#include "base/rng.h"
#include "cluster/consensus.h"
#include "cluster/voter.h"

#define NODES        7u
#define KEYS         3u
#define QUEUE        2048u
#define EPOCHS       4096u
#define RUN_STEP     1000000u /* as microseconds: two runs ask no question with the same number */
#define MSEC         USEC_PER_MSEC

#define MUTANTS(X)                                                                                 \
    X(NONE, "none")                                                                                \
    X(DRIFT, "clock rates differ by more than the voters allow for")                               \
    X(EARLY, "voters do not wait for the end of a lease")                                          \
    X(FROM_ANSWER, "a lease counts from the answer")                                               \
    X(REOPEN, "a voter grants leases after it has accepted a ring")                                \
    X(FORGETFUL, "new voters do not wait for earlier leases")                                      \
    X(LAST_ONLY, "voters wait only for the primaries of the last epoch")                           \
    X(AMNESIA, "a restarted voter keeps its name")                                                 \
    X(UNSAVED, "a voter answers before its votes are saved")                                       \
    X(UNRESUMED, "a restarted voter has its ring but not its votes")                               \
    X(WRITTEN_OFF, "the saved votes of an ended process count as lost")                            \
    X(ONE_SHORT, "one vote less than a majority is enough")                                        \
    X(OWN_VALUE, "a proposer ignores an accepted ring")                                            \
    X(WIDE, "a node serves keys that its new entries give to another")                             \
    X(HASTY, "a hand-over is enough although the ring before was not clear")                       \
    X(LEFT_OUT, "a node that missed an epoch serves as before")

#define X(name, text) MUTANT_##name,
enum mutant { MUTANTS(X) MUTANT_COUNT };
#undef X

/* What consensus_votes() has returned. */
struct saved_votes {
    uint64_t            number, voter_run;
    struct vote_message votes;
    struct ring_changes changes;
};

/* Outlasts the process. */
struct model_disk {
    struct saved_votes synced, next;
    usec_t             sync_at; /* of next; 0: it is not being written */
    bool               is_overdue; /* its votes have been sent; the rules require that it ends */
    uint64_t           voter_run; /* of the last process; 0: the node has no disk */
};

enum disks {
    DISKS_NONE,
    DISKS_SOME, /* they may hang, and nodes may cease to save */
    DISKS_ALL,  /* no votes are lost */
};

struct model_node {
    struct consensus   *consensus; /* NULL: the process has ended */
    uint64_t            run;
    struct model_disk   disk;
    bool                saves;
    uint64_t            unsaved;
    uint64_t            given, saved; /* consensus_status.save: to the disk, and by it */
    double              rate;
    usec_t              wake_at, paused_until;
    usec_t              view_at, applied_at; /* when its view, and then its workers, follow */
    uint64_t            digest;      /* of the agreed entries that its view is built from */
    unsigned            serving;     /* a bit for each node that serves in that view */
    unsigned            absent;      /* a bit for each node that it takes for dead */
    unsigned            skipped;     /* those of them that its view leaves out */
    unsigned            keys;        /* a bit for each key that is agreed; see view_quorum.h */
    unsigned            keys_in_use; /* by its workers, until applied_at */
    unsigned            served;      /* the nodes that served before, if consensus_status.follows */
    bool                has_skipped; /* in its view */
    uint64_t            doubts;
    struct ring_changes request;
    uint64_t            base;        /* digest of the entries that the request is for */
};

struct packet {
    usec_t              at;
    unsigned            to;
    struct vote_voter   from;
    bool                is_whole; /* it stands for a fetched ring */
    struct vote_message message;
    struct ring_changes changes;
};

struct epoch {
    struct vote_ring     ring;
    struct ring_entries *entries;
};

struct world {
    struct rng        rng;
    enum mutant       mutant;
    enum disks        disks;
    usec_t            now;
    unsigned          count;
    unsigned          loss, late; /* percent */
    usec_t            until; /* of the next fault */
    unsigned          cut[NODES];
    struct model_node node[NODES];
    struct packet     queue[QUEUE];
    unsigned          queued;
    struct epoch      epoch[EPOCHS];
    unsigned          epochs;
    bool              is_healed, is_hastened;
    const char       *fault;
    uint64_t          events, decided;
};
extern struct world world;

static inline unsigned
pick(unsigned below)
{
    return (unsigned)rng_below(&world.rng, below);
}

static inline usec_t
node_clock(const struct model_node *n)
{
    return 1000 * USEC_PER_SEC + (usec_t)((double)world.now * n->rate);
}

/* Returns NODES if no node serves. */
static inline unsigned
primary_of(unsigned serving, unsigned key)
{
    for (unsigned i = 0; i < world.count; i++) {
        if (serving >> (2 * key + i) % world.count & 1) {
            return (2 * key + i) % world.count;
        }
    }
    return NODES;
}

/* True if the node's workers may execute commands of the key now. */
bool node_serves(unsigned i, unsigned key);
void node_start(unsigned i);
void node_learn(unsigned i, unsigned absent);
void node_request(struct model_node *n, unsigned serving, unsigned placed);
void node_receive(struct model_node *n, struct packet *p);
/* Runs the node's timers, and checks the invariants. */
void node_step(unsigned i);
