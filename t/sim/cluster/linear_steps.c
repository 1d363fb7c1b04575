#include "linear_steps.h"
#include "../engine/sim_clock.h"
#include "exemptions.h"
#include "partition_check.h"
#include <stdlib.h>

#define FLUSH_ROUNDS 3u /* that may each remove a value written during a flush_all */

struct selection {
    const struct history *h;
    const struct key_log *log;
    unsigned key;
    usec_t until;
    bool is_strict;
    struct times undone; /* when a primary had a write that a later one lacked */
    struct linear_step *step;
    size_t count, size;
};

static void
step_add(struct selection *s, const struct linear_step *step)
{
    if (s->count == s->size) {
        s->size = s->size ? 2 * s->size : 64;
        s->step = realloc(s->step, s->size * sizeof *s->step);
        sim_need(s->step);
    }
    s->step[s->count++] = *step;
}

/* -- undone writes ----------------------------------------------------------------------------- */

/* True if a later command ran on an older version. So did an earlier write that outranks this
 * version: its primary was deposed before the reply, and has yet to offer it. */
static bool
event_is_undone(const struct key_log *l, const struct key_event *e)
{
    for (const struct key_event *earlier = l->event; earlier < e; earlier++) {
        if (key_event_is_change(earlier) && earlier->before < e->version &&
            earlier->version > e->version) {
            return true;
        }
    }
    for (const struct key_event *later = e + 1; later < l->event + l->count; later++) {
        if (key_event_is_command(later) && later->before < e->version) {
            return true;
        }
    }
    return false;
}

static void
undone_find(struct selection *s)
{
    uint64_t acknowledged = 0;

    for (const struct key_event *e = s->log->event; e < s->log->event + s->log->count; e++) {
        const struct operation *o = &s->h->op[e->number];

        if (key_event_is_change(e) && o->done == DONE_OK && o->executed == 1) {
            acknowledged = e->version;
        }
        if (key_event_is_command(e) && e->version > acknowledged && event_is_undone(s->log, e)) {
            times_add(&s->undone, e->at, e->at);
        }
    }
}

/* -- lost values ------------------------------------------------------------------------------- */

/* True if the ring and the network let the flush_all reach all nodes before its reply. */
static bool
flush_is_whole(const struct history *h, const struct operation *f)
{
    return h->moved.count == 0 ||
           (f->done == DONE_OK && !times_touch(&h->moved, f->began, f->ended) &&
            !times_touch(&h->apart, f->began, f->ended) &&
            !partition_log_were_apart(&h->sides, f->began, f->ended));
}

static bool
op_may_miss(const struct selection *s, const struct operation *r)
{
    const struct history *h = s->h;
    usec_t set_at = 0; /* the value is no older than this */

    for (uint32_t i = h->key_first[s->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        if (o->kind == REQ_SET && o->done == DONE_OK && o->ended < r->began) {
            set_at = o->began;
        }
    }
    for (uint32_t i = h->key_first[s->key]; i; i = h->key_next[i]) {
        if (h->op[i].ttl > 0 && h->op[i].began <= r->ended && h->op[i].ended >= set_at) {
            return true;
        }
    }
    for (uint32_t i = h->flush_first; i; i = h->key_next[i]) {
        const struct operation *f = &h->op[i];

        if (f->began <= r->ended && history_flush_covers(f, s->key) && !flush_is_whole(h, f) &&
            exempts(EXEMPT_PARTIAL_FLUSH, partition_check_flush_end(h, f) >= set_at)) {
            return true;
        }
    }
    return exempts(EXEMPT_EVICTED, key_log_was_evicted(s->log, 0, set_at, r->ended));
}

/* -- the operations ---------------------------------------------------------------------------- */

static enum key_event_kind
op_event_kind(const struct operation *o)
{
    return o->kind == REQ_DELETE ? KEY_DELETED : o->kind == REQ_INCR ? KEY_COUNTED : KEY_STORED;
}

/* True if a node may have executed this write without the probes knowing its number: there were
 * more such commands than acknowledged writes account for. */
static bool
write_may_be_unseen(const struct selection *s, const struct operation *w)
{
    const struct history *h = s->h;
    int spare = 0;

    for (const struct key_event *e = s->log->event; e < s->log->event + s->log->count; e++) {
        spare += e->number == 0 && e->kind == op_event_kind(w) && e->at >= w->began;
    }
    for (uint32_t i = h->key_first[s->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        spare -= o->done == DONE_OK && o->kind >= REQ_SET && o->executed == 0 &&
                 op_event_kind(o) == op_event_kind(w) && o->began >= w->began;
    }
    /* A primary answers a late retry of a delete with one of its own: retry_invalidate(). */
    return (!w->is_numbered || w->kind == REQ_DELETE) && spare > 0;
}

/* Adds a write whose reply does not count. One that no failover undid took effect at once. */
static void
unknown_add(struct selection *s, struct linear_step *step)
{
    const struct operation *w = &s->h->op[step->number];
    bool may_be_unseen = write_may_be_unseen(s, w);

    step->is_unknown = true;
    step->ended = HISTORY_NEVER;
    for (const struct key_event *e = s->log->event; e < s->log->event + s->log->count; e++) {
        if (e->number == step->number && key_event_is_change(e) && w->executed == 1 &&
            !may_be_unseen && e->at < s->until && !times_touch(&s->undone, e->at, e->at)) {
            step->ended = e->at;
        }
    }
    if (w->executed > 0 || w->done == DONE_OK || may_be_unseen) {
        step_add(s, step);
    }
}

static void
op_add(struct selection *s, uint32_t number)
{
    const struct operation *o = &s->h->op[number];
    struct linear_step step = { number, o->began, o->ended, false, op_may_miss(s, o) };
    bool reads = o->kind <= REQ_TOUCH;

    if (o->ended >= s->until) {
        if (!reads) {
            unknown_add(s, &step);
        }
        return;
    }
    if ((reads || o->done != DONE_OK) &&
        exempts(EXEMPT_UNDONE, times_touch(&s->undone, o->began, o->ended))) {
        return;
    }
    if (reads && o->done == DONE_MISS && !s->is_strict &&
        exempts(EXEMPT_REFUSED_READ, key_log_count(s->log, KEY_MISSED, o->began, o->ended) == 0)) {
        return;
    }
    step_add(s, &step);
}

struct linear_step *
linear_steps_new(const struct history *h, unsigned key, usec_t until, bool is_strict,
                 size_t *ret_count)
{
    struct selection s = {
        .h = h, .log = &h->key[key].log, .key = key, .until = until, .is_strict = is_strict
    };

    undone_find(&s);
    for (uint32_t i = h->key_first[key]; i && h->op[i].began < until; i = h->key_next[i]) {
        op_add(&s, i);
    }
    for (uint32_t i = h->flush_first; i; i = h->key_next[i]) {
        struct linear_step flush = { i, h->op[i].began, h->op[i].ended, false, false };
        bool counts = history_flush_covers(&h->op[i], key) && flush_is_whole(h, &h->op[i]);

        for (unsigned round = 0; round < FLUSH_ROUNDS && counts; round++) {
            step_add(&s, &flush);
        }
    }
    free(s.undone.span);
    *ret_count = s.count;
    return s.step;
}
