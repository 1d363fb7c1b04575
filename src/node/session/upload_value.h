/*
 * upload_value.h - receives a client's value that arrives over several reads.
 *
 * An accepted value is written straight into its item. A refused value is discarded, and the error
 * is sent only after its last byte. A proxy treats an earlier reply as a protocol error and closes
 * the connection that all its clients share.
 *
 * The state is in struct client: pending and swallow. All calls: the worker's thread, within
 * dispatch_run(). Tested in t/unit/node/session/out_of_memory.c.
 */
#pragma once
#include "node/core/client.h"

struct admission; /* node/forward/admit.h */

/* Returns the bytes from the end of the command's line to the next command. */
static inline uint64_t
upload_value_bytes(const struct command *c)
{
    return (uint64_t)c->value_len + (c->protocol == PROTO_BINARY ? 0 : 2);
}

/* Starts to receive the value of a storage command or of OP_ERROR. admission: see admit.h. */
void upload_value_begin(struct client *d, const struct command *c,
                        const struct admission *admission);
/* Starts to discard the command's value, which is then answered with code. */
void upload_value_refuse(struct client *d, const struct command *c, enum reply_code code);
/* Discards up to d->discard bytes of input.  Returns false if more are to come. */
bool upload_value_discard(struct client *d);
/*
 * Receives more of the value, and executes or refuses its command at the end.  Requires that
 * nothing is left to discard.  Returns false if the command is still pending.
 */
bool upload_value_continue(struct client *d);
/* Gets up to max pieces of the pending item for reading so many bytes straight into it, and returns
 * their number. With 0, the buffered path goes on, waits for memory or fails the upload. */
int upload_value_spans(struct client *d, size_t bytes, struct iovec *iov, int max);
