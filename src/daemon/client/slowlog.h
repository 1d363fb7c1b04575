/*
 * slowlog.h - logs commands that took longer than slow_log, with a rate limit.
 *
 * All calls: the worker's thread.  Tested in t/system/inside.py.
 */
#pragma once
#include "base/clock.h"
#include "daemon/os/log_limit.h"
#include <stdint.h>

struct worker;

/* Logs the slow commands of a loop iteration.  Call before latency_turn(). */
void slowlog_turn(struct log_limit *l, struct worker *w, usec_t took);
