/*
 * restored.h - applies the worth of this node's files (cluster/start_plan.h) to single records.
 *
 * The worth holds for a whole level, and only for unverified records from before the start that
 * no node has confirmed since. Three facts about a key make it more exact:
 *
 * - A node that stops in order hands its keys to the other owners, its successors. One that has run
 *   ever since knows of all later writes, so the record needs no other node.
 * - Otherwise the successors have had all its records above level one, and may have deleted them.
 *   So after a complete handover, such a record counts only if another node confirms it.
 * - Most owners of a quorum key together have each of its acknowledged writes.
 *
 * The records from the files of another cluster are dropped at all levels.
 *
 * Tested in t/unit/node/replication/resync/handoff.c.
 */
#pragma once
#include "cluster/view.h"

struct node;
struct store_record;
struct worker;

/* Returns START_TO_VERIFY, START_HIDDEN or START_IF_CONFIRMED. Any thread. */
enum start_worth restored_worth(struct node *n, const struct view *v, const struct store_record *r);
/* Notes that a record was verified in this run, before a comparison marks it again. Beyond a 16th
 * of the memory limit, such records count as restored again. The maintenance thread. */
void restored_note_confirmed(struct node *n, const struct view *v, const struct store_record *r);
/* Frees those notes once the view has no use for them. The maintenance thread. */
void restored_tidy(struct node *n, const struct view *v);
/* Returns the version up to which this node has had all writes of the key. A node that stops in
 * order has had every write at level all until then. */
uint64_t restored_as_of(const struct worker *w, struct slice key);
/* True if that node was a serving owner of the key at the end of this node's last run. */
bool restored_has_owner(const struct worker *w, node_id id, struct slice key, uint64_t hash);
