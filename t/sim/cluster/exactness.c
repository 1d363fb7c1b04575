#include "exactness.h"
#include "../engine/sim_clock.h"
#include "exemptions.h"
#include "history_check.h"
#include "partition_check.h"
#include <inttypes.h>

/* Returns the acknowledged write that may have made this change, or NULL. */
static const struct operation *
change_find_acknowledged(const struct history *h, unsigned key, const struct key_event *e)
{
    for (uint32_t i = h->key_first[key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        if (o->done == DONE_OK && o->kind >= REQ_SET && o->began <= e->at && o->ended >= e->at &&
            (e->number == i || (e->number == 0 && !o->is_numbered))) {
            return o;
        }
    }
    return NULL;
}

static bool
host_has_lost_data(const struct history *h, unsigned host, usec_t from, usec_t until)
{
    for (const struct loss *l = h->loss; l < h->loss + h->losses; l++) {
        if (l->host == host && l->at >= from && l->at <= until) {
            return true;
        }
    }
    return false;
}

/* Returns when a node that had lost its copy of a change first ran a command, while the last copy
 * was on the disk of a stopped node. `holders` is the mask of the nodes that applied the change. */
static usec_t
change_missed_at(const struct history *h, const struct gone *g, const struct key_event *change,
                 uint32_t holders)
{
    const struct key_log *l = &h->key[g->key].log;

    for (const struct key_event *e = change + 1; e < l->event + l->count; e++) {
        if (key_event_is_command(e) && e->at >= g->at && e->at <= g->until &&
            e->before < change->version && (holders >> e->host & 1) != 0 &&
            host_has_lost_data(h, e->host, change->at, e->at)) {
            return e->at;
        }
    }
    return HISTORY_NEVER;
}

/* Returns until when the key is exact despite this loss. A flush_all writes every key. */
static usec_t
gone_exact_until(const struct history *h, const struct gone *g)
{
    const struct key_log *l = &h->key[g->key].log;
    usec_t until = g->has_flush ? g->at : HISTORY_NEVER;

    for (const struct key_event *e = l->event; e < l->event + l->count; e++) {
        bool is_gone = key_event_is_change(e) && e->version > g->left && e->version <= g->had;
        const struct operation *o = is_gone ? change_find_acknowledged(h, g->key, e) : NULL;
        usec_t at = !o                      ? HISTORY_NEVER
                    : e->version > g->saved ? g->at
                                            : change_missed_at(h, g, e, o->held_by | 1u << e->host);

        until = at < until ? at : until;
    }
    return until;
}

usec_t
exactness_until(const struct history *h, unsigned key)
{
    usec_t until = h->key[key].level == WRITE_LEVEL_QUORUM ? h->exact_until : 0;

    until = h->key[key].exact_until < until ? h->key[key].exact_until : until;
    for (const struct gone *g = h->gone; g < h->gone + h->gones; g++) {
        bool counts = g->key == key && g->at < until && !g->is_of_host;
        usec_t at = counts ? gone_exact_until(h, g) : HISTORY_NEVER;

        until = exempts(EXEMPT_QUORUM_COPIES_LOST, at < until) ? at : until;
    }
    return until;
}

static void
read_check(struct history *h, uint32_t number)
{
    const struct operation *r = &h->op[number], *w = &h->op[r->newest];

    for (uint32_t i = h->key_first[r->key]; i && r->newest != 0; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        if (o->done == DONE_OK && o->kind >= REQ_SET && o->began > w->ended &&
            o->ended < r->began) {
            history_check_print(h, r->key);
            sim_fail(h->world,
                     "key %u: operation %u reads at quorum the value of %u, replaced by %u",
                     r->key, number, r->newest, i);
        }
    }
}

static void
counter_check(struct history *h, uint32_t number)
{
    const struct operation *r = &h->op[number];
    uint64_t least = 0, most = 0, sum = r->got.value % COUNTER_STEP - COUNTER_BASE;
    bool was_added = false;

    if (exempts(EXEMPT_COUNTER_EVICTED, key_log_was_evicted(&h->key[r->key].log, 0, 0, r->ended))) {
        return;
    }
    for (uint32_t i = h->key_first[r->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];
        bool is_before = o->done == DONE_OK && o->ended < r->began;

        was_added |= is_before && o->kind >= REQ_SET;
        if (o->kind == REQ_INCR && o->done != DONE_MISS && o->began <= r->ended) {
            least += is_before || i == number ? o->delta : 0;
            most += o->delta;
        }
    }
    if (r->done == DONE_OK && r->got.exists && (sum < least || sum > most)) {
        history_check_print(h, r->key);
        sim_fail(h->world,
                 "key %u: operation %u finds increments of %" PRIu64 " at quorum, not %" PRIu64
                 " to %" PRIu64, r->key, number, sum, least, most);
    }
    /* A read that is refused misses too, but not the last one. */
    if (was_added &&
        (r->kind == REQ_ADD ? r->done == DONE_OK
                            : r->done == DONE_MISS && (r->kind == REQ_INCR || r->is_last))) {
        history_check_print(h, r->key);
        sim_fail(h->world, "key %u: operation %u finds no counter at quorum", r->key, number);
    }
}

void
exactness_check(struct history *h, unsigned key)
{
    usec_t until = exactness_until(h, key);

    for (uint32_t i = h->key_first[key]; i; i = h->key_next[i]) {
        const struct operation *r = &h->op[i];

        if (r->ended >= until) {
            continue;
        }
        h->exact++;
        if (h->only_counts && key_class(key) == KEY_COUNTER) {
            counter_check(h, i);
        } else if (r->done == DONE_OK && r->kind <= REQ_GAT) {
            read_check(h, i);
        }
    }
}
