#include "node/stats/heavy_hitters.h"
#include "base/spin.h"

#include <assert.h>
#include <stdlib.h>

#define SETS     16u           /* per window; selected by the hash */
#define WAYS     8u            /* names per set */
#define NAMES    (SETS * WAYS) /* retains names with over about 2 % of the commands or bytes */
#define SEEN_MIN 3u            /* samples needed to report a name */
#define WINDOW   (5 * USEC_PER_SEC)
#define SPAN_MIN USEC_PER_SEC /* shortest period for a rate */

struct window {
    usec_t began; /* 0: never */
    struct heavy_hitters_load total;
    uint64_t hash[NAMES];
    float weight[NAMES];                   /* in commands, with what it has inherited; 0: free */
    struct heavy_hitters_load load[NAMES]; /* since the name took its place */
    uint32_t seen[NAMES];
    uint8_t len[NAMES];
};

struct heavy_hitters {
    struct spin lock; /* protects the rest */
    unsigned now;     /* index of the current window */
    size_t name_max;
    struct window window[2];
    char names[]; /* by window and place */
};

struct heavy_hitters *
heavy_hitters_new(size_t name_max)
{
    struct heavy_hitters *h = calloc(1, sizeof *h + name_max * 2 * NAMES);

    assert(name_max <= KEY_MAX);
    if (h) {
        h->name_max = name_max;
    }
    return h;
}

static char *
name_at(struct heavy_hitters *h, unsigned window, unsigned place)
{
    return h->names + (window * NAMES + place) * h->name_max;
}

/* -- counting ---------------------------------------------------------------------------------- */

/* Returns the name's place, else a free one, else that of the lightest name in its set. */
static unsigned
window_place(const struct window *v, uint64_t hash)
{
    unsigned first = (unsigned)(hash % SETS) * WAYS;
    unsigned least = first;

    for (unsigned i = first; i < first + WAYS; i++) {
        if (v->hash[i] == hash) {
            return i;
        }
        least = v->weight[i] < v->weight[least] ? i : least;
    }
    return least;
}

/* Returns the current window, rotating if it has ended. */
static struct window *
window_current(struct heavy_hitters *h, usec_t now)
{
    struct window *v = &h->window[h->now];

    if (now - v->began >= WINDOW || now < v->began) {
        h->now ^= 1;
        v = &h->window[h->now];
        v->began = now;
        v->total = (struct heavy_hitters_load){ 0, 0 };
        memset(v->weight, 0, sizeof v->weight);
    }
    return v;
}

void
heavy_hitters_count(struct heavy_hitters *h, struct slice name, uint64_t hash,
                    struct heavy_hitters_load load, usec_t now)
{
    if (!spin_try(&h->lock)) {
        return;
    }
    struct window *v = window_current(h, now);
    unsigned i = window_place(v, hash);

    if (v->hash[i] != hash || v->weight[i] <= 0) {
        assert(name.len <= h->name_max);
        v->load[i] = (struct heavy_hitters_load){ 0, 0 };
        v->seen[i] = 0;
        v->hash[i] = hash;
        v->len[i] = (uint8_t)name.len;
        memcpy(name_at(h, h->now, i), name.ptr, name.len);
    }
    v->load[i].commands += load.commands;
    v->load[i].bytes += load.bytes;
    v->seen[i]++;
    v->total.commands += load.commands;
    v->total.bytes += load.bytes;

    float commands_per_byte = (float)(v->total.commands + 1) / (float)(v->total.bytes + 1);

