/*
 * node_setup.h - creates and frees a node and its workers.
 */
#pragma once
#include "node/core/node.h"

/* Makes a node: the store, the registries.  Takes nothing, keeps settings.  Gives. */
struct node *node_new(struct settings *settings, const struct node_facts *facts, usec_t now,
                      struct err_detail *d);
/* Ends the workers: nobody uses the store any more.  Only node_free() may follow, which does it as
 * well. */
void node_retire(struct node *n);
void node_free(struct node *n);

/* The next worker; NULL without memory.  Kept and freed by the node. */
struct worker *node_add_worker(struct node *n);
