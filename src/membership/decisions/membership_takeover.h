/*
 * membership_takeover.h - holds a stop while full nodes fetch the keys that they take over.
 *
 * A node that has been full lacks copies of cold keys. When it sees another node's stop, it fetches
 * them and reports that it is done (node/replication/copies/copy_fetch.h). The stopping node serves
 * until then. It waits for half of drain_timeout at most, and not for nodes that have fallen
 * silent. A slow node does the same before its demotion (membership_slow.h), but waits only
 * briefly.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_takeover {
    usec_t began;     /* the stop or demotion */
    uint64_t earlier; /* membership_progress.taken_over when it began */
    bool is_given_up;
};

/* Call when a stop or demotion begins, before it is announced. */
void membership_takeover_begin(struct membership *c, usec_t now);
/* True if this node steps down for a while, and keeps its records. */
bool membership_takeover_will_return(const struct membership *c);
/* True while it has to wait for nodes that fetch its keys. */
bool membership_takeover_is_due(struct membership *c, usec_t now);
/* True while a drain has to wait, because a node that gets its keys has only just returned. */
bool membership_takeover_heir_is_back(struct membership *c, usec_t now);
