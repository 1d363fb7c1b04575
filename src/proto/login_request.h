/*
 * login_request.h - a client's login: what it says first in each protocol, and what answers it.
 *
 * All append to out; *ret_welcome, which stays, is the whole answer of a server that lets the user
 * in.  False: no memory.  Room is made first, so that no copy of the password stays where the
 * buffer was.
 */
#pragma once
#include "base/buf.h"

/* memcached's text protocol, as its -Y wants it. */
MUST_CHECK bool login_request_text(struct buf *out, struct slice user, struct slice password,
                                   struct slice *ret_welcome);
/* Its binary protocol: SASL's PLAIN. */
MUST_CHECK bool login_request_binary(struct buf *out, struct slice user, struct slice password,
                                     struct slice *ret_welcome);
/* Redis' AUTH. */
MUST_CHECK bool login_request_resp(struct buf *out, struct slice user, struct slice password,
                                   struct slice *ret_welcome);
