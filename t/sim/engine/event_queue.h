/*
 * event_queue.h - orders future events by virtual time, in a heap.
 *
 * Events with the same time keep their insertion order, so runs are deterministic.
 */
#pragma once
#include "base/clock.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct event {
    usec_t   at;
    uint64_t order; /* how many were added before it */
    uint32_t kind;
    uint32_t node;
    union {
        void    *ptr;
        uint64_t number;
    };
};

/* A zeroed one is empty. */
struct event_queue {
    struct event *heap;
    size_t count, size;
    uint64_t added;
};

/* Frees the heap; what ptr of an event points to is the caller's to free before. */
void event_queue_fini(struct event_queue *e);
/* Adds one; its order is set.  Ends the process without memory. */
void event_queue_add(struct event_queue *e, struct event ev);
/* Takes the next one; false: there is none. */
bool event_queue_take(struct event_queue *e, struct event *ret);
