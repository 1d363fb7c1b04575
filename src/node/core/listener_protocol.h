/*
 * listener_protocol.h - lists the protocols that a listener can accept.
 *
 * Tested in t/unit/node/session/session.c.
 */
#pragma once

/* Set by -B and proto[...] prefixes; for other nodes, by the handshake. */
enum __attribute__((packed)) session_accepts {
    SESSION_AUTO,
    SESSION_TEXT,
    SESSION_BINARY,
    SESSION_RESP, /* Redis clients only */
    SESSION_TRUSTED, /* as AUTO, without login: this process, or a node after its handshake */
    SESSION_PEER, /* commands of another node, in frames (proto/peer.h), and nothing else */
};
