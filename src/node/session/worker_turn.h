/*
 * worker_turn.h - starts a worker's event loop iteration: updates its time and its view.
 */
#pragma once
#include "node/core/worker.h"

/* Tells the worker (and its store ctx) the time of day, and adopts the node's newest view. */
void worker_turn(struct worker *w, usec_t now);
