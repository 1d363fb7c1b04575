/*
 * peer.h - encodes and decodes the TCP cluster protocol: forwarded commands, replies, replication.
 *
 * Each side first sends a hello of PEER_HELLO bytes, initiator first.  Little-endian frames follow:
 *
 *     magic u8 . version u8 . type u8 . flags u8 . body_len u32 . id u64 . word u64 .
 *     count u16 . first u16 . deadline_ms u32 . origin u32 . check u32         (PEER_HEADER bytes)
 *
 * check is the low half of XXH3 of the preceding fields; it detects lost framing.  A body is at
 * most PEER_BODY_MAX bytes, so a whole frame always fits a receive buffer.  The meaning of word
 * depends on the message; struct peer_frame has a name for each.
 *
 *   COMMANDS  count commands (peer_write_command).  ring is the sender's ring digest: if it equals
 *             the receiver's, the receiver owns all the keys; 0: ownership is uncertain.
 *             first, unless 0: they are retries, and may have been executed so many ms ago
 *   ANSWERS   count replies to frame id, from command number first, in the client's protocol
 *   PART      more value bytes of command, reply or record number first in frame id; LAST ends it
 *   PING      answered by PONG (peer_control.h)
 *   EVENTS    whole lines of "watch primaryevictions"; follows the PONG if the PING asks for it
 *   RECORDS   count records (record_codec.h) after the sender's time of day, by which the receiver
 *             adjusts expiry times (peer_write_records_head).  Either replicates writes, and id
 *             numbers the frame; or is part of a page that answers RESYNC id.  Then a frame's PARTs
 *             precede the next frame, and LAST marks the final page
 *   MERGED    acknowledges all RECORDS of this connection up to id, with their PARTs.  REFUSED:
 *             part of frame id was rejected, because its sender is not the primary in this node's
 *             ring, memory ran out, or a flush_all covers it
 *   RESYNC    requests records that the sender lacks (peer_write_resync): the next page, or
 *             those of the count hashes that follow (peer_write_hash).  first is its lane
 *             (node/replication/resync/page_lanes.h).  Lanes above 0 are allowed once the last
 *             frame of a page has had a cost_usec
 *   LATER     reply to RESYNC id: not ready, retry
 *   HOT       hashes of hot keys (peer_control.h)
 *
 * Only between nodes with CAN_OFFERS:
 *
 *   OFFER     count unverified records after a header (peer_write_offer), with or without their
 *             values; ring is the sender's digest, origin its view->complete_ring
 *   VERDICTS  reply to OFFER id: one byte of enum peer_offer_verdict for each record;
 *             REFUSED: none, the receiver has a different ring or is busy
 *   FLOORS    before the last page of a RESYNC with WITH_FLOORS: count pairs of a key partition
 *             and its floor (peer_write_hash)
 *
 * Only between nodes with CAN_REMOVALS:
 *
 *   REMOVALS  count notes on removed records (entry_write_removal() of block.h).  Either in place
 *             of FLOORS, before each of the last pages of a RESYNC with WITH_REMOVALS.  Or a
 *             request: ring is the sender's digest, origin 0 or that of stand_in_origin(), and
 *             LATER or an empty page is the reply.  Or, with RELAYED, for the node `to`:
 *             another node passes it on, no reply
 *
 * Only between nodes with CAN_WALKS:
 *
 *   COMMANDS  may have the command WALK_STEP, with an inline value (walk_codec.h)
 *   REMOVALS  with RELAYED and PREFIXES, and the receiver's id in `to`: deletions by prefix
 *
 * Only between nodes with CAN_COPIES:
 *
 *   LOOKUP    asks or tells about keys; FOUND is the reply (peer_control.h)
 *   RESYNC    with FETCH, outside a resync: the hashes' records, or the next page of the keys that
 *             the requester takes over.  With LAST too: it has them all; no body and no reply
 *   RECORDS   may replicate a write without its value, after a MERGED with FULL; or a touch, to a
 *             node with CAN_TOUCHES
 *
 * The flags of COMMANDS, unless 0, are the binary logarithm of an allowance in bytes.  The receiver
 * holds back long values beyond it (PEER_ANSWER_HELD).  Releases up to 0.2.0 ignore the flags.
 * PEER_STREAM is added to them: the frame's origin numbers its stream (node/forward/retry_order.h).
 *
 *   PULL      asks for more of a held value (peer_control.h).  It comes in PARTs; an empty one with
 *             REFUSED and LAST means that the value is gone
 *
 * A read may carry a tag (peer_may_have_tag).  The reply is then PEER_ANSWER_SAME, or may have the
 * value's tag.  Releases up to 0.2.0 ignore a tag, and send none.
 *
 * A gateway's read may carry a ticket (peer_has_ticket).  The reply may then describe the item.
 * Releases up to 0.3.0 ignore a ticket.
 *
 * A read in a frame with PEER_STREAM may get PEER_CLAIMED (node/forward/refill_read.h).
 *
 *   AWAIT     has that read's key, and its claim as word.  Asks for an empty AWAIT with the same id
 *             when the claim ends, or after wait_usec.  If that is 0, the reader has got the miss
 *             instead.  With DROP, the holder gives the claim back; LEFT adds that it has closed
 *             its connection.  These get no reply
 *
 * Only from a gateway, or to one (gateway/gateway.h):
 *
 *   VIEW      the sender's members and ring (gateway/gateway_state.h); empty if they exceed a
 *             frame.  It follows the PONG if the gateway has another state.  After a PING with
 *             WATCH, it also follows each change
 *
 * A gateway with a tenant's key may send only the frames that peer_frames.def opens to it, and its
 * commands have that tenant's rights (node/command/tenant_link.h).
 *
 * The initiator numbers COMMANDS, RECORDS and RESYNCs in one sequence.  Replies may arrive out of
 * order and are matched by id.  No allocation; all parsers check lengths first.
 */
