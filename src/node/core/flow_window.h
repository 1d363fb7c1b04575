/*
 * flow_window.h - limits the work in flight to what its receiver completes within a short delay.
 *
 * Many clients share a link, so TCP cannot slow one of them down. A window counts the bytes that
 * are sent and not yet answered. It grows while answers come within the target, and shrinks while
 * they come later, as in FAST TCP (Wei et al., 2006). The target includes twice the shortest delay,
 * so distance alone does not shrink it. Clients wait for room in fair_queue.h.
 *
 * Each class of commands has a window of its own, so it never waits for the room of another one.
 * Where windows compete, those with the shorter target shrink first. Keys at all and quorum have
 * the longest target, and repair has the shortest.
 *
 * One thread. Tested in t/unit/node/core/flow_window.c and t/sim/overload.c.
 */
#pragma once
#include "base/clock.h"
#include <stdint.h>

#define FLOW_WINDOW_MIN     (32u << 10) /* bytes */
#define FLOW_WINDOW_USUAL   (256u << 10)
#define FLOW_WINDOW_MAX     (3u << 20)
#define FLOW_WINDOW_COMMAND 320u /* bytes that a command or a copy counts beside its value */
#define FLOW_WINDOW_TARGET  (10 * USEC_PER_MSEC)

/* The class of a command is a set of these bits. */
enum flow_window_class {
    FLOW_WINDOW_WRITE = 1,
    FLOW_WINDOW_AWAITED = 2, /* its key has level all or quorum */
    FLOW_WINDOW_LONG = 4,    /* its value or reply travels in chunks */
    FLOW_WINDOW_CLASSES = 8,
    FLOW_WINDOW_REPAIR = 8, /* no command, but a page of a resync */
};

#define FLOW_WINDOW_WRITES 0xaau /* bit i: class i has FLOW_WINDOW_WRITE */

/* What a command takes of a window. */
struct flow_window_charge {
    uint32_t bytes;
    unsigned kind; /* enum flow_window_class */
};

/* A zeroed struct is an empty window of the usual size. */
struct flow_window {
    uint32_t flight; /* bytes */
    int32_t growth;  /* bytes above the usual size */
    uint32_t least;  /* 1 + the shortest delay in microseconds; 0: none is known */
    /* fair_queue.c owns the rest */
    uint32_t waiters;
    struct fair_group *first, *last;
    struct flow_window *next;
};

static inline uint32_t
flow_window_size(const struct flow_window *f)
{
    return (uint32_t)((int32_t)FLOW_WINDOW_USUAL + f->growth);
}

/* True if it takes one more command, of any size. */
static inline bool
flow_window_has_room(const struct flow_window *f)
{
    return f->flight < flow_window_size(f);
}

static inline void
flow_window_shrink(struct flow_window *f)
{
    f->growth = (int32_t)FLOW_WINDOW_MIN - (int32_t)FLOW_WINDOW_USUAL;
}

/* Ends work that was added to f->flight so long ago, and adapts the size. */
void flow_window_end(struct flow_window *f, struct flow_window_charge charge, usec_t delay);
