/*
 * binary.h - parses requests and writes replies of memcached's binary protocol.
 *
 * No sockets, no clock, no allocation.  The parser is stateless: header, extras and key must be in
 * the input together.  That is at most BINARY_HEADER + 20 + KEY_MAX bytes, because bad sizes are
 * rejected from the header alone.
 */
#pragma once
#include "base/slice.h"
#include "types/command.h"
#include "types/reply.h"

#define BINARY_REQUEST  0x80 /* first byte of a request; identifies the protocol */
#define BINARY_RESPONSE 0x81
#define BINARY_HEADER   24   /* bytes */

enum binary_result {
    BINARY_CMD,   /* *ret holds a command; *used bytes were consumed */
    BINARY_MORE,  /* call again with these bytes and more */
    BINARY_CLOSE, /* wrong magic: close without a reply */
};

/*
 * Parses at most one request from the start of in.  Consumes header, extras and key; a value may
 * follow (has_value, value_len; no line end).
 *
 * Sets all members of *ret before meta.  STATS has its argument in args; SASL_AUTH and SASL_STEP
 * have the mechanism in key.  SET, ADD, REPLACE, APPEND, PREPEND, DELETE, INCR and DECR keep their
 * op when they carry a cas; 0 means none.
 *
 * An invalid packet yields OP_ERROR with its reply.  Only its header is consumed; has_value and
 * value_len describe the rest.  close_after is set for QUIT and wherever memcached closes after
 * replying.  An unknown opcode (RPL_BIN_UNKNOWN) leaves the connection usable.
 */
enum binary_result binary_parse(struct slice in, struct command *ret, size_t *used);

/*
 * Writes the reply up to its value and returns the length, at most PROTO_HEAD_MAX.  Returns 0 if a
 * quiet command suppresses the reply: a miss for gets, success for all others.
 *
 * r->cas is the item's for hits, stores, numbers and TOUCHED; r->client_flags for HIT and TOUCHED.
 * r->value_len bytes follow an RPL_HIT.  An RPL_BLOB is a body (SASL_LIST), or for STATS whole
 * packets from binary_write_stat().  QUIT gets a reply for both RPL_OK and RPL_CLOSE.
 */
size_t binary_write_head(const struct command *c, const struct reply *r, char *out);

/* Writes one packet of a STAT reply: BINARY_HEADER bytes, name (at most 65535 bytes) and value.
 * An empty name ends the list. */
size_t binary_write_stat(const struct command *c, struct slice name, struct slice value,
                         char *out);
