/*
 * membership.h - manages cluster membership: runs SWIM, maintains the ring, and builds views.
 *
 * Uses no socket or clock. The driver (daemon/cluster/cluster_io, or the simulator) passes in
 * datagrams, push/pull states and the time, and carries out struct membership_out. It decides
 * nothing about the cluster, so that the simulator runs what the daemon runs.
 *
 * All calls: the main thread.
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

struct heartbeat;
struct membership;
struct node;

struct membership_config {
    const struct settings *settings; /* must outlive the membership */
    struct member_info     self;     /* set id, nonce, addr, ports, host and workers */
    struct metrics        *metrics;  /* the calling thread's row; must outlive the membership */
    const struct keyring  *keys;     /* NULL: nothing is encrypted */
    uint64_t               seed;
    struct node           *node;     /* for its clock; pointer is stored. NULL: no skew detection */
    struct heartbeat      *heartbeat; /* the node's; pointer is stored. NULL is allowed */
    bool had_peers;    /* its cluster port had connections within a minute before this start */
    bool skips_search; /* it is never isolated; only for tests and models of the other parts */
};

/* Returns NULL if out of memory. Free with membership_free(). */
struct membership *membership_new(const struct membership_config *config, usec_t now);
void membership_free(struct membership *c);

/* Events for the log, "stats" and the simulator. */
enum membership_event_kind {
    MEMBERSHIP_MEMBER,            /* member info changed; see change */
    MEMBERSHIP_RING,   /* op is a new ring entry. info: the node's previous name in the ring; on:
                          the previous entry was of the same process. Omitted for removals of
                          unknown nodes: a joining node receives all past removals */
    MEMBERSHIP_ISOLATED,          /* this node began (on) or ceased (!on) to seem isolated */
    MEMBERSHIP_MINORITY,          /* this node lost (on) or regained (!on) a majority of the ring */
    MEMBERSHIP_UNREACHABLE,       /* most nodes cannot use its data links (on), or can again */
    MEMBERSHIP_EPOCH,             /* the view has a new agreed ring */
    MEMBERSHIP_FACTS,             /* it began (on) or ceased (!on) to gossip single ring entries */
    MEMBERSHIP_STALLED,           /* its requests get no decision, so it uses facts */
    MEMBERSHIP_SLOW_DISK,         /* it has sent a vote before that was saved */
    MEMBERSHIP_MERGED,            /* the ring of another cluster has replaced this node's; on: it
                                     drops its values, because tenants may have written any key */
    MEMBERSHIP_NO_LEASE,          /* the voters have ceased (on) or begun (!on) to answer */
    MEMBERSHIP_ORPHANED,          /* quorum keys wait (on) for absent owners, or no longer (!on) */
    MEMBERSHIP_OUTAGE,            /* this node gave up waiting for the nodes of its last run */
    MEMBERSHIP_AWAITS,            /* this new node waits for members that have an earlier ring */
    MEMBERSHIP_BEHIND,            /* it hides records, because a node that served later is down */
    MEMBERSHIP_LOST_WRITES,       /* such a node is gone, or has lost its files */
    MEMBERSHIP_DISCARDS,          /* it gives up the records of its memory file: the ring lacks its
                                     last run (on), or no other node serves (!on) */
    MEMBERSHIP_DRAINS,            /* on: this node's stop becomes a drain; off: the reverse */
    MEMBERSHIP_SLOW,              /* of member info; change: enum membership_slow_change */
    MEMBERSHIP_COMPARES,          /* a comparison begins; change: enum membership_reason */
    MEMBERSHIP_UNFINISHED,        /* its stop gives up a step; change: enum membership_unfinished */
    /* the ring's placement or replica count differs from this node's settings */
    MEMBERSHIP_PLACEMENT,
    /* the node at addr was refused, or has refused this one; on: its installation differs */
    MEMBERSHIP_STRANGER,
    /* a packet of another cluster, or of an unsupported version */
    MEMBERSHIP_FOREIGN_PACKET,
    MEMBERSHIP_MALFORMED_PACKET,
    MEMBERSHIP_UNREADABLE_PACKET, /* change: enum gossip_crypto_result, where GOSSIP_CRYPTO_OK
                                     means not encrypted; key */
    MEMBERSHIP_KEYS,              /* the key ring changed; on: received from another node */
    MEMBERSHIP_CLOCK,   /* the clock of member info is skewed; ahead is 0: no longer */
    MEMBERSHIP_FUTURE,   /* records were refused because the sender's clock is ahead; ahead is 0:
                            their resync starts */
};
enum membership_reason {
#define REASON(name, nodes, text) REASON_##name,
#include "membership/membership_reasons.def"
#undef REASON
    MEMBERSHIP_REASONS
};
/* Returns the reason as a clause for the log. */
const char *membership_anti_entropy_reason_text(enum membership_reason reason);
enum membership_unfinished {
    UNFINISHED_COPY,   /* node info has not copied its records; id 0: no single node is the cause */
    UNFINISHED_OFFERS, /* it has records that their primaries may lack */
    UNFINISHED_TAKEOVER, /* full nodes have not fetched all keys that they take over */
    UNFINISHED_RING,   /* the voters have not decided the change of its entry */
    UNFINISHED_QUORUM, /* it stays in the ring, because it may have the last copies of such keys */
    UNFINISHED_JOIN,   /* the same may hold for a node that has not joined yet */
    UNFINISHED_WRITES, /* one of several replicas has not acknowledged its last writes */
    UNFINISHED_ROOM,   /* the other nodes have no room for some keys above level one */
};
enum membership_slow_change {
    SLOW_PEER,           /* ahead: its round trip */
    SLOW_PEER_RECOVERED,
    SLOW_SELF,           /* this node begins to hand over; ahead: its round trip */
    SLOW_DEVICE,         /* the same for its flash device; ahead: enum cluster_device */
    SLOW_STAYS_OUT,      /* its stalls keep costing it its entry */
    SLOW_DEMOTED,        /* it has; ahead: its pause */
    SLOW_NEEDED,         /* it returns early, because the ring cannot spare it */
};
struct membership_event {
    enum membership_event_kind kind;
    int                        change; /* enum swim_change_kind */
    bool                       on;
    node_id                    from;
    struct member_info         info;
    struct ring_entry          op;
    struct addr                addr;
    uint64_t                   key; /* its id */
    usec_t                     ahead;
};

