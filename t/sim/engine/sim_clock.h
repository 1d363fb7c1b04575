/*
 * sim_clock.h - provides virtual time: a heap of timers and a hash of all events.
 *
 * Timers with the same deadline run in the order in which they were set. A seed therefore repeats a
 * run exactly, and the hash verifies that.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct timer {
    usec_t at;
    uint64_t order;
    size_t place; /* in the heap, from 1; 0: not set */
    void (*run)(void *arg);
    void *arg;
};

struct sim_clock {
    usec_t now; /* since the start */
    uint64_t seed;
    uint64_t hash;      /* of the trace so far */
    uint64_t events;    /* timers that ran */
    bool trace;         /* notes are printed */
    const char *repeat; /* how to repeat the run, for the one who reads of a failure */
    struct timer **heap;
    size_t count, cap;
    uint64_t order;
};

void sim_clock_init(struct sim_clock *w, uint64_t seed);
/* Timers that are still set are forgotten. */
void sim_clock_fini(struct sim_clock *w);

void timer_init(struct timer *t, void (*run)(void *arg), void *arg);
/* Runs at that time, or at once if it is over; a timer that is set already is moved. */
void timer_set(struct sim_clock *w, struct timer *t, usec_t at);
/* Like timer_set(), but never later than it is set already. */
void timer_hasten(struct sim_clock *w, struct timer *t, usec_t at);
void timer_stop(struct sim_clock *w, struct timer *t);

/* Runs the next timer and moves the time on; false: none is due up to then, and it is then. */
bool sim_clock_step(struct sim_clock *w, usec_t until);

/* Something that happened: goes into the hash, and out if there is a trace. */
void __attribute__((format(printf, 2, 3))) sim_trace(struct sim_clock *w, const char *fmt, ...);
/* Bytes that went over the wire: into the hash alone. */
void sim_trace_bytes(struct sim_clock *w, struct slice bytes);
/* A property does not hold: says so and how to repeat the run, and ends the process. */
void __attribute__((noreturn, format(printf, 2, 3)))
sim_fail(const struct sim_clock *w, const char *fmt, ...);
/* For the simulation's own memory. */
void sim_need(bool ok);
void *sim_alloc(size_t n);