#pragma once
#include "base/slice.h"
#include "types/member_level.h"
#include "types/command.h"
#include "types/hit_report.h"
#include "types/reply.h"
#include "types/size_report.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* -- hello ------------------------------------------------------------------------------------- */

#define PEER_HELLO 64 /* bytes */
#define PEER_PROOF 24 /* trailing bytes: unused, or proof of a key (daemon/peer/peer_auth.h) */

enum peer_purpose {
    PEER_DATA = 1, /* frames follow until the connection closes */
    PEER_SYNC,     /* one push/pull: each side sends a u32 length and a state, initiator first */
    PEER_PROBE,    /* only the hello is exchanged */
    PEER_TEXT,     /* memcached's text protocol, as for an operator of this node */
    PEER_RELAY,    /* with CAN_RELAYS: TLS ends after the answer, without an alert. The acceptor
                      then copies all bytes to and from the cluster port of a member */
    PEER_ECHO,     /* with CAN_RELAYS: after the answer, the initiator sends PEER_ECHO_BYTES.
                      The acceptor returns them once it has all */
};
#define PEER_ECHO_BYTES (12u << 10) /* more than a jumbo frame, less than TCP's first window */

enum peer_verdict {
    PEER_WELCOME = 0,
    PEER_LABEL,   /* of another cluster */
    PEER_VERSION, /* no version in common */
    PEER_BUSY,
    PEER_SELF,    /* the node connected to itself */
    PEER_PLAIN,   /* encryption is required; the reply does not identify the node */
    PEER_KEY,     /* the initiator proved no cluster key; likewise */
    PEER_TENANT,  /* it proved the key of a tenant that no pool names; likewise */
};

