#include "node/stats/slow_commands.h"
#include "node/core/route.h"

#include <assert.h>

bool
slow_commands_has_room(struct worker *w)
{
    bool room = w->slow->count < SLOW_COMMANDS_NOTES;

    w->slow->missed += !room;
    return room;
}

static void
note_name(const struct worker *w, struct slow_commands_note *n, const struct command *c)
{
    struct slice what = route_has_key(c) ? c->key : c->args;

    if (!w->node->settings->admin.dump_enabled) {
        what.len = 0; /* arguments may be keys too */
    }
    n->op = c->op;
    n->key_len = (uint8_t)(what.len < KEY_MAX ? what.len : KEY_MAX);
    if (n->key_len > 0) {
        memcpy(n->key, what.ptr, n->key_len);
    }
}

void
slow_commands_name(struct worker *w, const struct command *c)
{
    note_name(w, &w->slow->last, c);
    w->slow->named = w->now;
}

void
slow_commands_turn(struct worker *w, usec_t took)
{
    struct slow_commands *s = w->slow;
    unsigned commands = 0;

    for (unsigned kind = 0; kind < LATENCY_TURN_KINDS; kind++) {
        commands += w->done[kind];
    }
    if (commands > 0 && slow_commands_is(w, took) && slow_commands_has_room(w)) {
        struct slow_commands_note *n = &s->note[s->count++];

        *n = s->named == w->now ? s->last : (struct slow_commands_note){ .op = OP_ERROR };
        n->took = took;
        n->commands = commands;
    }
}

void
slow_commands_forwarded(struct worker *w, const struct command *c, node_id node, usec_t took)
{
    struct slow_commands_note *n = &w->slow->note[w->slow->count++];

    assert(w->slow->count <= SLOW_COMMANDS_NOTES);
    *n = (struct slow_commands_note){ .took = took, .commands = 1, .node = node };
    note_name(w, n, c);
}
