/*
 * run_impl.h - declares the state that the files of a run share.
 *
 * run.c drives the run. It uses fault_inject.c, key_rotation.c, convergence.c, inventory.c,
 * split_watch.c, sync_check.c, key_probes.c, node_probes.c and mutants.c.
 */
#pragma once
#include "run.h"
#include "store/store.h"
#include "store/store_replication.h"

#define RUN_PROBES  8u   /* extra keys for the final probes */
#define RUN_WARMERS 400u /* extra keys for warming up links */

struct exec_ctx;

/* The run that the --wrap hooks report to, or NULL. */
extern struct run *run_current;

/* -- fault_inject.c ---------------------------------------------------------------------------- */

/* Begins the partitions that exist before the nodes are started. */
void run_begin_cut(struct run *r);
void run_start_faults(struct run *r);
/* Ends all faults that are still active. */
void run_end_faults(struct run *r);

/* -- key_rotation.c ---------------------------------------------------------------------------- */

/* Gives the hosts a keyring, if the run has one, and starts key rotation. */
void run_begin_keys(struct run *r);
/* Copies the newest keyring to a host that has never run. */
void run_give_keys(struct run *r, struct host *h);
/* True if nodes that reach each other have different keyrings. */
bool run_keys_differ(const struct run *r);

/* -- flash_probes.c ---------------------------------------------------------------------------- */

/* Begins to move keys of the history to flash, if the plan has flash files. */
void run_flash_start(struct run *r);
void run_flash_fini(struct run *r);
/* Adds the figures of a process, and checks them. */
void run_flash_count(struct host *h, struct run_flash_figures *f);
/* host_ops callback: notes the process's records, and adds the stubs that stay to run.saved. */
void run_flash_on_closed(void *arg, struct host *h);
/* Notes the stubs that a snapshot skips. */
void run_flash_on_saved(struct run *r, struct host *h);
/* Adds the restored records to run.applied. */
void run_flash_on_started(struct run *r, struct host *h);
/* host_ops callback: checks what a start has restored. */
void run_flash_on_loaded(void *arg, struct host *h);
/* After the last count: fails the run if a node that returned alone has copied what it had. */
void run_flash_check_copies(struct run *r);
/* Returns the host that runs its flash thread now, or NULL. */
struct host *flash_probe_caller(void);
/* True if the host may evict although the plan gives it room. */
bool flash_probe_may_evict(const struct host *h);
bool flash_probe_has_stub(struct store_ctx *c, struct slice key);
/* Reports that a store removes an item without a replacement. */
void flash_probe_removed(struct store_ctx *c, const struct item *it);
/* Reports that a stub leaves a store. */
void flash_probe_unlinked(struct store_ctx *c);
/* Reports that a store has merged a record with its value. */
void flash_probe_copied(struct store_ctx *c, const struct store_record *record);

/* -- gateway_run.c ----------------------------------------------------------------------------- */

/* Starts the gateways of the plan, after the nodes. */
void run_gateways_boot(struct run *r);
/* Starts those that are down, and runs until all have the nodes' ring, keys and working links. */
void run_gateways_settle(struct run *r, const char *when);
/* The machine of a node has lost its power, or has it again. */
void run_gateways_power(struct run *r, unsigned site, bool is_on);
void run_gateways_start_faults(struct run *r);
void run_gateways_end_faults(struct run *r);
void run_gateways_fini(struct run *r);

/* -- convergence.c ----------------------------------------------------------------------------- */

/* Returns NULL if the host is not running. */
const struct view *run_view(const struct run *r, unsigned host);
/* True if the view has the host as a member that is not dead. */
bool run_sees_host(const struct view *v, unsigned host);
/* host_ops callback: a node's ring changed. */
void run_on_ring(void *arg, struct host *h);
/* Records when nodes start or stop disagreeing on the ring, or it changes. */
void run_look_at_ring(struct run *r, bool changed);
/* Timer callback: checks the invariants that always hold. */
void run_on_look(void *arg);
/* True if one of the two cannot reach the other. */
bool run_is_cut(const struct run *r, unsigned a, unsigned b);
/* Runs until the cluster has converged. Fails the run if that takes longer than `most`. */
void run_settle(struct run *r, usec_t most, const char *when);
/* Checks that all replicas of each key are equal after convergence. */
void run_compare(struct run *r);

