/*
 * slow_commands.h - records commands that took longer than slow_log, for the log and "stats slow".
 *
 * Forwarded commands are timed individually.  Local ones are timed per loop iteration (latency.h),
 * so the entry names the iteration's last command, often its only one.  Remembering that costs
 * time, so without slow_log a local entry has no key.
 *
 * All calls: the worker's thread.  Tested in t/system/inside.py.
 */
#pragma once
#include "node/core/own_wait.h"
#include "types/cluster.h"

#define SLOW_COMMANDS_NOTES 16 /* per loop iteration; more are only counted */
#define SLOW_COMMANDS_KEPT  16u

struct slow_commands_note {
    usec_t   ended; /* steady time */
    usec_t   took;
    unsigned commands; /* in the loop iteration; 1 if forwarded */
    node_id  node;     /* forwarding target; 0: local */
    node_id  awaited;  /* the node that has delayed it; 0: none */
    enum op  op;       /* OP_ERROR: not known */
    uint8_t  key_len;
    char     key[KEY_MAX]; /* or the arguments of a command without a key */
};

struct slow_commands {
    unsigned                  count;
    unsigned                  missed; /* entries dropped */
    usec_t                    named;  /* time of the loop iteration that set last */
    struct slow_commands_note last;
    struct slow_commands_note note[SLOW_COMMANDS_NOTES];
};

/* The node's last entries.  Starts zeroed. */
struct slow_commands_history {
    struct spin               lock;
    uint64_t                  count; /* ever */
    struct slow_commands_note note[SLOW_COMMANDS_KEPT];
};

/* Copies them, the newest first.  Returns their number.  Any thread. */
unsigned slow_commands_list(const struct node *n,
                            struct slow_commands_note ret[SLOW_COMMANDS_KEPT]);

/* Remembers c as the latest command of this loop iteration. */
void slow_commands_name(struct worker *w, const struct command *c);
/* Reports the duration of a loop iteration, and lists its entries. Call before latency_turn(). */
void slow_commands_turn(struct worker *w, usec_t took);
/* Reports the duration of a command forwarded to node (0: none).  awaited: the node that has
 * delayed it, which differs after a retry. */
void slow_commands_forwarded(struct worker *w, const struct command *c, node_id node,
                             node_id awaited, usec_t took);

/* True if there is room for one more; else it is counted. */
bool slow_commands_has_room(struct worker *w);

static inline bool
slow_commands_is(const struct worker *w, usec_t took)
{
    return took > own_wait_slow_limit(w);
}
