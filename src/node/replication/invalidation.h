/*
 * invalidation.h - tells a replica, through other nodes, which writes have not reached it.
 *
 * The link to a replica can be down while both nodes run. The replica would serve its older values
 * after a failover. So the primary sends the key hashes and versions of overdue writes to two other
 * nodes, which pass them on. The replica deletes its older values (removal_sync.h). The records
 * themselves follow when the link works again. If the ring changes instead, all nodes compare,
 * because another replica may have them. For that alone, a failed write at another level than `one`
 * causes an invalidation without keys.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/resync/repair.c.
 */
#pragma once
#include "proto/peer.h"
#include "types/removal_note.h"

/* in one frame: each may cause a tombstone, for which the write-ahead log must have room */
#define INVALIDATION_KEYS_MAX 128u

struct link;
struct peers;
struct record;
struct request;

/* Reports a write, or a sent frame of them, that the link's live node has not acknowledged. A
 * frame is reported once. */
void invalidation_add(struct link *l, const struct record *r);
void invalidation_add_frame(struct link *l, struct request *frame);
/* Sends what these calls have collected, and starts a comparison if due. For peers_tick(). */
void invalidation_step(struct peers *p);

/* Sends a frame of REMOVALS if the link and its node can take it; true if so. l may be NULL. */
bool invalidation_send(struct link *l, const struct peer_frame *f, const char *body);
/* The same with one exact note, for the link's own node. */
bool invalidation_send_note(struct link *l, struct removal_note key);
