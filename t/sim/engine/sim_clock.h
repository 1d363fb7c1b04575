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

#define SIM_REASON_NODES 254u /* as many as sim_network.h has */
#define SIM_REASONS      3u

struct sim_reason {
    usec_t at;
    const char *text; /* NULL: none */
};

struct sim_clock {
    usec_t now; /* since the start */
    uint64_t seed;
    uint64_t hash;      /* of the trace so far */
    uint64_t events;    /* timers that ran */
    usec_t flashed_at;  /* the last write to a flash device without faults */
    usec_t churned_at;  /* since then, one process has written its flash file over twice */
    bool trace;         /* print the trace */
    const char *repeat; /* the command that repeats the run; printed on failure */
    struct timer **heap;
    size_t count, cap;
    uint64_t order;
    struct sim_reason reason[SIM_REASON_NODES][SIM_REASONS]; /* the latest last */
};

void sim_clock_init(struct sim_clock *w, uint64_t seed);
/* Cancels all pending timers. */
void sim_clock_fini(struct sim_clock *w);

void timer_init(struct timer *t, void (*run)(void *arg), void *arg);
/* Sets or moves the timer. A time in the past runs it immediately. */
void timer_set(struct sim_clock *w, struct timer *t, usec_t at);
/* Like timer_set(), but never postpones a pending timer. */
void timer_hasten(struct sim_clock *w, struct timer *t, usec_t at);
void timer_stop(struct sim_clock *w, struct timer *t);

/* Advances the time to the next timer and runs it. If none is due by `until`, advances the time to
 * `until` and returns false. */
bool sim_clock_step(struct sim_clock *w, usec_t until);

/* Adds an event to the hash, and prints it if tracing is on. */
void __attribute__((format(printf, 2, 3))) sim_trace(struct sim_clock *w, const char *fmt, ...);
/* Notes why a node compares replicas: for the trace and for sim_fail(), but not for the hash.
 * Stores the pointer. */
void sim_trace_reason(struct sim_clock *w, unsigned node, const char *text);
/* Adds transmitted bytes to the hash only. */
void sim_trace_bytes(struct sim_clock *w, struct slice bytes);
/* Reports a violated invariant and how to repeat the run, then exits. */
void __attribute__((noreturn, format(printf, 2, 3)))
sim_fail(const struct sim_clock *w, const char *fmt, ...);
/* Both exit if the simulator itself is out of memory. */
void sim_need(bool ok);
void *sim_alloc(size_t n);
