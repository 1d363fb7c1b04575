#include "node/stats/hotkeys.h"
#include "base/rng.h"
#include "base/spin.h"

#include <assert.h>
#include <stdlib.h>

#define SETS      16u                 /* per window; selected by the key's hash */
#define WAYS      8u                  /* keys per set */
#define KEYS      (SETS * WAYS)       /* retains keys with over about 1 % of all commands */
#define SEEN_MIN  3u                  /* samples needed to report a key */
#define WINDOW    (5 * USEC_PER_SEC)
#define SPAN_MIN  USEC_PER_SEC        /* shortest period for a rate */
#define EVERY_MAX 256u                /* sampling interval under high load, in commands */
#define GAP_SHORT (USEC_PER_MSEC / 2) /* samples closer than this: sample less */
#define GAP_LONG  (2 * USEC_PER_MSEC) /* samples further apart: sample more */

/* Counts are of commands, as estimated from the samples. */
struct window {
    usec_t   began; /* 0: never */
    uint64_t hash[KEYS];
    uint64_t count[KEYS];
    uint64_t taken_over[KEYS]; /* part of count inherited from the replaced key */
    uint32_t seen[KEYS];       /* samples */
    uint8_t  len[KEYS];
    char     key[KEYS][KEY_MAX];
};

struct hotkeys {
    struct spin   lock;   /* protects both windows */
    struct rng    rng;
    uint32_t      every;  /* mean sampling interval, in commands */
    usec_t        last;   /* time of the last sample */
    unsigned      now;    /* index of the current window */
    struct window window[2];
};

struct hotkeys *
hotkeys_new(uint64_t seed)
{
    struct hotkeys *h = calloc(1, sizeof *h);

    if (h) {
        rng_init(&h->rng, seed);
        h->every = 1;
    }
    return h;
}

void
hotkeys_free(struct hotkeys *h)
{
    free(h);
}

/* -- counting ---------------------------------------------------------------------------------- */

/* Returns the key's slot, else a free one, else that of the rarest key in its set. */
static unsigned
window_place(const struct window *v, uint64_t hash)
{
    unsigned first = (unsigned)(hash % SETS) * WAYS, least = first;

    for (unsigned i = first; i < first + WAYS; i++) {
        if (v->hash[i] == hash) {
            return i;
        }
        least = v->count[i] < v->count[least] ? i : least;
    }
    return least;
}

static void
window_count(struct window *v, struct slice key, uint64_t hash, uint32_t times)
{
    unsigned i = window_place(v, hash);

    if (v->hash[i] != hash || v->count[i] == 0) {
        assert(key.len <= KEY_MAX);
        v->taken_over[i] = v->count[i];
        v->seen[i] = 0;
        v->hash[i] = hash;
        v->len[i] = (uint8_t)key.len;
        memcpy(v->key[i], key.ptr, key.len);
    }
    v->count[i] += times;
    v->seen[i]++;
}

/* Returns the current window, rotating if it has ended. */
static struct window *
hotkeys_window(struct hotkeys *h, usec_t now)
{
    struct window *v = &h->window[h->now];

    if (now - v->began >= WINDOW || now < v->began) {
        h->now ^= 1;
        v = &h->window[h->now];
        v->began = now;
        memset(v->count, 0, sizeof v->count);
    }
    return v;
}

/* Adapts the sampling interval to the load. */
static void
hotkeys_adapt(struct hotkeys *h, usec_t now)
{
    usec_t gap = now - h->last;

    h->last = now;
    if (gap < GAP_SHORT) {
        h->every += h->every / 8 + 1;
        h->every = h->every < EVERY_MAX ? h->every : EVERY_MAX;
    } else if (gap > GAP_LONG) {
        h->every = (h->every + 1) / 2;
    }
}

__attribute__((cold, noinline)) void
hotkeys_note(struct worker *w, const struct command *c)
{
    struct hotkeys *h = w->hotkeys;

    if (route_has_key(c) && spin_try(&h->lock)) {
        window_count(hotkeys_window(h, w->now), c->key, c->hash, h->every);
        spin_unlock(&h->lock);
    }
    hotkeys_adapt(h, w->now);
    /* A random interval avoids aliasing with periodic access patterns. */
    w->hot_in = (uint32_t)rng_below(&h->rng, 2 * h->every - 1);
}

