/*
 * membership.h - what one node knows and decides about its cluster: SWIM, the ring's facts, and the
 * views made of them.  No socket, no clock.
 *
 * The driver (daemon/cluster/cluster_io, or the simulator) feeds it datagrams, whole states and
 * time, and does what struct membership_out says: sends, exchanges whole states by TCP, logs, hands
 * a new view to the workers.  One owner thread (main).
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "cluster/swim.h"
#include "cluster/view.h"
#include "crypto/keyring.h"
#include "settings/settings.h"
#include "types/cluster.h"
#include "types/metrics.h"

struct membership;
struct node;

struct membership_config {
    const struct settings *settings; /* kept; the section "cluster" */
    struct member_info     self;     /* id, nonce, addr, ports, host, workers; the rest is filled */
    struct metrics        *metrics;  /* the owner thread's row; kept */
    const struct keyring  *keys;     /* NULL: nothing is encrypted */
    uint64_t               seed;
    struct node           *node;     /* for its clock; kept.  NULL: clocks are not compared */
};

/* NULL without memory.  Gives. */
struct membership *membership_new(const struct membership_config *config, usec_t now);
void membership_free(struct membership *c);

/* What happened, in words for the log, "stats" and the simulator. */
enum membership_event_kind {
    MEMBERSHIP_MEMBER,            /* change, of the member named here */
    MEMBERSHIP_RING,   /* a fact about the ring was learned: op; info: the name that the node had in
                          the ring before; on: its place was that of the same process.  Not of the
                          end of a place that this node did not know: who joins is told of all there
                          ever were */
    MEMBERSHIP_ISOLATED,          /* this node began (on) or ceased (!on) to doubt itself */
    MEMBERSHIP_MINORITY,          /* this node lost (on) or regained (!on) a majority of the ring */
    MEMBERSHIP_OUTAGE,            /* this node gave up waiting for the nodes of its last run */
    /* the ring's placement, or how many copies there are of a key, is not what this node's settings
     * say */
    MEMBERSHIP_PLACEMENT,
    /* a packet of another cluster, or of a version that we do not speak */
    MEMBERSHIP_FOREIGN_PACKET,
    MEMBERSHIP_MALFORMED_PACKET,  /* a packet that is none */
    MEMBERSHIP_UNREADABLE_PACKET, /* a packet that this node cannot or may not read: change, of enum
                                     envelope_result, or GOSSIP_CRYPTO_OK: it is not sealed; key */
    MEMBERSHIP_KEYS,              /* there is another key ring; on: another node brought it */
    MEMBERSHIP_CLOCK,   /* the clock of member info is ahead, or behind; ahead is 0: not any more */
    MEMBERSHIP_FUTURE,   /* copies were refused, their sender's clock is ahead; ahead is 0: they are
                            read again */
};
struct membership_event {
    enum membership_event_kind kind;
    int                        change; /* enum swim_change_kind */
    bool                       on;
    node_id                    from;
    struct member_info         info;
    struct ring_entry          op;
    struct cluster_addr        addr;
    uint64_t                   key; /* its id */
    usec_t                     ahead;
};

struct membership_datagram {
    struct cluster_addr addr;
    struct slice        bytes;
};

/* What the driver must do after a call.  Lent until the next one, but for the view. */
struct membership_out {
    const struct membership_datagram *send;
    size_t                            send_count;
    /* call these for push/pull: membership_write_state(), then membership_on_state() with what
     * comes back */
    const struct cluster_addr        *sync;
    size_t                            sync_count;
    const struct swim_tcp            *tcp;  /* probe these by TCP: membership_tcp_ack(), or
                                               membership_peer_refused() */
    size_t                            tcp_count;
    const struct membership_event    *note;
    size_t                            note_count;
    struct view                      *view; /* a new one, or NULL.  Gives */
    const struct keyring             *keys; /* there is another key ring, to be kept, or NULL */
    usec_t                            wake_at;
};

/*
 * Before the first membership_tick(): the node comes with records of its last run, which was told
 * everything until this time of day (about; not 0).  Where others act they confirm what is still
 * so.
 *
 * facts: what membership_write_ring() gave last in that run, or nothing; see membership_restore.c.
 */
void membership_has_data(struct membership *c, usec_t until, struct slice facts, usec_t now);
void membership_tick(struct membership *c, usec_t now, struct membership_out *out);
void membership_datagram(struct membership *c, const struct cluster_addr *from, struct slice bytes,
                         usec_t now, struct membership_out *out);
/*
 * Push/pull.  Who calls sends a state and is answered with one; calls: it is this node who does.
 * secret: nobody else can read it, nor will whoever finds one of the keys later; then the key ring
 * is in it.
 *
 * Mostly both are a digest alone: of the same.  If not, the answer is whole, and a caller who then
 * still holds something else calls again, once, with all that it holds.
 *
 * membership_write_state() appends a state for `to`; an answer comes right behind the
 * membership_on_state() with what was asked, so that it has what that changed.  False: no memory.
 */
