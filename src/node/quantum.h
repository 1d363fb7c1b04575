/*
 * quantum.h - limits how long one connection runs before the worker serves the others.
 *
 * A quantum ends after QUANTUM_NSEC, after reqs_per_event requests, or when the reply buffer is
 * full (answer.h).  A command is never interrupted, and the first command always runs.
 *
 * The clock is read rarely.  Each command spends credit by its estimated cost, and the clock is
 * read when the credit is used up.  The first reading starts the measurement.  The driver supplies
 * the clock; without one only counts and bytes end a quantum, so simulations are deterministic.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "vocab/command.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct settings;

#define QUANTUM_NSEC   (200 * NSEC_PER_USEC)
#define QUANTUM_CREDIT 128 /* between two clock readings; a get costs 1 */

enum quantum_state {
    QUANTUM_UNTIMED, /* the clock has not been read */
    QUANTUM_TIMED,
    QUANTUM_ENDING, /* time is up; the parsed batch may finish, to avoid parsing it twice */
    QUANTUM_OVER,   /* no further command runs */
};

struct quantum {
    int32_t            credit;
    enum quantum_state state;
    uint32_t           requests_max; /* per quantum */
    bool               is_exact;     /* reqs_per_event was set: count requests as memcached does */
    bool               ignores_clock; /* see request_limit.h */
    nsec_t           (*clock)(void); /* monotonic; may be NULL */
    nsec_t             began, last;  /* first and latest clock reading */
    enum op            op;           /* the command that began at the latest reading */
    enum op            longest_op;   /* of the longest interval between two readings, */
    nsec_t             longest_nsec; /* ... since latency.c cleared this; 0: there was none */
};

/* The credit that each command spends. */
extern const int32_t quantum_costs[OPS];

void quantum_init(struct quantum *q, const struct settings *s);
/* Reads the clock and renews the credit.  Returns false if the next command, op, must wait. */
bool quantum_check(struct quantum *q, enum op op);

static inline void
quantum_begin(struct quantum *q)
{
    q->credit = QUANTUM_CREDIT;
    q->state = QUANTUM_UNTIMED;
}

/* Call before each command, or step of one.  Returns false if it must wait for the next quantum. */
static inline bool
quantum_admit(struct quantum *q, enum op op)
{
    q->credit -= quantum_costs[op];
    return __builtin_expect(q->credit >= 0, 1) || quantum_check(q, op);
}

/* Call before an admitted command copies so many bytes that are not in the input. */
void quantum_copy(struct quantum *q, enum op op, size_t bytes);

/* True if no further batch is to be parsed. */
static inline bool
quantum_is_spent(const struct quantum *q)
{
    return q->state >= QUANTUM_ENDING;
}

/* Completes the measurement of the last command. */
static inline void
quantum_end(struct quantum *q)
{
    if (__builtin_expect(q->state != QUANTUM_UNTIMED, 0)) {
        (void)quantum_check(q, q->op);
    }
}
