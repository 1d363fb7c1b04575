/*
 * flash_read_impl.h - defines a worker's state behind flash_read.h and flash_admit.h.
 */
#pragma once
#include "base/freelist.h"
#include "node/flash/flash_read.h"

#define FLASH_BUFFER_MIN     4096u /* bytes */
#define FLASH_BUFFER_CLASSES 12u   /* that are recycled; each twice the one before */

/* Reads that have not begun. */
struct flash_queue {
    struct flash_read *first, *last;
};

/* The reads of small values, or those of large ones. */
struct flash_lane {
    struct flash_queue queue[2]; /* by flash_read.is_urgent */
    bool was_urgent;             /* the last read that has begun */
    size_t bytes;                /* of the buffers in use */
};

struct flash_reader {
    /* flash_read.c */
    struct flash_lane lane[2];
    struct flash_queue paused;
    struct flash_buffer *busy; /* list of those at the device */
    unsigned busy_count;
    unsigned overdue;     /* of those, with a read that has ended as late */
    bool is_stalled;      /* no I/O has ended since then */
    usec_t stalled_at;    /* start of the first such I/O */
    usec_t probe_at;      /* of the next read while it is */
    usec_t due;           /* not later than any deadline */
    uint64_t ring_number; /* of the view, at the last poll */
    usec_t used_at;       /* of the last buffer */
    double depth;         /* the current limit of busy_count */
    usec_t latency;       /* of the device; a moving average */
    size_t unsent;        /* bytes of the buffers that only replies hold */
    struct freelist spare[FLASH_BUFFER_CLASSES];
    size_t spare_bytes;

    /* flash_admit.c */
    int64_t credit; /* bytes that may be written before the next look at the free memory */
    bool asks;      /* the driver must wake the flash thread */
    usec_t asked_at;
    /* The links that wait for room. */
    struct flash_admit_wait *links;
    uint64_t progress;  /* flash.progress when the first client blocked, */
    usec_t waits_since; /* and the time; */
    usec_t budget;      /* what that wait may add to flash_patience() */
    bool steps_down;    /* they also wait for the node to hand its keys over */

    /* flash_admit_value.c */
    usec_t late_until; /* client.has_late_values holds until then */
    size_t ahead;      /* reads that the client which has just blocked may add */
};
