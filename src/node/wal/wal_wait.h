/*
 * wal_wait.h - what waits for the journal: commands for room in their worker's lane, and with
 * `always` answers for the disk.
 *
 * A gate is a hole in the queue of answers (replyq.h), in front of all that is answered after it.
 * It is made before the first command of a turn that may change something, and filled with nothing
 * when what was changed in that turn is on the disk; at the end of the turn if nothing was.  So
 * clients may send more meanwhile, and every kind of connection waits in the same way: streams,
 * datagrams, and other nodes, to whom an answer says that a record is kept.
 *
 * All calls: the worker's thread, and there is a journal, unless something else is said.
 */
#pragma once
#include "node/core/client.h"
#include "types/command.h"
#include <stdbool.h>

struct wal_wait;

#define WAL_WAIT_BIT(op) (UINT64_C(1) << (op))
/* Commands that may change a record. */
#define WAL_WAIT_OPS                                                                               \
    (WAL_WAIT_BIT(OP_GAT) | WAL_WAIT_BIT(OP_GATS) | WAL_WAIT_BIT(OP_SET) | WAL_WAIT_BIT(OP_ADD) |  \
     WAL_WAIT_BIT(OP_REPLACE) | WAL_WAIT_BIT(OP_APPEND) | WAL_WAIT_BIT(OP_PREPEND) |               \
     WAL_WAIT_BIT(OP_CAS) | WAL_WAIT_BIT(OP_DELETE) | WAL_WAIT_BIT(OP_INCR) |                      \
     WAL_WAIT_BIT(OP_DECR) | WAL_WAIT_BIT(OP_TOUCH) | WAL_WAIT_BIT(OP_COUNT) |                     \
     WAL_WAIT_BIT(OP_EXPIRE) | WAL_WAIT_BIT(OP_META_SET) | WAL_WAIT_BIT(OP_META_DELETE) |          \
     WAL_WAIT_BIT(OP_META_ARITH) | WAL_WAIT_BIT(OP_FLUSH_ALL))
_Static_assert(OPS <= 64, "an op is a bit");

/* True if the command may change a record.  A plain "mg" does so only when it hands out a token,
 * which is not worth a wait. */
static inline bool
wal_wait_is_write(const struct command *c)
{
    return (WAL_WAIT_OPS >> c->op & 1) != 0 ||
           (c->op == OP_META_GET && (c->meta.has & (META_BIT('N') | META_BIT('T'))) != 0);
}

/* True if wal_wait_admit() is to be asked. */
static inline bool
wal_wait_applies(const struct command *c)
{
    return wal_wait_is_write(c) || c->op == OP_META_GET;
}

/*
 * Before a command, or a frame of another node (c is NULL), is executed here.  False: not now; the
 * dialog takes no input until session_next_logged() names it, or it has failed.
 */
bool wal_wait_admit(struct client *d, const struct command *c);
/* The dialog's turn ends. */
void wal_wait_end_turn(struct client *d);
/* False: what changes something has to wait.  Also without a journal. */
bool wal_wait_has_room(const struct worker *w);
/* Writes are refused, and this is one: *r says so.  Also without a journal. */
bool wal_wait_reject(const struct worker *w, const struct command *c, struct reply *r);

/*
 * The same for one command outside of its dialog's turn, whose answer will fill a hole.  *hole is
 * that in which it belongs from now on, behind the gate.  NULL: none is needed, or there is no
 * memory: then the dialog is lost.
 */
struct wal_wait *wal_wait_open(struct client *d, struct replyq_segment **hole);
/* The command is executed.  NULL is fine. */
void wal_wait_close(struct worker *w, struct wal_wait *g);

/* Takes the next client whose wait for the disk or for room is over; NULL if there is none. */
struct client *wal_wait_next_ready(struct worker *w);

/* The dialog goes, or forgets all: nothing waits for it any more.  Also without a journal. */
void wal_wait_cancel(struct client *d);
/* Frees spare ones.  Also without a journal. */
void wal_wait_fini(struct worker *w);
