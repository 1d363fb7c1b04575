/*
 * watchdog.h - tells the service manager that the node still works, as long as it does.
 *
 * Four times in the time that systemd gives (WatchdogSec=): this thread runs, or nothing is said,
 * and so does every worker, or it is not said either.  Without a manager that waits nothing
 * happens.  Main thread.
 */
#pragma once
#include "net/loop.h"

struct worker_threads;

/* Zeroed: it does not run. */
struct watchdog {
    struct loop           *loop;
    struct worker_threads *workers;
    struct ev_timer        timer;
    bool                   complained; /* a worker was late, and the log says so */
};

/* Keeps both until watchdog_stop(). */
void watchdog_start(struct watchdog *w, struct loop *loop, struct worker_threads *workers);
/* One that does not run is fine. */
void watchdog_stop(struct watchdog *w);