struct peer_hello {
    enum peer_purpose purpose;
    enum peer_verdict verdict;   /* set by the acceptor; the initiator sends WELCOME */
    uint8_t           version_min, version_max;
    uint16_t          label;     /* gossip_codec_label() of the cluster's name */
    uint16_t          worker;    /* DATA, RELAY: the initiator's thread, to spread the links */
    node_id           from;
    uint64_t          nonce;     /* identifies the process run */
    uint64_t          features;
    node_id           target;    /* RELAY: that member; it is sent in place of the features */
    const char       *tenant;    /* not sent: the acceptor sets it if the initiator has proved a
                                    tenant's key; else NULL.  Valid as long as the channel */
};
/* "MAGPIE" and a NUL, format, ...; always PEER_HELLO bytes. */
void peer_write_hello(const struct peer_hello *h, char out[PEER_HELLO]);
/* False if in is not a hello. */
bool peer_read_hello(const char in[PEER_HELLO], struct peer_hello *ret);

/* -- frames ------------------------------------------------------------------------------------ */

#define PEER_MAGIC    0xb7 /* first byte of every frame; no other protocol begins with it */
#define PEER_HEADER   40u  /* bytes */
#define PEER_BODY_MAX (60u << 10) /* bytes */
#define PEER_KEPT_MS 10000 /* added to the age of a retry that overload has kept */
#define PEER_INLINE_MAX (48u << 10) /* bytes of an inline value; longer ones are sent in PARTs */

enum peer_type {
#define FRAME(name, number, ...) PEER_##name = (number),
#include "proto/peer_frames.def"
    PEER_TYPES_END
};

/* Flags. */
enum {
    PEER_LAST = 1,    /* of a PART, and of RECORDS that answer a RESYNC */
    PEER_WITH_HITS = 1, /* of PING; older releases ignore it */
    PEER_GATEWAY = 2, /* of PING; likewise */
    PEER_WATCH = 4,   /* with GATEWAY */
    PEER_WITH_TOTALS = 8, /* with WITH_HITS; likewise */
    PEER_WITH_EVENTS = 16, /* with GATEWAY: it asks for EVENTS; likewise */
    PEER_UNRESTRICTED = 32, /* with GATEWAY: its clients bypass the tenants' rights; likewise */
    PEER_UNHEARD = 8, /* of PONG: the sender hears no other node; older nodes ignore it */
    PEER_SKEW = 4,    /* of PONG: the clock of a member differs from the sender's */
    PEER_CUT_OFF = 2, /* of PONG: the sender cannot replicate, so its writes fail; likewise */
    PEER_BUSIER = 1,  /* of PONG: the load of the node that has pinged explains delays */
    PEER_DROP = 1,    /* of PULL and AWAIT */
    PEER_SHARE = 2,   /* of PULL */
    PEER_LEFT = 2,    /* of AWAIT with DROP; a node without CAN_LEFT_CLAIMS ignores it */
    PEER_PREFIXES = 1, /* of REMOVALS with RELAYED: the notes are deletions by prefix */
    PEER_REFUSED = 2, /* of MERGED, VERDICTS and PART */
    PEER_FETCH = 2,   /* of RESYNC */
    PEER_EACH = 2,    /* of LOOKUP and FOUND */
    PEER_FULL = 4,    /* of MERGED: the sender declines copies of cold keys */
    PEER_EVICT = 4,   /* of LOOKUP with EACH: evict the old ones first; older releases ignore it */
    PEER_GAP = 4,     /* of RECORDS: the receiver has missed earlier updates */
    PEER_REPAIR = 4,  /* of RESYNC: list all values up to `since` instead, by version only */
    PEER_AUDIT = 4,   /* of OFFER, with CAN_AUDITS: only asks whether the keys exist */
    PEER_ALL = 8,     /* of RESYNC: the sender also lacks data that others assume it has */
    PEER_LACKS = 8,   /* of MERGED: the sender lacks a value that the frame has left out */
    PEER_GONE = 8,    /* of LOOKUP and FOUND */
    PEER_OWNED = 8,   /* with REPAIR: only the keys that the sender owns */
    PEER_FOREIGN = 8, /* of OFFER: the sender has brought its records from another cluster */
    PEER_WITH_FLOORS = 16, /* of RESYNC: the sender accepts FLOORS, and ring is its digest */
    PEER_MISSED_FLUSH = 16, /* of OFFER: a member was away at the sender's last flush_all */
    PEER_PRESENT = 32,     /* of OFFER: the sender has missed no updates */
    PEER_WITH_REMOVALS = 32, /* with WITH_FLOORS: it prefers REMOVALS */
    PEER_REPLICAS = 32,      /* with REPAIR: also the keys of other primaries */
    PEER_RELAYED = 64,     /* of RECORDS: some come from an offer. Of REMOVALS: see above */
    PEER_STAYS = 64,       /* of OFFER: the sender accepts PEER_OFFER_VERIFY, and does not stop */
    PEER_PRIORITY = 64,    /* of RESYNC, with CAN_PRIORITY: only the keys at all and quorum */
    PEER_REST = 128,       /* of RESYNC, likewise: the sender has those, so versions suffice */
    PEER_YIELDS = 128,     /* of OFFER: the records replace no value: STORE_LONE_YIELDS */
    PEER_STREAM = 128,     /* of COMMANDS, with CAN_STREAMS: see above */
    PEER_COMPARE = 128,    /* with PEER_GAP: it has missed none, and is only asked to compare */
};

