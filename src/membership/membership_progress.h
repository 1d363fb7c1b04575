/*
 * membership_progress.h - collects the progress of the node's threads with views and resync.
 *
 * Tested in the simulator (t/sim).
 */
#pragma once
#include "membership/membership.h"

/* Any thread. */
void membership_progress_get(const struct node *n, struct membership_progress *ret);
