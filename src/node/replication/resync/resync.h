/*
 * resync.h - copies records from their primaries when a node joins, returns or gains keys.
 *
 * This is how a node that was away catches up. It requests pages of records from each primary
 * (page_pull.h, page_lanes.h). Concurrent writes arrive by replication (replicate.h), so records
 * may be read in any order, and twice.
 *
 * A returning node's records are unverified (store_mark_unverified), but mostly current. For
 * records that it should have, a page has only the version. The node requests the missing ones by
 * hash before the next page.
 *
 * A repair pass (repair.h) comes first if the primary may lack writes of this node. The
 * primary's notes on removed records (removal_sync.h) come last. The first worker then hands the
 * remaining records off (handoff.h), and sends the late notes of a repair.
 *
 * All that runs first for the keys at all and quorum, and then for the others (enum view_part).
 *
 * Each worker handles a share of the primaries. All calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "proto/peer.h"

struct link;
struct peers;
struct resync;

/* Returns the resync state for a new link; NULL if out of memory. */
struct resync *resync_new(void);
void resync_free(struct link *l);
/* Drops the unfinished page, so that the next connection requests it again. */
void resync_disconnected(struct link *l);
/* True if id is that of the page request in flight. */
bool resync_awaits(const struct link *l, uint64_t id);

/* Sends the requests that are due. Sets worker->copied once resync and handoff are complete. */
void resync_run(struct peers *p, usec_t now);
/* Handles RECORDS (all or part of a page), a PART or LATER (retry). Returns false if malformed. */
bool resync_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);
/* Handles REMOVALS or FLOORS. Returns false if malformed. */
bool resync_on_removals(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);