struct membership_datagram {
    struct addr addr;
    struct slice        bytes;
};

/* Actions for the driver. Valid until the next call, except for the view. */
struct membership_out {
    const struct membership_datagram *send;
    size_t                            send_count;
    /* push/pull with these: send membership_write_state(), pass the reply to
     * membership_on_state(), and report membership_call_ended() */
    const struct addr                *sync;
    size_t                            sync_count;
    const struct swim_tcp            *tcp;  /* probe these by TCP: membership_probe_answered(),
                                               or EVIDENCE_REFUSED */
    size_t                            tcp_count;
    const struct membership_event    *note;
    size_t                            note_count;
    struct view                      *view; /* a new view, owned by the driver, or NULL */
    const struct keyring             *keys; /* a new key ring to save, or NULL */
    struct slice                      votes; /* to save, unless empty; then report this number */
    uint64_t                          votes_number;
    struct slice                      ring;  /* to save, unless empty; before publishing the view */
    bool                              exits; /* the stop is over, and the process may end */
    bool                              is_other_installation; /* of the state's sender */
    usec_t                            wake_at;
};

/*
 * Reports that the node has records of its last run; see cluster/start_plan.h. Call before the
 * first membership_tick().
 *
 * until: approximate time of day up to which that run received all writes; not 0.
 * saved_ring: the last membership_out.ring of that run, or empty.
 */
void membership_has_data(struct membership *c, usec_t until, struct slice saved_ring, usec_t now);
/* In place of that, for the records of a memory file. */
void membership_has_memfile(struct membership *c, usec_t until, struct slice saved_ring,
                            usec_t now);
/* While this is true, the driver has to remove all records, and then report that it has. */
bool membership_discards(const struct membership *c);
void membership_has_discarded(struct membership *c);
/* After a report of records: some are missing, so lacking a key does not prove its removal. */
void membership_data_is_damaged(struct membership *c);
/* Call in addition if the data directory lacks some writes. */
void membership_log_is_damaged(struct membership *c, usec_t now);
/* Returns the time of day until which all members were present in that run; INT64_MAX: until its
 * end; 0: unknown. */
usec_t membership_saved_whole_at(const struct membership *c, struct slice saved_ring);
/* Reports that the driver saves membership_out.votes. saved_votes: the last that it has saved, or
 * empty. Call before the first membership_tick(), and after membership_has_data(), if at all. */
void membership_has_disk(struct membership *c, struct slice saved_votes, usec_t now);
void membership_tick(struct membership *c, usec_t now, struct membership_out *out);
void membership_datagram(struct membership *c, const struct addr *from, struct slice bytes,
                         usec_t now, struct membership_out *out);
