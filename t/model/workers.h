/*
 * workers.h - models how a node's workers handle one key, replacing src/node/replication.
 *
 * Each rule names the real function that it models. The arguments are worker k of node i, and peer
 * j. All functions return true if the step is enabled and changes the state.
 */
#pragma once
#include "world.h"

/* Lives by the newest view. */
bool worker_look(struct world *w, int i, unsigned k);
bool worker_write(struct world *w, int i, unsigned k, bool set);
/* Its first record on the way to j arrives. */
bool worker_hear(struct world *w, int i, int j, unsigned k);
/* One of the two nodes is dead, and what it sent does not arrive any more. */
bool worker_give_up(struct world *w, int i, int j, unsigned k);
bool worker_tell_gap(struct world *w, int i, int j, unsigned k);
/* Asks j for a page, which is read at once; gets it. */
bool worker_pull(struct world *w, int i, int j, unsigned k);
bool worker_page(struct world *w, int i, int j, unsigned k);
/* The upkeep thread's sweep. */
bool worker_sweep(struct world *w, int i);
/* The first worker offers or revives an unverified record; gets the verdict DROP. */
bool worker_offer(struct world *w, int i);
bool worker_verdict(struct world *w, int i);

/* True if the worker has read all pages of its round of copying. */
bool worker_has_pulled(const struct node *n, unsigned k);
void record_merge(struct node *n, uint8_t version);
/* Worker k sends the node's record to the other holders. */
void record_relay(struct node *n, unsigned k);
/* Its records for j are dropped. */
void worker_drop(struct world *w, int i, int j, unsigned k);
/* What only this node had need not be shown by others. */
void world_forget(struct world *w, int but);
/* It holds one more for dead: if that makes most, it is probably the one that is cut off. */
void world_doubt(struct world *w, int who);
