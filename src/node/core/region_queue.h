/*
 * region_queue.h - queues keys for other regions, first in, first out.
 *
 * One thread at a time. Tested in t/sim/regions.c.
 */
#pragma once
#include "base/buf.h"
#include <stdint.h>

/* The next command for a key. "There" is the other region. */
enum region_step {
    REGION_STEP_READ,   /* its record here; then STORE, or ERASE if that is gone */
    REGION_STEP_STORE,  /* that record there */
    REGION_STEP_ERASE,  /* its values there, up to the version */
    REGION_STEP_DELETE, /* there, now and after the lag */
    REGION_STEP_PREFIX, /* there; the key is a prefix */
    REGION_STEP_JUDGE,  /* this version there; then READ, KEEP or DROP */
    REGION_STEP_KEEP,   /* the newer record here */
    REGION_STEP_DROP,   /* this version here */
    REGION_STEP_AGAIN,  /* deletes the key here */
    REGION_STEP_WALK,   /* deletes the prefix here */
    REGION_STEP_STATUS,
    REGION_STEPS,
};

struct region_entry {
    uint64_t version;
    uint64_t stamp; /* a version before the change; of a repeated delete: when it is due */
    uint32_t bytes; /* of the value */
    uint16_t touches;
    uint8_t step; /* enum region_step */
    uint8_t key_len;
};

/* Zeroed: empty. */
struct region_queue {
    struct buf buf;
    size_t read, count;
};

/* Returns false if out of memory. */
MUST_CHECK bool region_queue_put(struct region_queue *q, const struct region_entry *e,
                                 const char *key);
/* Returns the first entry's key, or NULL. Valid until the queue changes. */
const char *region_queue_first(const struct region_queue *q, struct region_entry *ret);
/* Removes the first entry. */
void region_queue_pop(struct region_queue *q);
void region_queue_fini(struct region_queue *q);

static inline size_t
region_queue_bytes(const struct region_queue *q)
{
    return q->buf.len - q->read;
}
