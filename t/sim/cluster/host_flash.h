/*
 * host_flash.h - gives a simulated host a flash file, in place of daemon/flash/ and
 * disk/flash_file.c.
 *
 * The flash thread is a coroutine that yields while it sleeps or waits for the device. The load at
 * a start and the save at a clean stop take no simulated time. A kill keeps the live map, and a
 * power cut drops it unless the file was closed.
 *
 * The calls that every host makes do nothing without host_flash_new().
 */
#pragma once
#include "../engine/sim_clock.h"
#include "membership/last_run.h"
#include "node/flash/flash_load.h"
#include "sim_device.h"
#include "sim_host.h"

#define HOST_FLASH_MARKS 9u /* enclose twice the size of the file */

struct host_flash {
    struct host *host;
    struct sim_device device;
    struct flash_header header; /* as the file has it */
    struct live_map *kept;      /* what the next start finds, or NULL */
    bool has_saved;             /* the last process has written its memory to the file */

    /* Of the process. */
    struct live_map *map;
    struct flash_writer *writer;
    struct flash_load load;
    usec_t closed_at; /* by the last process, or 0 */
    struct coroutine *thread;
    struct timer resume;
    enum { THREAD_LOADS, THREAD_SLEEPS, THREAD_WORKS, THREAD_ENDS, THREAD_IS_KILLED } state;
    bool is_woken;
    bool is_pressed;  /* its next step moves some keys of the history; see flash_probes.c */
    usec_t lag;       /* that the save has taken */
    unsigned io_left; /* not 0: the save or the load is killed at that I/O */
    uint64_t written; /* bytes */
    usec_t written_at[HOST_FLASH_MARKS]; /* when they passed each quarter of the file's size */
    struct host_read *reads;             /* of the workers, at the device or done */
};

void host_flash_new(struct host *h, uint64_t file_bytes);
void host_flash_free(struct host *h);

/* Opens the file and loads it into a node that has no workers yet. Returns false if the process
 * was killed meanwhile; the caller then begins again with a new node. */
bool host_flash_open(struct host *h);
/* Returns what the load has found. */
struct last_run host_flash_last_run(const struct host *h);
/* Ends the I/O, and leaves the file as the next start finds it. */
void host_flash_end(struct host *h, enum host_end how);
/* These free the process's memory: the first before node_free(), the second after it. */
void host_flash_stop(struct host *h);
void host_flash_close(struct host *h);
/* Once the file is left: true if the next start will serve the stubs without a confirmation. */
bool host_flash_will_trust(const struct host *h);

void host_flash_wake(struct host *h);
/* True if the caller is the flash thread of this host. */
bool host_flash_is_caller(const struct host *h);

/* In a worker's loop iteration: the first before it flushes its links, the second at its end. */
void host_flash_receive(struct loop *l);
void host_flash_submit(struct loop *l);
/* Describes a resource that is still in use after all clients have left, or returns NULL. */
const char *host_flash_leak(struct host *h);
