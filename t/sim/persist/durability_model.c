#include "durability_model.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void *
model_need(void *p)
{
    if (!p) {
        fprintf(stderr, "durability model: out of memory\n");
        abort();
    }
    return p;
}

void
durability_init(struct durability_model *l, unsigned keys)
{
    *l =
        (struct durability_model){ .keys = keys, .key = model_need(calloc(keys, sizeof *l->key)) };
    for (unsigned i = 0; i < keys; i++) {
        durability_put(l, i, 0, &(struct key_state){ .there = false }, SLICE(""));
    }
    durability_flush(l, 0, 0);
}

void
durability_fini(struct durability_model *l)
{
    for (unsigned i = 0; i < l->keys; i++) {
        free(l->key[i].moment);
        buf_free(&l->key[i].bytes);
    }
    free(l->key);
    free(l->flush);
}

/* -- recording --------------------------------------------------------------------------------- */

const struct key_state *
durability_now(const struct durability_model *l, unsigned key)
{
    const struct key_history *k = &l->key[key];

    return &k->moment[k->count - 1].is;
}

static void
moment_add(struct key_history *k, const struct moment *m)
{
    if (k->count == k->cap) {
        k->cap = k->cap ? 2 * k->cap : 16;
        k->moment = model_need(realloc(k->moment, k->cap * sizeof *k->moment));
    }
    k->moment[k->count++] = *m;
}

static void
value_set(struct key_history *k, struct slice value)
{
    k->bytes.len = 0;
    if (!buf_add(&k->bytes, value.ptr, value.len)) {
        model_need(NULL);
    }
}

void
durability_put(struct durability_model *l, unsigned key, usec_t now, const struct key_state *is,
               struct slice value)
{
    moment_add(&l->key[key], &(struct moment){ .seq = l->seq, .at = now, .is = *is });
    if (value.ptr) {
        value_set(&l->key[key], value);
    }
}

void
durability_evict(struct durability_model *l, unsigned key, usec_t now)
{
    moment_add(&l->key[key], &(struct moment){ .seq = l->seq, .at = now, .loose = true });
}

static void
flush_add(struct durability_model *l, const struct flush_moment *f)
{
    if (l->flushes == l->flushes_cap) {
        l->flushes_cap = l->flushes_cap ? 2 * l->flushes_cap : 16;
        l->flush = model_need(realloc(l->flush, l->flushes_cap * sizeof *l->flush));
    }
    l->flush[l->flushes++] = *f;
}

/* Applies a flush: all keys become absent. */
static void
flush_do(struct durability_model *l, const struct flush_moment *f)
{
    for (unsigned i = 0; i < l->keys; i++) {
        if (durability_now(l, i)->there) {
            moment_add(&l->key[i],
                       &(struct moment){ .seq = f->seq, .at = f->at, .answered = f->answered });
        }
    }
}

void
durability_flush(struct durability_model *l, usec_t now, int64_t due)
{
    struct flush_moment f = { .seq = l->seq, .at = now, .due = due };

    flush_add(l, &f);
    if (due == 0) {
        flush_do(l, &f);
    }
}

void
durability_pass(struct durability_model *l, usec_t now)
{
    struct flush_moment f = l->flush[l->flushes - 1];

    if (f.due != 0 && f.due <= now / USEC_PER_SEC) {
        flush_do(l, &f);
        f.due = 0;
        flush_add(l, &f);
    }
}

static void
key_answer(struct key_history *k, uint64_t seq)
{
    for (size_t i = 0; i < k->count; i++) {
        k->moment[i].answered = k->moment[i].answered || k->moment[i].seq == seq;
    }
}

void
durability_answer(struct durability_model *l, unsigned key, uint64_t seq)
{
    if (key != DURABILITY_ALL_KEYS) {
        key_answer(&l->key[key], seq);
        return;
    }
    for (unsigned i = 0; i < l->keys; i++) {
        key_answer(&l->key[i], seq);
    }
    for (size_t i = 0; i < l->flushes; i++) {
        l->flush[i].answered = l->flush[i].answered || l->flush[i].seq == seq;
    }
}

/* -- checking a recovery ----------------------------------------------------------------------- */

static bool
guarantee_covers(const struct guarantee *p, uint64_t seq, usec_t at, bool answered)
{
    return seq <= p->seq || at <= p->at || (p->answered && answered);
}

/* Returns the oldest state of the key that recovery may restore. */
static size_t
key_first(const struct key_history *k, const struct guarantee *p)
{
    size_t i = k->count - 1;

    while (i > k->first &&
           !guarantee_covers(p, k->moment[i].seq, k->moment[i].at, k->moment[i].answered)) {
        i--;
    }
    while (i > k->first && k->moment[i].loose) {
        i--;
    }
    return i;
}

