/*
 * membership_entries.h - changes the ring entries in use, and acts on each change.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* Changes one entry if op is later. Returns false if it is not. */
bool membership_entries_merge(struct membership *c, const struct ring_entry *op, usec_t now);
/* Uses these entries from now on; takes ownership of them. */
void membership_entries_replace(struct membership *c, struct ring_entries *next, usec_t now);
