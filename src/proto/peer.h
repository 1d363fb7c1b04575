/*
 * peer.h - what nodes say to each other on TCP: greeting, commands for keys that the other owns,
 * their answers, copies of what is held under keys.
 *
 * A connection begins with a greeting of PEER_HELLO bytes from each side, the caller first.  Then
 * come frames, little-endian:
 *
 *     magic u8 . version u8 . type u8 . flags u8 . body_len u32 . id u64 . ring u64 .
 *     count u16 . first u16 . deadline_ms u32 . origin u32 . check u32         (PEER_HEADER bytes)
 *
 * check is the low half of XXH3 of the header before it: two sides that lost count of bytes find
 * out at once.  A body is at most PEER_BODY_MAX bytes, so a whole frame always fits a receive
 * buffer.
 *
 *   COMMANDS  count entries, each one command (peer_write_command); ring is the sender's digest:
 *             if it is the receiver's own, the receiver owns all of them.  0: it may not
 *   ANSWERS   to the frame with this id: count entries from its first-th command on; each is what
 *             the client is to be sent, in the client's own protocol, ready-made
 *   PART      more bytes of the value of command (or answer, or record) first of frame id; LAST: no
 *             more
 *   PING      answered by PONG with the same id
 *   RECORDS   count records (record_codec.h) behind the sender's time of day, by which the receiver
 *             shifts the times when they expire (peer_write_records_head); ring is the sender's
 *             digest.  Either commands made them, of keys that the receiver holds too, and id
 *             numbers the frame; or they answer the PULL with this id, and the PARTs of one such
 *             frame come before the next; LAST: there is no next
 *   MERGED    all RECORDS of this connection up to this id, PARTs included, are merged; REFUSED:
 *             of the one with this id something was not taken: its sender does not act by our
 *             facts, there is no memory, or a flush_all forbids it, whose version ring is then
 *   PULL      asks for records that the receiver has and the sender lacks (peer_write_pull): the
 *             next page of them, or those of count hashes behind that (peer_write_hash)
 *   LATER     to the PULL with this id: not yet, ask again
 *   HOT       count hashes of keys that were read often lately (peer_write_hash)
 *
 * Only between nodes with CLUSTER_OFFERS:
 *
 *   OFFER     count unverified records behind a head (peer_write_offer), with or without their
 *             values; ring is the sender's digest
 *   VERDICTS  to the OFFER with this id: one byte of enum peer_offer_verdict for each record;
 *             REFUSED: none, the receiver has other facts or is busy
 *   FLOORS    in front of the last page of a PULL with WITH_FLOORS: count pairs of a part of the
 *             keys and its floor (peer_write_hash); ring is the sender's newest version
 *
 * The caller numbers COMMANDS, RECORDS and PULLs of a connection in one row.  The order of answers
 * is not that of the frames: ids tell.  No allocation; all parsers check lengths first.
 */
#pragma once
#include "base/slice.h"
#include "types/cluster.h"
#include "types/command.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* -- the greeting ------------------------------------------------------------------------------ */

#define PEER_HELLO 64 /* bytes */
#define PEER_PROOF 24 /* the last of them: nothing, or proof of a key (daemon/peer/peer_auth.h) */

enum peer_purpose {
    PEER_DATA = 1, /* frames of commands follow, for as long as the connection lives */
    PEER_SYNC,     /* push/pull: u32 length and a state from the caller, then from the other;
                      then it is over */
    PEER_PROBE,    /* nothing: the answer to the greeting is all */
    PEER_TEXT,     /* memcached's text protocol, as between an operator and the node itself */
};
enum peer_verdict {
    PEER_WELCOME = 0,
    PEER_LABEL,   /* of another cluster */
    PEER_VERSION, /* no version in common */
    PEER_BUSY,
    PEER_SELF,    /* it is itself who is called */
    PEER_PLAIN,   /* the caller is to encrypt; who answers says nothing of itself then */
    PEER_KEY,     /* the caller has proved no key of the cluster; likewise */
};

