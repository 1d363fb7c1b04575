#include "history_check.h"
#include "../engine/sim_clock.h"
#include "exactness.h"
#include "exemptions.h"
#include "linearizability.h"
#include "partition_check.h"
#include <inttypes.h>
#include <stdio.h>

#define EXPIRY_BLUR 3 /* seconds */

static const char *const kind_word[REQ_KINDS] = { "get",    "gets",    "gat",    "touch",   "set",
                                                  "add",    "replace", "append", "prepend", "cas",
                                                  "delete", "incr",    "flush" };
static const char *const done_word[] = { "pending",   "unknown",    "ok",
                                         "not found", "not stored", "exists" };

void
history_check_print(const struct history *h, unsigned key)
{
    for (uint32_t i = 1; i < h->count; i++) {
        const struct operation *o = &h->op[i];

        if (o->key == key || (o->kind == REQ_FLUSH && history_flush_covers(o, key))) {
            fprintf(stderr, "  %6u %-8s %-10s by client %2u at node %u, %.6f to %.6f", i,
                    kind_word[o->kind], done_word[o->done], o->user, o->host,
                    (double)o->began / 1e6,
                    o->ended == HISTORY_NEVER ? -1. : (double)o->ended / 1e6);
            if (o->executed) {
                fprintf(stderr, ", executed by %u", o->executor);
            }
            for (unsigned k = 0; k < HISTORY_HOSTS; k++) {
                if (o->held_by >> k & 1) {
                    fprintf(stderr, " applied by %u.%u", k, o->held_run[k]);
                }
            }
            if (o->done == DONE_OK && o->got.exists) {
                fprintf(stderr, ", got %" PRIu64 " (newest %u)", o->got.value, o->newest);
            }
            if (o->prefix > 0) {
                fprintf(stderr, ", prefix k%u", o->prefix);
            }
            if (o->ttl > 0) {
                fprintf(stderr, ", ttl %u", o->ttl);
            }
            if (o->kind == REQ_CAS) {
                fprintf(stderr, ", expects %" PRIu64, o->expected.value);
            }
            fprintf(stderr, "\n");
        }
    }
    partition_check_print(h, key);
}

/* -- flush_all --------------------------------------------------------------------------------- */

static bool
event_has_yielded(const struct history *h, const struct key_event *e)
{
    for (unsigned i = 0; e->is_isolated && i < h->sides.hosts; i++) {
        if (((e->owners | 1u << e->host) >> i & 1) != 0 && h->yielded_at[i] >= e->at) {
            return true;
        }
    }
    return false;
}

bool
history_check_has_yielded(const struct history *h, const struct operation *w)
{
    const struct key_log *l = &h->key[w->key].log;

    for (const struct key_event *e = l->event; e < l->event + l->count; e++) {
        bool may_be_w = e->number == 0 || e->number == (uint32_t)(w - h->op);

        if (key_event_is_change(e) && may_be_w && e->at >= w->began && e->at <= w->ended &&
            event_has_yielded(h, e)) {
            return true;
        }
    }
    return false;
}

bool
history_check_was_lone(const struct history *h, const struct operation *o)
{
    if (o->key < h->keys && history_check_has_yielded(h, o)) {
        return true;
    }
    for (unsigned i = 0; i < h->sides.hosts; i++) {
        if (i != o->host && !partition_log_kept_apart(&h->sides, o->host, i, 0, o->ended)) {
            return false;
        }
    }
    return true;
}

/* True if the flush ran on a lone node that had not taken the write. */
static bool
flush_was_lone(const struct history *h, const struct operation *f, const struct operation *w)
{
    return history_check_was_lone(h, f) && w->executed > 0 && w->executor != f->host;
}

/* Returns the flush_all that should have removed the value read, or 0. */
static uint32_t
read_is_flushed(const struct history *h, const struct operation *r)
{
    const struct operation *w = &h->op[r->newest];

    if (r->done != DONE_OK || r->kind > REQ_GAT || r->newest == 0 || w->ended == HISTORY_NEVER) {
        return 0;
    }
    for (uint32_t i = h->flush_first; i; i = h->key_next[i]) {
        const struct operation *f = &h->op[i];
        usec_t blur = VERDICT_FLUSH_BLUR; /* nodes that were apart order the two by their clocks */

        blur += partition_log_were_apart(&h->sides, w->began, f->ended) ? h->skew : 0;
        if (f->done == DONE_OK && w->ended < f->began - blur && f->ended < r->began &&
            history_flush_covers(f, r->key) && !flush_was_lone(h, f, w) &&
            !partition_check_may_lack(h, r, f)) {
            return i;
        }
    }
    return 0;
}

