/*
 * latency.h - records latency histograms by kind of command.
 *
 * No clock is read per command. execute() counts the commands of a loop iteration, and each is
 * charged the length of the iteration. Early commands finish sooner, but their input has waited
 * half an iteration on average. Forwarded commands are timed separately.
 *
 * All calls: the worker's thread, unless marked "Any thread".
 */
#pragma once
#include "base/clock.h"
#include "base/hist.h"
#include "types/command.h"
#include <stdint.h>

struct node;
struct worker;

enum latency_kind {
    LATENCY_OTHER,
    LATENCY_GET,
    LATENCY_STORE,
    LATENCY_DELETE,
    LATENCY_ARITH,
    LATENCY_TOUCH,
    LATENCY_FORWARDED, /* including those that failed */
    LATENCY_FLASH,     /* reads from the device, which are no commands */
    LATENCY_KINDS,
};
#define LATENCY_COMMAND_KINDS LATENCY_FLASH /* lower kinds are commands */
#define LATENCY_TURN_KINDS LATENCY_FORWARDED /* lower kinds are counted per iteration */

/* Microseconds, of one worker or summed. */
struct latency {
    struct hist kind[LATENCY_KINDS];
    struct hist turns; /* length of each loop iteration, with or without commands */
    /* The longest iteration, indexed by its slowest command; OPS: no command. Iterations below
     * HIST_EXACT are not recorded here. */
    _Atomic uint64_t longest[OPS + 1];
    /* These turn kind[] into what this node's own clients have waited. Not in a sum. */
    struct hist indirect; /* to subtract: commands of peers, and those with a further wait */
    struct hist waited;   /* to add: the latter, with their wait for replicas, flash or the log */
};

/* Upper bounds of the cumulative buckets that are reported, in usec. */
#define LATENCY_BOUNDS 14
extern const uint32_t latency_bounds[LATENCY_BOUNDS];

/* The kind of each command. */
extern const uint8_t latency_kinds[OPS];

/* Returns a static string such as "get". */
const char *latency_name(enum latency_kind kind);

/* Records a finished loop iteration and its commands. */
void latency_turn(struct worker *w, usec_t took);
/* Records count commands that were timed separately. */
void latency_add(struct worker *w, enum latency_kind kind, usec_t took, unsigned count);

/* Sums all workers since the last reset. Returns NULL if out of memory. The caller frees the
 * result with free(). Any thread. */
struct latency *latency_sum(struct node *n);
/* Does nothing if out of memory. Any thread. */
void latency_reset(struct node *n);
