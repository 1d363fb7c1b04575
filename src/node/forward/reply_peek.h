/*
 * reply_peek.h - tells the result of a command from the start of its encoded reply.
 *
 * A primary sends replies in the client's protocol, whatever its release. Any bytes are safe.
 * Pure functions. Tested in t/cluster/gateway_stats.py and t/fuzz/gateway.c.
 */
#pragma once
#include "proto/binary.h"
#include "types/command.h"

enum reply_peek {
    PEEK_YES,
    PEEK_NOT_FOUND,
    PEEK_NOT_STORED,
    PEEK_EXISTS,
    PEEK_UNKNOWN,
    PEEK_ERROR
};

/* PEEK_UNKNOWN: the command has "noreply", which hides every result. */
enum reply_peek reply_peek(const struct command *c, struct slice reply);
/* Reads a peer_entry_result(). Releases up to 0.3.0 send 0, which is PEEK_UNKNOWN. */
enum reply_peek reply_peek_result(unsigned result);
/* Returns the length of the value that the reply announces, or 0. */
uint32_t reply_peek_size(const struct command *c, struct slice reply);

/* True if the reply to a get has a value. Not for the meta protocol. */
static inline bool
reply_peek_has_value(enum protocol protocol, struct slice reply)
{
    if (protocol == PROTO_TEXT) {
        return reply.len > 0 && reply.ptr[0] == 'V';
    }
    if (protocol == PROTO_RESP) {
        return reply.len > 1 && reply.ptr[0] == '$' && reply.ptr[1] != '-';
    }
    return reply.len >= BINARY_HEADER && reply.ptr[7] == 0;
}

/* True if the reply to an unconditional set is an error. Not for the meta protocol. */
static inline bool
reply_peek_has_failed(enum protocol protocol, struct slice reply)
{
    if (protocol == PROTO_TEXT) {
        return reply.len > sizeof "STORED\r\n";
    }
    if (protocol == PROTO_RESP) {
        return reply.len == 1 ? reply.ptr[0] != '1' : reply.len > 1 && reply.ptr[0] == '-';
    }
    return reply.len >= BINARY_HEADER && reply.ptr[7] != 0;
}
