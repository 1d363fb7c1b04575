/*
 * workload.h - plays the applications and the operator of t/sim/promises.
 *
 * Clients of every node and of the gateway use the keys of the ledger. Others write pages that keep
 * memory and flash full, and keys that expire at once. The operator asks the nodes for their
 * status. Each reply goes to the judge, and a broken promise ends the process.
 *
 * Clients avoid a node that does not run, and a new node until it has said that it is ready.
 */
#pragma once
#include "base/rng.h"
#include "caller.h"
#include "judge.h"
#include "testbed.h"

#define WORKLOAD_DOORS_MAX (SCENARIO_MACHINES + 1)
#define WORKLOAD_CLIENTS   3u /* at each door */

struct workload {
    struct testbed *testbed;
    struct ledger ledger;
    struct judge judge;
    struct caller_config config;
    struct rng rng;
    unsigned doors;
    struct caller client[WORKLOAD_DOORS_MAX * WORKLOAD_CLIENTS];
    struct caller filler[WORKLOAD_DOORS_MAX], admin[WORKLOAD_DOORS_MAX], crowd[WORKLOAD_DOORS_MAX];
    struct caller auditor, flusher, stranger[WORKLOAD_DOORS_MAX];
    usec_t free_at[LEDGER_KEYS];           /* when the next call on that key may begin */
    usec_t touched_at[LEDGER_KEYS];        /* likewise for a touch */
    usec_t in_sync_at[WORKLOAD_DOORS_MAX]; /* when the last status that said so was asked for */
    usec_t ready_at[WORKLOAD_DOORS_MAX];   /* likewise for its readiness */
    bool is_open[WORKLOAD_DOORS_MAX];      /* clients use it */
    unsigned runs[WORKLOAD_DOORS_MAX];     /* of the process that its clients know */
    unsigned fillers, ticks;
    enum { WORKLOAD_RESTS, WORKLOAD_IDLES, WORKLOAD_RUNS, WORKLOAD_HURRIES } pace;
    struct timer tick;
};

/* Begins at rest, in which only the operator asks. Stores t; it must outlive w. */
void workload_init(struct workload *w, struct testbed *t);

/* These let time pass until they are done. */
/* Fills memory and flash, or half of the memory, and writes the keys of the ledger meanwhile. */
void workload_fill(struct workload *w);
/* Waits for the replies to all calls on keys. */
void workload_rest(struct workload *w);
/* Looks up the sessions and lists of a level through the gateway, while the workload rests. */
void workload_audit(struct workload *w, enum level level, bool reads_first);
/* Looks up all keys, so that the judge sees now which are lost. */
void workload_take_stock(struct workload *w);
/* Lets the clients run for a time. They idle in most of a long one, to save CPU time. */
void workload_play(struct workload *w, usec_t time);
/* Lets the clients idle for a time, or until all say "in sync" and a while has passed. */
void workload_observe(struct workload *w, usec_t time);
/* Waits until all nodes and the gateway say "in sync". Fails if that takes too long. */
void workload_await_sync(struct workload *w);
/* The same until new nodes are ready. Their minute begins now, or at `from` if that is later. */
void workload_await_ready(struct workload *w, unsigned machines, usec_t from);

/* These return at once. */
void workload_flush(struct workload *w, unsigned door);
/* Removes keys of the ledger on a new node that has not met the cluster, in one of several ways. */
void workload_clear_stranger(struct workload *w, unsigned door);
/* Looks up keys at quorum on a node that has not found its cluster, and must refuse them. */
void workload_ask_stranger(struct workload *w, unsigned door);
/* Lets the gateway's clients send a bump each, and then writes so many keys through that node. */
void workload_burst(struct workload *w, unsigned door, unsigned writes);
