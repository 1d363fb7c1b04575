/*
 * region_thread.h - runs the agent for other regions (node/region/region_agent.h), with its
 * sockets.
 *
 * Main thread. Tested in t/cluster/regions.py.
 */
#pragma once
#include "base/err.h"

struct loop;
struct node;
struct region_thread;
struct worker_threads;

/* Call once the node has loaded its files. */
MUST_CHECK err_t region_thread_start(struct node *n, struct loop *loop,
                                     struct worker_threads *workers, struct region_thread **ret,
                                     struct err_detail *d);
/* Waits up to a second for the changes that are on their way. Call it before the workers stop.
 * NULL is allowed. */
void region_thread_stop(struct region_thread *t);
