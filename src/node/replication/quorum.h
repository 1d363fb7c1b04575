/*
 * quorum.h - decides whether a primary may execute a command at level quorum.
 *
 * It needs a lease, an agreed ring for the key (cluster/consensus.h), and links to more than half
 * of the key's replicas. While the cluster has no voters, a majority by gossip counts instead.
 * Nodes that have not found their cluster (cluster/isolation.h) are no majority.
 *
 * All calls: the worker's thread, with a view. Tested in t/unit/node/replication/quorum.c.
 */
#pragma once
#include "node/core/worker.h"
#include "types/command.h"

enum quorum_verdict {
    QUORUM_SERVE,
    QUORUM_WAIT, /* a lease, the end of another one, or a replica is expected within a second,
                    or after a pause of the network */
    QUORUM_REFUSE,
};

/* For a command at level quorum. c->hash must be set. */
enum quorum_verdict quorum_check(const struct worker *w, const struct command *c);
/* True if the command is at level quorum, and has to wait. */
bool quorum_is_pending(const struct worker *w, const struct command *c);
/* True if a node that counts as dead may still have a lease. A flush does not reach that node, so
 * it must neither begin nor be acknowledged yet. */
bool quorum_may_have_rival(const struct worker *w);

/* True if this node, as the key's primary, has had all its acknowledged writes at level quorum. */
bool quorum_has_all_writes(const struct worker *w, struct slice key, uint64_t hash);
/* True if this node owns the key, and had all its acknowledged writes until after that version. */
bool quorum_had_write(const struct worker *w, struct slice key, uint64_t hash, uint64_t version);
/* The same, but it may have ceased to get them up to `slack` before that version. */
bool quorum_was_complete(const struct worker *w, struct slice key, uint64_t hash, uint64_t version,
                         usec_t slack);
/* True if the key is at level all, and may yet arrive from a stopping node: resync/parting.h. */
bool quorum_awaits_handover(const struct worker *w, const struct command *c);
/* True if the primary may not execute the command yet, at any level. */
static inline bool
quorum_must_wait(const struct worker *w, const struct command *c)
{
    return worker_waits_for(w, c) ||
           (__builtin_expect(w->uses_quorum, 0) && quorum_is_pending(w, c)) ||
           (__builtin_expect(w->view->orphans, 0) && quorum_awaits_handover(w, c));
}

/* The conditions under which a write was executed. */
struct quorum_write {
    usec_t   at, lease_until;
    uint64_t doubts;
    bool     is_skipped; /* a replica has died instead of answering: the agreed ring must say so */
};

struct quorum_write quorum_write_begin(const struct worker *w);
/* For the reply to that write, once it has the answers of its replicas. */
enum quorum_verdict quorum_write_check(const struct worker *w, const struct quorum_write *write);
