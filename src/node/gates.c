#include "node/gates.h"
#include "node/answer.h"
#include "node/journal.h"

#include <assert.h>
#include <stdlib.h>

struct gate {
    struct gate        *next;
    struct dialog      *dialog; /* NULL: it is gone, and the hole with it */
    struct txq_segment *hole;
    uint64_t            position; /* in the lane: when it was made; then behind the last change */
};

bool
gates_refuse(const struct worker *w, const struct command *c, struct reply *r)
{
    if (!w->node->journal || !journal_refuses(w->node->journal) || !gates_changes(c)) {
        return false;
    }
    r->code = RPL_READ_ONLY;
    return true;
}

bool
gates_has_room(const struct worker *w)
{
    const struct journal *j = w->node->journal;

    /* Nobody waits for a disk that has failed, only to hear that. */
    return !j || journal_has_room(j, w->index) || journal_refuses(j);
}

/* -- answers that wait for the disk ------------------------------------------------------------ */

static struct gate *
gate_new(struct dialog *d, struct txq_segment *hole)
{
    struct worker *w = d->worker;
    struct gate *g = w->gates.spare;

    if (g) {
        w->gates.spare = g->next;
    } else {
        g = malloc(sizeof *g);
    }
    if (g) {
        *g = (struct gate){ .dialog = d, .hole = hole,
                            .position = journal_position(w->node->journal, w->index) };
    }
    return g;
}

static void
gate_free(struct worker *w, struct gate *g)
{
    g->next = w->gates.spare;
    w->gates.spare = g;
}

struct gate *
gates_open(struct dialog *d, struct txq_segment **hole)
{
    struct worker *w = d->worker;
    struct txq_segment *behind;
    struct gate *g;

    if (!w->node->journal || !journal_is_always(w->node->journal)) {
        return NULL;
    }
    g = gate_new(d, *hole);
    behind = g ? txq_hole_behind(&d->out, &w->txq, *hole) : NULL;
    if (!behind) {
        if (g) {
            gate_free(w, g);
        }
        d->lost = true;
        return NULL;
    }
    *hole = behind;
    return g;
}

void
gates_close(struct worker *w, struct gate *g)
{
    uint64_t position;

    if (!g) {
        return;
    }
    position = journal_position(w->node->journal, w->index);
    if (g->dialog && position == g->position) {
        txq_fill(&g->dialog->out, g->hole, NULL, 0);
        g->dialog = NULL;
    }
    if (!g->dialog) {
        gate_free(w, g);
        return;
    }
    g->position = position;
    g->next = NULL;
    if (w->gates.last) {
        w->gates.last->next = g;
    } else {
        w->gates.first = g;
    }
    w->gates.last = g;
}

/*
 * The first of those that need not wait any more; NULL: there is none.  While writes are refused
 * nobody knows whether the disk has what is still under way: the client hears neither yes nor no,
 * its connection ends.
 */
static struct dialog *
gates_next_synced(struct worker *w)
{
    const struct journal *j = w->node->journal;
    struct gate *g;
    struct dialog *d = NULL;
    bool synced = true;

    while (!d && (g = w->gates.first) != NULL) {
        synced = !g->dialog || journal_is_synced(j, w->index, g->position);
        if (!synced && !journal_refuses(j)) {
            return NULL;
        }
        d = g->dialog;
        w->gates.first = g->next;
        w->gates.last = g->next ? w->gates.last : NULL;
        if (d && synced) {
            txq_fill(&d->out, g->hole, NULL, 0);
        }
        gate_free(w, g);
    }
    if (d && !synced) {
        dialog_end(d);
    }
    return d;
}

/* -- commands that wait for room --------------------------------------------------------------- */

static void
dialog_hold(struct dialog *d)
{
    struct worker *w = d->worker;

    assert(d->wait == WAIT_NOTHING);
    metric_add(&w->metrics, M_JOURNAL_WAITS, 1);
    d->wait = WAIT_LOG;
    d->held_next = w->gates.held;
    w->gates.held = d;
}

/* Takes it off a list; false: it is not there. */
static bool
held_leave(struct dialog **at, const struct dialog *d)
{
    while (*at && *at != d) {
        at = &(*at)->held_next;
    }
    if (!*at) {
        return false;
    }
    *at = d->held_next;
    return true;
}

static void
dialog_unhold(struct dialog *d)
{
    struct worker_gates *g = &d->worker->gates;
    bool held = held_leave(&g->going, d) || held_leave(&g->held, d);

    assert(held);
    d->wait = WAIT_NOTHING;
}

/*
 * The next one that may go on.  NULL: there is none, or all that waited have had their turn; who
 * waits again by then does so until the next call, or nobody else would ever have one.
 */
static struct dialog *
gates_next_held(struct worker *w)
{
    struct worker_gates *g = &w->gates;
    struct dialog *d;

    if (!g->going && !g->went && gates_has_room(w)) {
        while ((d = g->held) != NULL) { /* who came first goes first */
            g->held = d->held_next;
            d->held_next = g->going;
            g->going = d;
        }
    }
    d = g->going;
    g->went = d != NULL;
    if (d) {
        dialog_unhold(d);
        d->work = true;
    }
    return d;
}

/* -- together ---------------------------------------------------------------------------------- */

bool
gates_admit(struct dialog *d, const struct command *c)
{
    struct worker *w = d->worker;
    bool changes = !c || gates_changes(c);
    struct txq_segment *hole;

    if (changes && !gates_has_room(w)) {
        dialog_hold(d);
        return false;
    }
    if (!journal_is_always(w->node->journal) || w->gates.now) {
        return true;
    }
    hole = answer_queue(w, &d->out) ? txq_hole(&d->out, &w->txq) : NULL;
    w->gates.now = hole ? gate_new(d, hole) : NULL;
    if (!w->gates.now) {
        dialog_fail(d, M_RESP_BUF_OOM);
        return false;
    }
    return true;
}

void
gates_end_turn(struct dialog *d)
{
    struct worker *w = d->worker;
    struct gate *g = w->gates.now;
    bool waited = d->wait == WAIT_ROOM || d->wait == WAIT_ALL;

    w->gates.now = NULL;
    gates_close(w, g);
    if (waited && d->out.holes == d->is_summing) {
        dialog_answered(d); /* for nothing but its own gate, which is open again */
    }
}

void
gates_abandon(struct dialog *d)
{
    struct worker *w = d->worker;

    if (d->wait == WAIT_LOG) {
        dialog_unhold(d);
    }
    if (w->gates.now && w->gates.now->dialog == d) {
        w->gates.now->dialog = NULL;
    }
    for (struct gate *g = d->out.holes > 0 ? w->gates.first : NULL; g; g = g->next) {
        g->dialog = g->dialog == d ? NULL : g->dialog;
    }
}

void
gates_fini(struct worker *w)
{
    assert(!w->gates.now && !w->gates.held && !w->gates.going);
    while (w->gates.first) {
        struct gate *g = w->gates.first;

        assert(!g->dialog);
        w->gates.first = g->next;
        gate_free(w, g);
    }
    while (w->gates.spare) {
        struct gate *g = w->gates.spare;

        w->gates.spare = g->next;
        free(g);
    }
}

struct dialog *
gates_next_ready(struct worker *w)
{
    struct dialog *d = gates_next_synced(w);

    return d ? d : gates_next_held(w);
}