/* -- split_watch.c ----------------------------------------------------------------------------- */

/* Adds to the history which serving nodes are apart now, and which keys have no serving owner. */
void run_look_for_splits(struct run *r);

/* -- inventory.c ------------------------------------------------------------------------------- */

/* host_ops callback: a process is about to end. */
void run_on_end(void *arg, struct host *h, bool in_peace);
/* host_ops callback: a process is about to give up the records of its flash file. */
void run_on_discard(void *arg, struct host *h);
/* A drain that has timed out takes a node without a disk off the ring. What only that node has
 * counts as lost, even if an offer brings it before the process ends. */
void run_on_removed(struct run *r, struct host *h);
/* host_ops callbacks: they keep run.applied and run.saved in step. */
void run_on_saved(void *arg, struct host *h);
void run_on_started(void *arg, struct host *h);
/* Records which version of each key each node has. */
void run_take_inventory(struct run *r, const char *when);
/* Prints each node's version of plan.watch.  "=": primary; "x": deleted; "?": unverified. */
void run_trace_key(struct run *r);

/* -- slow_check.c ------------------------------------------------------------------------------ */

/* Fails the run if the host's ring demotes a healthy node, or too many. */
void run_check_demoted(struct run *r, const struct host *h);
/* Before the faults end: fails the run if a single slow node still delays other nodes' clients. */
void run_check_recovery(struct run *r);

/* -- sync_check.c ------------------------------------------------------------------------------ */

/* Fails the run if a node says "in sync" while a replica lacks a write. */
void run_check_sync(struct run *r);

/* -- link_faults.c ----------------------------------------------------------------------------- */

/* Fails the run if the service does not recover while the fault of a link lasts. */
void run_check_links(struct run *r);

/* -- key_probes.c ------------------------------------------------------------------------------ */

/* Returns the entry of run.applied. */
uint64_t *key_probe_applied(const struct run *r, unsigned host, unsigned key);
/* Reports that a node has applied a version of a key. */
void key_probe_apply(struct run *r, unsigned host, struct slice key, uint64_t version);
/* Executes a command, and logs that. number: of its operation, or 0. */
void key_probe_execute(struct exec_ctx *x, const struct command *c, struct item *item,
                       struct reply *reply, uint32_t number);
/* Reports that a store was given a record, and with which result. */
void key_probe_merged(struct store_ctx *c, const struct store_record *record,
                      enum store_merged end);
/* Reports that a store has removed or declined a record for lack of memory. */
void key_probe_evicted(struct store_ctx *c, struct slice key, uint64_t version);
/* True while a store evicts an item, or removes a dead one in the same way. */
bool key_probe_is_evicting(void);
/* True if the command changed something. Other commands may be executed again. */
bool key_probe_has_changed(enum reply_code code);
/* Reports that a primary has changed a key. */
void key_probe_changed(struct store_ctx *c, struct slice key);
/* Logs the keys that have no serving owner in the host's view. */
void key_probe_orphans(struct run *r, unsigned host, const struct view *v, bool lose_writes);

/* -- node_probes.c ----------------------------------------------------------------------------- */

/* host_ops callback: a frame is about to be sent. */
unsigned run_on_frame(void *arg, struct host *h, unsigned to, bool is_answer, char *bytes,
                      size_t len);
/* This worker starts to apply records: replicated ones (told), or those of a resync. NULL: it has
 * finished. */
void node_probe_intake(const struct worker *w, bool told);
/* Reports the result of merging one of these records. */
void node_probe_merged(const struct store_record *record, enum store_merged end);
