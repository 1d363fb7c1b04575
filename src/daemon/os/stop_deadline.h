/*
 * stop_deadline.h - ends the process if a stop takes longer than twice drain_timeout plus 10 s.
 *
 * The stages of a stop have their own timeouts, but a call to a disk that hangs has none. So a
 * thread waits for the deadline, logs an error and exits with EX_IOERR. The next start recovers as
 * after a crash. Work that saves the only copy of the data extends the deadline.
 *
 * Main thread.  Tested in t/scenarios/stop_disk.py.
 */
#pragma once
#include "base/clock.h"
#include "settings/settings.h"

/* Starts the countdown, unless it runs already. Returns the clock_now() after which optional work,
 * such as the final snapshot, has to be given up for the stop to end in order. */
usec_t stop_deadline_start(const struct settings *s);
/* Keeps the process running at least until that clock_now(). INT64_MAX cancels the deadline.
 * Any thread. */
void stop_deadline_extend(usec_t until);
/* With the default drain_timeout, counts from that progress of a transfer instead. */
void stop_deadline_follow(const struct settings *s, usec_t moved_at);
