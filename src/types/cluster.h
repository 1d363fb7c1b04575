/*
 * cluster.h - defines the cluster's value types: member info, ring entries and gossip messages.
 *
 * They are the only link between cluster/ (logic) and proto/gossip_codec (encoding); membership/
 * joins the two. Tested in t/unit/proto/gossip_codec.c.
 */
#pragma once
#include "base/addr.h"
#include "base/clock.h"
#include "base/slice.h"
#include "types/cluster_config.h"
#include "types/rights_news.h"
#include "types/vote.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CLUSTER_HOST_MAX    63    /* bytes of a node's host name for clients */
#define CLUSTER_ZONE_MAX    15    /* bytes */
#define CLUSTER_NODE_MAX    63    /* bytes of a node's name */
#define CLUSTER_RELEASE_MAX 15    /* bytes of Magpie's version */
#define CLUSTER_LABEL_MAX   63    /* bytes of the cluster's name */
#define CLUSTER_MEMBERS_MAX 16384 /* further members are refused and counted */
#define CLUSTER_WEIGHT_MAX  1000  /* a higher weight is rejected */
#define CLUSTER_PARTITIONS  4096  /* of the hash space: its top 12 bits */
#define CLUSTER_VERSION_MIN 1     /* versions of frames that this build supports */
#define CLUSTER_VERSION     1

/* A node's permanent id: random, or derived from its name. 0: none. */
typedef uint64_t node_id;

/* Announced by the node itself. */
enum member_phase { PHASE_JOINING, PHASE_SYNCING, PHASE_UP, PHASE_DRAINING, PHASE_LEFT };
/* Determined by the other nodes' failure detection. */
enum member_state { MEMBER_ALIVE, MEMBER_SUSPECT, MEMBER_DEAD, MEMBER_LEFT };

/* A data link's observations of its peer. */
enum member_evidence {
    EVIDENCE_HEARD,   /* it sent something */
    EVIDENCE_SILENT,  /* it owes replies and sends nothing, or its breaker opened */
    EVIDENCE_REFUSED, /* it refused a connection: no process listens there */
    EVIDENCE_DIFFERS, /* it has ring entries that this node lacks, or another process answers */
    EVIDENCE_UNUSABLE, /* it gossips, but no route has brought an answer for seconds */
    EVIDENCE_USABLE,  /* it answers again, while it has CLUSTER_UNREACHABLE */
};

/* Why a node has to compare its replicas with their primaries; bits. */
enum cluster_gap {
    GAP_MISSED = 1,  /* it has missed updates */
    GAP_COMPARE = 2, /* another node may lack records that it has */
    GAP_EVICTED = 4, /* it has evicted copies at all or quorum before it served */
};

/* Bits of member_info.features. types/member_level.h has the others; 8u is retired. */
#define CLUSTER_KEYS_UNSAVED 1u /* it cannot write its key file: new keys are lost on exit */
/* it announces name and release; nodes of 0.1.0 relay this bit but drop those fields */
#define CLUSTER_NAMED        4u
#define CLUSTER_QUORUM       32u /* it has keys at level quorum */
#define CLUSTER_VOTES        128u /* it takes part in cluster/consensus.h */
#define CLUSTER_IDENTITY     1024u /* CAN_IDENTITY in a hello, which has no level */
#define CLUSTER_PARTIAL      4096u /* it has been full, so it may lack copies of keys */
#define CLUSTER_ASKS         0x4000u /* it announces member_info.asks; older nodes drop that */
/* it counts as dead, because its data links fail (membership_unreachable.h) */
#define CLUSTER_UNREACHABLE  0x8000u
#define CLUSTER_RELAYS       0x10000u /* CAN_RELAYS in a hello */
#define CLUSTER_SLOW         0x40000u /* it is slow: about to hand over, or out of the ring */
#define CLUSTER_GATEWAY      0x80000u /* it is a gateway, and no member: gateway/gateway.h */
/* it lets a witness vote, and limits the voters by zones; without a weight, it is a witness */
#define CLUSTER_WITNESSES    0x200000u
#define CLUSTER_RESTART_SHIFT 29 /* three bits: cluster_restart_bits() */
/* The upper half describes its seeds. Older releases relay it, unlike a new field. For a gateway
 * it is the setting cluster_port, or 0. */
