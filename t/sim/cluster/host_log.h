/*
 * host_log.h - gives a simulated host the data directory of the daemon: daemon/persist/persist.h
 * with all its threads (host_threads.h), on a file system of t/lib/disk.h.
 *
 * The calls follow daemon/server.c and server_events.c. A write or a sync takes simulated time,
 * except in the recovery and the stop. All calls do nothing without host.has_log.
 */
#pragma once
#include "base/slice.h"
#include "membership/last_run.h"
#include "sim_host.h"

struct disk;

/* Returns the file system, for faults: disk.room and disk.fail. Requires host.has_log. */
struct disk *host_log_disk(struct host *h);
/* Removes all files. The process must have ended. */
void host_log_free(struct host *h);

/* Opens the directory for a node that has no workers yet. */
void host_log_open(struct host *h);
/* Recovers the records and starts the threads. A cluster's node needs host.control for that. */
void host_log_recover(struct host *h);
/* Fills in what the recovery has found. */
void host_log_last_run(const struct host *h, struct last_run_files *files);
/* True if the last process has left a ring. */
bool host_log_has_ring(const struct host *h);
/* Ends the threads, and leaves the files as the next start finds them. clean_stop: the mark for the
 * ring, if the process stops. */
void host_log_end(struct host *h, enum host_end how, struct slice clean_stop);

void host_log_save_ring(struct host *h, struct slice ring);
void host_log_save_votes(struct host *h, struct slice votes, uint64_t number);
/* Call when host.disk_stalled has become 0. */
void host_log_go_on(struct host *h);

/* In a worker's loop iteration: the first before it flushes its links, the second at its end. */
void host_log_receive(struct loop *l);
void host_log_submit(struct loop *l);
/* Logs what a step of the maintenance has changed. */
void host_log_maintain(struct host *h);