__attribute__((cold, noinline)) void
hotkeys_sample(struct worker *w, unsigned n)
{
    static const struct command elsewhere = { .op = OP_ERROR };
    unsigned at = w->hot_in + n; /* value before hotkeys_batch() subtracted n */

    while (at < n) {
        hotkeys_note(w, w->marks[at].target == ROUTE_HERE ? &w->batch[at] : &elsewhere);
        at += 1 + w->hot_in;
    }
    w->hot_in = at - n;
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Computes each key's rate over span, without inherited counts.  Returns the number of rows. */
static size_t
window_rows(const struct window *v, usec_t span, struct hotkeys_row *row)
{
    size_t n = 0;

    for (unsigned i = 0; i < KEYS; i++) {
        uint64_t count = v->count[i] - v->taken_over[i];

        if (v->count[i] > 0) {
            row[n].hash = v->hash[i];
            row[n].seen = v->seen[i];
            row[n].rate = (double)count * (double)USEC_PER_SEC / (double)span;
            row[n].len = v->len[i];
            memcpy(row[n++].key, v->key[i], v->len[i]);
        }
    }
    return n;
}

/* Collects the rows of both windows, if they are recent. */
static size_t
hotkeys_rows(struct hotkeys *h, usec_t now, struct hotkeys_row *row)
{
    const struct window *v, *before;
    bool joins;
    usec_t span;
    size_t n = 0;

    spin_lock(&h->lock);
    v = &h->window[h->now];
    before = &h->window[h->now ^ 1];
    joins = before->began != 0 && v->began - before->began < 2 * WINDOW;
    span = now - (joins ? before->began : v->began);
    span = span > SPAN_MIN ? span : SPAN_MIN;
    if (now - v->began < 2 * WINDOW) {
        n = window_rows(v, span, row);
        n += joins ? window_rows(before, span, row + n) : 0;
    }
    spin_unlock(&h->lock);
    return n;
}

static int
by_hash(const void *a, const void *b)
{
    const struct hotkeys_row *x = a, *y = b;

    return x->hash < y->hash ? -1 : x->hash > y->hash;
}

static int
by_rate(const void *a, const void *b)
{
    const struct hotkeys_row *x = a, *y = b;

    return x->rate > y->rate ? -1 : x->rate < y->rate ? 1 : by_hash(a, b);
}

/* Merges rows of the same key.  Returns the new count. */
static size_t
rows_join(struct hotkeys_row *row, size_t n)
{
    size_t kept = 0;

    qsort(row, n, sizeof *row, by_hash);
    for (size_t i = 0; i < n; i++) {
        if (kept > 0 && row[kept - 1].hash == row[i].hash) {
            row[kept - 1].rate += row[i].rate;
            row[kept - 1].seen += row[i].seen;
        } else {
            row[kept++] = row[i];
        }
    }
    return kept;
}

/* Drops keys with too few samples: one chance sample counts for hundreds of commands. */
static size_t
rows_prove(struct hotkeys_row *row, size_t n)
{
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        if (row[i].seen >= SEEN_MIN) {
            row[kept++] = row[i];
        }
    }
    return kept;
}

int
hotkeys_list(const struct node *n, usec_t now, struct hotkeys_row ret[HOTKEYS_SHOWN])
{
    struct hotkeys_row *row = malloc(2 * KEYS * n->worker_count * sizeof *row);
    size_t rows = 0;

    if (!row) {
        return -1;
    }
    for (unsigned i = 0; i < n->worker_count; i++) {
        rows += hotkeys_rows(n->workers[i]->hotkeys, now, row + rows);
    }
    rows = rows_prove(row, rows_join(row, rows));
    qsort(row, rows, sizeof *row, by_rate);
    rows = rows < HOTKEYS_SHOWN ? rows : HOTKEYS_SHOWN;
    memcpy(ret, row, rows * sizeof *row);
    free(row);
    return (int)rows;
}