#define CLUSTER_SEEDS_SHIFT  32

/* In member_info.ring_ops: the node is ready for the change that follows the ring of ring_digest.
 * That is its takeover if it joins, and else a change of the cluster's settings. */
#define CLUSTER_CAUGHT_UP (1u << 31)
/* Likewise: it has yet to offer or drop the records above level one that its files have kept. */
#define CLUSTER_HIDES (1u << 30)
/* Likewise, with CLUSTER_HIDES: other nodes have served after the run that wrote those files. */
#define CLUSTER_BEHIND (1u << 26)
/* Likewise: it has lost its files or its place, and may have copied only from nodes that hide. */
#define CLUSTER_EMPTY (1u << 28)
/* Likewise: it serves, but refuses some quorum keys until other nodes have resynced. */
#define CLUSTER_REFUSES (1u << 27)
/* Likewise: it has served in a minority, and has yet to offer its writes at that level. */
#define CLUSTER_LEADS_ONE (1u << 24)
#define CLUSTER_LEADS_ALL (1u << 25)
#define CLUSTER_LEADS     (CLUSTER_LEADS_ONE | CLUSTER_LEADS_ALL)
#define CLUSTER_START_BITS                                                                \
    (CLUSTER_HIDES | CLUSTER_BEHIND | CLUSTER_EMPTY | CLUSTER_REFUSES | CLUSTER_FOUNDED | \
     CLUSTER_LEADS)

/* The state of a node's flash device, in rising order of severity. */
enum cluster_device {
    CLUSTER_DEVICE_OK,
    CLUSTER_DEVICE_SLOW,
    CLUSTER_DEVICE_DAMAGED, /* it works, but some values cannot be read */
    CLUSTER_DEVICE_FAILS,   /* it returns errors, or hangs */
};

/* The seeds of a node, or those that an invitation requires. */
enum {
    CLUSTER_SEEDS_UNKNOWN, /* not resolved, or of an older release; no invitation */
    CLUSTER_SEEDS_NONE,    /* the setting join is empty */
    CLUSTER_SEEDS_ANY,     /* only in an invitation */
    CLUSTER_SEEDS_DIGEST,  /* this and all higher values: a digest of their addresses */
};

/* How far a node is in finding its cluster: cluster/isolation.h. Nodes exchange these numbers. */
enum member_search { SEARCH_DONE, SEARCH_MINORITY, SEARCH_MAJORITY };
/* In member_info.ring_ops, until SEARCH_DONE: it has founded a cluster without its missing seeds */
#define CLUSTER_FOUNDED (1u << 29)
/* Whether the setting join leads to the cluster: the row "seeds" of "stats cluster". */
enum cluster_join { JOIN_NONE, JOIN_OK, JOIN_STALE, JOIN_UNRESOLVED };

/* What a process demands of its clients. Processes exchange these bits: settings_guards(). */
enum { GUARD_LOGIN = 1, GUARD_TLS = 2, GUARD_CERTS = 4, GUARD_KNOWN = 8 };
#define GUARD_WAIVED(guards) ((guards) << 4) /* its setup makes them needless */

