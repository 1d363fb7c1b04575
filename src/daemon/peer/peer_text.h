/*
 * peer_text.h - opens a text protocol connection to another node's cluster port.
 *
 * It authenticates as a node and needs no client credentials.  Any thread that may block.  Tested
 * in t/system/http_api.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/channel.h"
#include "proto/peer.h"

struct peer_auth;

/* This node's identity.  May be copied. */
struct peer_text {
    struct peer_auth *peer_auth; /* not owned; NULL: nothing is encrypted */
    struct peer_hello self;  /* the local hello */
};

/* Connects to the cluster port at address ("IP:PORT").  timeout applies to that, and to later
 * I/O on the blocking channel.  The caller owns the result. */
MUST_CHECK err_t peer_text_open(const struct peer_text *e, const char *address, usec_t timeout,
                                struct channel *ret, struct err_detail *d);
