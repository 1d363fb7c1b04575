/*
 * worker_turn.h - starts a worker's event loop iteration: updates its time and its view.
 *
 * Tested in t/unit/node/command/discovery.c.
 */
#pragma once
#include "node/core/worker.h"

/* Sets the time of the worker and its store context, and adopts the node's newest view. */
void worker_turn(struct worker *w, usec_t now);
