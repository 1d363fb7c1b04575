/*
 * gossip_codec.h - encodes and decodes gossip datagrams and push/pull states.
 *
 * A datagram is a header {magic, version, flags, identity (low byte), label (16-bit hash of the
 * cluster name), identity (2 high bytes), sender (8), nonce (8), sequence (8)} and TLVs {type u8,
 * length u16, bytes}, little-endian.  Unknown types are skipped, unless the critical bit (0x80) is
 * set, which rejects the packet.  Unknown trailing fields are skipped too, so that messages can be
 * extended.
 *
 * With GOSSIP_CODEC_FLAG_SEALED, the body is encrypted and followed by {key id (8), tag (16)}; see
 * membership/gossip_crypto.h.
 *
 * A state has the same header and starts with a digest of the sender's full state.  Either that
 * state follows, or nothing.
 *
 * Texts (host, zone, name, release) must be printable ASCII without spaces and "|", so they are
 * safe to print.  The fields of a member's info from name on are optional; see CLUSTER_NAMED and
 * CLUSTER_ASKS.
 *
 * The caller owns all buffers. Only the functions that append allocate.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include "types/cluster.h"

struct gossip_codec_header {
    uint16_t label;    /* gossip_codec_label() of the cluster's name */
    uint8_t  version;  /* of the format */
    uint8_t  flags;
    uint32_t identity; /* of the sender's cluster; below GOSSIP_CODEC_IDENTITY_END */
    node_id  from;
    uint64_t nonce;
    uint64_t sequence; /* counts the packets of one process run */
};

#define GOSSIP_CODEC_HEADER 32u    /* bytes */
#define GOSSIP_CODEC_FORMAT 1      /* the version that is written */
#define GOSSIP_CODEC_FLAG_SEALED 1 /* flags */
#define GOSSIP_CODEC_SEAL        24u /* bytes after the ciphertext: key id, tag */
#define GOSSIP_CODEC_IDENTITY_OLD  0u /* the sender's release has no identities */
#define GOSSIP_CODEC_IDENTITY_NONE 1u /* the sender has none yet */
#define GOSSIP_CODEC_IDENTITY_END  (1u << 24)

uint16_t gossip_codec_label(const char *cluster);
/* Returns the digest of GOSSIP_ORIGIN for the setting "installation", or 0 if that is empty. */
uint64_t gossip_codec_installation(const char *name);

enum gossip_codec_result {
    GOSSIP_CODEC_OK,
    GOSSIP_CODEC_END,       /* no more messages */
    GOSSIP_CODEC_MALFORMED, /* not a packet */
    GOSSIP_CODEC_VERSION,   /* unsupported version or critical field */
    GOSSIP_CODEC_LABEL,     /* of another cluster */
    GOSSIP_CODEC_SEALED,    /* encrypted: decrypt, then call gossip_codec_unsealed() */
};

/* Read position in a packet, and storage for the current message. */
struct gossip_codec_reader {
    struct slice               rest;
    struct gossip_codec_header header;
    struct member_info         info; /* of the message read last */
    struct vote_message        vote; /* of the last GOSSIP_VOTE */
    struct cluster_config      config; /* of the last GOSSIP_CONFIG */
    struct rights_news         rights; /* of the last GOSSIP_RIGHTS */
};

/* Reads the header.  After GOSSIP_CODEC_SEALED, r->rest is ciphertext, key id and tag. */
enum gossip_codec_result gossip_codec_open(struct gossip_codec_reader *r, struct slice packet,
                                           uint16_t label);
/* Continues with the decrypted messages. */
enum gossip_codec_result gossip_codec_unsealed(struct gossip_codec_reader *r,
                                               struct slice messages);
/* Reads the next message.  Its pointers are valid until the next call. */
enum gossip_codec_result gossip_codec_next(struct gossip_codec_reader *r,
                                           struct gossip_message *ret);

/* Write into out, which has size bytes; return how many, or 0 if it does not fit. */
size_t gossip_codec_write_header(const struct gossip_codec_header *h, char *out, size_t size);
size_t gossip_codec_write(const struct gossip_message *m, char *out, size_t size);

/* The same for a state. These return false if out of memory. */
static inline bool
gossip_codec_append_header(const struct gossip_codec_header *h, struct buf *out)
{
    if (!buf_reserve(out, GOSSIP_CODEC_HEADER)) {
        return false;
    }
    out->len += gossip_codec_write_header(h, out->ptr + out->len, GOSSIP_CODEC_HEADER);
    return true;
}

static inline bool
gossip_codec_append(const struct gossip_message *m, struct buf *out)
{
    size_t size = gossip_size(m);

    if (!buf_reserve(out, size)) {
        return false;
    }
    out->len += gossip_codec_write(m, out->ptr + out->len, size);
    return true;
}