/*
 * Appends a push/pull state for `to`. Returns false if out of memory.
 *
 * calls: this node is the initiator. secret: the connection is encrypted with forward secrecy, so
 * the state includes the key ring. Write a reply directly after membership_on_state() has merged
 * the request.
 *
 * Usually both sides send only a digest. If the digests differ, the reply is the full state. If
 * they still differ then, the initiator sends its full state in one more exchange.
 */
MUST_CHECK bool membership_write_state(struct membership *c, bool calls, bool secret,
                                       const struct addr *to, struct buf *out);
/* Merges another node's state: the reply if calls is true, else a request. */
void membership_on_state(struct membership *c, bool calls, bool secret,
                         const struct addr *from, struct slice bytes, usec_t now,
                         struct membership_out *out);
/* True if this process is a member, or was one. */
bool membership_knows(const struct membership *c, node_id id, uint64_t nonce);
/* True if this node may have a connection with a process that does not check its peer itself.
 * called: its address if this node has called it, else NULL. */
bool membership_admits(const struct membership *c, node_id id, uint64_t nonce,
                       const struct addr *called);
/* A process with a member's id has answered a probe by TCP. */
void membership_probe_answered(struct membership *c, node_id id, uint64_t nonce, usec_t now,
                               struct membership_out *out);
/* Reports what a data link or a probe has found out about a member. */
void membership_evidence(struct membership *c, node_id id, enum member_evidence what, usec_t now,
                         struct membership_out *out);
/*
 * A push/pull peer answered, but shares no key with this node or rejects its certificate. A joining
 * node then keeps its data and waits without limit, instead of starting its own cluster.
 * membership_is_locked_out() is true meanwhile.
 */
void membership_locked_out(struct membership *c, usec_t now, struct membership_out *out);
bool membership_is_locked_out(const struct membership *c);
/* Replaces all seeds by the resolved addresses of the setting join, the first listed one first. */
void membership_seeds(struct membership *c, const struct addr *addr, size_t count,
                      usec_t now, struct membership_out *out);
/* Adds seeds that are not of that setting. */
void membership_seeds_add(struct membership *c, const struct addr *addr, size_t count,
                          usec_t now, struct membership_out *out);
/* Replaces the address and host that this node announces.  Call only while it is alone. */
void membership_set_address(struct membership *c, const struct member_info *self, usec_t now,
                            struct membership_out *out);
/* Counts the names and files of that setting that have failed their last lookup, or have not ended
 * their first. Returns true if that is news; the next call with an output acts on it. */
bool membership_seeds_unresolved(struct membership *c, unsigned count);
/* Reports which node has answered a push/pull of this one; 0: none. It may be this process itself.
 * The next call with an output acts on it. */
void membership_call_ended(struct membership *c, const struct addr *called, node_id id);
/* The same for a push/pull that has ended with a refused connection. */
void membership_call_refused(struct membership *c, const struct addr *called);
/* Reports the address that a connected gateway would have as a node. The next call with an output
 * acts on it. */
void membership_gateway_linked(struct membership *c, const struct addr *addr);
/* Call after a live setting of this process has changed. */
void membership_follow_settings(struct membership *c, usec_t now, struct membership_out *out);
/* True if another member has been alive in this run, and so knows this node's address. */
bool membership_has_met(const struct membership *c);
/* True if only the calls of other members would bring this node back after a restart. */
bool membership_depends_on_calls(const struct membership *c);
/* True if this node has started a cluster for want of an answer from its seeds, is not one of them,
 * and has always been alone in it. The seeds probably have another cluster. */
bool membership_is_provisional(const struct membership *c);
/* Adds seeds at an operator's request. The cluster that answers there merges with this one, even
 * if a member has had the address. */
void membership_join(struct membership *c, const struct addr *addr, size_t count,
                     usec_t now, struct membership_out *out);
/*
 * Begins the shutdown. Keep driving until membership_out.exits. The last live node exits at once.
 *
 * With for_good, or if leave_on_stop requires it, the node leaves the ring once the others have
 * copied its data, within drain_timeout. Otherwise it stays in the ring, and replicas take over at
 * once, unless its absence would cost a key its last replica or the others their majority.
 *
 * With a data directory it first waits briefly to see if the whole cluster stops. In that case
 * there is no failover, and it serves until the process ends.
 *
 * membership_has_left() is true after twice drain_timeout plus 3 s at the latest.
 */
