/*
 * slow_commands.h - commands that took longer than slow_log, for the daemon to log them.
 *
 * Of what another node executes each command has a time of its own.  Of what is executed here the
 * turn has one (latency.h), so what is noted is the turn, and one of its commands: that which came
 * last, often the only one.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/core/worker.h"
#include "types/cluster.h"

#define SLOW_COMMANDS_NOTES 16 /* of a turn; others are only counted */

struct slow_commands_note {
    usec_t   took;
    unsigned commands; /* of the turn; 1 if it was another node's */
    node_id  node;     /* that was asked; 0: it was executed here */
    enum op  op;       /* OP_ERROR: not known */
    uint8_t  key_len;
    char     key[KEY_MAX]; /* or what stands behind the word of a command without one */
};

struct slow_commands {
    unsigned                  count;
    unsigned                  missed; /* those there was no room for */
    usec_t                    named;  /* the turn of the next */
    struct slow_commands_note last;
    struct slow_commands_note note[SLOW_COMMANDS_NOTES];
};

/* This command is one of the turn. */
void slow_commands_name(struct worker *w, const struct command *c);
/* The turn took so long, and latency_turn() has not been told yet. */
void slow_commands_turn(struct worker *w, usec_t took);
/* The answer to a command that another node (0: nobody) was asked for took so long. */
void slow_commands_forwarded(struct worker *w, const struct command *c, node_id node, usec_t took);

/* True if there is room for one more; else it is counted. */
bool slow_commands_has_room(struct worker *w);

/* True if this is to be noted. */
static inline bool
slow_commands_is(const struct worker *w, usec_t took)
{
    usec_t limit = SETTINGS_LIVE(w->node->settings->log.slow_log);

    return limit != 0 && took > limit;
}
