/*
 * sim_protocol.h - encodes operations in the three client protocols and parses the replies.
 */
#pragma once
#include "base/buf.h"
#include "history.h"
#include "sim_client.h"

struct sim_protocol {
    struct sim_clock *world;
    struct history *history;
    struct known *known;
    unsigned user;
    bool strict;     /* an error is a failure of the run */
    uint64_t errors; /* of the server, that were answered */
};

/* Appends the request. */
void sim_protocol_write(enum user_speaks speaks, const struct history *h, const struct ask *a,
                        struct buf *out);
/* An operation that can be asked for without an answer, in text. */
bool sim_protocol_is_silent(const struct deed *o);
void sim_protocol_write_silent(const struct history *h, uint32_t number, struct buf *out);

/* Reads what is whole of the answer and ends those operations; over: that was all of it.  Returns
 * the bytes read. */
size_t sim_protocol_read(struct sim_protocol *s, enum user_speaks speaks, struct ask *a,
                         struct slice in, bool *over);