struct peer_frame {
    enum peer_type type;
    uint8_t        flags;
    uint32_t       body_len;
    uint64_t       id;
    union {
        uint64_t word;    /* as on the wire; peer_control.h converts it for its messages */
        uint64_t ring;    /* requests, ANSWERS, replicated RECORDS: the sender's ring digest */
        uint64_t cursor;  /* a page's last frame: where the next page starts; else 0 */
        uint64_t served;  /* instead, if the RESYNC has hashes: how many the page covers */
        uint64_t flushed; /* MERGED: version of a flush_all that has refused a record; 0: none */
        uint64_t clock;   /* FLOORS and REMOVALS in a reply: the sender's newest version */
        node_id  to;      /* REMOVALS with RELAYED */
    };
    uint16_t       count;
    uint16_t       first;
    union {
        uint32_t deadline_ms; /* COMMANDS: the sender's timeout; the receiver drops commands
                                 that it cannot start in time (PEER_EXPIRED) */
        uint32_t wait_usec;   /* AWAIT */
        uint32_t cost_usec;   /* a page: an estimate of its CPU time */
    };
    uint32_t       origin;      /* COMMANDS: from a random start for each thread; with id and the
                                   index in the frame it identifies a command */
};

enum peer_result {
    PEER_OK,
    PEER_MORE,      /* incomplete input */
    PEER_MALFORMED, /* close the connection */
};

void peer_write_header(const struct peer_frame *f, char out[PEER_HEADER]);
/* Reads the header at the front of in; OK only if the whole frame is there. */
enum peer_result peer_read_frame(struct slice in, struct peer_frame *ret);

/* -- commands ---------------------------------------------------------------------------------- */

/* How a command's value is sent. */
enum peer_value {
    PEER_VALUE_NONE,
    PEER_VALUE_HERE,   /* inline, after the key */
    PEER_VALUE_PARTS,  /* in PARTs; the command is the only one of its frame */
    PEER_VALUE_REFUSED, /* omitted: too large for the sender; reply with that error */
};

/*
 * A flush_all carries the sender's version in cas, a round from 1 on in client_flags, and a margin
 * in microseconds in delta.  The reply is the receiver's version as a number.  With this bit it
 * exceeds the margin, and the receiver has flushed only up to cas.  Nodes of 0.1.0 send no round,
 * know no margin and reply OK.
 */
#define PEER_FLUSH_LAST  4u /* as the round of a flush_all */
#define PEER_FLUSH_PROBE 5u /* likewise: only answer */
#define PEER_FLUSH_AGAIN (UINT64_C(1) << 63)

/* The tag of a conditional read without a copy. */
#define PEER_TAG_WANTED UINT64_C(1)

