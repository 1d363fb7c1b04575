/*
 * workers.h - models how a node's workers handle one key, replacing src/node/replication.
 *
 * Each rule names the real function that it models. The arguments are worker k of node i, and peer
 * j. All functions return true if the step is enabled and changes the state.
 */
#pragma once
#include "world.h"

/* Adopts the newest view. */
bool worker_look(struct world *w, int i, unsigned k);
bool worker_write(struct world *w, int i, unsigned k, bool set);
/* Delivers its oldest record in flight to j. */
bool worker_hear(struct world *w, int i, int j, unsigned k);
/* Drops the records in flight because one of the two nodes is dead. */
bool worker_give_up(struct world *w, int i, int j, unsigned k);
bool worker_tell_gap(struct world *w, int i, int j, unsigned k);
/* Request a page from j, which reads it at once; then receive it. */
bool worker_pull(struct world *w, int i, int j, unsigned k);
bool worker_page(struct world *w, int i, int j, unsigned k);
/* The maintenance thread's sweep. */
bool worker_sweep(struct world *w, int i);
/* The first worker hands an unverified record off, or revives it. */
bool worker_hand_off(struct world *w, int i);

/* True if the worker has read all pages of its resync round. */
bool worker_has_pulled(const struct node *n, unsigned k);
void record_merge(struct node *n, uint8_t version);
/* Worker k sends the node's record to the other replicas. */
void record_relay(struct node *n, unsigned k);
/* Drops its records in flight to j. */
void worker_drop(struct world *w, int i, int j, unsigned k);
/* Lowers the floor: other nodes need not serve a version that only this node had. */
void world_forget(struct world *w, int but);
/* Called when a node declares another dead. If most are dead, it is probably isolated itself. */
void world_doubt(struct world *w, int i);
