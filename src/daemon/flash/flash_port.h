/*
 * flash_port.h - performs one worker's reads from flash, and keeps its timer for the flash tier.
 *
 * The worker submits small reads to the kernel in one call (io_submit with RWF_NOWAIT), and an
 * eventfd reports their end.  Large reads, reads that the kernel refuses or that fail, and all
 * reads of a file without direct I/O go to read_pool.h.  So the worker never waits for the device.
 *
 * All calls: the worker's thread, or any while that does not run.  Tested in t/system/flash.py.
 */
#pragma once
#include "daemon/flash/read_pool.h"
#include <linux/aio_abi.h>

/* Zeroed: the node has no flash. */
struct flash_port {
    struct worker *worker;
    struct read_pool *pool;
    struct read_pool_inbox inbox;
    aio_context_t context; /* 0: all reads go to the pool */
    unsigned submitted;    /* reads that the kernel has */
    struct ev_io ended;    /* of the eventfd */
    struct ev_timer timer;
    usec_t timer_at;
};

/* Stores the pointers; they must outlive the port. */
void flash_port_init(struct flash_port *p, struct worker *w, struct loop *loop,
                     struct read_pool *pool);
/* Waits for the reads that the kernel has.  The pool must have ended. */
void flash_port_fini(struct flash_port *p);

/* Ends the reads that the pool has done.  Call it before session_poll(). */
void flash_port_receive(struct flash_port *p);
/* Starts the queued reads.  Call it last in a loop iteration. */
void flash_port_turn_end(struct flash_port *p);
