/*
 * host_memfile.h - gives a simulated host a memory file: daemon/memfile.h saves and restores it.
 *
 * A simulator forks, so the file is no shared mapping. A process has its items in private memory,
 * and its end copies them into a buffer. The file has a descriptor only while memfile.h reads or
 * writes its tail.
 *
 * All calls but host_memfile_discard() do nothing without host.has_memfile.
 */
#pragma once
#include "membership/last_run.h"
#include "sim_host.h"

/* Describes the file in *facts, for node_new(). */
void host_memfile_open(struct host *h, struct process_info *facts);
/* Restores the items into a node that has no workers yet, and the ring into host.ring. */
void host_memfile_take_up(struct host *h);
/* Returns what that has found. */
struct last_run host_memfile_last_run(const struct host *h);
/* Removes all records, also those of a flash file. */
void host_memfile_discard(struct host *h);
/* Leaves the file as the next start finds it. Only the workers may still use the store, and only
 * node_free() may follow. */
void host_memfile_end(struct host *h, enum host_end how);
/* Removes the file. The process must have ended. */
void host_memfile_free(struct host *h);
