/*
 * wallclock.h - makes a node follow the time of day when it is set.
 */
#pragma once
#include "node/core/node.h"

#define WALLCLOCK_EVERY (100 * USEC_PER_MSEC) /* between two checks by a busy worker */

/* Reads the clocks; tells the store and the log if the time of day was set.  Any thread. */
void wallclock_follow(struct node *n);
