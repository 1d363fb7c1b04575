/*
 * worker_rings.h - makes an io_uring for each worker thread, before the seccomp filter forbids it.
 *
 * Main thread. Tested in t/system/io_uring.py.
 */
#pragma once
#include "node/core/node.h"

struct settings;
struct uring;

/* Zeroed: the workers use plain system calls. */
struct worker_rings {
    struct uring *of[NODE_WORKERS_MAX];
};

/* Makes all rings or none. Without them it clears the io_uring setting, so that "stats settings"
 * shows what is in use. Call before any thread starts. */
void worker_rings_open(struct worker_rings *rings, struct settings *s);
/* The workers must have stopped. */
void worker_rings_close(struct worker_rings *rings);
