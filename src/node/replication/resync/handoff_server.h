/*
 * handoff_server.h - accepts or rejects records that a node offers to their primary (handoff.h).
 *
 * The higher version wins. The primary takes a record that it lacks and relays it to the replicas,
 * unless a newer one was deleted, evicted or has expired (store/replica/removals.h), or may have
 * been.
 *
 * All calls: the worker's thread. Tested in t/unit/node/replication/resync/handoff.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/replication/replica_apply.h"

/* Answers an OFFER with VERDICTS. Long values follow through `in`. Returns false if there is no
 * room for the reply yet. */
bool handoff_server_run(struct client *d, struct replica_apply *in, const struct peer_frame *f,
                        struct slice body);
