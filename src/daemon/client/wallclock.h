/*
 * wallclock.h - makes the node follow steps of the wall clock, and keeps its versions current.
 *
 * Tested in t/scenarios/clocks.py.
 */
#pragma once
#include "node/core/node.h"

#define WALLCLOCK_EVERY (100 * USEC_PER_MSEC) /* between two checks by a busy worker */

/* Reports a step of the wall clock, if any, to the store and the log.  Any thread. */
void wallclock_follow(struct node *n);
/* Call after each read from a connection, if the worker has a view.  Its thread may have been
 * preempted since the iteration began, and its writes must outrank those that other nodes have made
 * in that time. */
void wallclock_note_input(struct worker *w);
