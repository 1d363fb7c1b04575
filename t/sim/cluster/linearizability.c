#include "linearizability.h"
#include "../engine/sim_clock.h"
#include "exemptions.h"
#include "linear_steps.h"
#include <stdlib.h>

#define SEARCH_MAX 400000u /* state limit per key */

/* -- the sequential specification: a map ------------------------------------------------------- */

static uint64_t
power(uint32_t n)
{
    uint64_t p = 1;

    while (n-- > 0) {
        p *= VALUE_BASE;
    }
    return p;
}

static bool
content_eq(struct content a, struct content b)
{
    return a.exists == b.exists && (!a.exists || (a.value == b.value && a.len == b.len));
}

/* Returns the key's content after the operation takes effect. */
static struct content
content_after(struct content s, const struct operation *o, uint32_t number)
{
    bool counter = key_class(o->key) == KEY_COUNTER;

    switch (o->kind) {
    case REQ_SET:
    case REQ_ADD:
    case REQ_REPLACE:
    case REQ_CAS:
        return (struct content){ true, counter ? 0 : 1, counter ? o->delta : number };
    case REQ_APPEND:
        return (struct content){ true, s.len + 1, s.value * VALUE_BASE + number };
    case REQ_PREPEND:
        return (struct content){ true, s.len + 1, number * power(s.len) + s.value };
    case REQ_INCR:
        s.value += o->delta;
        return s;
    case REQ_DELETE:
        return (struct content){ 0 };
    default:
        return s;
    }
}

/* Applies an operation with an unknown outcome, if possible. Returns false if nothing changes. */
static bool
step_unknown(struct content *s, const struct operation *o, uint32_t number, bool strict)
{
    struct content before = *s;

    switch (o->kind) {
    case REQ_ADD:
        if (s->exists && strict) {
            return false;
        }
        break;
    case REQ_REPLACE:
    case REQ_APPEND:
    case REQ_PREPEND:
    case REQ_INCR:
        if (!s->exists) {
            return false;
        }
        break;
    case REQ_CAS:
        if (!content_eq(*s, o->expected)) {
            return false;
        }
        break;
    default:
        break;
    }
    *s = content_after(*s, o, number);
    return !content_eq(before, *s);
}

/* Applies an operation that succeeded. Returns false if the map would not allow that. */
static bool
step_done(struct content *s, const struct operation *o, uint32_t number, bool strict)
{
    switch (o->kind) {
    case REQ_SET:
        break;
    case REQ_ADD:
        if (s->exists && strict) {
            return false;
        }
        break;
    case REQ_CAS:
        if (!content_eq(*s, o->expected)) {
            return false;
        }
        break;
    case REQ_GET:
    case REQ_GETS:
    case REQ_GAT:
        return content_eq(*s, o->got);
    case REQ_INCR:
        if (!s->exists || s->value + o->delta != o->got.value) {
            return false;
        }
        break;
    default:
        if (!s->exists) {
            return false;
        }
        break;
    }
    *s = content_after(*s, o, number);
    return true;
}

/* True if the reply is legal for the map. Applies the operation to *s. */
static bool
step_take(struct content *s, const struct history *h, const struct linear_step *step)
{
    uint32_t number = step->number;
    const struct operation *o = &h->op[number];
    bool strict = !step->may_miss;

    if (o->kind == REQ_FLUSH) {
        bool was = s->exists;

        *s = (struct content){ 0 };
        return was || step->ended != HISTORY_NEVER;
    }
    if (step->is_unknown) {
        return step_unknown(s, o, number, strict) || step->ended != HISTORY_NEVER;
    }
    if (o->done == DONE_OK) {
        return step_done(s, o, number, strict);
    }
    if (o->done == DONE_EXISTS) {
        return s->exists && !content_eq(*s, o->expected);
    }
    if (o->done == DONE_NOT_STORED && o->kind == REQ_ADD) {
        return s->exists;
    }
    return !s->exists || !strict; /* a replica may still have a value that the primary lacks */
}

/* -- the search -------------------------------------------------------------------------------- */

struct entry {
    struct entry *next, *prev;
    struct entry *end; /* the matching response; NULL: this entry is a response */
    uint32_t number;   /* index of the step */
    usec_t at;
};

/* Visited states: hashes of (linearized operations, content). */
struct tried {
    uint64_t *slot;
    size_t size, count;
};

struct search {
    struct history *h;
    const struct linear_step *step; /* [count] */
    struct entry *entry; /* [2 * count] invocations and responses, sorted by time */
    size_t count;
    struct entry head;
    struct tried tried;
    struct undo {
        struct entry *e;
        struct content s;
    } * undo;
    size_t depth;
};

static uint64_t
mix(uint64_t x)
{
    x = (x ^ x >> 31) * UINT64_C(0x7fb5d329728ea185);
    x = (x ^ x >> 27) * UINT64_C(0x81dadef4bc2dd44d);
    return x ^ x >> 33;
}