struct peer_hello {
    enum peer_purpose purpose;
    enum peer_verdict verdict;   /* of the answering side; the caller writes WELCOME */
    uint8_t           version_min, version_max;
    uint16_t          label;     /* gossip_label() of the cluster's name */
    uint16_t          worker;    /* DATA: index of the calling thread, to spread links over ours */
    node_id           from;
    uint64_t          nonce;     /* of its run */
    uint64_t          features;
};
/* "MAGPIE" and a NUL, format, ...; always PEER_HELLO bytes. */
void peer_write_hello(const struct peer_hello *h, char out[PEER_HELLO]);
/* False: not a greeting. */
bool peer_read_hello(const char in[PEER_HELLO], struct peer_hello *ret);

/* -- frames ------------------------------------------------------------------------------------ */

#define PEER_MAGIC    0xb7 /* first byte of every frame; no other protocol begins with it */
#define PEER_HEADER   40u  /* bytes */
#define PEER_BODY_MAX (60u << 10) /* bytes */
#define PEER_INLINE_MAX (48u << 10) /* bytes of a value that goes with its command or answer; longer
                                       ones come in PARTs */

enum peer_type {
    PEER_COMMANDS = 1,
    PEER_ANSWERS,
    PEER_PART,
    PEER_PING,
    PEER_PONG,
    PEER_RECORDS,
    PEER_MERGED,
    PEER_PULL,
    PEER_LATER,
    PEER_HOT,
    PEER_OFFER,
    PEER_VERDICTS,
    PEER_FLOORS,
};
/* Flags. */
enum {
    PEER_LAST = 1,    /* of a PART, and of RECORDS that answer a PULL */
    PEER_REFUSED = 2, /* of MERGED and VERDICTS */
    PEER_GAP = 4,     /* of RECORDS: something before them was not told, the receiver lacks it */
    PEER_ALL = 8,     /* of PULL: the sender lacks also what others know it to hold */
    PEER_WITH_FLOORS = 16, /* of PULL: the sender takes FLOORS, and ring is its digest */
};

struct peer_frame {
    enum peer_type type;
    uint8_t        flags;
    uint32_t       body_len;
    uint64_t       id;
    uint64_t       ring;
    uint16_t       count;
    uint16_t       first;
    uint32_t       deadline_ms; /* COMMANDS: how long the sender will wait at most; what the
                                   receiver cannot begin by then it drops (PEER_EXPIRED) */
    uint32_t       origin;      /* COMMANDS: who asks: a number that differs between the threads of
                                   all nodes, and between runs of a node; with id and the place in
                                   the frame it names a command */
};

enum peer_result {
    PEER_OK,
    PEER_MORE,      /* not all of it is there yet */
    PEER_MALFORMED, /* close the connection */
};

void peer_write_header(const struct peer_frame *f, char out[PEER_HEADER]);
/* Reads the header at the front of in; OK only if the whole frame is there. */
enum peer_result peer_read_frame(struct slice in, struct peer_frame *ret);

/* -- commands ---------------------------------------------------------------------------------- */

/* How a command's value comes. */
enum peer_value {
    PEER_VALUE_NONE,   /* it has none */
    PEER_VALUE_HERE,   /* behind the key */
    PEER_VALUE_PARTS,  /* in PARTs; the command is the only one of its frame */
    PEER_VALUE_REFUSED, /* not at all: it is too large for the sender; answer as if for us */
};

/* Bytes that peer_write_command() needs at most, without the value. */
#define PEER_COMMAND_MAX 1024u

/* Writes the command without its value, which the caller puts behind it; returns the bytes. */
size_t peer_write_command(const struct command *c, enum peer_value value, char *out);
/*
 * Reads the command at the front of *body and moves *body behind it, value included; fills c->value
 * if it is HERE.  c->hash is not filled.  What c points to is lent as the body is.
 */
enum peer_result peer_read_command(struct slice *body, struct command *c, enum peer_value *value);

/* -- answers ----------------------------------------------------------------------------------- */

