/*
 * gateway.h - keeps a gateway's view of its cluster current.
 *
 * A gateway forwards commands like a node, but takes no part in gossip, so the cluster does not
 * depend on it. It gets its first state (gateway_state.h) from a seed, by a push/pull. Later ones
 * arrive on its data links (node/peer/link_gateway.h). It asks by push/pull again only for a new
 * key ring, beside nodes of 0.2.0 or older, and when its links bring no answer.
 *
 * An old state is safe, because each node checks that it is the primary. But the two sides of a
 * partition both do, so the gateway follows the majority and the latest epoch. Any other state is
 * only a candidate. It takes effect if no member offers a better one within a second. The state of
 * another cluster is a candidate only if it comes from a seed.
 *
 * While no node answers, it also calls the last members that have stopped: after a shutdown, any of
 * them may start first. Until its first state, it also calls the members of its last run
 * (gateway_former.h). The seeds get a head start, because they may name another cluster by now.
 *
 * The data links show when a member's address goes to another cluster. A seed at any other address
 * is asked when the seeds change, and twice a minute. The gateway only reports such a seed of
 * another cluster, as long as its own cluster answers.
 *
 * Uses no socket or clock. All calls: the main thread. Tested in t/unit/gateway/gateway.c and by
 * t/sim/nodes.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "cluster/view.h"
#include "crypto/keyring.h"
#include "node/core/gateway_inbox.h"
#include "settings/settings.h"
#include "types/metrics.h"

#define GATEWAY_CALLS_MAX 32u /* in one output */

struct gateway;

struct gateway_config {
    const struct settings *settings; /* must outlive the gateway, as the next two */
    struct metrics *metrics;         /* the calling thread's row */
    struct gateway_inbox *inbox;
    struct member_info self;    /* set nonce, host, client port, workers, name and release */
    const struct keyring *keys; /* NULL: nothing is encrypted */
    uint64_t seed;              /* must differ between processes; its id follows from it */
};

/* What the reply to a push/pull was. */
enum gateway_answer {
    GATEWAY_ANSWER_NONE,         /* there was none, or it was malformed */
    GATEWAY_ANSWER_RING,         /* a state that the gateway may use */
    GATEWAY_ANSWER_EARLY,        /* its sender has not joined a cluster yet */
    GATEWAY_ANSWER_INSTALLATION, /* of another installation */
    GATEWAY_ANSWER_STRANGER,     /* of another cluster, at the address of a member */
    GATEWAY_ANSWER_SEED_MOVED,   /* of another cluster, from a seed, while the own one answers */
};

/* Actions for the driver. Valid until the next call, except for the view. */
struct gateway_out {
    struct view *view; /* a new view, owned by the driver, or NULL */
    /* push/pull with these: send gateway_write_request(), pass the reply to gateway_on_state() */
    struct addr call[GATEWAY_CALLS_MAX];
    size_t call_count;
    const struct keyring *keys; /* a new key ring to save, or NULL */
    enum gateway_answer answer; /* of gateway_on_state() */
    bool has_switched;          /* the view is of another cluster than the one before */
    bool is_lost;               /* no node has answered for some seconds */
    usec_t wake_at;
};

/* Returns NULL if out of memory. */
struct gateway *gateway_new(const struct gateway_config *config, usec_t now);
/* NULL is allowed. */
void gateway_free(struct gateway *g);

/* Takes the last run's gateway_write_members(). Call before the first gateway_tick(). */
void gateway_restore_members(struct gateway *g, struct slice saved, usec_t now);
/* Appends the members for the next run. They may change with each view, and with the setting join.
 * Returns false if out of memory, or if the gateway has had no state yet. */
MUST_CHECK bool gateway_write_members(const struct gateway *g, struct buf *out);

/* Returns what the gateway tells the nodes about itself. */
const struct member_info *gateway_self(const struct gateway *g);
/* Appends the request of a push/pull. Returns false if out of memory. */
MUST_CHECK bool gateway_write_request(const struct gateway *g, struct buf *out);

/* Call at wake_at, and when the inbox has a state. The first call yields a view without members. */
void gateway_tick(struct gateway *g, usec_t now, struct gateway_out *out);
/* Takes the reply of a push/pull. secret: the connection is encrypted. */
void gateway_on_state(struct gateway *g, const struct addr *from, bool secret, struct slice bytes,
                      usec_t now, struct gateway_out *out);
/* A member may have another state, and does not send it on its link: EVIDENCE_DIFFERS. */
void gateway_on_doubt(struct gateway *g, node_id id, usec_t now, struct gateway_out *out);
/* Replaces the seeds by the resolved addresses of the setting join. */
void gateway_on_seeds(struct gateway *g, const struct addr *addr, size_t count, usec_t now,
                      struct gateway_out *out);
/* Takes the key ring that an operator has written to the file. */
void gateway_on_keys(struct gateway *g, const struct keyring *ring, usec_t now,
                     struct gateway_out *out);
