/*
 * eviction_report.h - tells a replica which keys at all and quorum their primary has evicted.
 *
 * A replica that misses a report keeps a key that the others drop, and may become its primary with
 * the only copy. So a report stays on its link until the replica has acknowledged it, across
 * connections and ring changes. key_lookup.c applies it, however late it comes.
 *
 * Reports are given up in two cases. A replica that is out resyncs anyway. And they may take only a
 * share of the buffers: beyond it, a disconnected replica has to compare, and a connected one finds
 * out by its own questions (copy_keep.h).
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/copies/full_cluster.c.
 */
#pragma once
#include <stdint.h>

#define EVICTION_REPORT_BATCH 256u /* hashes in a frame, at most */

struct link;

/* Queues a report for the link's node. */
void eviction_report_add(struct link *l, uint64_t hash);
/* Sends a frame if the link can take one. This node must not lack any write of its keys. */
void eviction_report_send(struct link *l);
/* Ends the oldest reports. Returns false if fewer were sent. */
bool eviction_report_acked(struct link *l, unsigned count);
/* Queues the unacknowledged reports again. */
void eviction_report_disconnected(struct link *l);
void eviction_report_free(struct link *l);
