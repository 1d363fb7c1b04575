/*
 * run.h - executes one cluster run from a plan: hosts, network, clients and faults.
 */
#pragma once
#include "../engine/sim_clock.h"
#include "../engine/sim_network.h"
#include "fault_plan.h"
#include "history.h"
#include "mutants.h"
#include "sim_client.h"
#include "sim_host.h"

#define USERS_MAX 64

struct run_trouble {
    struct timer begin, end;
    struct run *run;
    const struct fault *trouble;
    unsigned times; /* RESET: left */
    bool active;
};

/* Of a node, as it was when it lived by another ring the last time. */
struct run_place {
    unsigned run;     /* of its process */
    usec_t told_from; /* struct view */
    uint64_t held_number;
    bool acted;
};

/* The tombstone that a node took last of a key. */
struct run_buried {
    uint64_t version; /* 0: none */
    usec_t at;
};

struct run {
    struct sim_clock world;
    struct sim_network paths;
    struct history history;
    struct plan plan;
    struct host host[SITES_MAX];
    struct host *hosts[SITES_MAX];
    unsigned host_count;
    const char *options[16];
    char times[2][40]; /* of these */
    struct host_ops ops;
    struct user user[USERS_MAX];
    struct user prober;
    struct run_trouble trouble[FAULTS_MAX];
    struct timer outage;  /* all machines end, then one after the other is started */
    unsigned outage_next; /* 1 + which is next; 0: it is to begin */
    unsigned halted;      /* so many were told to end before */
    struct run_place place[SITES_MAX];
    struct run_buried *buried; /* of each node and key */
    struct timer look;
    usec_t talk_at;       /* when users began */
    usec_t cut_at;        /* when a cut began, moved or ended last */
    usec_t lenient_until; /* answers may be late up to then */
    usec_t disputed_at;   /* since when nodes disagree on the ring; -1: they agree */
    bool talking;         /* users do */
    bool calm;            /* the troubles are over */
    enum mutant planted;
    struct rng rng; /* of what is planted */
    struct rng keys_rng;   /* of the operator */
    struct timer operator; /* who changes keys */
    /* Figures. */
    uint64_t executed, forwarded, frames, key_changes;
    usec_t settled; /* how long it took after the troubles */
};

/* Runs the plan to the end; a property that does not hold ends the process.  Returns the hash of
 * the trace; figures are added up. */
struct run_figures {
    uint64_t events, operations, hits, misses, unknown, unflushed, undecided, errors;
    uint64_t executed, forwarded, frames, evictions, key_changes;
    usec_t settled_max, talked, disputed;
};
uint64_t run_plan(const struct plan *p, uint64_t seed, const char *repeat, bool trace,
                  enum mutant planted, struct run_figures *figures);
