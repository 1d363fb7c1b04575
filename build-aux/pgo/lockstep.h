/*
 * lockstep.h - runs the threads of this process in turns, on a clock of its own.
 *
 * It replaces pthread_create(), epoll_wait() and the clocks, also for libev. A thread runs
 * until it would block in epoll_wait(), so each run of the program takes the same branches. The
 * threads never end. Main thread.
 */
#pragma once
#include "base/clock.h"

/* Runs the main thread's work. The process exits with 0 when that returns. */
void lockstep_main(void (*body)(void));
/* Advances the clock, and runs all threads until none has an event. */
void lockstep_run(usec_t elapsed);
/* Exits with a message unless ok. */
void lockstep_need(bool ok, const char *what);
