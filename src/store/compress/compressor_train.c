/*
 * compressor_train.c - trains a dictionary for each kind of value, and renews it.
 *
 * The sample comes from the plain items of the kind.  Every eighth value is held back, and decides
 * between the new dictionary, the current one and none.  A kind is trained again when its values
 * shrink clearly less than expected, and otherwise rarely.  Random bytes never enter a sample, so
 * they cost no training.
 */
#include "store/compress/compressed_item.h"
#include "store/compress/compressor.h"

#include <stdlib.h>

#define DICTIONARY_SHARE 1024u /* of the memory limit, for one dictionary's content */
#define SAMPLE_TIMES     32u   /* a full sample, as a multiple of that */
#define SAMPLE_TIMES_MIN 8u    /* a smaller sample gets a smaller dictionary */
#define SAMPLE_BYTES_MIN (32u << 10)
#define HELD_BACK        8u
#define RANDOM_RUN       512u /* random values in a row after which sampling ends */
#define WINDOW_BYTES     (128u << 10) /* of values, over which the gain is averaged */
#define DRIFT            1.15f /* of the stored size, that calls for a training */
#define BETTER           0.95f /* a new dictionary must reach this share of the old size */
#define PAYS             0.9f  /* ... and any dictionary this share of the plain size */
#define RENEW_EPOCHS     (2 * ITEM_AGE_TURNOVER)
#define PAUSE_MAX        128u /* seconds; a training takes up to 0.2 % of that */
#define LARGE_KIND       (COMPRESSOR_KINDS + 1)
#define LARGE_BYTES      (16u << 10) /* of a BIG value that enter a sample */
#define LARGE_SAMPLE     (40 * LARGE_BYTES)
#define UNTIMED_EPOCHS   2u   /* count as a second while the clock stands still */

struct sample {
    char *bytes;
    size_t *sizes;
    size_t used, room;
    unsigned count;
};

struct training {
    struct sample train, holdout;
    unsigned kind, random_run;
};

void
compressor_train_note(struct compressor_kind *k, size_t plain_len, size_t stored_len)
{
    k->tried += plain_len;
    k->stored += stored_len;
    if (k->tried >= WINDOW_BYTES) {
        k->recent = (float)k->stored / (float)k->tried;
        k->tried = k->stored = 0;
        k->pause = k->recent <= PAYS ? 0 : k->pause;
    }
}

/* -- sampling ---------------------------------------------------------------------------------- */

static bool
sample_init(struct sample *s, size_t room)
{
    *s = (struct sample){ .bytes = malloc(room),
                          .sizes = malloc(room / COMPRESSOR_VALUE_MIN * sizeof *s->sizes),
                          .room = room };
    return s->bytes != NULL && s->sizes != NULL;
}

static void
sample_fini(struct sample *s)
{
    free(s->bytes);
    free(s->sizes);
}

static void
sample_add(struct sample *s, struct slice value)
{
    if (value.len <= s->room - s->used) {
        memcpy(s->bytes + s->used, value.ptr, value.len);
        s->used += value.len;
        s->sizes[s->count++] = value.len;
    }
}

static struct compressor_kind *
kind_of(struct store *s, unsigned kind)
{
    return kind == LARGE_KIND ? &s->compressor.large.kind : &s->compressor.kinds[kind];
}

static bool
page_has_kind(const struct slab *s, uint32_t page, unsigned kind)
{
    return kind != LARGE_KIND
               ? compressor_page_kind(s, page) == kind
               : atomic_load_explicit(&s->has_large[page], memory_order_relaxed) &&
                     atomic_load_explicit(&s->pages[page].state, memory_order_acquire) ==
                         PAGE_IN_CLASS;
}

static size_t
kind_bytes(struct slab *s, unsigned kind)
{
    size_t pages = 0;

    for (uint32_t page = 0, end = slab_page_end(s); page < end; page++) {
        pages += page_has_kind(s, page, kind);
    }
    return pages << s->page_shift;
}

