/*
 * fault_plan.h - generates the faults of a cluster run from a seed.
 *
 * The seed selects the kinds of faults, then their times and targets. Faults are independent, so
 * the shrinker can omit any of them.
 */
#pragma once
#include "base/clock.h"
#include "settings/write_level.h"
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum fault_kind {
    FAULT_LOSS,      /* between all nodes: share of packets, for a while */
    FAULT_DUPLICATE, /* likewise, datagrams */
    FAULT_REORDER,   /* likewise */
    FAULT_DELAY,     /* from a to b: slow */
    FAULT_BLOCK,     /* from a to b: nothing gets through */
    FAULT_PARTITION, /* nodes in mask on one side, the others on the other */
    FAULT_RESET,     /* a stream of anybody is reset, amount times in the while */
    FAULT_SQUEEZE,   /* streams have small windows: queues fill up */
    FAULT_STOP,      /* a does nothing, not even timers */
    FAULT_STALL,     /* a neither reads nor writes; timers run */
    FAULT_SLOW,      /* turns of a begin late */
    FAULT_CRASH,     /* a ends, and starts again empty */
    FAULT_POWER,     /* likewise, without a word */
    FAULT_LEAVE,     /* a leaves in peace, and comes again */
    FAULT_JOIN,      /* a node more comes, and stays */
    FAULTS
};

struct fault {
    enum fault_kind kind;
    usec_t at, span;
    unsigned a, b;
    uint32_t mask;
    double amount;
    bool skip; /* the shrinker left it out */
};

#define FAULTS_MAX 24

/* Users send no requests to these nodes. */
struct silence {
    usec_t from, until;
    uint32_t hosts;
};

struct plan {
    int watch; /* the key whose copies a trace shows; -1: none */
    unsigned nodes; /* at the start */
    unsigned extra; /* more that may join */
    unsigned users;
    unsigned keys;
    unsigned workers;
    unsigned depth;    /* of pipelines */
    usec_t think;      /* of users */
    uint32_t large;    /* bytes of large values; 0: none */
    bool small_memory; /* values are evicted */
    bool clocks;       /* each node has its own idea of the time, and of its pace */
    bool flushes;      /* users say flush_all now and then */
    bool slow_users, hanging_users;
    unsigned placement;     /* enum ring_placement */
    unsigned replicas;      /* copies of a key, at most */
    enum write_level level; /* of all writes */
    bool disks;             /* a node that is started again has its records */
    bool outage;            /* all nodes end at once, and are started again */
    bool halt;             /* all are told to end, at nearly the same time, and are started again */
    bool weights;           /* not all nodes have the same */
    bool forgets;           /* the dead leave the ring after a few seconds */
    bool loud;              /* peer_error=error */
    bool fixed;             /* no gossip: everybody knows everybody for ever */
    usec_t until;           /* users stop asking */
    /* Of plan_draw_cuts(). */
    bool cuts;              /* drawn by plan_draw_cuts() */
    bool keeps_all;         /* users delete nothing */
    bool begins_cut;       /* the partitions that begin at 0 are there when the nodes are started */
    usec_t replace_after, auto_forget; /* settings; 0: their defaults */
    struct silence silence;
    struct fault trouble[FAULTS_MAX];
    unsigned troubles;
};

/* Draws a plan; what is given already (not 0) stays. */
void plan_draw(struct plan *p, uint64_t seed);
/* Draws one with network partitions. */
void plan_draw_cuts(struct plan *p, uint64_t seed);
/* No trouble and no loss: no miss goes unexplained. */
bool plan_is_strict(const struct plan *p);
/* What is stored may be lost: nodes end, values are evicted. */
bool plan_loses(const struct plan *p);
void plan_print(const struct plan *p, FILE *out);
const char *fault_word(enum fault_kind kind);
