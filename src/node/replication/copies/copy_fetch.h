/*
 * copy_fetch.h - fetches copies that a serving replica lacks because it has been full.
 *
 * It fetches single keys that have proved hot (replica_heat.h), or for which there is room again.
 *
 * It also takes over before a stop. A primary that announces its stop lists the keys for which this
 * node is next, hottest first. This node fetches those that are worth more than what they evict,
 * and then reports that it is done. The stop waits for that:
 * membership/decisions/membership_takeover.h. A primary that drains lists no keys:
 * view_inherits_at().
 *
 * A reply counts only under the view of its request. All calls: the worker's thread.
 * Tested in t/unit/node/replication/copies/full_cluster.c.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include "proto/peer.h"

struct link;
struct peers;

void copy_fetch_free(struct link *l);
/* Drops the request in flight and the wanted keys. */
void copy_fetch_disconnected(struct link *l);

/* Queues a key of the link's node; drops it if too many wait. l may be NULL. */
void copy_fetch_want(struct link *l, uint64_t hash);
/* Sends the requests that are due. */
void copy_fetch_run(struct peers *p, usec_t now);

/* True if id is that of the request in flight. */
bool copy_fetch_awaits(const struct link *l, uint64_t id);
/* Handles RECORDS, PART or LATER with that id. Returns false if the frame is malformed. */
bool copy_fetch_on_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now);
