/*
 * peer_control.h - converts the small messages between nodes to and from a frame's header (peer.h).
 *
 * Only this module knows which field of the header carries what. Every header is a valid message.
 * Tested in t/unit/proto/peer_control.c.
 */
#pragma once
#include "proto/peer.h"

/* Releases up to 0.2.0 ignore all but the id, and leave the rest 0. */
struct peer_ping {
    uint64_t id;
    node_id from;          /* 0: the sender reports no load */
    uint32_t cpu, traffic; /* cluster/slow_judge.h */
    bool wants_hits;
    bool wants_totals;
    bool wants_events;    /* node/forward/eviction_relay.h */
    bool is_gateway;      /* the body describes it: proto/gateway_codec.h */
    bool watches;         /* the gateway wants a VIEW after each change */
    bool is_unrestricted; /* tenant_is_bypassed() at the gateway */
    uint16_t worker;      /* of the gateway */
    uint32_t body_len;
};
struct peer_frame peer_control_write_ping(const struct peer_ping *m);
struct peer_ping peer_control_read_ping(const struct peer_frame *f);

struct peer_pong {
    uint64_t id;            /* of the ping */
    uint16_t fault;         /* enum sync_fault; 0: the next three are no report */
    node_id concerns;       /* the node of that fault */
    uint32_t ring;          /* the low half of the sender's digest */
    uint32_t lag_ms;        /* age of its oldest unacknowledged write */
    uint16_t round_trip_ms; /* not 0: the node that has pinged is slow */
    bool is_busier;         /* that node's load explains it */
    bool has_skew;          /* a member's clock differs from the sender's */
    bool is_cut_off;        /* the sender cannot replicate, so its writes fail */
    bool hears_none;        /* ... and waits for the network: node/peer/network_pause.h */
    uint32_t body_len;      /* if hits are wanted: peer_write_hits(), then peer_write_sizes() */
};
struct peer_frame peer_control_write_pong(const struct peer_pong *m);
struct peer_pong peer_control_read_pong(const struct peer_frame *f);

enum peer_pull_kind { PEER_PULL_MORE, PEER_PULL_DROP, PEER_PULL_SHARE };

/* About the held value of one reply. */
struct peer_pull {
    enum peer_pull_kind kind;
    uint64_t frame; /* of the command */
    uint16_t index;
    uint64_t bytes;    /* MORE */
    uint64_t to_frame; /* SHARE: the value is also held as reply 0 to that one */
};
struct peer_frame peer_control_write_pull(const struct peer_pull *m);
struct peer_pull peer_control_read_pull(const struct peer_frame *f);

/* In the order in which they are sent: a sample is looked up before its own hint has an effect. */
enum peer_lookup_kind {
    PEER_LOOKUP_SAMPLE, /* to the next primary: how many of these keys, which were hit, has it? */
    PEER_LOOKUP_HOT,    /* to a replica: count a read, and fetch a missing key; no reply */
    PEER_LOOKUP_KEPT,   /* to the primary: which of the keys does it still have? */
    PEER_LOOKUP_GONE,   /* to a replica: the sender has evicted the keys */
};

/* A frame of type LOOKUP or HOT. Its body has the hashes (peer_write_hash()). */
struct peer_lookup {
    enum peer_lookup_kind kind;
    uint16_t count;
    node_id from;   /* only its low half arrives, except with HOT */
    uint64_t ring;  /* the sender's digest; not with HOT */
    uint64_t as_of; /* GONE: a version */
    bool evicts;    /* KEPT: evict the old ones first; older releases ignore it */
};
struct peer_frame peer_control_write_lookup(const struct peer_lookup *m);
struct peer_lookup peer_control_read_lookup(const struct peer_frame *f);

#define PEER_FOUND_KEY (PEER_HASH + 1u) /* bytes: the hash, then 0 or 1 + the key's reads */

struct peer_found {
    bool is_each; /* it answers KEPT, and its body has each key */
    bool is_gone; /* it acknowledges GONE */
    uint16_t count;
    uint16_t present;     /* of a sample */
    uint64_t ring, as_of; /* of each key's state: a digest and a version */
};
struct peer_frame peer_control_write_found(const struct peer_found *m);
struct peer_found peer_control_read_found(const struct peer_frame *f);
