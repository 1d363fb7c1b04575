/*
 * membership_view.h - builds the cluster views for the workers.
 */
#pragma once
#include "membership/gossip/membership_barrier.h"

/* Builds the first view. Returns false if out of memory. */
bool membership_view_init(struct membership *c);
/* Builds a view if one is due. */
void membership_view_step(struct membership *c, usec_t now);
/* Drops the past of the view once the ownership walk does not need it any more. */
void membership_view_on_progress(struct membership *c);
/* Lets the workers serve after a barrier. Copying a view is much faster than building one. If a new
 * view is due, it replaces the copy in the same call and inherits the handover. */
void membership_view_on_barrier(struct membership *c, struct membership_barrier_end end,
                                usec_t now);
