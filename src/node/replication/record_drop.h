/*
 * record_drop.h - drops a state of a key from this node: from the store, and from the log.
 *
 * A worker's thread.  Tested in t/unit/node/replication/record_drop.c.
 */
#pragma once
#include "store/store_replication.h"

struct record;
struct worker;

/* As store_drop_record(), and so that a recovery knows as much as the store does now. */
bool record_drop(struct worker *w, const struct store_record *r, enum store_drop_cause cause);
/* As store_note_miss(), for a record of record_is_miss(), and with the log. */
void record_drop_note_miss(struct worker *w, const struct record *miss);
