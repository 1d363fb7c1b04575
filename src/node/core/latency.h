/*
 * latency.h - how long clients wait for their answers, by kind of command.
 *
 * No clock is read for a command.  execute() counts by kind what a worker does in a turn of its
 * loop, and how long the turn took is what each of these commands took.  The first had its answer
 * earlier, but its bytes had been there for a while before the turn began: for half of one, on
 * average.  What another node executes is told by itself.
 *
 * All calls: the worker's thread, except where "any thread" is written.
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
    LATENCY_FORWARDED, /* executed by another node, or excused because it was not */
    LATENCY_KINDS,
};
#define LATENCY_TURN_KINDS LATENCY_FORWARDED /* those before it are counted in a turn */

/* Of one worker, or a sum: usec. */
struct latency {
    struct hist kind[LATENCY_KINDS];
    struct hist turns; /* the length of each turn, with or without commands */
    /* The longest turn by the command that took longest in it; at OPS, without any command.  Turns
     * below HIST_EXACT are not recorded here. */
    _Atomic uint64_t longest[OPS + 1];
};

/* The kind of each command. */
extern const uint8_t latency_kinds[OPS];

/* "get", static. */
const char *latency_name(enum latency_kind kind);

/* The turn is over, and so are the commands that were counted in it. */
void latency_turn(struct worker *w, usec_t took);
/* So many commands that were not counted in a turn have taken that long. */
void latency_add(struct worker *w, enum latency_kind kind, usec_t took, unsigned count);

/* What all workers have seen since the start, or the last reset; NULL without memory.  Gives:
 * free().  Any thread. */
struct latency *latency_sum(struct node *n);
/* Begins anew; without memory nothing happens.  Any thread. */
void latency_reset(struct node *n);
