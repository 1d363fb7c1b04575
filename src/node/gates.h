/*
 * gates.h - what waits for the journal: commands for room in their worker's lane, and with `always`
 * answers for the disk.
 *
 * A gate is a hole in the queue of answers (txq.h), in front of all that is answered after it.  It
 * is made before the first command of a turn that may change something, and filled with nothing
 * when what was changed in that turn is on the disk; at the end of the turn if nothing was.  So
 * clients may send more meanwhile, and every kind of connection waits in the same way: streams,
 * datagrams, and other nodes, to whom an answer says that a record is kept.
 *
 * All calls: the worker's thread, and there is a journal, unless something else is said.
 */
#pragma once
#include "node/dialog.h"
#include "vocab/command.h"
#include <stdbool.h>

struct gate;

#define GATES_BIT(op) (UINT64_C(1) << (op))
/* Commands that may change a record. */
#define GATES_OPS                                                                                 \
    (GATES_BIT(OP_GAT) | GATES_BIT(OP_GATS) | GATES_BIT(OP_SET) | GATES_BIT(OP_ADD) |             \
     GATES_BIT(OP_REPLACE) | GATES_BIT(OP_APPEND) | GATES_BIT(OP_PREPEND) | GATES_BIT(OP_CAS) |   \
     GATES_BIT(OP_DELETE) | GATES_BIT(OP_INCR) | GATES_BIT(OP_DECR) | GATES_BIT(OP_TOUCH) |       \
     GATES_BIT(OP_COUNT) | GATES_BIT(OP_EXPIRE) |                                                 \
     GATES_BIT(OP_META_SET) | GATES_BIT(OP_META_DELETE) | GATES_BIT(OP_META_ARITH) |              \
     GATES_BIT(OP_FLUSH_ALL))
_Static_assert(OPS <= 64, "an op is a bit");

/* True if the command may change a record.  A plain "mg" does so only when it hands out a token,
 * which is not worth a wait. */
static inline bool
gates_changes(const struct command *c)
{
    return (GATES_OPS >> c->op & 1) != 0 ||
           (c->op == OP_META_GET && (c->meta.has & (META_BIT('N') | META_BIT('T'))) != 0);
}

/* True if gates_admit() is to be asked. */
static inline bool
gates_concern(const struct command *c)
{
    return gates_changes(c) || c->op == OP_META_GET;
}

/*
 * Before a command, or a frame of another node (c is NULL), is executed here.  False: not now; the
 * dialog takes no input until session_next_logged() names it, or it has failed.
 */
bool gates_admit(struct dialog *d, const struct command *c);
/* The dialog's turn ends. */
void gates_end_turn(struct dialog *d);
/* False: what changes something has to wait.  Also without a journal. */
bool gates_has_room(const struct worker *w);
/* Writes are refused, and this is one: *r says so.  Also without a journal. */
bool gates_refuse(const struct worker *w, const struct command *c, struct reply *r);

/*
 * The same for one command outside of its dialog's turn, whose answer will fill a hole.  *hole is
 * that in which it belongs from now on, behind the gate.  NULL: none is needed, or there is no
 * memory: then the dialog is lost.
 */
struct gate *gates_open(struct dialog *d, struct txq_segment **hole);
/* The command is executed.  NULL is fine. */
void gates_close(struct worker *w, struct gate *g);

/* Takes the next client whose wait for the disk or for room is over; NULL if there is none. */
struct dialog *gates_next_ready(struct worker *w);

/* The dialog goes, or forgets all: nothing waits for it any more.  Also without a journal. */
void gates_abandon(struct dialog *d);
/* Frees spare ones.  Also without a journal. */
void gates_fini(struct worker *w);
