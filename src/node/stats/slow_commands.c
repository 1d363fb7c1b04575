#include "node/stats/slow_commands.h"
#include "node/core/app_stats.h"
#include "node/core/delay_cause.h"
#include "node/core/route.h"

#include <assert.h>
#include <stdio.h>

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

/* Drops the entry if another thread uses the history. */
static void
history_add(const struct worker *w, const struct slow_commands_note *n)
{
    struct slow_commands_history *h = w->node->slow_history;

    /* With a low slow_log, the program that reads the history would displace all else. */
    if ((n->op == OP_STATS && n->took <= OWN_WAIT_SLOW_USUAL) || !spin_try(&h->lock)) {
        return;
    }
    h->note[h->count++ % SLOW_COMMANDS_KEPT] = *n;
    spin_unlock(&h->lock);
}

/* Lists the command among those that applications have waited for. */
static void
apps_add(const struct worker *w, const struct slow_commands_note *n)
{
    struct app_slow slow = { .ended = n->ended, .took = n->took, .commands = n->commands };

    if (n->op != OP_ERROR && n->op != OP_STATS && op_word(n->op)) {
        snprintf(slow.command, sizeof slow.command, "%s", op_word(n->op));
        slow.key_len = n->key_len;
        memcpy(slow.key, n->key, n->key_len);
    }
    if (n->awaited != 0) {
        view_name(w->view, n->awaited, slow.primary);
    }
    app_stats_add_slow(w->node->apps, &slow);
}

unsigned
slow_commands_list(const struct node *n, struct slow_commands_note ret[SLOW_COMMANDS_KEPT])
{
    struct slow_commands_history *h = n->slow_history;
    unsigned count = 0;

    spin_lock(&h->lock);
    for (; count < SLOW_COMMANDS_KEPT && count < h->count; count++) {
        ret[count] = h->note[(h->count - 1 - count) % SLOW_COMMANDS_KEPT];
    }
    spin_unlock(&h->lock);
    return count;
}

/* Commands that were forwarded together share an entry, so they take each lock only once. */
static void
forwarded_add(const struct worker *w, const struct slow_commands *s)
{
    for (const struct slow_commands_note *n = s->note, *end = n + s->count; n < end;) {
        struct slow_commands_note sum = *n;

        while (++n < end && n->took == sum.took && n->node == sum.node &&
               n->awaited == sum.awaited) {
            sum.commands++;
        }
        history_add(w, &sum);
        apps_add(w, &sum);
    }
}

void
slow_commands_turn(struct worker *w, usec_t took)
{
    struct slow_commands *s = w->slow;
    unsigned commands = 0;

    forwarded_add(w, s);
    for (unsigned kind = 0; kind < LATENCY_TURN_KINDS; kind++) {
        commands += w->done[kind];
    }
    if (commands > 0 && slow_commands_is(w, took) && slow_commands_has_room(w)) {
        struct slow_commands_note *n = &s->note[s->count++];
        enum op op = w->time_slice.longest_nsec > 0 ? w->time_slice.longest_op : w->batch[0].op;

        *n = s->named == w->now ? s->last : (struct slow_commands_note){ .op = op };
        n->ended = w->now + took;
        n->took = took;
        n->commands = commands;
        history_add(w, n);
        if (worker_direct_commands(w) > 0) {
            apps_add(w, n);
        }
    }
    if (took >= APP_STATS_DELAY_MIN && worker_direct_commands(w) > 0) {
        delay_cause_note_own(w->node, APP_CAUSE_NODE, w->now + took, took);
    }
}

void
slow_commands_forwarded(struct worker *w, const struct command *c, node_id node, node_id awaited,
                        usec_t took)
{
    struct slow_commands_note *n = &w->slow->note[w->slow->count++];

    assert(w->slow->count <= SLOW_COMMANDS_NOTES);
    *n = (struct slow_commands_note){ .ended = w->now, .took = took, .commands = 1, .node = node };
    n->awaited = awaited;
    note_name(w, n, c);
}
