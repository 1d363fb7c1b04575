/*
 * slowlog.h - a line in the log for each command that took longer than slow_log, some a second.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "daemon/os/log_limit.h"
#include <stdint.h>

struct worker;

/* The turn took so long: logs what was slow in it.  Before latency_turn(). */
void slowlog_turn(struct log_limit *l, struct worker *w, usec_t took);
