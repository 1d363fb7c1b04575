/*
 * key_lookup.h - tells and asks other nodes about keys, by their hashes and in batches.
 *
 * A congested link gets only the messages of copy_keep.h, which travel like writes. All calls: the
 * worker's thread.
 * Tested in t/unit/node/replication/copies/replica_heat.c and full_cluster.c.
 */
#pragma once
#include "node/core/client.h"
#include "proto/peer_control.h"

struct link;
struct peers;

/* Queues the hash for the link's node. It is sent within a second, sooner among many.
 * Not for PEER_LOOKUP_GONE, which must not be lost: eviction_report.h. */
void key_lookup_add(struct link *l, enum peer_lookup_kind kind, uint64_t hash);
/* Sends what is due, and the questions of copy_keep.h. */
void key_lookup_run(struct peers *p, usec_t now);

/* Handles HOT or LOOKUP. Returns false if there is no room for the reply yet. */
bool key_lookup_serve(struct client *d, const struct peer_frame *f, struct slice body);
/* Handles FOUND. Returns false if the frame is malformed. */
bool key_lookup_on_reply(struct link *l, const struct peer_frame *f, struct slice body);