static size_t
flush_first(const struct durability_model *l, const struct guarantee *p)
{
    size_t i = l->flushes - 1;

    while (i > 0 && !guarantee_covers(p, l->flush[i].seq, l->flush[i].at, l->flush[i].answered)) {
        i--;
    }
    return i;
}

/* True if a delayed flush has become due and removes this state. */
static bool
flush_kills(const struct flush_moment *f, const struct moment *m, usec_t now)
{
    return f->due != 0 && f->due <= now / USEC_PER_SEC && m->at / USEC_PER_SEC < f->due;
}

/* Decides whether this state may be absent by now, and whether it may be present. */
static void
moment_fate(const struct durability_model *l, const struct guarantee *p, const struct moment *m,
            usec_t now, bool *ret_gone, bool *ret_there)
{
    bool over = !m->is.there || (m->is.expires != 0 && m->is.expires <= now / USEC_PER_SEC);

    *ret_gone = over;
    *ret_there = false;
    for (size_t i = flush_first(l, p); i < l->flushes; i++) {
        bool kills = flush_kills(&l->flush[i], m, now);

        *ret_gone = *ret_gone || kills;
        *ret_there = *ret_there || (!over && !kills);
    }
}

static bool
key_state_eq(const struct key_state *a, const struct key_state *b)
{
    return a->there == b->there && a->version == b->version && a->hash == b->hash &&
           a->len == b->len && a->flags == b->flags && a->expires == b->expires;
}

/* Explains why the recovered state is illegal. */
static void
found_explain(const struct key_history *k, size_t first, const struct key_state *found, usec_t now,
              char why[200])
{
    const struct moment *last = &k->moment[k->count - 1], *m = NULL;

    for (size_t i = 0; i < k->count; i++) {
        m = key_state_eq(&k->moment[i].is, found) ? &k->moment[i] : m;
    }
    if (!m) {
        snprintf(why, 200, "%u bytes of version %" PRIx64 " that were never written", found->len,
                 found->version);
    } else if (m < k->moment + first) {
        snprintf(why, 200,
                 "the value of operation %" PRIu64 " is back, superseded by operation %" PRIu64
                 " %.3f s before the restart (last operation: %" PRIu64 ")",
                 m->seq, m[1].seq, (double)(now - m[1].at) / 1e6, last->seq);
    } else {
        snprintf(why, 200, "the value of operation %" PRIu64 " is present after its expiry",
                 m->seq);
    }
}

/* Makes the recovered state the current one, and durable. */
static void
key_restart(struct durability_model *l, struct key_history *k, usec_t now,
            const struct key_state *found, struct slice value)
{
    k->first = k->count;
    moment_add(k, &(struct moment){ .seq = l->seq, .at = now, .answered = true, .is = *found });
    value_set(k, value);
}

bool
durability_recover(struct durability_model *l, unsigned key, const struct guarantee *p, usec_t now,
                   const struct key_state *found, struct slice value, char why[200])
{
    struct key_history *k = &l->key[key];
    size_t first = key_first(k, p);
    bool gone, there;

    for (size_t i = k->count; i-- > first;) {
        moment_fate(l, p, &k->moment[i], now, &gone, &there);
        if (found->there ? there && key_state_eq(&k->moment[i].is, found) : gone) {
            /* Keeps the write time, which matters for a pending flush. */
            key_restart(l, k, k->moment[i].at, found, value);
            return true;
        }
    }
    if (found->there) {
        found_explain(k, first, found, now, why);
        return false;
    }
    if (p->may_miss) {
        key_restart(l, k, now, found, value);
        return true;
    }
    if (p->evicts) { /* the files still hold the earlier state */
        for (size_t i = first + 1; i < k->count; i++) {
            k->moment[i].loose = true;
        }
        durability_evict(l, key, now);
        return true;
    }
    snprintf(why, 200,
             "the value of operation %" PRIu64 ", written %.3f s before the restart, is missing",
             k->moment[k->count - 1].seq, (double)(now - k->moment[k->count - 1].at) / 1e6);
    return false;
}

bool
durability_recover_flush(struct durability_model *l, const struct guarantee *p, usec_t now,
                         int64_t due, char why[200])
{
    for (size_t i = flush_first(l, p); i < l->flushes; i++) {
        int64_t was = l->flush[i].due;

        if (due == (was <= now / USEC_PER_SEC ? 0 : was) || (p->may_miss && due == 0)) {
            l->flush[0] =
                (struct flush_moment){ .seq = l->seq, .at = now, .answered = true, .due = due };
            l->flushes = 1;
            return true;
        }
    }
    snprintf(why, 200, "a flush is pending for %" PRId64 ", but the last one was set for %" PRId64,
             due, l->flush[l->flushes - 1].due);
    return false;
}
