/*
 * crash_times.h - holds the times of a node's latest crashes.
 *
 * A killed process cannot note the time, so a crash has the time of the start that follows it.
 * All times are times of day. Any bytes are a valid struct, and zeros are an empty one.
 */
#pragma once
#include "base/clock.h"

#include <stdint.h>
#include <string.h>

#define CRASH_TIMES_MAX    16
#define CRASH_TIMES_WINDOW (86400 * USEC_PER_SEC)

struct crash_times {
    uint32_t second[CRASH_TIMES_MAX]; /* since 1970, newest first; 0 ends the list */
};

static inline void
crash_times_add(struct crash_times *t, usec_t now)
{
    memmove(t->second + 1, t->second, sizeof t->second - sizeof *t->second);
    t->second[0] = (uint32_t)(now / USEC_PER_SEC);
}

/* Counts those of the last day. A time may lie ahead if the clock was set back. */
static inline unsigned
crash_times_count(const struct crash_times *t, usec_t now)
{
    unsigned count = 0;

    for (unsigned i = 0; i < CRASH_TIMES_MAX && t->second[i] != 0; i++) {
        usec_t age = now - t->second[i] * USEC_PER_SEC;

        count += age > -CRASH_TIMES_WINDOW && age < CRASH_TIMES_WINDOW;
    }
    return count;
}

/* Returns 0 if there is none. */
static inline usec_t
crash_times_last(const struct crash_times *t)
{
    return t->second[0] * USEC_PER_SEC;
}