/* A node's announcement. Only that node changes it, raising the incarnation each time. */
struct member_info {
    node_id             id;
    uint64_t            incarnation; /* starts at the time since 1970, in 16ths of a second */
    uint64_t            nonce;       /* identifies the run: process start in microseconds since
                                        1970 */
    struct addr addr;        /* gossip by UDP, peers by TCP */
    uint16_t            client_port; /* memcached's protocols */
    uint16_t            weight;      /* share of keys, relative to others; 0: owns nothing */
    uint16_t            workers;     /* threads that take data links */
    uint8_t             phase;       /* enum member_phase */
    uint8_t             version_min, version_max; /* see types/member_level.h */
    uint64_t            features;    /* bits, see above */
    uint32_t            ring_ops;    /* number of its ring entries, and the bits above */
    uint64_t            ring_digest;
    uint64_t            ready;       /* digest of the next ring for which it has resynced; 0:
                                        none */
    char                host[CLUSTER_HOST_MAX + 1]; /* by which clients know it, NUL-terminated */
    char                zone[CLUSTER_ZONE_MAX + 1];
    uint32_t            keys;        /* digest of its key ring; 0: it has none */
    char                name[CLUSTER_NODE_MAX + 1];       /* its node_id; empty: none or unknown */
    char                release[CLUSTER_RELEASE_MAX + 1]; /* Magpie's version; empty: unknown */
    uint64_t            voter_run;   /* under which it saves its votes; 0: it has no disk */
    struct cluster_values asks;      /* by its own settings */
    uint32_t            unsaved;     /* the set of those that a restart would change */
    uint8_t             search;      /* enum member_search; sent only with asks */
    uint32_t            rights;      /* rights_news_digest() of what it knows; likewise */
    uint32_t            operators;   /* digest of that setting among those; likewise. 0: not set */
    uint8_t             guards;      /* GUARD_*; likewise. 0: older releases drop them */
    uint64_t            first_run;   /* its data directory has the writes of all runs from this one
                                        on; likewise. At least its nonce if it has none */
};

#define CLUSTER_NAME_MAX (CLUSTER_HOST_MAX + 9) /* bytes of "[host]:65535" and its NUL */
/* Formats a node's client address as "host:port" or "[v6]:port". Returns out. */
const char *cluster_name_print(const char *host, uint16_t client_port, char out[CLUSTER_NAME_MAX]);
/* Converts the setting node_id to a name that is safe in gossip and in lists: "_" replaces blanks,
 * "|" and bytes outside printable ASCII, and the end of a long one is cut off. Returns out. */
const char *cluster_name_of_id(const char *given, char out[CLUSTER_NODE_MAX + 1]);
/* Formats what operators call a member: its node_id, else its client address, else its ID. Returns
 * out. */
const char *cluster_member_name(const struct member_info *m, char out[CLUSTER_NAME_MAX]);
/* Returns the member's version of Magpie, or "-" if it is unknown. */
const char *cluster_member_release(const struct member_info *m);
/* True if an older node has relayed the info without some of the fields from name on. */
static inline bool
cluster_member_is_stripped(const struct member_info *m)
{
    return ((m->features & CLUSTER_NAMED) != 0 && m->release[0] == '\0') ||
           ((m->features & CLUSTER_ASKS) != 0 &&
            (!cluster_config_is_known(&m->asks) || (m->version_max >= 5 && m->guards == 0)));
}

static inline bool
cluster_member_hides(const struct member_info *m)
{
    return (m->ring_ops & CLUSTER_HIDES) != 0;
}

/* True if the member holds no keys, but may vote: cluster/ring_plan.h. */
static inline bool
cluster_member_is_witness(const struct member_info *m)
{
    return m->weight == 0 && (m->features & CLUSTER_WITNESSES) != 0;
}

static inline bool
cluster_member_has_founded(const struct member_info *m)
{
    return (m->ring_ops & CLUSTER_FOUNDED) != 0;
}

static inline bool
cluster_member_is_isolated(const struct member_info *m)
{
    return m->search != SEARCH_DONE && !cluster_member_has_founded(m);
}

static inline uint32_t
cluster_member_seeds(const struct member_info *m)
{
    return (uint32_t)(m->features >> CLUSTER_SEEDS_SHIFT);
}

/* Returns the features by which a stopping node announces that it needs so long to save and load
 * its files. The time is rounded up to 3, 9, 27 ... 2187 s, or down to 0 if it is negligible. */
