#include "store/compress/unfolding.h"
#include "store/compress/packed_value.h"
#include "store/store_impl.h"

#define WINDOW_BYTES ((size_t)UNFOLDING_WINDOW_BLOCKS * PACKED_BLOCK)
#define CLASS_MIN    (8u << 10) /* bytes */
#define SPARE_BYTES  (2u << 20)
#define CROWD_MIN    (32u << 20) /* bytes, */
#define CROWD_SHARE  16u         /* or that part of the memory limit if it is more */

static_assert(CLASS_MIN << (UNFOLDING_CLASSES - 1) == WINDOW_BYTES, "every window is recycled");

struct unfolding {
    struct item item; /* first; the free list uses its version */
    struct item_big big;
    struct store *store;
    struct item *source;
    size_t cap;               /* of bytes[] */
    size_t counted;           /* in unfoldings.bytes */
    uint32_t slots;           /* blocks that it keeps; each is at its number modulo that */
    _Atomic uint32_t decoded; /* the number of the next block */
    struct spin lock;         /* of `from`; before unfoldings.lock */
    struct value_cursor from;
    char bytes[];
};

/* -- decoders ---------------------------------------------------------------------------------- */

static void
decoder_give(struct unfoldings *all, struct packed_decoder *d)
{
    spin_lock(&all->lock);
    d->next = all->decoders;
    all->decoders = d;
    spin_unlock(&all->lock);
}

/* Cannot fail: without memory for another, it waits for the one that decoder_ensure() has made. */
static struct packed_decoder *
decoder_take(struct unfoldings *all)
{
    struct packed_decoder *d = NULL;

    for (unsigned round = 0; d == NULL; round++) {
        spin_lock(&all->lock);
        d = all->decoders;
        all->decoders = d != NULL ? d->next : NULL;
        spin_unlock(&all->lock);
        if (d == NULL && (d = packed_decoder_new()) == NULL) {
            spin_pause(round);
        }
    }
    return d;
}

static bool
decoder_ensure(struct unfoldings *all)
{
    if (!atomic_load(&all->has_decoder)) {
        struct packed_decoder *d = packed_decoder_new();

        if (d == NULL) {
            return false;
        }
        decoder_give(all, d);
        atomic_store(&all->has_decoder, true);
    }
    return true;
}

/* -- buffers ----------------------------------------------------------------------------------- */

/* Returns NULL if out of memory. */
static struct unfolding *
buffer_take(struct unfoldings *all, size_t bytes)
{
    unsigned id = freelist_class(bytes, CLASS_MIN, UNFOLDING_CLASSES);
    size_t cap = id < UNFOLDING_CLASSES ? (size_t)CLASS_MIN << id : bytes;
    struct freelist *spare = id < UNFOLDING_CLASSES ? &all->spare[id] : NULL;
    struct unfolding *u = NULL;

    spin_lock(&all->lock);
    if (spare != NULL && spare->first != NULL) {
        u = freelist_pop(spare);
        all->spare_bytes -= cap;
    }
    spin_unlock(&all->lock);
    if (u == NULL && (u = malloc(sizeof *u + cap)) == NULL) {
        return NULL;
    }
    *u = (struct unfolding){ .cap = cap };
    return u;
}

static void
buffer_give(struct unfoldings *all, struct unfolding *u)
{
    unsigned id = freelist_class(u->cap, CLASS_MIN, UNFOLDING_CLASSES);

    atomic_fetch_sub_explicit(&all->bytes, u->counted, memory_order_relaxed);
    spin_lock(&all->lock);
    bool is_kept = id < UNFOLDING_CLASSES && all->spare_bytes + u->cap <= SPARE_BYTES;
    if (is_kept) {
        all->spare_bytes += u->cap;
        freelist_push(&all->spare[id], u);
    }
    spin_unlock(&all->lock);
    if (!is_kept) {
        free(u);
    }
}

void
unfolding_free_all(struct unfoldings *all)
{
    for (struct packed_decoder *d; (d = all->decoders) != NULL;) {
        all->decoders = d->next;
        packed_decoder_free(d);
    }
    for (unsigned id = 0; id < UNFOLDING_CLASSES; id++) {
        freelist_fini(&all->spare[id]);
    }
}

