/*
 * listener_protocol.h - the protocols that a listener accepts.
 */
#pragma once

/* Which protocols a listener lets in (-B, proto[...] prefixes); another node is greeted first. */
enum __attribute__((packed)) session_accepts {
    SESSION_AUTO,
    SESSION_TEXT,
    SESSION_BINARY,
    SESSION_RESP, /* clients of Redis, and nobody else */
    SESSION_TRUSTED, /* as AUTO, of this process or a node that was greeted: it need not log in */
    SESSION_PEER, /* commands of another node, in frames (proto/peer.h), and nothing else */
};
