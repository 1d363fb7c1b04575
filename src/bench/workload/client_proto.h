/*
 * client_proto.h - encodes requests and parses replies for text, meta, binary and RESP2.
 *
 * Covers get, multi-get, set, delete and incr. No I/O. With RESP2 (Redis) there are no multi-gets
 * or client flags, and incr creates a missing counter.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>

#define CLIENT_PROTO_LINE_MAX 4096u /* bytes of a reply line or a packet without a value */

enum client_proto {
    CLIENT_PROTO_TEXT,
    CLIENT_PROTO_META,
    CLIENT_PROTO_BINARY,
    CLIENT_PROTO_RESP,
    DIALECTS
};

enum load_op { VERB_GET, VERB_SET, VERB_DELETE, VERB_INCR, VERBS };

enum client_proto_result {
    CLIENT_PROTO_ANSWER, /* *ret holds a reply; *used bytes were consumed */
    CLIENT_PROTO_MORE,   /* call again with these bytes and more */
    CLIENT_PROTO_LOST,   /* protocol error */
};

enum answer_kind {
    ANSWER_VALUE,  /* value_len bytes and tail bytes of line end follow */
    ANSWER_NUMBER, /* a counter's new value */
    ANSWER_MISS,   /* of a single-key request */
    ANSWER_DONE,   /* stored or deleted */
    ANSWER_END,    /* end marker of a get */
    ANSWER_ERROR,  /* text holds the message */
};

/* The slices point into the input of client_proto_read(). */
struct answer {
    enum answer_kind kind;
    bool             ends;  /* true if this reply, with its value, completes the request */
    bool             has_key;
    struct slice     key;
    struct slice     text;
    uint64_t         number;
    uint32_t         flags;
    uint32_t         value_len; /* bytes */
    uint32_t         tail;      /* bytes */
};

/* Parses "text", "meta", "binary" or "resp". */
bool client_proto_parse_name(const char *name, enum client_proto *ret);
const char *client_proto_name(enum client_proto d);
/* Returns the protocol's login function. */
connector_hello *client_proto_hello(enum client_proto d);
/* Parses "get", "set", "delete" or "incr". */
bool client_proto_parse_verb(struct slice name, enum load_op *ret);
const char *client_proto_verb(enum load_op v);

/* These append one request and return false if out of memory. With RESP, count must be 1. */
MUST_CHECK bool client_proto_write_get(enum client_proto d, struct buf *out,
                                       const struct slice *keys, unsigned count);
/* exptime: 0 for no expiry, relative up to 30 days, otherwise Unix time. */
MUST_CHECK bool client_proto_write_set(enum client_proto d, struct buf *out, struct slice key,
                                       uint32_t flags, uint32_t exptime, struct slice value);
MUST_CHECK bool client_proto_write_delete(enum client_proto d, struct buf *out, struct slice key);
/* Increments an existing counter by 1. */
MUST_CHECK bool client_proto_write_incr(enum client_proto d, struct buf *out, struct slice key);

/* Parses one reply to a request of type verb. many: true for a multi-get. */
enum client_proto_result client_proto_read(enum client_proto d, enum load_op verb, bool many,
                                           struct slice in, struct answer *ret, size_t *used);
