/*
 * peer_text.h - asks another node in memcached's text protocol: by its cluster port, where this one
 * is believed as a node, whatever clients have to show.
 *
 * For threads that may wait.  Any thread.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "net/channel.h"
#include "proto/peer.h"

struct peer_auth;

/* As whom it goes.  A value. */
struct peer_text {
    struct peer_auth *trust; /* kept; NULL: nothing is encrypted */
    struct peer_hello self;  /* what this node says of itself */
};

/*
 * Connects to the cluster port at place ("IP:PORT"); no step takes longer than timeout, nor does
 * one of the channel afterwards, which is the caller's.
 */
MUST_CHECK err_t peer_text_open(const struct peer_text *e, const char *place, usec_t timeout,
                                struct channel *ret, struct err_detail *d);