#define PEER_ENTRY 8u /* bytes of an entry's head */
enum peer_entry_kind {
    PEER_ANSWER,    /* len bytes for the client */
    PEER_ANSWER_PARTS, /* the same, but the value comes in PARTs: it belongs in front of the last
                          tail of these bytes */
    PEER_NOT_OWNER, /* 8 bytes: the id of whom we take for the owner, or 0 */
    PEER_EXPIRED,   /* nothing: it was not executed, for it had waited too long */
};
struct peer_entry {
    enum peer_entry_kind kind;
    uint8_t              tail;  /* ANSWER_PARTS */
    uint32_t             len;
};
void peer_write_entry(const struct peer_entry *e, char out[PEER_ENTRY]);
/* Reads the entry at the front of *body and moves it behind; *bytes is its content. */
enum peer_result peer_read_entry(struct slice *body, struct peer_entry *ret, struct slice *bytes);

/* -- copies ------------------------------------------------------------------------------------ */

#define PEER_RECORDS_HEAD 16u /* bytes in front of the records of a frame */
/* The time of day in ms since 1970, and the stamp of the ring's fact about the receiver by which it
 * is told; neither is negative.  Returns the bytes. */
size_t peer_write_records_head(int64_t now_ms, int64_t fact, char out[PEER_RECORDS_HEAD]);
/* Another time in a head that is written: the records are sent once more. */
void peer_write_records_now(int64_t now_ms, char out[PEER_RECORDS_HEAD]);
/* Reads them at the front of *body and moves *body behind them. */
enum peer_result peer_read_records_head(struct slice *body, int64_t *ret_ms, int64_t *ret_fact);

/* What stands in front of the records that answer a PULL, instead of that. */
#define PEER_PAGE_HEAD 40u /* bytes */
struct peer_page {
    int64_t  now_ms;        /* as above */
    uint64_t as_of;         /* version up to which the sender knows all that became of these keys */
    uint64_t flushed;       /* everything up to this version is flushed */
    uint64_t flush_version; /* ... and up to this one will be, */
    int64_t  flush_at;      /* at this unix second; 0: no such flush is to come */
};
void peer_write_page(const struct peer_page *g, char out[PEER_PAGE_HEAD]);
/* Reads it at the front of *body and moves *body behind it. */
enum peer_result peer_read_page(struct slice *body, struct peer_page *ret);

#define PEER_OFFER_HEAD (PEER_PAGE_HEAD + 16u) /* bytes */
struct peer_offer {
    struct peer_page page;  /* as_of: the sender has missed nothing up to this version */
    node_id          from;
    uint64_t         clock; /* the sender's newest version */
};
enum peer_offer_verdict {
    PEER_OFFER_KEEP, /* not all holders have it yet: offer it again later */
    PEER_OFFER_SEND, /* offer it again with its value */
    PEER_OFFER_DROP, /* the holders have it or something newer, or it is outdated */
};
void peer_write_offer(const struct peer_offer *o, char out[PEER_OFFER_HEAD]);
/* Reads it at the front of *body and moves *body behind it. */
enum peer_result peer_read_offer(struct slice *body, struct peer_offer *ret);

#define PEER_PULL_HEAD 32u /* bytes */
struct peer_pull {
    uint64_t goal;   /* digest of the next ring, by which the asker is to hold what it asks for */
    node_id  from;   /* who asks */
    uint64_t cursor; /* 0, or what the last page of the answer before ended with (its ring) */
    uint64_t since;  /* of most records up to this version the asker has the value; 0: of none */
};
void peer_write_pull(const struct peer_pull *p, char out[PEER_PULL_HEAD]);
/* Reads it at the front of *body and moves *body behind it. */
enum peer_result peer_read_pull(struct slice *body, struct peer_pull *ret);

#define PEER_HASH 8u /* bytes of a key's hash */
void peer_write_hash(uint64_t hash, char out[PEER_HASH]);
/* Reads the hash at the front of *body and moves *body behind it. */
enum peer_result peer_read_hash(struct slice *body, uint64_t *ret_hash);
