/*
 * client_memory.h - resumes clients that wait for buffers, and closes those that hold memory idly.
 *
 * A client is closed only if others need the memory, and if it has made no progress for over
 * CLIENT_MEMORY_STALL_MAX. node/core/buffer_budget.h has the limits.
 *
 * All calls: the worker's thread. Tested in t/system/abuse.py.
 */
#pragma once

#define CLIENT_MEMORY_STALL_MAX 2 /* seconds */

struct client_conn;
struct client_conns;

void client_memory_init(struct client_conns *all);
/* Notes that c is not read until there is room for its request. */
void client_memory_wait(struct client_conn *c);
/* Starts to look for stalled clients, until buffers are no longer scarce. */
void client_memory_watch(struct client_conns *all);
/* Closes stalled clients that hold item memory. Call when nothing can be stored. */
void client_memory_shed_items(struct client_conns *all);