bool
unfolding_is_crowded(const struct store *s, uint32_t len)
{
    size_t bytes = atomic_load_explicit(&s->unfoldings.bytes, memory_order_relaxed);

    return len > WINDOW_BYTES && bytes > CROWD_MIN &&
           bytes > atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / CROWD_SHARE;
}

/* -- items ------------------------------------------------------------------------------------- */

struct item *
unfolding_open(struct store_ctx *c, struct item *packed, enum unfolding_mode mode)
{
    struct store *s = c->store;
    uint32_t len = packed_note(packed);
    bool slides = mode == UNFOLDING_WINDOW && len > WINDOW_BYTES;

    if (!packed_value_is_intact(s, packed)) {
        assert(!s->config.assert_intact);
        return NULL;
    }
    struct unfolding *u = decoder_ensure(&s->unfoldings)
                              ? buffer_take(&s->unfoldings, slides ? WINDOW_BYTES : len)
                              : NULL;
    if (u == NULL) {
        return NULL;
    }
    item_store_meta(&u->item, ITEM_IS_BIG | ITEM_UNFOLDS);
    atomic_init(&u->big.size, len);
    atomic_init(&u->big.refs, 1);
    u->store = s;
    u->source = packed;
    u->slots = slides ? UNFOLDING_WINDOW_BLOCKS : UINT32_MAX;
    store_pin(c, packed);
    packed_value_begin(&u->from, s, packed);
    metric_add(c->metrics, M_DECOMPRESSIONS, 1);
    return &u->item;
}

static char *
block_bytes(struct unfolding *u, uint32_t number, size_t *ret_len)
{
    size_t left = item_value_len(&u->item) - (size_t)number * PACKED_BLOCK;

    *ret_len = left < PACKED_BLOCK ? left : PACKED_BLOCK;
    return u->bytes + (size_t)(number % u->slots) * PACKED_BLOCK;
}

/* Decodes up to that block, from the start again if the window has passed it. */
static void
blocks_decode(struct unfolding *u, uint32_t last)
{
    struct packed_decoder *d = decoder_take(&u->store->unfoldings);
    size_t len;

    spin_lock(&u->lock);
    uint32_t next = atomic_load_explicit(&u->decoded, memory_order_relaxed);
    if (last < next && next - last > u->slots) {
        packed_value_begin(&u->from, u->store, u->source);
        next = 0;
    }
    for (; next <= last; next++) {
        char *out = block_bytes(u, next, &len);

        packed_value_next(&u->from, u->store, d, out, len);
        if (u->slots == UNFOLDING_WINDOW_BLOCKS && u->counted < u->cap) {
            u->counted += PACKED_BLOCK;
            atomic_fetch_add(&u->store->unfoldings.bytes, PACKED_BLOCK);
        }
    }
    atomic_store_explicit(&u->decoded, next, memory_order_release);
    spin_unlock(&u->lock);
    decoder_give(&u->store->unfoldings, d);
}

void *
unfolding_span(const struct item *it, uint32_t at, size_t *ret_len)
{
    struct unfolding *u = (struct unfolding *)(uintptr_t)it;
    uint32_t number = at / PACKED_BLOCK;
    uint32_t decoded = atomic_load_explicit(&u->decoded, memory_order_acquire);
    char *block = block_bytes(u, number, ret_len);

    if (number >= decoded || decoded - number > u->slots) {
        blocks_decode(u, number);
    }
    *ret_len -= at % PACKED_BLOCK;
    return block + at % PACKED_BLOCK;
}

struct item *
unfolding_share(struct store_ctx *c, struct item *it)
{
    const struct unfolding *u = (const struct unfolding *)it;

    if (u->slots == UNFOLDING_WINDOW_BLOCKS) {
        return unfolding_open(c, u->source, UNFOLDING_WINDOW);
    }
    store_pin(c, it);
    return it;
}

void
unfolding_end(struct store_ctx *c, struct item *it)
{
    struct unfolding *u = (struct unfolding *)it;

    store_unpin(c, u->source);
    buffer_give(&c->store->unfoldings, u);
}
