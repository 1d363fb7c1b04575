/*
 * flash_read.h - queues a worker's reads of values on flash for the driver, and ends them in time.
 *
 *     flash_read_next -> read -> flash_read_check -> flash_read_end
 *
 * A read that is not done after FLASH_READ_TIMEOUT ends as late, although its I/O goes on.  While
 * the device then answers nothing, all but one read a second fail at once.  Reads also wait for
 * memory, small and large ones separately, so that no number of clients can take more than the
 * worker's share of the buffers.
 *
 * An overloaded device keeps its throughput: it gets only as many reads as it ends in a quarter of
 * the timeout, and none that has too little time left.  Urgent reads take turns with the others, so
 * a single get does not wait for the backlog of multigets.
 *
 * All calls: the worker's thread, unless noted.  Tested in t/unit/node/flash/flash_read.c.
 */
#pragma once
#include "node/core/deferred_reason.h"
#include "node/core/worker.h"
#include "node/flash/flash.h"
#include "proto/peer.h"

#define FLASH_READ_TIMEOUT  (500 * USEC_PER_MSEC) /* in a cluster at most half of peer_timeout */
#define FLASH_READ_PATIENCE (5 * USEC_PER_SEC)    /* of a read that no client waits for */
#define FLASH_READ_SMALL    PEER_INLINE_MAX       /* bytes of a value; a larger one is not copied */
#define FLASH_READS_MAX     128u                  /* at the device, for one worker */

enum flash_read_end {
    FLASH_READ_DONE,
    FLASH_READ_LOST,      /* the value is unreadable, and its stub is gone */
    FLASH_READ_LATE,      /* the device has failed or taken too long, but the stub stays */
    FLASH_READ_CANCELLED, /* the client has closed, or the worker ends */
    FLASH_READ_DUE,       /* the pause of flash_read_pause() is over */
};

struct flash_read;
/* value is valid during the call, and only with FLASH_READ_DONE.  The function may free read. */
typedef void flash_read_fn(struct worker *w, struct flash_read *read, enum flash_read_end how,
                           struct slice value);

/* A member of the caller's state, which sets the fields above `next`. */
struct flash_read {
    uint64_t hash, version, place;
    uint32_t len;
    bool is_copied;   /* done() does not pin it, so it does not wait for slow clients' buffers */
    bool is_urgent;   /* it is its client's first read, or a connection is blocked for it */
    bool is_patient;  /* it is for replication, and has FLASH_READ_PATIENCE unless it is urgent */
    bool is_harmless; /* its failure never removes the key */
    flash_read_fn *done;
    const struct deferred *owner; /* cancels the read if its client closes early; may be NULL */

    struct flash_read *next;
    struct flash_buffer *buffer;
    usec_t deadline;
};

/* What the driver reads.  The alignment is flash.read_align. */
struct flash_io {
    struct flash_io *next; /* these two are the driver's */
    void *driver;
    char *room;
    size_t bytes;
    uint64_t offset; /* as in flash_device.h */
    int error;       /* the driver sets 0 or an errno value */
};

/* Gives a worker of a node with flash its w->flash.  Returns false if out of memory. */
MUST_CHECK bool flash_reader_init(struct worker *w);
/* Cancels all reads.  The driver must have no I/O in progress.  Does nothing without w->flash. */
void flash_reader_cancel(struct worker *w);
/* Call after that, and after the last pin of flash_read_pin() has ended. */
void flash_reader_fini(struct worker *w);

/* Returns false, and counts a timeout, while the device does not answer. */
MUST_CHECK bool flash_read_may_start(struct worker *w);
/* The same for a patient read: only once the device has not answered for that long. */
MUST_CHECK bool flash_read_may_wait(struct worker *w);
/* Queues a read after that; done() is called later. */
void flash_read_start(struct worker *w, struct flash_read *read);
/* Calls done() a moment later without reading. */
void flash_read_pause(struct worker *w, struct flash_read *read);
/* Within done(): returns the value as a pinned item, which may outlive the read.  At most once. */
struct item *flash_read_pin(struct flash_read *read);
/* True if a value that no command waits for may return to memory: that would evict nothing. */
bool flash_read_may_restore(struct worker *w, size_t len);
/* Within done(): replaces the stub by the value, as store_stub_restore() does.  A node with a
 * write-ahead log logs it, because its snapshots may have skipped the stub. */
bool flash_read_restore(struct worker *w, const struct flash_read *read, struct slice value);

/* Takes the next I/O; NULL: there is none now.  Call it at the end of each loop iteration. */
struct flash_io *flash_read_next(struct worker *w);
/* Verifies the checksum.  Any thread. */
void flash_read_check(struct flash_io *io);
/* Ends the read, which may wake clients.  Not while a session holds the worker's buffers. */
void flash_read_end(struct worker *w, struct flash_io *io);
/* Ends the reads that are late; likewise. */
void flash_read_poll(struct worker *w);
/* Returns when that is due next; INT64_MAX: never. */
usec_t flash_read_due(const struct worker *w);
/* True if reads have been waiting for memory that unsent replies hold. */
bool flash_read_is_starved(const struct worker *w);
