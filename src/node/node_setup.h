/*
 * node_setup.h - creates and frees a node and its workers. Tested in t/unit/node/core/node.c.
 */
#pragma once
#include "node/core/node.h"

/* Creates a node with its store and tables. Stores settings; they must outlive the node. */
struct node *node_new(struct settings *settings, const struct process_info *facts, usec_t now,
                      struct err_detail *d);
/* Frees the workers, which leaves the store unused. Optional; only node_free() may follow. */
void node_retire(struct node *n);
void node_free(struct node *n);

/* Adds a worker, which the node owns. Returns NULL if out of memory. */
struct worker *node_add_worker(struct node *n);