static void
check_flush(struct history *h, uint32_t number)
{
    const struct operation *r = &h->op[number], *f;
    uint32_t by = read_is_flushed(h, r);

    if (by == 0) {
        return;
    }
    f = &h->op[by];
    history_check_print(h, r->key);
    sim_fail(h->world,
             "key %u: operation %u reads the value of %u, written before %s %u (%.6f to %.6f)",
             r->key, number, r->newest, f->prefix > 0 ? "delete_prefix" : "flush_all", by,
             (double)f->began / 1e6, (double)f->ended / 1e6);
}

/* -- all invariants ---------------------------------------------------------------------------- */

/* An acknowledged write must be on the replicas that its level requires. */
static void
check_level(const struct history *h, uint32_t number)
{
    const struct operation *o = &h->op[number];
    uint32_t lack = o->owed_to & ~o->had_by;

    /* Exempts nodes that were dropped or cut off meanwhile: they resync the write. */
    if (exempts(EXEMPT_ACK_AFTER_CUT, lack != 0 && times_touch(&h->cut, o->began, o->ended))) {
        lack = 0;
    }
    for (size_t i = 0; lack != 0 && i < h->losses; i++) {
        unsigned host = h->loss[i].host;
        bool is_later = h->loss[i].at > o->began, is_during = is_later && h->loss[i].at < o->ended;

        if (exempts(EXEMPT_ACK_AFTER_LOSS,
                    (lack >> host & 1) && (is_during || (is_later && h->loss[i].era == o->era)))) {
            lack &= ~(1u << host);
        }
        if (exempts(EXEMPT_ACK_OF_RETRY, host == o->executor && is_during && o->forwards > 0)) {
            lack = 0; /* the next primary has answered the retry, by its own view */
        }
    }
    if (o->done == DONE_OK && o->owed_to != 0 && h->key[o->key].level == WRITE_LEVEL_QUORUM &&
        2 * (unsigned)__builtin_popcount(o->had_by) <= h->copies) {
        history_check_print(h, o->key);
        sim_fail(h->world, "operation %u acknowledged without a quorum", number);
    }
    if (o->done == DONE_OK && lack != 0) {
        history_check_print(h, o->key);
        sim_fail(h->world, "operation %u acknowledged, but missing on node %d", number,
                 __builtin_ctz(lack));
    }
}

/* Expiry times are whole seconds, and a disk keeps them by the time of day. */
static void
check_expiry(const struct history *h, uint32_t number)
{
    const struct operation *r = &h->op[number], *w = &h->op[r->newest];

    if (r->done == DONE_OK && w->ttl > 0 && w->done == DONE_OK &&
        r->began - w->ended > (w->ttl + EXPIRY_BLUR) * USEC_PER_SEC + h->skew) {
        history_check_print(h, r->key);
        sim_fail(h->world, "key %u: operation %u reads the expired value of %u", r->key, number,
                 r->newest);
    }
}

static void
check_key(struct history *h, unsigned key, bool is_strict)
{
    usec_t until = h->moved.count == 0 ? HISTORY_NEVER : exactness_until(h, key);

    for (uint32_t i = h->key_first[key]; i; i = h->key_next[i]) {
        check_level(h, i);
        check_flush(h, i);
        check_expiry(h, i);
        if (!h->lacks_offers) {
            partition_check_check(h, i);
        }
    }
    exactness_check(h, key);
    if (until > 0 && !linearizability_check(h, key, until, is_strict)) {
        history_check_print(h, key);
        sim_fail(h->world, "key %u: history is not linearizable", key);
    }
}

/* Builds the list of operations for each key. */
static void
history_sort(struct history *h)
{
    h->key_first = sim_alloc(h->keys * sizeof *h->key_first);
    h->key_next = sim_alloc(h->count * sizeof *h->key_next);
    for (uint32_t i = h->count; i-- > 1;) {
        unsigned key = h->op[i].key;

        uint32_t *first = key == KEY_ALL ? &h->flush_first : &h->key_first[key];

        if (key < h->keys || key == KEY_ALL) {
            h->key_next[i] = *first;
            *first = i;
        }
    }
}

void
history_check(struct history *h, bool is_strict)
{
    history_sort(h);
    for (uint32_t i = 1; i < h->count; i++) {
        const struct operation *o = &h->op[i];

        h->checked++;
        h->hits += o->done == DONE_OK && o->got.exists;
        h->misses += o->done == DONE_MISS;
        h->unknown += o->done == DONE_UNKNOWN || o->done == DONE_PENDING;
    }
    for (unsigned key = 0; key < h->keys; key++) {
        check_key(h, key, is_strict);
    }
}
