/*
 * login_request.h - builds a client's authentication request in each protocol.
 *
 * All functions append to out and set *ret_welcome to the complete, static success reply.  They
 * return false if out of memory.  They reserve space first, so that realloc() leaves no copy of the
 * password.
 */
#pragma once
#include "base/buf.h"

/* memcached's text protocol (-Y).  A server without logins executes it; see connector.c. */
MUST_CHECK bool login_request_text(struct buf *out, struct slice user, struct slice password,
                                   struct slice *ret_welcome);
/* Binary protocol: SASL PLAIN. */
MUST_CHECK bool login_request_binary(struct buf *out, struct slice user, struct slice password,
                                     struct slice *ret_welcome);
/* Redis' AUTH. */
MUST_CHECK bool login_request_resp(struct buf *out, struct slice user, struct slice password,
                                   struct slice *ret_welcome);