/* True if c->tag is 0, PEER_TAG_WANTED or that of the sender's copy.  It travels as `initial`,
 * which a client can set with the flag J. */
static inline bool
peer_may_have_tag(const struct command *c)
{
    if (c->op == OP_META_GET) {
        return (c->meta.has & (META_BIT('v') | META_BIT('J'))) == META_BIT('v');
    }
    return op_has(c->op, CMD_MULTIGET);
}

/* True if the sender wants a struct peer_item with the reply.  Only the sender knows what the
 * ticket means.  It travels as `delta`, which a client can set with the flag D. */
static inline bool
peer_has_ticket(const struct command *c)
{
    return c->ticket != 0 &&
           (c->op == OP_GET || (c->op == OP_META_GET && (c->meta.has & META_BIT('D')) == 0));
}

/* Bytes that peer_write_command() needs at most, without the value. */
#define PEER_COMMAND_MAX 1024u

/* Writes the command and returns its length.  The caller appends the value. */
size_t peer_write_command(const struct command *c, enum peer_value value, char *out);
/* Reads one command with its inline value, if any, and advances *body.  Does not set c->hash.  c
 * points into the body. */
enum peer_result peer_read_command(struct slice *body, struct command *c, enum peer_value *value);
/* Skips a get or a set of any protocol but meta without decoding it, and returns its op. Returns
 * OP_ERROR and skips nothing for other commands and for one with a cas value. This process
 * must have written the command. */
enum op peer_skip_plain(struct slice *body, enum protocol *ret);

/* -- replies ----------------------------------------------------------------------------------- */

#define PEER_ENTRY 8u /* bytes of an entry's header */
enum peer_entry_kind {
    PEER_ANSWER,    /* len bytes for the client */
    PEER_ANSWER_PARTS, /* the same; the value comes in PARTs and goes before the last tail bytes */
    PEER_NOT_OWNER, /* 8 bytes: id of the presumed owner, or 0 */
    PEER_EXPIRED,   /* empty: not executed, because the deadline passed */
    PEER_ANSWER_HELD, /* as ANSWER_PARTS, but the PARTs await a PULL */
    PEER_ANSWER_SAME, /* as ANSWER_PARTS, but the value is the copy that the command has named */
    PEER_CLAIMED,     /* a struct reply_claim; the sender writes the miss, or waits */
};
/* Precedes the bytes of an entry with has_tag, and counts in its len. */
#define PEER_TAGGED 20u /* bytes */
struct peer_tagged {
    uint64_t tag, hash; /* of the value, and of its key */
    uint32_t len;       /* of the value, which ends before the last tail bytes */
};
/* Follows that in an entry with has_item, and counts likewise. */
#define PEER_ITEM 29u /* bytes */
enum { PEER_ITEM_EXISTS = 1, PEER_ITEM_KEY_BINARY = 2, PEER_ITEM_MARKED = 4 /* meta X or Z */ };
struct peer_item {
    uint64_t cas;
    int64_t  ttl_ms;   /* -1: it never expires */
    uint32_t valid_ms; /* until it expires or a flush is due; 0: the rest is not known */
    uint32_t client_flags, value_len;
    uint8_t  state;
};
struct peer_entry {
    enum peer_entry_kind kind;
    uint8_t              tail;  /* with has_tag or has_item, or if the value is elsewhere */
    uint32_t             len;
    uint16_t             kib;   /* PARTS and HELD: about the size of the value; 0: unknown.
                                   ANSWER to a quiet command: peer_entry_result(); 0: unknown */
    bool                 has_tag; /* ANSWER, ANSWER_PARTS or ANSWER_HELD: value is valid */
    bool                 has_item;
    struct peer_tagged   value;
    struct peer_item     item;
};
/* Returns the bytes between the entry's header and its content. */
static inline uint32_t
peer_entry_extra(const struct peer_entry *e)
{
    return (e->has_tag ? PEER_TAGGED : 0) + (e->has_item ? PEER_ITEM : 0);
}