/* Adds the chunk's value if it is of the kind. */
static void
chunk_sample(struct store_ctx *c, struct training *t, struct item *it)
{
    const struct slab *s = &c->store->slab;
    uint32_t meta = item_meta(it);
    struct compressor_copy copy;
    char large[LARGE_BYTES];
    struct slice value = { large, 0 };

    if (t->kind == LARGE_KIND
            ? t->train.room - t->train.used < LARGE_BYTES || !compressor_accepts_large(s, it)
            : !compressor_accepts(meta)) {
        return;
    }
    if (t->kind == LARGE_KIND) {
        value.len = compressor_copy_large(c, it, large, sizeof large);
    } else if (compressor_copy(s, it, meta, &copy)) {
        value = copy.value;
    }
    t->random_run = value.len > 0 ? 0 : t->random_run + 1;
    if (value.len > 0) {
        sample_add((t->train.count + t->holdout.count) % HELD_BACK == 0 ? &t->holdout : &t->train,
                   value);
    }
}

/* Looks at every step-th chunk of a page from `at` on.  Returns where the next page starts. */
static size_t
page_sample(struct store_ctx *c, struct training *t, uint32_t page, size_t at, size_t step)
{
    const struct slab *s = &c->store->slab;
    char *start = slab_page_start(s, page);
    const struct slab_class *k = &s->classes[slab_class_of(s, start)];

    for (; at < k->per_page; at += 1 + rng_next(&c->rng) % (2 * step - 1)) {
        chunk_sample(c, t, (struct item *)(void *)(start + at * k->chunk));
    }
    return at - k->per_page;
}

/* Samples evenly over so many bytes of pages, from a random one on. */
static void
kind_sample(struct store_ctx *c, struct training *t, size_t bytes)
{
    struct slab *s = &c->store->slab;
    uint32_t end = slab_page_end(s), from = (uint32_t)(rng_next(&c->rng) % end);
    size_t step = bytes / (2 * t->train.room) + 1, at = 0;

    for (uint32_t i = 0; i < end && t->random_run < RANDOM_RUN; i++) {
        if (page_has_kind(s, (from + i) % end, t->kind)) {
            at = page_sample(c, t, (from + i) % end, at, step);
        }
    }
}

/* -- judging ----------------------------------------------------------------------------------- */

/* Returns the compressed size of a value; 0 if there is none.  NULL: no dictionary. */
static size_t
value_compressed_len(struct store_ctx *c, const struct zstd_encoding *e, struct slice value)
{
    char room[LARGE_BYTES];

    if (value.len >= ITEM_BIG) {
        return zstd_block_encode_frame(&c->zstd, e, value, room, sizeof room);
    }
    size_t n = e != NULL ? zstd_block_encode(&c->zstd, e, value, room, COMPRESSED_ROOM).len : 0;
    return n > 0 ? COMPRESSED_PREFIX + n : 0;
}

/* Returns the stored size of the sample as a share of its plain size. */
static float
sample_ratio(struct store_ctx *c, const struct sample *s, const struct zstd_encoding *e)
{
    size_t at = 0, stored = 0;

    if (s->used == 0) {
        return 1;
    }
    for (unsigned i = 0; i < s->count; at += s->sizes[i++]) {
        struct slice value = slice_of(s->bytes + at, s->sizes[i]);

        stored += compressor_stored_len(value.len, value_compressed_len(c, e, value));
    }
    return (float)stored / (float)s->used;
}

static void
kind_adopt(struct store_ctx *c, struct compressor_kind *k, unsigned dictionary, float ratio)
{
    struct store *s = c->store;

    dictionary_retire(c, k->dictionary);
    k->dictionary = dictionary;
    k->expected = ratio;
    k->recent = 0;
    k->tried = k->stored = 0;
    s->compressor.rest = 0;
    s->compressor.kept_up = item_age_epoch(&s->age);
    for (uint32_t page = 0, end = slab_page_end(&s->slab); page < end; page++) {
        /* Values that did not compress may do so now. */
        atomic_store_explicit(&s->slab.has_plain[page], true, memory_order_relaxed);
    }
}

