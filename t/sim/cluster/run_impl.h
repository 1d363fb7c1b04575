/*
 * run_impl.h - declares the state that the files of a run share.
 *
 * run.c drives the run. It uses fault_inject.c, key_rotation.c, convergence.c, inventory.c,
 * node_probes.c and mutants.c.
 */
#pragma once
#include "run.h"
#include "store/store.h"
#include "store/store_replication.h"

#define RUN_PROBES  8u   /* keys behind those of users */
#define RUN_WARMERS 400u /* and more of them */

/* Whom the linker's hooks belong to; NULL: nobody. */
extern struct run *run_current;

/* -- fault_inject.c
 * --------------------------------------------------------------------------------- */

/* Begins the partitions that exist before the nodes are started. */
void run_begin_cut(struct run *r);
void run_start_faults(struct run *r);
/* Those that are not over end now. */
void run_end_faults(struct run *r);

/* -- key_rotation.c
 * ------------------------------------------------------------------------------------ */

/* Gives the machines a key ring, if the run has one, and an operator who changes it. */
void run_begin_keys(struct run *r);
/* A machine that has never run is given the file of another. */
void run_give_keys(struct run *r, struct host *h);
/* True if not all nodes that reach each other have the same keys. */
bool run_keys_differ(const struct run *r);

/* -- convergence.c
 * ----------------------------------------------------------------------------------- */

/* A node goes by another ring: struct host_ops. */
void run_on_ring(void *arg, struct host *h);
/* A dispute about the ring begins or ends, or it changed. */
void run_look_at_ring(struct run *r, bool changed);
/* Of the timer look: what must hold at any time. */
void run_on_look(void *arg);
/* True if one of the two cannot reach the other. */
bool run_is_cut(const struct run *r, unsigned a, unsigned b);
/* Goes on until all is as it should be; if that takes longer than most, the run ends badly. */
void run_settle(struct run *r, usec_t most, const char *when);
/* All is well, and was never too bad: whoever holds a key holds the same. */
void run_compare(struct run *r);

/* -- inventory.c ------------------------------------------------------------------------------- */

/* A process is about to end: struct host_ops. */
void run_on_end(void *arg, struct host *h, bool in_peace);
/* Records which version of each key each node has. */
void run_take_inventory(struct run *r, const char *when);
/* Prints each node's version of plan.watch.  "=": primary; "x": deleted; "?": unverified. */
void run_trace_key(struct run *r);

/* -- node_probes.c
 * --------------------------------------------------------------------------------- */

/* A frame is about to leave: struct host_ops. */
unsigned run_on_frame(void *arg, struct host *h, unsigned to, bool is_answer, char *bytes,
                      size_t len);
/* This worker begins to take records: what others tell of their own accord, or what it asked for.
 * NULL: it has ended. */
void node_probe_intake(const struct worker *w, bool told);
/* One of them is in the store, or not. */
void node_probe_merged(const struct store_record *record, enum store_merged end);
