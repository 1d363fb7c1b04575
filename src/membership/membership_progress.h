/*
 * membership_progress.h - collects the progress of the node's threads with views and resync.
 *
 * Tested in the simulator (t/sim).
 */
#pragma once
#include "membership/membership.h"

/* Any thread. */
void membership_progress_get(const struct node *n, struct membership_progress *ret);
/* Returns the version of the node's latest flush_all, even a delayed one, or 0. */
uint64_t membership_progress_last_flush(struct node *n);
