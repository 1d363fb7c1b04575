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
    uint64_t order; /* insertion order */
    uint32_t kind;
    uint32_t node;
    union {
        void    *ptr;
        uint64_t number;
    };
};

/* A zeroed struct is an empty queue. */
struct event_queue {
    struct event *heap;
    size_t count, size;
    uint64_t added;
};

/* Frees the heap. The caller frees the events' ptr first. */
void event_queue_fini(struct event_queue *e);
/* Adds an event and sets its order. Aborts if out of memory. */
void event_queue_add(struct event_queue *e, struct event ev);
/* Removes the next event. Returns false if the queue is empty. */
bool event_queue_take(struct event_queue *e, struct event *ret);
