/*
 * time_slice.h - limits how long one connection runs before the worker serves the others.
 *
 * A time slice ends after TIME_SLICE_NSEC, after reqs_per_event requests, or when the reply buffer
 * is full (reply_writer.h). A command is never interrupted, and the first command always runs.
 *
 * The clock is read rarely. Each command spends credit by its estimated cost, and the clock is read
 * when the credit is used up. The first reading starts the measurement. The driver supplies the
 * clock; without one only counts and bytes end a slice, so simulations are deterministic.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "types/command.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct settings;

#define TIME_SLICE_NSEC   (200 * NSEC_PER_USEC)
#define TIME_SLICE_CREDIT 128 /* between two clock readings; a get costs 1 */

enum time_slice_state {
    TIME_SLICE_UNTIMED, /* the clock has not been read */
    TIME_SLICE_TIMED,
    TIME_SLICE_ENDING, /* time is up; the parsed batch may finish, to avoid parsing it twice */
    TIME_SLICE_OVER,   /* no further command runs */
};

struct time_slice {
    int32_t               credit;
    enum time_slice_state state;
    uint32_t              requests_max; /* per time slice */
    bool                  is_exact;   /* reqs_per_event was set: count requests as memcached does */
    bool                  ignores_clock; /* see request_limit.h */
    nsec_t           (*clock)(void);    /* monotonic; may be NULL */
    nsec_t                began, last;  /* first and latest clock reading */
    enum op               op;           /* the command that began at the latest reading */
    enum op               longest_op;   /* of the longest interval between two readings, */
    nsec_t                longest_nsec; /* ... since latency.c cleared this; 0: there was none */
};

/* The credit that each command spends. */
extern const int32_t time_slice_costs[OPS];

void time_slice_init(struct time_slice *q, const struct settings *s);
/* Reads the clock and renews the credit.  Returns false if the next command, op, must wait. */
bool time_slice_check(struct time_slice *q, enum op op);

static inline void
time_slice_begin(struct time_slice *q)
{
    q->credit = TIME_SLICE_CREDIT;
    q->state = TIME_SLICE_UNTIMED;
}

/* Call before each command, or step of one. Returns false if it must wait for the next slice. */
static inline bool
time_slice_admit(struct time_slice *q, enum op op)
{
    q->credit -= time_slice_costs[op];
    return __builtin_expect(q->credit >= 0, 1) || time_slice_check(q, op);
}

/* Call before an admitted command copies so many bytes that are not in the input. */
void time_slice_copy(struct time_slice *q, enum op op, size_t bytes);

/* Lets the next command read the clock, because this one may have been slow. */
static inline void
time_slice_look(struct time_slice *q)
{
    q->credit = 0;
}

/* True if no further batch is to be parsed. */
static inline bool
time_slice_is_spent(const struct time_slice *q)
{
    return q->state >= TIME_SLICE_ENDING;
}

/* Completes the measurement of the last command. */
static inline void
time_slice_end(struct time_slice *q)
{
    if (__builtin_expect(q->state != TIME_SLICE_UNTIMED, 0)) {
        (void)time_slice_check(q, q->op);
    }
}
