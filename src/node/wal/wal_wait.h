/*
 * wal_wait.h - delays writes while the log buffer is full, and replies until fsync (fsync=always).
 *
 * An fsync wait is a deferred reply (deferred.h) that blocks all later ones. It is created before
 * the first write of a time slice. It is filled with zero bytes when the slice's changes are on
 * disk, or at the end of the slice if there were none. Clients may keep sending meanwhile. The same
 * mechanism serves TCP, UDP and the acknowledgements to other nodes.
 *
 * All calls: the worker's thread. They require a write-ahead log unless noted.
 */
#pragma once
#include "node/core/client.h"
#include "types/command.h"
#include <stdbool.h>

struct wal_wait;

/* True if the command may change a record.  A plain "mg" does so only when it hands out a token,
 * which is not worth a wait. */
static inline bool
wal_wait_is_write(const struct command *c)
{
    return op_has(c->op, CMD_WRITE) ||
           (c->op == OP_META_GET && (c->meta.has & (META_BIT('N') | META_BIT('T'))) != 0);
}

/* True if the command needs wal_wait_admit(). */
static inline bool
wal_wait_applies(const struct command *c)
{
    return wal_wait_is_write(c) || c->op == OP_META_GET;
}

/* Call before executing a command, or a peer's frame (c is NULL). Returns false if the client
 * has failed, or is blocked. */
bool wal_wait_admit(struct client *d, const struct command *c);
/* Call at the end of the client's time slice. */
void wal_wait_end_turn(struct client *d);
/* Returns false if writes must wait. Works without a log. */
bool wal_wait_has_room(const struct worker *w);
/* True, with the error in *r, for a write in read-only mode. Works without a log. */
bool wal_wait_reject(const struct worker *w, const struct command *c, struct reply *r);

/* Opens an fsync wait for one command outside its client's time slice, and moves *slot behind
 * the wait. Returns NULL if none is needed, or if out of memory, which sets d->lost. */
struct wal_wait *wal_wait_open(struct client *d, struct replyq_segment **slot);
/* Call after that command has executed. NULL is allowed. */
void wal_wait_close(struct worker *w, struct wal_wait *g);

/* Wakes the clients that have finished waiting for fsync or for room. */
void wal_wait_poll(struct worker *w);

/* Frees the waits of clients that have closed. Works without a log. */
void wal_wait_fini(struct worker *w);
