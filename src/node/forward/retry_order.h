/*
 * retry_order.h - finds retried commands that a later command on their key has overtaken.
 *
 * A command that has changed nothing leaves no id (request_dedup.h), so its retry would run again.
 * A later write of the same pipeline may have one, and is then not repeated.  "delete k, set k"
 * would so end with the delete.  The earlier command fails instead, and a read misses.
 *
 * Both functions look at the next 1,024 commands that have arrived.  The worker's thread.  Tested
 * in t/unit/node/forward/forward_retry.c.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>

struct command;
struct request;
struct worker;

/* For the i-th command of the frame at the front of a peer's input, if it may have run before. */
bool retry_order_is_overtaken(const struct worker *w, const struct command *c, struct slice input,
                              unsigned i);
/* The same for the i-th command of a request that this node retries itself. */
bool retry_order_is_overtaken_here(const struct command *c, const struct request *r, unsigned i);