MUST_CHECK bool membership_write_state(struct membership *c, bool calls, bool secret,
                                       const struct cluster_addr *to, struct buf *out);
/* Another's state came: the answer, if this node called. */
void membership_on_state(struct membership *c, bool calls, bool secret,
                         const struct cluster_addr *from, struct slice bytes, usec_t now,
                         struct membership_out *out);
void membership_tcp_ack(struct membership *c, node_id id, usec_t now, struct membership_out *out);
/* A data link heard of a member, or gave it up (its breaker opened). */
void membership_peer_alive(struct membership *c, node_id id, usec_t now,
                           struct membership_out *out);
void membership_peer_silent(struct membership *c, node_id id, usec_t now,
                            struct membership_out *out);
/* A member refused a connection, of a data link or of a probe: its process is gone. */
void membership_peer_refused(struct membership *c, node_id id, usec_t now,
                             struct membership_out *out);
/*
 * Whoever was called for push/pull lives, and has none of this node's keys, or does not believe its
 * certificate.  A node that still looks for others does not go its own way then: it waits, however
 * long, and keeps what it holds.  membership_is_locked_out(): it does so now.
 */
void membership_locked_out(struct membership *c, usec_t now, struct membership_out *out);
bool membership_is_locked_out(const struct membership *c);
/* A data link found that a member has facts about the ring which this node does not have. */
void membership_ring_differs(struct membership *c, node_id id, usec_t now,
                             struct membership_out *out);
/* All seeds there are now, resolved. */
void membership_seeds(struct membership *c, const struct cluster_addr *addr, size_t count,
                      usec_t now, struct membership_out *out);
/*
 * This node ends.  For good, or if leave_on_stop says so: the others copy what it holds, then it
 * has no place any more; that may take drain_timeout.  Else it keeps its place, and who has copies
 * acts for it at once.  With a data directory it first waits for a moment whether all others end,
 * too: then nobody does, and it acts until the process has ended.  Go on driving until
 * membership_has_left(), and for some rounds of gossip after.
 */
void membership_leave(struct membership *c, bool for_good, usec_t now, struct membership_out *out);
bool membership_has_left(const struct membership *c);
/* An operator takes a dead member off the ring: the others make the copies that it had at once, and
 * when they have them it has no place any more.  ERR_UNKNOWN; ERR_DENIED: it is alive. */
err_t membership_remove_dead(struct membership *c, node_id id, usec_t now,
                             struct membership_out *out);
/*
 * What the other threads of this node have done, to be told whenever it may have changed.  The
 * driver has it from the node: membership_progress_get().
 */
struct membership_progress {
    uint64_t adopted; /* all live by the view of this number, or a later one, and others have heard
                         all that they were told before */
    uint64_t swept;   /* held_number of the view for which what belongs to others was removed */
    uint64_t copied;  /* view->copies, when all copies are here */
    uint64_t gap;     /* not 0: another node could not tell this one everything; the driver clears
                         it */
    uint64_t unverified; /* not 0: the store has unverified records */
};
void membership_report_progress(struct membership *c, const struct membership_progress *work,
                                usec_t now, struct membership_out *out);
/*
 * Appends what is to be kept on disk beside the records, before any worker goes by a view with
 * another ring_digest or degraded_at.  Returns false if out of memory.
 */
MUST_CHECK bool membership_write_ring(struct membership *c, struct buf *out);
/*
 * The key ring changes, and the change spreads to all others.  A key is used first, or removed,
 * only while every member that is alive or has a place has the same ring as this node: else it
 * would be cut off.
 *
 * id is that of the key; fresh, the bytes of one to install.  ERR_DENIED: not now, as said, or it
 * is the first one; ERR_UNKNOWN: there is no such key, or no ring; ERR_INUSE, ERR_RANGE: see
 * keyring_install().
 */
err_t membership_key(struct membership *c, enum keyring_change what, uint64_t id,
                     const uint8_t fresh[KEYRING_KEY], usec_t now, struct membership_out *out);
/* An operator has written these keys into the file, and answers for them.  The node has a ring. */
void membership_keys(struct membership *c, const struct keyring *ring, usec_t now,
                     struct membership_out *out);
/* Whether the file of keys has the ring, and can take another one.  The others hear of it with the
 * next call. */
void membership_keys_saved(struct membership *c, bool saved);
/* The view that was given last; never NULL. */
const struct view *membership_view(const struct membership *c);
/* Where this node stands; while it is JOINING it looks for others, and cannot serve.  One that has
 * left and is UP ended together with all others. */
enum member_phase membership_phase(const struct membership *c);
/* How many members are alive or only suspected, this node included. */
size_t membership_alive(const struct membership *c);
