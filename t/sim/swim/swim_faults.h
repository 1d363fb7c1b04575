/*
 * swim_faults.h - generates the fault plan of a SWIM cluster from a seed.
 *
 * A plan is a plain value. The same plan always gives the same run.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* A subset of the nodes, independent of their number. */
struct nodes {
    enum { NODES_NONE, NODES_ALL, NODES_ONE, NODES_SHARE, NODES_FIRST } kind;
    unsigned number; /* ONE: the index, modulo the node count; FIRST: how many */
    uint64_t salt;   /* SHARE: selects the nodes */
    double   share;
};
bool nodes_has(const struct nodes *s, unsigned node, unsigned of);

enum fault_kind {
    /* Link faults: they affect datagrams from `nodes` to `peers`. */
    FAULT_LOSS,      /* with probability p; slows connections down */
    FAULT_DELAY,     /* uniform extra delay up to length */
    FAULT_DUPLICATE, /* with probability p */
    FAULT_BLOCK,     /* blocks one direction, and therefore connections */
    FAULT_PARTITION, /* separates `nodes` from all others */
    /* Node faults. */
    FAULT_IO,        /* I/O blocked for length, free for pause, repeatedly; timers run */
    FAULT_STOP,      /* likewise, but timers stop too: SIGSTOP */
    FAULT_CRASH,     /* restarts at `until`, with that time as its incarnation */
    FAULT_CRASH_OLD, /* likewise, its clock an hour behind: incarnation and nonce are lower */
    FAULT_LEAVE,     /* leaves gracefully, then restarts */
    FAULT_CHANGE,    /* announces new member data */
    /* A mutant: forged datagrams with data that a member never announced. */
    FAULT_LIES,
    FAULT_KINDS
};

struct fault {
    enum fault_kind kind;
    struct nodes nodes, peers;
    usec_t at, until; /* since the start; until == 0: forever */
    double p;
    usec_t length, pause;
};

#define PLAN_FAULTS_MAX 32

enum plan_profile { PROFILE_DEFAULT, PROFILE_LAN, PROFILE_FAST, PROFILES };

struct plan {
    uint64_t seed;
    unsigned nodes;
    usec_t quiet; /* all faults have ended by then, except permanent departures */
    usec_t until; /* deadline for convergence */
    enum plan_profile profile;
    bool joining; /* nodes initially know only the first three */
    bool codec;   /* messages are encoded */
    bool forget;  /* a mutant: dead members are never contacted again */
    struct fault fault[PLAN_FAULTS_MAX];
    unsigned count;
};

/* Generates a plan; nodes == 0: including the node count. */
void plan_draw(struct plan *p, uint64_t seed, unsigned nodes);
/* Prints a fault. nodes: the node count. */
void fault_print(const struct fault *f, unsigned nodes, FILE *out);