void membership_leave(struct membership *c, bool for_good, usec_t now, struct membership_out *out);
bool membership_has_left(const struct membership *c);
/* Re-replicates a dead member's keys now, then removes it from the ring. For operators. Returns
 * ERR_UNKNOWN, or ERR_DENIED if the member is alive. */
err_t membership_remove_dead(struct membership *c, node_id id, usec_t now,
                             struct membership_out *out);
/* Progress of the node's other threads, which any thread may get. Report it whenever it may have
 * changed. */
struct membership_progress {
    uint64_t seen;    /* all workers use this view number or a later one */
    uint64_t adopted; /* the same, and other nodes have received their earlier writes */
    uint64_t unacked; /* frames of such writes that are not acknowledged */
    uint64_t swept;   /* held_number of the last view for which ownership_cleanup() finished */
    uint64_t copied;  /* view->copies, once the resync is complete */
    uint64_t gap;     /* enum cluster_gap; the driver clears it */
    uint64_t unverified; /* not 0: the store has unverified records */
    uint64_t all_hidden; /* not 0: none of them can be offered in this view */
    uint64_t dropped_at; /* second of the last write that a live replica missed; 0: none */
    uint64_t was_full;   /* not 0: the store has evicted, so it may lack copies */
    uint64_t taken_over; /* nodes that have fetched what they take over from this one */
    uint64_t fetched_at; /* about the last time that one of them asked for more; 0: none has */
    uint64_t moved_at;   /* likewise, of the last progress of any transfer during a stop */
    uint64_t parted;     /* view->ring_number, once it has handed over view->parting */
    uint64_t holds_stop; /* not 0: node.holds_stop */
    uint64_t restart;    /* cluster_restart_bits() for its data */
    uint64_t slow;       /* enum slow_judge_verdict on this node */
    uint64_t device;     /* enum cluster_device */
    uint64_t asked;       /* node_config.changes */
    uint64_t uses_quorum; /* not 0: by the settings; a change has to be announced at once */
    uint64_t votes_saved; /* membership_out.votes_number: the disk has no earlier votes */
};
void membership_progress_get(const struct node *n, struct membership_progress *ret);
void membership_report_progress(struct membership *c, const struct membership_progress *work,
                                usec_t now, struct membership_out *out);
/* True while the saved ring of the last run has to stay: this node has not joined, or that ring
 * tells which of its records it has yet to drop. */
bool membership_keeps_saved_ring(const struct membership *c);
/* Appends what membership_out.ring would be now. Returns false if out of memory. */
MUST_CHECK bool membership_write_ring(struct membership *c, struct buf *out);
/* Appends what has to follow that ring if the node has ended, and its next run will have all its
 * records. Returns false if out of memory. */
MUST_CHECK bool membership_write_clean_stop(const struct membership *c, struct buf *out);
/*
 * Changes the key ring on all nodes. id names the key; fresh is the key to install.
 *
 * Activating or removing a key requires the same key ring on every member that is alive or in the
 * ring, so that none is cut off. Returns ERR_DENIED otherwise, or for removing the active key;
 * ERR_UNKNOWN if there is no such key or no key ring; ERR_INUSE or ERR_RANGE as keyring_install().
 */
err_t membership_key(struct membership *c, enum keyring_change what, uint64_t id,
                     const uint8_t fresh[KEYRING_KEY], usec_t now, struct membership_out *out);
/* Replaces the existing key ring, unchecked, with the one that an operator wrote to the file. */
void membership_keys(struct membership *c, const struct keyring *ring, usec_t now,
                     struct membership_out *out);
/* Reports whether the key file is current and writable. The next call announces it. */
void membership_keys_saved(struct membership *c, bool saved);
/* Gives the driver the first view, in which this node is joining and alone. Optional; call before
 * any function with a struct membership_out. */
struct view *membership_first_view(struct membership *c);
/* Returns the latest view; never NULL. */
const struct view *membership_view(const struct membership *c);
/* True once this node has joined, so that the driver may let clients in. */
bool membership_is_up(const struct membership *c);
/* Returns this node's phase. It cannot serve while JOINING. UP after membership_has_left() means
 * that the whole cluster stopped. */
enum member_phase membership_phase(const struct membership *c);
/* Returns the number of alive or suspected members, including this node. */
size_t membership_alive(const struct membership *c);
/* Returns the announcement of a member, even of one that has left; NULL if it is unknown. Valid
 * until the next call that changes c. */
const struct member_info *membership_find(const struct membership *c, node_id id);
