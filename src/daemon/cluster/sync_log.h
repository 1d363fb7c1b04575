/*
 * sync_log.h - logs links that are down and writes that replicas lack: once, and when it is over.
 *
 * All calls: the main thread. Tested in t/scenarios/links.py.
 */
#pragma once
#include "base/clock.h"
#include <stddef.h>

struct node;
struct sync_log_fault;
struct view;

/* A zeroed struct is ready for use. */
struct sync_log {
    struct sync_log_fault *fault; /* as of the last check */
    size_t count;
    usec_t check_at;
};

/* Logs the faults that have lasted for a moment, and the end of those. Call it regularly. */
void sync_log_step(struct sync_log *log, const struct node *n, const struct view *v, usec_t now);
/* Names the nodes that lack writes of this one. Call when its stop ends. */
void sync_log_stop(const struct node *n, const struct view *v);
void sync_log_fini(struct sync_log *log);
