/*
 * run.h - executes one cluster run from a plan: hosts, network, clients and faults.
 */
#pragma once
#include "../engine/sim_clock.h"
#include "../engine/sim_network.h"
#include "background.h"
#include "fault_plan.h"
#include "history.h"
#include "mutants.h"
#include "sim_client.h"
#include "sim_host.h"

#define USERS_MAX 64

struct run_fault {
    struct timer begin, end;
    struct run *run;
    const struct fault *fault;
    unsigned times; /* FAULT_RESET: resets remaining */
    bool active;
};

/* A node's state at its last ring change. */
struct run_ring_state {
    unsigned run;     /* process run */
    usec_t told_from; /* struct view */
    uint64_t held_number;
    bool served;
    usec_t in_ring_at[SITES_MAX]; /* since when its ring has each host; 0: it has not */
    usec_t removed_at; /* when its drain took it out of service; 0: it has not */
    uint64_t orphans_view; /* the arguments of the last key_probe_orphans() */
    bool orphans_lose;
};

/* The last tombstone of a key that a node applied. */
struct run_tombstone {
    uint64_t version; /* 0: none */
    usec_t at;
};

struct run_flash_figures {
    uint64_t hits, misses, written, rewritten, regions, restored;
    uint64_t recopied; /* values that a node had restored, and got from another node all the same */
};

/* See flash_probes.c. */
struct run_flash {
    struct run_flash_past {
        struct buf records; /* that the host's last process had when it ended, by hash */
        size_t count;
        uint64_t floor; /* of its flush_all */
    } past[SITES_MAX];
    uint64_t *skipped; /* per node and key: the version of a stub at the last snapshot, or 0 */
    struct timer press;
    struct rng rng;
    struct run_flash_figures figures;
};

struct run {
    struct sim_clock world;
    struct sim_network paths;
    struct history history;
    struct plan plan;
    struct host host[SITES_MAX];
    struct host *hosts[SITES_MAX];
    unsigned host_count;
    const char *options[20];
    char times[3][40], levels[160]; /* storage for some of the options */
    struct host_ops ops;
    struct host *gateway; /* plan.gateways of them */
    struct host_ops gateway_ops;
    struct host *frozen; /* the gateway, or NULL */
    struct timer gateway_fault, gateway_thaw;
    struct rng gateway_rng;
    struct user user[USERS_MAX];
    struct user prober;
    struct background background;
    struct run_flash flash;
    struct run_fault fault[FAULTS_MAX];
    struct timer outage;  /* ends all nodes, then restarts them one by one */
    unsigned outage_next; /* 1 + the next node to start; 0: not begun */
    unsigned halted;      /* number of nodes told to stop so far */
    struct run_ring_state place[SITES_MAX];
    struct run_tombstone *tombstones; /* per node and key */
    /* Per node and key: the newest version that it has applied, even if that has expired or was
     * evicted since; and the same at its last snapshot. */
    uint64_t *applied, *saved;
    usec_t *applied_at; /* when the node got that version */
    struct timer look;
    usec_t talk_at;       /* when the clients started */
    usec_t cut_at;        /* when a partition last began, changed or ended */
    usec_t disputed_at;   /* since when nodes disagree on the ring; -1: they agree */
    usec_t sync_check_at; /* the earliest time of the next check of "in sync" */
    usec_t stall_ends_at[SITES_MAX]; /* of the stall in which a change of the faults found it */
    int64_t link_misses;  /* failed gets at the last run_check_links() */
    unsigned probed_key;  /* of run_probe(); 0 once a node has evicted it */
    bool talking;         /* clients are running */
    bool calm;            /* all faults have ended */
    enum mutant mutant;
    struct rng rng; /* for the mutant */
    struct rng keys_rng;   /* for key rotation */
    struct timer operator; /* rotates the gossip keys */
    /* Statistics. */
    uint64_t executed, forwarded, frames, key_changes;
    usec_t settled; /* convergence time after the last fault */
};

/* Runs the plan to the end, and exits if an invariant is violated. Returns the trace hash and adds
 * to the statistics. */
struct run_figures {
    uint64_t events, operations, exact, hits, misses, unknown, undecided, errors;
    uint64_t background, exempt, linearized;
    uint64_t executed, forwarded, frames, evictions, key_changes;
    uint64_t left, unchanged; /* M_OFFERS_LEFT and M_OFFERS_UNCHANGED */
    struct run_flash_figures flash;
    usec_t settled_max, talked, disputed;
    /* Called before the clients start and before the faults are ended.  Both or none are set. */
    void (*on_begin)(struct run *r, void *arg);
    void (*on_end)(struct run *r, void *arg);
    void *arg;
};
uint64_t run_plan(const struct plan *p, uint64_t seed, const char *repeat, bool trace,
                  enum mutant mutant, struct run_figures *figures);