/* Returns true if the kind has a new dictionary. */
static bool
kind_learn(struct store_ctx *c, struct compressor_kind *k, const struct training *t, size_t room)
{
    const struct sample *s = &t->train;
    char *content = malloc(room);
    unsigned id = 0;

    if (content == NULL) {
        return false;
    }
    atomic_store_explicit(&c->store->compressor.behind, true, memory_order_relaxed);
    metric_add(c->metrics, M_DICTIONARY_TRAININGS, 1);
    room = room < s->used / SAMPLE_TIMES_MIN ? room : s->used / SAMPLE_TIMES_MIN;
    size_t len = (t->kind == LARGE_KIND ? zstd_block_excerpt : zstd_block_train)(
        content, room, s->bytes, s->sizes, s->count);
    struct zstd_encoding *e = len > 0 ? zstd_block_encoding_new(slice_of(content, len)) : NULL;
    float ratio = sample_ratio(c, &t->holdout, e);

    if (ratio <= PAYS &&
        ratio <= BETTER * sample_ratio(c, &t->holdout,
                                       c->store->dictionaries[k->dictionary].encoding)) {
        id = dictionary_add(c, slice_of(content, len), e);
    } else {
        zstd_block_encoding_free(e);
    }
    if (id != 0) {
        kind_adopt(c, k, id, ratio);
    }
    free(content);
    return id != 0;
}

/* bytes: of the kind's pages. */
static void
kind_train(struct store_ctx *c, unsigned kind, size_t bytes, size_t room)
{
    struct compressor_kind *k = kind_of(c->store, kind);
    struct training t = { .kind = kind };
    bool trained = false, adopted = false;
    size_t most = kind == LARGE_KIND ? LARGE_SAMPLE : room * SAMPLE_TIMES;

    if (sample_init(&t.train, most) && sample_init(&t.holdout, most / (HELD_BACK - 1))) {
        kind_sample(c, &t, bytes);
        trained = t.train.used >= (kind == LARGE_KIND ? t.train.room / 2 : SAMPLE_BYTES_MIN);
        adopted = trained && kind_learn(c, k, &t, room);
    }
    sample_fini(&t.train);
    sample_fini(&t.holdout);
    if (!adopted && k->recent > PAYS) {
        dictionary_retire(c, k->dictionary);
        k->dictionary = 0;
        k->recent = 0;
    }
    if (trained) {
        k->expected = k->recent > k->expected ? k->recent : k->expected;
        k->pause = k->pause < PAUSE_MAX / 4 ? 4 * (k->pause + 1) : PAUSE_MAX;
    }
}

static bool
kind_is_due(const struct store_ctx *c, const struct compressor_kind *k)
{
    uint32_t epochs = store_written_epochs(c->store) - k->epoch;
    uint32_t seconds = c->store->compressor.untimed ? epochs / UNTIMED_EPOCHS : c->sec - k->second;

    if (epochs == 0 || (int32_t)seconds <= (int32_t)k->pause) {
        return false;
    }
    return k->dictionary == 0 || k->recent > k->expected * DRIFT || k->recent > PAYS ||
           (epochs >= RENEW_EPOCHS && seconds > PAUSE_MAX);
}

/* Returns true if it has looked at the kind. */
static bool
kind_train_if_due(struct store_ctx *c, unsigned kind)
{
    struct store *s = c->store;
    struct compressor_kind *k = kind_of(s, kind);
    size_t room = atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / DICTIONARY_SHARE;

    if (!kind_is_due(c, k)) {
        return false;
    }
    size_t bytes = kind_bytes(&s->slab, kind); /* without the pieces of BIG values */
    room = room < DICTIONARY_BYTES_MAX ? room : DICTIONARY_BYTES_MAX;
    k->epoch = store_written_epochs(s);
    /* For fewer values, a first dictionary would cost about what it saves. */
    if (k->dictionary == 0 && kind != LARGE_KIND && bytes < room * SAMPLE_TIMES) {
        return false;
    }
    k->second = c->sec;
    atomic_store_explicit(&s->compressor.behind, true, memory_order_relaxed);
    kind_train(c, kind, bytes, room);
    return true;
}

bool
compressor_train(struct store_ctx *c)
{
    for (unsigned kind = 0; kind < COMPRESSOR_KINDS; kind++) {
        if (kind_train_if_due(c, kind)) {
            return true;
        }
    }
    return c->store->compressor.large.pays && kind_train_if_due(c, LARGE_KIND);
}
