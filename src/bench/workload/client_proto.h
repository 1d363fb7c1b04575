/*
 * client_proto.h - a client's side of four protocols: requests to bytes, bytes to answers.
 *
 * Only what a load needs: fetch one key or many, store, delete and increment one.  No sockets.
 *
 * Three are memcached's.  The fourth is RESP2, which Redis speaks: it fetches one key at a time
 * here, it has no client flags, and an increment makes the counter that is not there.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>

#define CLIENT_PROTO_LINE_MAX 4096u /* bytes; a line or short packet that is longer is no answer */

enum client_proto {
    CLIENT_PROTO_TEXT,
    CLIENT_PROTO_META,
    CLIENT_PROTO_BINARY,
    CLIENT_PROTO_RESP,
    DIALECTS
};

/* What a request does. */
enum subcommand { VERB_GET, VERB_SET, VERB_DELETE, VERB_INCR, VERBS };

enum client_proto_result {
    CLIENT_PROTO_ANSWER, /* *ret holds one; *used bytes are behind you */
    CLIENT_PROTO_MORE,   /* call again with these bytes and more */
    CLIENT_PROTO_LOST,   /* no answer begins like this */
};

enum answer_kind {
    ANSWER_VALUE,  /* value_len bytes and tail bytes of line end follow */
    ANSWER_NUMBER, /* what a counter has become */
    ANSWER_MISS,   /* of a lone key */
    ANSWER_DONE,   /* stored or deleted */
    ANSWER_END,    /* nothing but the end of a request */
    ANSWER_ERROR,  /* text says what */
};

/* The slices are lent until the bytes given to client_proto_read() move. */
struct answer {
    enum answer_kind kind;
    bool             ends;  /* the request is answered, once the value is there */
    bool             has_key;
    struct slice     key;
    struct slice     text;
    uint64_t         number;
    uint32_t         flags;
    uint32_t         value_len; /* bytes */
    uint32_t         tail;      /* bytes */
};

/* "text", "meta", "binary" or "resp"; false: none of them. */
bool client_proto_parse_name(const char *name, enum client_proto *ret);
const char *client_proto_name(enum client_proto d);
/* How a user logs in. */
connector_hello *client_proto_hello(enum client_proto d);
/* "get", "set", "delete" or "incr"; false: none of them. */
bool client_proto_parse_verb(struct slice name, enum subcommand *ret);
const char *client_proto_verb(enum subcommand v);

/* Append a request; false: no memory.  Several keys are one request with one end; RESP: one key. */
MUST_CHECK bool client_proto_write_get(enum client_proto d, struct buf *out,
                                       const struct slice *keys, unsigned count);
/* exptime as the protocols have it: 0 never, up to 30 days relative, else a time. */
MUST_CHECK bool client_proto_write_set(enum client_proto d, struct buf *out, struct slice key,
                                       uint32_t flags, uint32_t exptime, struct slice value);
MUST_CHECK bool client_proto_write_delete(enum client_proto d, struct buf *out, struct slice key);
/* By 1, of a counter that must be there. */
MUST_CHECK bool client_proto_write_incr(enum client_proto d, struct buf *out, struct slice key);

/* Reads one answer to such a request, to a get of several keys if many is true. */
enum client_proto_result client_proto_read(enum client_proto d, enum subcommand verb, bool many,
                                           struct slice in, struct answer *ret, size_t *used);
