/*
 * membership_self.h - manages this node's own ring entry: join, resync, and defending the entry.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* Advances this node through its phases: joining, resync, serving, leaving. */
void membership_self_step(struct membership *c, usec_t now);
void membership_self_init(struct membership *c, usec_t now);
