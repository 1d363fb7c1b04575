/*
 * verbose.h - logs client commands at verbosity -vv.
 *
 * The log is an ordinary watcher of raw commands, which one worker reads after each loop iteration.
 * Lines that arrive too fast are dropped and counted.
 *
 * Called in that worker's thread.  Tested in t/system/process.py and inside.py.
 */
#pragma once
#include "node/core/node.h"
#include <stdbool.h>
#include <stdint.h>

struct watcher;

/* Zeroed: off. */
struct verbose {
    struct watcher *watcher;
};

/* Starts or stops logging according to verbosity, and writes a batch of lines.  Returns true if
 * more may be pending.  worker: its index. */
bool verbose_turn(struct verbose *v, struct node *n, unsigned worker, int64_t verbosity);
/* Logs all pending lines and stops logging.  Any thread, after all workers have stopped. */
void verbose_end(struct verbose *v);