uint64_t cluster_restart_bits(usec_t time);
usec_t cluster_member_restart_time(const struct member_info *m);

/* Names for operators. An invalid phase is "unknown". */
const char *cluster_state_text(enum member_state state);
const char *cluster_phase_text(unsigned phase);

/* -- the ring ---------------------------------------------------------------------------------- */

/* The ring is a function of the set of its entries: one for each node, and one for the placement.
 * An entry replaces another of the same node if its (stamp, proposer) is greater. */
enum ring_entry_kind {
    RING_ENTRY_MEMBER = 1, /* node is in the ring, with host, port, weight and zone */
    RING_ENTRY_REMOVED,    /* node is not in the ring */
    RING_ENTRY_PLACEMENT,  /* node is 0: how keys are placed, and how many owners each has */
};

/* A key's primary is its first owner that is UP or LEAVING. So nodes with the same entries agree
 * on both owners and primaries. */
enum ring_state {
    RING_UP,                /* has all its data, and serves */
    RING_LEAVING,           /* still serves, while others copy its data */
    RING_JOINING,           /* only in the next ring; copies its future keys */
    RING_SYNCING,           /* in the ring, but does not serve; resyncs missed updates */
    RING_SYNCING_DISPUTED,  /* the same in the views of a minority; the node refutes it */
    RING_REPLACED,          /* dead for long: its keys are being re-replicated */
    RING_REPLACED_DISPUTED, /* the same, proposed by a minority without CAN_OFFERS */
};
const char *cluster_ring_state_text(enum ring_state place);

struct ring_entry {
    enum ring_entry_kind kind;
    node_id              node;
    usec_t               stamp; /* the proposer's time of day, raised above the old entry's */
    node_id              proposer;
    uint16_t             client_port;
    uint16_t             weight;
    uint8_t              placement; /* enum ring_placement */
    uint8_t              replicas;  /* 1..CLUSTER_OWNERS_MAX */
    uint8_t              state;     /* of MEMBER: enum ring_state */
    uint64_t             run;       /* of MEMBER: nonce of the process that has the data */
    char                 host[CLUSTER_HOST_MAX + 1];
    char                 zone[CLUSTER_ZONE_MAX + 1];
};

/* True if the entry makes its node a primary. NULL is allowed. */
static inline bool
cluster_entry_is_serving(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER &&
           (op->state == RING_UP || op->state == RING_LEAVING);
}

/* True if the entry's node has given up its keys for being slow: membership_slow.h. The
 * mark is in the proposer, which all releases keep and relay. NULL is allowed. */
static inline bool
cluster_entry_is_demoted(const struct ring_entry *op)
{
    return op && op->kind == RING_ENTRY_MEMBER && op->state == RING_SYNCING &&
           op->proposer == ~op->node;
}

/* True if the entry's node counts for a majority: it owns keys, or is a witness.
 * NULL is allowed. */
static inline bool
cluster_entry_votes(const struct ring_entry *op, bool is_witness)
{
    return op && op->kind == RING_ENTRY_MEMBER && (op->weight > 0 || is_witness) &&
           op->state != RING_JOINING && op->state != RING_REPLACED;
}

#define RING_CHANGES_MAX 7u /* of one epoch; they fit a datagram beside any vote */

/* The proposer of a change that is no entry itself: it makes all JOINING entries UP. */
#define RING_PROPOSER_GROUP UINT64_MAX

/* The entries that turn one ring into the next, sorted by node. */
struct ring_changes {
    unsigned          count;
    struct ring_entry at[RING_CHANGES_MAX];
};

/* -- gossip ------------------------------------------------------------------------------------ */

