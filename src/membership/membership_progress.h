/*
 * membership_progress.h - collects how far the node's threads are with views and resync.
 */
#pragma once
#include "membership/membership.h"

/* Any thread. */
void membership_progress_get(const struct node *n, struct membership_progress *ret);
