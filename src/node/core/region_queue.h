/*
 * region_queue.h - queues keys for other regions, first in, first out.
 *
 * A long queue gets an index of its keys, so that the caller can keep a key once.
 *
 * One thread at a time. Tested in t/unit/node/core/region_queue.c.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include "types/region.h"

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

/* Options that stay within a region. */
enum {
    REGION_ENTRY_SOLE = 1 << 8, /* no other node has queued it */
    REGION_ENTRY_COPY = 1 << 9, /* a replica has it. It leaves the first WALK to the primary */
};

struct region_entry {
    uint64_t version;
    uint64_t stamp; /* a version before the change; among the repeats: the steady time it is due */
    union {
        uint32_t bytes;   /* of the value */
        uint32_t options; /* if region_entry_removes(): enum region_option, and those above */
    };
    union {
        uint16_t touches;
        uint16_t origin; /* likewise: the tag of the deleting region; 0: it is not passed on */
    };
    uint8_t step; /* enum region_step */
    uint8_t key_len;
};

/* Zeroed: empty. */
struct region_queue {
    struct buf buf;
    size_t read, count;
    uint32_t *index; /* by the hash of a key: 1 more than the offset of its last entry, or 0 */
    size_t slots, slots_used;
};

/* Returns false if out of memory. */
MUST_CHECK bool region_queue_put(struct region_queue *q, const struct region_entry *e,
                                 const char *key);
/* Returns the first entry's key, or NULL. Valid until the queue changes. */
const char *region_queue_first(const struct region_queue *q, struct region_entry *ret);
/* Removes the first entry. */
void region_queue_pop(struct region_queue *q);
/* Finds the last entry with the key. May miss it, and does so in any short queue. */
bool region_queue_find(struct region_queue *q, struct slice key, struct region_entry *ret);
/* Overwrites the entry that the last call has found. */
void region_queue_replace(struct region_queue *q, const struct region_entry *e, const char *key);
void region_queue_fini(struct region_queue *q);

/* True if the entry is queued to remove keys. */
static inline bool
region_entry_removes(const struct region_entry *e)
{
    return e->step != REGION_STEP_READ && e->step != REGION_STEP_JUDGE;
}

/* True if it does so in a pool with regions=deletes. */
static inline bool
region_entry_is_delete(const struct region_entry *e)
{
    bool has_prefix = e->step == REGION_STEP_PREFIX || e->step == REGION_STEP_WALK;

    return has_prefix ? e->version == 0
                      : e->step == REGION_STEP_DELETE || e->step == REGION_STEP_AGAIN;
}

/* True for such a delete that a stopping member could not send. */
static inline bool
region_entry_is_handed(const struct region_entry *e)
{
    return region_entry_is_delete(e) && (e->options & REGION_OPTION_HANDED) != 0;
}

static inline size_t
region_queue_bytes(const struct region_queue *q)
{
    return q->buf.len - q->read;
}
