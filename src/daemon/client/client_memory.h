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

struct client_conns;

void client_memory_init(struct client_conns *all);
/* Acts on the worker's buffers.needs_driver; call at the end of a loop iteration. Returns true if
 * buffers have become scarce. Idle workers must then wake up, as they may have stalled clients. */
bool client_memory_step(struct client_conns *all);
/* Closes stalled clients that hold item memory. Call when nothing can be stored. */
void client_memory_shed_items(struct client_conns *all);
/* Closes the clients that hold values from flash and have stopped reading them, after a much
 * shorter time.  Call while other reads wait for that memory, because they soon time out. */
void client_memory_shed_flash(struct client_conns *all);