/* Returns the entry's kib for a value of so many bytes. */
static inline uint16_t
peer_entry_kib(uint32_t len)
{
    return (uint16_t)(len >> 10 < UINT16_MAX ? (len >> 10) + 1 : UINT16_MAX);
}

/* Returns 1 + the status in the binary protocol, which is the same in all releases. */
static inline uint16_t
peer_entry_result(enum reply_code code)
{
    return (uint16_t)(reply_status(code) + 1);
}

/* Writes PEER_ENTRY bytes, and peer_entry_extra() more. */
void peer_write_entry(const struct peer_entry *e, char *out);
/* Reads one entry and advances *body; *bytes is its content without tag and item. */
enum peer_result peer_read_entry(struct slice *body, struct peer_entry *ret, struct slice *bytes);

/* -- replication ------------------------------------------------------------------------------- */

#define PEER_RECORDS_HEAD 16u /* bytes before the records of a frame */
/* now_ms: Unix time in ms.  entry_stamp: of the receiver's ring entry, as the sender knows it.
 * Neither is negative.  Returns the length. */
size_t peer_write_records_head(int64_t now_ms, int64_t entry_stamp, char out[PEER_RECORDS_HEAD]);
/* Updates the time in a written header, for a retransmission. */
void peer_write_records_now(int64_t now_ms, char out[PEER_RECORDS_HEAD]);
/* This and the following readers advance *body past what they read. */
enum peer_result peer_read_records_head(struct slice *body, int64_t *ret_ms,
                                        int64_t *ret_entry_stamp);

/* Replaces that header in replies to a RESYNC. */
#define PEER_PAGE_HEAD 40u /* bytes */
struct peer_page {
    int64_t  now_ms;        /* as above */
    uint64_t as_of;         /* the sender has all updates of these keys up to this version */
    uint64_t flushed;       /* everything up to this version is flushed */
    uint64_t flush_version; /* a delayed flush covers everything up to this version */
    int64_t  flush_at;      /* Unix time of the delayed flush; 0: none */
};
void peer_write_page(const struct peer_page *g, char out[PEER_PAGE_HEAD]);
enum peer_result peer_read_page(struct slice *body, struct peer_page *ret);

#define PEER_OFFER_HEAD (PEER_PAGE_HEAD + 16u) /* bytes */
struct peer_offer {
    struct peer_page page;  /* as_of: the sender has missed nothing up to this version */
    node_id          from;
    uint64_t         clock; /* the sender's newest version */
};
enum peer_offer_verdict {
    PEER_OFFER_KEEP, /* not all replicas have it yet: offer it again later */
    PEER_OFFER_SEND, /* offer it again with its value */
    PEER_OFFER_DROP, /* the replicas have it or something newer, or it is outdated */
    PEER_OFFER_VERIFY, /* it is current, and stays with the sender, which is about to serve it */
    PEER_OFFER_GONE,   /* of PEER_AUDIT: the primary has no record of the key */
};
void peer_write_offer(const struct peer_offer *o, char out[PEER_OFFER_HEAD]);
enum peer_result peer_read_offer(struct slice *body, struct peer_offer *ret);

#define PEER_LANES       40u
#define PEER_RESYNC_HEAD 32u /* bytes */
struct peer_resync {
    uint64_t goal;   /* digest of the next ring, which assigns the keys to the requester */
    node_id  from;   /* the requester */
    uint64_t cursor; /* 0, or the cursor of the previous page's last frame */
    uint64_t since;  /* the requester has most values up to this version; 0: none */
};
void peer_write_resync(const struct peer_resync *p, char out[PEER_RESYNC_HEAD]);
enum peer_result peer_read_resync(struct slice *body, struct peer_resync *ret);

#define PEER_HASH 8u /* bytes of a key's hash */
void peer_write_hash(uint64_t hash, char out[PEER_HASH]);
enum peer_result peer_read_hash(struct slice *body, uint64_t *ret_hash);
