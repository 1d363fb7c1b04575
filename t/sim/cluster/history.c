#include "../engine/sim_clock.h"
#include "partition_check.h"
#include <assert.h>
#include <stdlib.h>

void
history_init(struct history *h, struct sim_clock *w, unsigned keys)
{
    *h = (struct history){ .world = w, .keys = keys, .count = 1 };
    h->key = sim_alloc(keys * sizeof *h->key);
}

void
history_fini(struct history *h)
{
    for (unsigned key = 0; key < h->keys; key++) {
        key_log_fini(&h->key[key].log);
    }
    free(h->key);
    free(h->op);
    free(h->key_first);
    free(h->key_next);
    free(h->moved.span);
    free(h->cut.span);
    free(h->apart.span);
    free(h->loss);
    partition_check_fini(h);
}

bool
history_flush_covers(const struct operation *f, unsigned key)
{
    while (key > f->prefix) {
        key /= 10;
    }
    return key == f->prefix;
}

uint32_t
history_begin(struct history *h, const struct operation *op)
{
    if (h->count >= h->size) {
        h->size = h->size ? 2 * h->size : 1024;
        h->op = realloc(h->op, h->size * sizeof *h->op);
        sim_need(h->op);
        h->op[0] = (struct operation){ 0 };
    }
    h->op[h->count] = *op;
    h->op[h->count].began = h->world->now;
    h->op[h->count].ended = HISTORY_NEVER;
    return h->count++;
}

void
history_end(struct history *h, uint32_t number, enum done done)
{
    struct operation *o = &h->op[number];

    assert(number < h->count && o->done == DONE_PENDING);
    o->done = done;
    o->had_by = o->held_by;
    o->era = h->era;
    o->ended = done == DONE_UNKNOWN ? HISTORY_NEVER : h->world->now;
}

void
history_held(struct history *h, uint64_t request, uint64_t version, unsigned host, uint8_t run)
{
    /* Searches from the end, where it usually is. op[0] has the id of unnumbered commands. */
    for (uint32_t i = h->op[0].request == request ? 0 : h->count; i-- > 1;) {
        if (h->op[i].request == request) {
            h->op[i].held_by |= 1u << host;
            h->op[i].version = version;
            h->op[i].held_run[host] = run;
            return;
        }
    }
}

void
history_lose(struct history *h, unsigned host)
{
    if (h->losses == h->losses_size) {
        h->losses_size = h->losses_size ? 2 * h->losses_size : 16;
        h->loss = realloc(h->loss, h->losses_size * sizeof *h->loss);
        sim_need(h->loss);
    }
    h->loss[h->losses++] = (struct loss){ h->world->now, host, h->era };
}

void
history_whole(struct history *h)
{
    h->era += h->losses > 0 && h->loss[h->losses - 1].era == h->era;
}

void
times_add(struct times *t, usec_t from, usec_t until)
{
    if (t->count > 0 && t->span[t->count - 1].until >= from) {
        struct span *last = &t->span[t->count - 1];

        last->from = from < last->from ? from : last->from;
        last->until = until > last->until ? until : last->until;
        return;
    }
    if (t->count == t->size) {
        t->size = t->size ? 2 * t->size : 16;
        t->span = realloc(t->span, t->size * sizeof *t->span);
        sim_need(t->span);
    }
    t->span[t->count++] = (struct span){ from, until };
}

bool
times_touch(const struct times *t, usec_t from, usec_t until)
{
    for (size_t i = 0; i < t->count; i++) {
        if (t->span[i].from <= until && t->span[i].until >= from) {
            return true;
        }
    }
    return false;
}
