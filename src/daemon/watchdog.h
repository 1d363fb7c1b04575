/*
 * watchdog.h - sends systemd watchdog keep-alives while the main thread and all workers respond.
 *
 * Checks four times per WatchdogSec=, and does nothing without it.  Main thread.  Tested in
 * t/system/handover.py and t/scenarios/watchdog.py.
 */
#pragma once
#include "net/loop.h"

struct worker_threads;

/* Zeroed: it does not run. */
struct watchdog {
    struct loop           *loop;
    struct worker_threads *workers;
    struct ev_timer        timer;
    bool                   complained; /* a stalled worker has been logged */
};

/* Stores both pointers until watchdog_stop(). */
void watchdog_start(struct watchdog *w, struct loop *loop, struct worker_threads *workers);
/* Allowed if it was not started. */
void watchdog_stop(struct watchdog *w);