/* Returns true if the state is new. */
static bool
tried_add(struct tried *t, uint64_t hash)
{
    hash += hash == 0;
    if (2 * t->count >= t->size) {
        struct tried more = { .size = t->size ? 2 * t->size : 256 };

        more.slot = sim_alloc(more.size * sizeof *more.slot);
        for (size_t i = 0; i < t->size; i++) {
            if (t->slot[i]) {
                (void)tried_add(&more, t->slot[i]);
            }
        }
        free(t->slot);
        *t = more;
    }
    for (size_t i = hash & (t->size - 1);; i = (i + 1) & (t->size - 1)) {
        if (t->slot[i] == hash) {
            return false;
        }
        if (t->slot[i] == 0) {
            t->slot[i] = hash;
            t->count++;
            return true;
        }
    }
}

static void
entry_unlink(struct entry *e)
{
    e->prev->next = e->next;
    if (e->next) {
        e->next->prev = e->prev;
    }
}

static void
entry_relink(struct entry *e)
{
    e->prev->next = e;
    if (e->next) {
        e->next->prev = e;
    }
}

/* The rounds of a flush_all are alike, so only one order of them is tried. */
static bool
entry_is_due(const struct search *s, const struct entry *e)
{
    bool repeats = e->number > 0 && s->step[e->number - 1].number == s->step[e->number].number;

    for (size_t i = s->depth; repeats && i-- > 0;) {
        if (s->undo[i].e->number == e->number - 1) {
            return true;
        }
    }
    return !repeats;
}

/* True if a linearization exists, or if the search hits its limit. */
static bool
search_run(struct search *s)
{
    struct content now = { 0 };
    struct entry *e = s->head.next;
    uint64_t done = 0;

    while (e) {
        struct content next = now;

        if (e->end) {
            uint64_t with = done ^ mix(e->number + 1);

            if (entry_is_due(s, e) && step_take(&next, s->h, &s->step[e->number])) {
                uint64_t state =
                    mix(with + mix(next.exists + 2 * (uint64_t)next.len) + mix(next.value));
                if (tried_add(&s->tried, state)) {
                    s->undo[s->depth++] = (struct undo){ e, now };
                    entry_unlink(e);
                    entry_unlink(e->end);
                    now = next;
                    done = with;
                    e = s->head.next;
                    continue;
                }
            }
            e = e->next;
            continue;
        }
        if (e->at == HISTORY_NEVER) {
            return true; /* all completed operations are linearized */
        }
        if (exempts(EXEMPT_UNDECIDED, s->tried.count > SEARCH_MAX)) {
            s->h->undecided++;
            return true;
        }
        if (s->depth == 0) {
            return false;
        }
        s->depth--;
        e = s->undo[s->depth].e;
        now = s->undo[s->depth].s;
        done ^= mix(e->number + 1);
        entry_relink(e->end);
        entry_relink(e);
        e = e->next;
    }
    return true;
}

static int
entry_compare(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;

    if (x->at != y->at) {
        return x->at < y->at ? -1 : 1;
    }
    /* At equal times invocations come first, which allows more orders. */
    if (!x->end != !y->end) {
        return x->end ? -1 : 1;
    }
    return x->number < y->number ? -1 : x->number > y->number;
}

/* Builds the entry list from the steps. */
static void
search_fill(struct search *s)
{
    struct entry *last = &s->head, **end_of = sim_alloc((s->count + 1) * sizeof *end_of);

    for (uint32_t i = 0; i < s->count; i++) {
        struct entry *e = &s->entry[2 * i];

        e[0] = (struct entry){ .number = i, .at = s->step[i].began, .end = &e[1] };
        e[1] = (struct entry){ .number = i, .at = s->step[i].ended };
    }
    qsort(s->entry, 2 * s->count, sizeof *s->entry, entry_compare);
    for (size_t i = 2 * s->count; i-- > 0;) {
        struct entry *e = &s->entry[i];

        if (e->end) {
            e->end = end_of[e->number];
        } else {
            end_of[e->number] = e;
        }
    }
    for (size_t i = 0; i < 2 * s->count; i++) {
        last->next = &s->entry[i];
        s->entry[i].prev = last;
        last = &s->entry[i];
    }
    last->next = NULL;
    free(end_of);
}

bool
linearizability_check(struct history *h, unsigned key, usec_t until, bool is_strict)
{
    struct search s = { .h = h };
    struct linear_step *steps = linear_steps_new(h, key, until, is_strict, &s.count);
    bool fine;

    h->linearized += s.count;
    s.step = steps;
    s.entry = sim_alloc((2 * s.count + 1) * sizeof *s.entry);
    s.undo = sim_alloc((s.count + 1) * sizeof *s.undo);
    search_fill(&s);
    fine = search_run(&s);
    free(steps);
    free(s.entry);
    free(s.undo);
    free(s.tried.slot);
    return fine;
}