/* SWIM: Das, Gupta, Motivala 2002; NACK and the buddy rule: Lifeguard, Dadgar et al. 2018. */
enum gossip_kind {
    GOSSIP_PING = 1, /* seq; id: the target; no other node answers */
    GOSSIP_ACK,      /* seq */
    GOSSIP_NACK,     /* seq: the target of a PING_REQ did not answer the helper either */
    GOSSIP_PING_REQ, /* seq; id, addr: the target of an indirect ping */
    GOSSIP_ALIVE,    /* info */
    GOSSIP_SUSPECT,  /* id, incarnation; from: the reporting node */
    GOSSIP_DEAD,     /* likewise; from == id: it left */
    GOSSIP_RING,     /* op */
    GOSSIP_DIGEST,   /* digest, ring_digest: summary of the sender's state; in a datagram, only
                        of its agreed ring */
    GOSSIP_AGREE,    /* seq, ring_digest: ring barrier request */
    GOSSIP_AGREED,   /* seq, ring_digest: all threads of the sender have applied this ring */
    GOSSIP_KEYS,     /* stamp, digest of the sender's key ring: starts each encrypted datagram;
                        keys: the key ring, only in an encrypted state */
    GOSSIP_GONE,     /* state, incarnation, info of a member that is dead or has left; stamp: for
                        how long. Only in a full state */
    GOSSIP_CLOCK,    /* stamp: the sender's time of day; digest: its store_lead(); refused: it has
                        refused copies; id: the receiver if their clocks differ, else 0 */
    /* 15 is retired */
    GOSSIP_VOTE = 16, /* vote; one in a packet */
    GOSSIP_VOTED,    /* op: in a datagram, one of the vote's changes; in a state, an entry of the
                        agreed ring, if the GOSSIP_RING entries are a draft */
    GOSSIP_ORIGIN,   /* digest: of the sender's installation, or 0; seq: an invitation for a
                        receiver with these seeds (CLUSTER_SEEDS_*); refused: the sender takes the
                        caller for a stranger; id: the cluster of the sender's files while that has
                        had no majority, or 0; stamp: how long it still waits for one. Only in a
                        state */
    GOSSIP_FORMER_SIZE, /* id, incarnation of a dead member; seq: the cluster's size before that
                           death, or 0 if the member is superseded. Only in a state */
    GOSSIP_LINK,     /* id, digest: the receiver and its nonce; refused: the sender's data link to
                        it does not work. Only in a datagram */
    GOSSIP_RELAYED,  /* ring_digest; from, id: the two ends, with a third node between them; seq:
                        GOSSIP_AGREE or GOSSIP_AGREED, which it stands for. Only in a datagram */
    GOSSIP_CONFIG,   /* config: the sender's values in force. Only in a state */
    GOSSIP_RIGHTS,   /* rights: what narrows them. Only in a state */
};

struct gossip_message {
    enum gossip_kind          kind;
    uint32_t                  seq;
    node_id                   id;
    node_id                   from;
    uint64_t                  incarnation;
    struct addr               addr;
    enum member_state         state; /* of ALIVE in a full state: as the sender sees the member */
    bool                      refused; /* SUSPECT: `from` was refused a connection to its port */
    const struct member_info *info;  /* borrowed from the producer of the message */
    struct ring_entry         op;
    uint64_t                  digest;      /* of the members; of keys, with 32 bits */
    uint64_t                  ring_digest; /* of the ring entries */
    usec_t                    stamp;
    struct slice              keys;        /* as from keyring_pack(); borrowed like info */
    const struct vote_message *vote;       /* borrowed like info */
    const struct cluster_config *config;   /* likewise */
    const struct rights_news  *rights;     /* likewise */
};

#define GOSSIP_PACKET_MAX 1232 /* bytes of a datagram: fits every path of IPv6, in tunnels too */
#define GOSSIP_STATE_MAX  (8u << 20) /* bytes of a full state: all members and ring entries */

/* Returns the exact size of a message as proto/gossip_codec encodes it. */
size_t gossip_size(const struct gossip_message *m);
/* Bytes of a datagram that are not messages: header, and what encryption adds. */
#define GOSSIP_OVERHEAD 72
