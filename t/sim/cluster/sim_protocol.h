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
    bool strict;     /* an error reply fails the run */
    uint64_t errors; /* error replies received */
};

/* Appends the request. */
void sim_protocol_write(enum user_speaks speaks, const struct history *h, const struct ask *a,
                        struct buf *out);
/* True if the text protocol allows noreply for the operation. */
bool sim_protocol_is_silent(const struct operation *o);
void sim_protocol_write_silent(const struct history *h, uint32_t number, struct buf *out);

/* Parses the complete parts of a reply and ends their operations. Sets *over at the end of the
 * reply. Returns the bytes consumed. */
size_t sim_protocol_read(struct sim_protocol *s, enum user_speaks speaks, struct ask *a,
                         struct slice in, bool *over);
