/*
 * flash.h - holds what the workers and the flash thread of a node share.
 *
 * The flash tier moves cold values from memory to a file, and leaves stubs (store/store_flash.h).
 *
 *   flash_writer.h   writes values and frees regions, in the flash thread
 *   flash_load.h     restores the stubs at a start
 *   flash_save.h     writes what is in memory at a clean stop
 *   flash_read.h     queues a worker's reads for the driver
 *   flash_reply.h    defers the reply to a get
 *   flash_admit.h    blocks a command that needs memory, or a value that is on flash
 *   flash_fetch.h    reads a value for replication
 *   flash_loss.h     decides whether a value that cannot be read is gone
 *   flash_latency.h  decides whether the device is slow
 *   flash_health.h   probes the device, and tells membership when it is slow or fails
 *
 * None of them does I/O.  Any thread.  Tested in t/unit/node/flash/ and t/system/flash.py.
 */
#pragma once
#include "base/clock.h"
#include "node/core/node.h"
#include "types/flash_state.h"
#include "types/live_map.h"

#define FLASH_WRITER_WAIT   (50 * USEC_PER_MSEC)  /* for the next block: flash_patience() */
#define FLASH_WRITER_GRACE  (250 * USEC_PER_MSEC) /* the same, out of FLASH_WRITER_BUDGET */
#define FLASH_WRITER_BUDGET (2 * USEC_PER_SEC)    /* of waits beyond flash_patience(), */
#define FLASH_BUDGET_PERIOD (10 * USEC_PER_SEC)   /* which this time refills evenly */
#define FLASH_TROUBLE_LASTS (30 * USEC_PER_SEC)   /* after its last sign */

enum flash_trouble {
    FLASH_WRITE_FAILS,
    FLASH_READ_FAILS,
    FLASH_IS_DAMAGED,
    FLASH_READ_IS_SLOW,
    FLASH_WRITE_IS_SLOW,
    FLASH_TROUBLES,
};

struct flash {
    struct live_map *map; /* not owned */
    uint32_t read_align;  /* bytes; of the offset, length and memory of a worker's read */

    /* Writers wait for the flash thread only while this is set; otherwise they evict. */
    _Atomic bool makes_room;
    _Atomic bool is_asked;        /* a worker has seen little free memory */
    _Atomic uint64_t progress;    /* counts the steps that have freed memory */
    _Atomic uint64_t waiting;     /* the workers that want to be woken at the next, as bits */
    _Atomic uint64_t demand;      /* bytes of the largest write that waits */
    _Atomic uint64_t block_bytes; /* of the values in the block that makes room, or in the last */
    _Atomic usec_t refilled_at;   /* from then on FLASH_WRITER_BUDGET is whole */
    _Atomic usec_t charged_until; /* end of the last wait that was taken from it */
    _Atomic bool drops_leftovers; /* the resync has confirmed all that it will */

    _Atomic bool is_rationed; /* flash_write_rate holds the writes back */

    _Atomic bool gains_keys; /* the ring changes: flash_reclaim.h */

    /* flash_latency.c */
    _Atomic bool is_slow;
    _Atomic usec_t late_at; /* end of the last I/O that took FLASH_WRITER_WAIT or more */

    /* flash_health.c */
    _Atomic usec_t stalled_until; /* flash_health_note_stall() */
    _Atomic bool is_replicated;   /* flash_loss_has_replicas() */
    _Atomic usec_t unwell_since;  /* 0: the device works */
    _Atomic usec_t given_up_at; /* last loss of a value that another node has; 0: it is reported */
    usec_t hang_of, hang_seen_at; /* of the first worker: busy_since, and when it found it old */

    _Atomic usec_t busy_since; /* start of the flash thread's read or write; 0: there is none */
    _Atomic usec_t trouble_at[FLASH_TROUBLES]; /* last sign; 0: never; INT64_MAX: it lasts */
    _Atomic int error[FLASH_TROUBLES];         /* its errno, or 0 */
};

/* What a start may do with the values that the live map marks. */
enum flash_trust {
    FLASH_TRUST_ALL,
    FLASH_TRUST_CONFIRMED, /* they become leftovers (store/store_flash.h) */
};

/*
 * Gives the node a flash tier, before it has workers; node_free() frees it.  Applies the map's
 * flush_all if that is trusted.  Stores map; it must outlive the node.  Returns false if out of
 * memory.
 */
MUST_CHECK bool flash_attach(struct node *n, struct live_map *map, uint32_t read_align,
                             enum flash_trust trust, usec_t now);

/* Returns how long a writer waits for the next block: FLASH_WRITER_WAIT for up to 2 MiB, and up to
 * eight times that for a single larger value. */
usec_t flash_patience(const struct flash *f);

/* Notes a sign of trouble. */
void flash_note_trouble(struct flash *f, enum flash_trouble what, int error, usec_t now);
/* Returns the current troubles as bits. */
unsigned flash_troubles(const struct flash *f, usec_t now);
enum flash_state flash_state_of(unsigned troubles);

struct flash_region_stats {
    uint64_t sequence; /* 0: it is free */
    uint64_t live_bytes;
};
/* Returns 0 without a flash tier. */
unsigned flash_region_count(const struct node *n);
struct flash_region_stats flash_region_stats(const struct node *n, unsigned i);