    v->weight[i] += (float)load.commands + (float)load.bytes * commands_per_byte;
    spin_unlock(&h->lock);
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Computes each name's rates over span.  Returns the number of rows. */
static size_t
window_rows(struct heavy_hitters *h, unsigned window, usec_t span, struct heavy_hitters_row *row)
{
    const struct window *v = &h->window[window];
    double seconds = (double)span / USEC_PER_SEC;
    size_t n = 0;

    for (unsigned i = 0; i < NAMES; i++) {
        if (v->weight[i] > 0) {
            row[n].hash = v->hash[i];
            row[n].seen = v->seen[i];
            row[n].rate = (double)v->load[i].commands / seconds;
            row[n].byte_rate = (double)v->load[i].bytes / seconds;
            row[n].len = v->len[i];
            memcpy(row[n++].name, name_at(h, window, i), v->len[i]);
        }
    }
    return n;
}

/* Collects the rows of both windows, if they are recent. */
static size_t
sketch_rows(struct heavy_hitters *h, usec_t now, struct heavy_hitters_row *row)
{
    size_t n = 0;

    spin_lock(&h->lock);

    usec_t began = h->window[h->now].began;
    usec_t before = h->window[h->now ^ 1].began;
    bool joins = before != 0 && began - before < 2 * WINDOW;
    usec_t span = now - (joins ? before : began);

    span = span > SPAN_MIN ? span : SPAN_MIN;
    if (now - began < 2 * WINDOW) {
        n = window_rows(h, h->now, span, row);
        n += joins ? window_rows(h, h->now ^ 1, span, row + n) : 0;
    }
    spin_unlock(&h->lock);
    return n;
}

static int
by_hash(const void *a, const void *b)
{
    const struct heavy_hitters_row *x = a;
    const struct heavy_hitters_row *y = b;

    return (x->hash > y->hash) - (x->hash < y->hash);
}

static int
by_rate(const void *a, const void *b)
{
    const struct heavy_hitters_row *x = a;
    const struct heavy_hitters_row *y = b;
    int order = (x->rate < y->rate) - (x->rate > y->rate);

    return order != 0 ? order : by_hash(a, b);
}

static int
by_bytes(const void *a, const void *b)
{
    const struct heavy_hitters_row *x = a;
    const struct heavy_hitters_row *y = b;
    int order = (x->byte_rate < y->byte_rate) - (x->byte_rate > y->byte_rate);

    return order != 0 ? order : by_rate(a, b);
}

/* Merges rows of the same name.  Returns the new count. */
static size_t
rows_join(struct heavy_hitters_row *row, size_t n)
{
    size_t kept = 0;

    qsort(row, n, sizeof *row, by_hash);
    for (size_t i = 0; i < n; i++) {
        if (kept > 0 && row[kept - 1].hash == row[i].hash) {
            row[kept - 1].rate += row[i].rate;
            row[kept - 1].byte_rate += row[i].byte_rate;
            row[kept - 1].seen += row[i].seen;
        } else {
            row[kept++] = row[i];
        }
    }
    return kept;
}

/* Drops names with too few samples: one chance sample counts for hundreds of commands. */
static size_t
rows_prove(struct heavy_hitters_row *row, size_t n)
{
    size_t kept = 0;

    for (size_t i = 0; i < n; i++) {
        if (row[i].seen >= SEEN_MIN) {
            row[kept++] = row[i];
        }
    }
    return kept;
}

/* Appends those of the first rows that the list lacks. */
static void
list_add(struct heavy_hitters_list *list, const struct heavy_hitters_row *row, size_t n)
{
    for (size_t i = 0; i < n && i < HEAVY_HITTERS_SHOWN; i++) {
        unsigned at = 0;

        while (at < list->count && list->row[at].hash != row[i].hash) {
            at++;
        }
        if (at == list->count) {
            list->row[list->count++] = row[i];
        }
    }
}

bool
heavy_hitters_read(struct heavy_hitters *const *sketch, unsigned count, usec_t now,
                   struct heavy_hitters_list *ret)
{
    struct heavy_hitters_row *row = malloc(sizeof *row * 2 * NAMES * count);
    size_t rows = 0;

    ret->count = 0;
    if (!row) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        rows += sketch_rows(sketch[i], now, row + rows);
    }
    rows = rows_prove(row, rows_join(row, rows));
    qsort(row, rows, sizeof *row, by_rate);
    list_add(ret, row, rows);
    qsort(row, rows, sizeof *row, by_bytes);
    list_add(ret, row, rows);
    free(row);
    return true;
}
