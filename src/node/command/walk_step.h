/*
 * walk_step.h - executes one step of the walk over a cluster's keys on this node's store.
 *
 * A step takes about as long as a time slice, and leaves no state behind.
 * node/forward/cluster_walk.h describes the walk.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/cluster_walk.c.
 */
#pragma once
#include "proto/walk_codec.h"

struct tenant;
struct worker;

/* Returns the result. Its keys are in w->blob, behind room for the head of an encoded result.
 * sender is NULL unless the step has passed tenant_link_read_step(). */
struct walk_result walk_step_run(struct worker *w, const struct walk_step *step,
                                 const struct tenant *sender);
