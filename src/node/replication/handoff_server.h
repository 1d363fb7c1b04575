/*
 * handoff_server.h - judges the records that another node offers to their primary (handoff.h).
 *
 * The higher version wins.  The primary takes a record that it lacks and relays it to the replicas,
 * unless a newer one may have been deleted, evicted or expired here.  The worker's thread.
 */
#pragma once
#include "node/core/client.h"
#include "node/replication/replica_apply.h"

/* Answers an OFFER with VERDICTS.  Long values follow by the connection's intake.  Returns false if
 * there is no room for the reply yet. */
bool handoff_server_run(struct client *d, struct replica_apply *in, const struct peer_frame *f,
                        struct slice body);
