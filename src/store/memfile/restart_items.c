/*
 * restart_items.c - rebuilds the hash table from the pages of a memory file.
 *
 * The file is untrusted. An item must fit its chunk. Its pieces must belong to it, occur once and
 * add up to the value's length. The first pass links items and claims their pieces; the second
 * frees all other chunks. Helpers share the pages of each pass.
 */
#include "store/memfile/restart.h"

#include "base/vm.h"
#include "store/compress/compressed_item.h"
#include "store/compress/packed_value.h"

#define BATCH      16u /* items per batch of bucket prefetches */
#define GRAIN      sizeof(struct item) /* bytes in which no two chunks begin */
#define GRAIN_BITS 64u

/* Each thread has a copy. */
struct adoption {
    struct store_ctx *ctx;
    uint64_t version;  /* no item's is greater */
    uint32_t seconds;  /* store second in which the file was saved */
    uint32_t format;
    _Atomic uint64_t *claimed; /* a bit for each grain in which a piece of an item begins */
    size_t claimed_bytes;
    struct {
        struct item *it;
        uint64_t hash;
    } batch[BATCH];
    unsigned waiting; /* in batch */
    uint64_t items, lost;
};

struct pass {
    const struct adoption *start;
    void (*each)(struct adoption *a, struct item *it);
    _Atomic uint32_t page; /* the next that no thread has */
    _Atomic uint64_t items, lost;
};

/* -- pieces -------------------------------------------------------------------------------------
 */

static uint64_t
grain_of(const struct adoption *a, const struct item *chunk)
{
    return slab_handle(&a->ctx->store->slab, chunk) * 8 / GRAIN;
}

static bool
piece_is_claimed(const struct adoption *a, const struct item *piece)
{
    uint64_t g = grain_of(a, piece);

    return a->claimed[g / GRAIN_BITS] >> g % GRAIN_BITS & 1;
}

/* Claims or releases the pieces of a valid item. */
static void
pieces_claim(struct adoption *a, const struct item *it, bool claim)
{
    const struct slab *s = &a->ctx->store->slab;

    for (uint64_t h = item_first_piece(it, item_meta(it)); h != 0;) {
        const struct item *piece = slab_item(s, h);
        uint64_t g = grain_of(a, piece), bit = UINT64_C(1) << g % GRAIN_BITS;
        _Atomic uint64_t *word = &a->claimed[g / GRAIN_BITS];
        (void)(claim ? atomic_fetch_or(word, bit) : atomic_fetch_and(word, ~bit));
        h = item_load_version(piece);
    }
}

/* The chunk with this handle, if there is one; *ret_bytes: its size. */
static struct item *
chunk_find(const struct slab *s, uint64_t handle, uint32_t *ret_bytes)
{
    uint64_t page = handle >> (s->page_shift - 3);
    uint32_t at = (uint32_t)(handle * 8 & (((uint64_t)1 << s->page_shift) - 1));

    if (page < s->first || page >= s->fresh ||
        atomic_load_explicit(&s->pages[page].state, memory_order_relaxed) != PAGE_IN_CLASS) {
        return NULL;
    }
    const struct slab_class *k = &s->classes[s->pages[page].class_id];
    *ret_bytes = k->chunk;
    return at % k->chunk == 0 && at / k->chunk < k->per_page ? slab_item(s, handle) : NULL;
}

/* True if the pieces belong to the item and hold exactly its value. The size bounds a cycle. */
static bool
pieces_are_sound(const struct slab *s, const struct item *it, uint32_t size)
{
    uint64_t h = item_first_piece(it, item_meta(it)), owner = slab_handle(s, it);
    uint32_t left = size;

    while (h != 0) {
        uint32_t chunk, n;
        const struct item *piece = chunk_find(s, h, &chunk);
        if (piece == NULL || item_kind(piece) != ITEM_PIECE ||
            item_load_word(piece, 16) != owner) {
            return false;
        }
        n = piece_bytes(piece);
        if (n == 0 || n > left || n + PIECE_HEADER > chunk) {
            return false;
        }
        left -= n;
        h = item_load_version(piece);
    }
    return left == 0;
}

/* -- items --------------------------------------------------------------------------------------
 */

/* A large item: its layout is always the same. */
static bool
big_is_sound(const struct store *s, const struct item *it, uint32_t meta, uint32_t chunk)
{
    uint32_t layout = ITEM_LAYOUT & ~(s->config.no_cas ? (uint32_t)ITEM_HAS_CAS : 0);
    uint32_t head = meta_value_at(meta), size = item_size(it, meta);

    if ((meta & ITEM_LAYOUT) != layout || (meta >> ITEM_SIZE_SHIFT & ITEM_SIZE_MASK) != 0 ||
        head > chunk || size > VALUE_MAX) {
        return false;
    }
    return item_first_piece(it, meta) != 0 ? pieces_are_sound(&s->slab, it, size)
                                           : size <= chunk - head;
}

/* The value is checked when it is read, unless a failure then would be an assertion. */
static bool
compressed_is_sound(struct store_ctx *c, struct item *it, uint32_t meta)
{
    if (meta & ITEM_IS_BIG) {
        return zstd_block_is_available() && !c->store->slab.table.classic &&
               item_size(it, meta) > PACKED_OVERHEAD && packed_note(it) >= ITEM_BIG &&
               packed_note(it) <= VALUE_MAX &&
               (packed_value_dictionary(c->store, it) == 0 ||
                compressed_item_dictionary(c->store, it)->decoding != NULL) &&
               (!c->store->config.assert_intact || packed_value_is_intact(c->store, it));
    }
    return item_size(it, meta) > COMPRESSED_PREFIX &&
           compressed_item_dictionary(c->store, it)->decoding != NULL &&
           (!c->store->config.assert_intact || compressed_item_decode(c, it, meta, c->plain));
}

/* True if this is a well-formed linked item. */
static bool
item_is_sound(const struct adoption *a, struct item *it, uint32_t chunk)
{
    const struct store *s = a->ctx->store;
    uint32_t meta = item_meta(it), key_len = meta_key_len(meta);
    uint64_t version = item_load_version(it);

    if (key_len == 0 || key_len > KEY_MAX || version == 0 || version > a->version ||
        ((meta & ITEM_SHORT) && !item_may_be_short(key_len, item_size(it, meta))) ||
        ((meta & ITEM_TOMBSTONE) && s->config.tombstone_life == 0)) {
        return false;
    }
    bool fits = meta & ITEM_IS_BIG ? big_is_sound(s, it, meta, chunk)
                                   : meta_value_at(meta) + item_size(it, meta) <= chunk;
    return fits && (!(meta & ITEM_COMPRESSED) || compressed_is_sound(a->ctx, it, meta));
}

/* Resets the references and the epoch of the previous process. */
static void
item_refresh(const struct adoption *a, struct item *it)
{
    uint32_t meta = item_meta(it), seen = atomic_load_explicit(&it->seen, memory_order_relaxed);

    if (meta & ITEM_IS_BIG) {
        atomic_store_explicit(&item_big(it)->refs, 1, memory_order_relaxed);
    }
    if (!(meta & ITEM_SHORT) && item_age_plain(seen, a->seconds) != seen) {
        atomic_store_explicit(&it->seen, item_age_plain(seen, a->seconds), memory_order_relaxed);
    }
    if ((meta & ITEM_TEMP) && item_ext(it, meta).expires == 0) {
        item_change_bits(it, ITEM_TEMP, 0);
    }
}

/* -- linking ------------------------------------------------------------------------------------
 */

/* The slot of another item with the same key, or NULL: there is one only in a damaged file. */
static _Atomic uint32_t *
twin_find(const struct store *s, struct bucket *b, const struct item *it, uint64_t hash)
{
    uint32_t meta = item_meta(it);
    struct slice key = slice_of((const char *)it + meta_key_at(meta), meta_key_len(meta));

    for (; b != NULL; b = bucket_next(&s->table, b)) {
        for (unsigned i = 0; i < HASHTABLE_SLOTS; i++) {
            if (bucket_tag(b, i) != slot_tag_of(hash)) {
                continue;
            }
            const struct item *other = slab_item(&s->slab, bucket_handle(b, i));
            uint32_t theirs = item_meta(other);
            if (meta_key_len(theirs) == key.len && item_key_is(other, meta_key_at(theirs), key)) {
                return &b->slot[i];
            }
        }
    }
    return NULL;
}

static void
item_account(struct store_ctx *c, struct item *it, int sign)
{
    item_count(c, it, sign);
    store_count_key(c, sign);
    if (item_meta(it) & ITEM_COMPRESSED) {
        atomic_fetch_add(&compressed_item_dictionary(c->store, it)->items, sign);
    }
}

/* Unlinks a duplicate. */
static void
twin_drop(struct adoption *a, struct bucket *b, _Atomic uint32_t *slot)
{
    struct store_ctx *c = a->ctx;
    struct item *it = slab_item(&c->store->slab, slot_handle(slot));

    hashtable_remove(&c->store->table, b, slot);
    item_account(c, it, -1);
    a->items--;
    pieces_claim(a, it, false);
    slab_wipe(it);
}

/* Returns false if the table is full or has a newer item. Bucket locked. */
static bool
item_link(struct adoption *a, struct bucket *b, struct item *it, uint64_t hash)
{
    struct store_ctx *c = a->ctx;
    struct store *s = c->store;
    _Atomic uint32_t *twin = twin_find(s, b, it, hash);
    uint32_t meta = item_meta(it);

    if (twin != NULL) {
        const struct item *other = slab_item(&s->slab, slot_handle(twin));
        a->lost++;
        if (item_load_version(other) >= item_load_version(it)) {
            return false;
        }
        twin_drop(a, b, twin);
    }
    if (hashtable_insert(&s->table, b, hash, slab_handle(&s->slab, it)) == NULL) {
        return false;
    }
    pieces_claim(a, it, true);
    item_account(c, it, 1);
    a->items++;
    slab_note_plain(&s->slab, it, meta);
    reclaim_note(s, it, item_ext(it, meta).expires);
    return true;
}

static void
batch_link(struct adoption *a)
{
    for (unsigned i = 0; i < a->waiting; i++) {
        struct bucket *b = hashtable_lock(&a->ctx->store->table, a->batch[i].hash);

        if (!item_link(a, b, a->batch[i].it, a->batch[i].hash)) {
            slab_wipe(a->batch[i].it);
        }
        bucket_unlock(b);
    }
    a->waiting = 0;
}

/* -- the walks ----------------------------------------------------------------------------------
 */

/*
 * Converts a chunk of format 1 or 2.  There `seen` comes first, and the other word is
 *
 *     lengths 20 | enum item_kind 2 | layout 4 | binary key | marks 3 | compressed | temporary
 *
 * In format 1, the bit for "compressed" meant something else.
 */
static void
chunk_convert(struct adoption *a, struct item *it)
{
    uint32_t seen = item_load_meta(it), old = atomic_load_explicit(&it->seen, memory_order_relaxed);
    uint32_t kind = old >> 20 & 3, meta = old & 0xfffff;

    if (kind == ITEM_LINKED) {
        meta |= ITEM_IS_LINKED | (old << 1 & (ITEM_LAYOUT | ITEM_MARKS)) |
                (old >> 26 & 1 ? ITEM_KEY_BINARY : 0) | (old >> 31 ? ITEM_TEMP : 0) |
                (old >> 30 & 1 && a->format > RESTART_FORMAT_PLAIN ? ITEM_COMPRESSED : 0);
    } else {
        meta = kind == ITEM_PIECE ? meta | PIECE_MARK : 0;
    }
    item_store_meta(it, meta);
    atomic_store_explicit(&it->seen, seen, memory_order_relaxed);
}

static void
chunk_link(struct adoption *a, struct item *it)
{
    const struct slab *s = &a->ctx->store->slab;

    if (item_kind(it) != ITEM_LINKED) {
        return;
    }
    if (!item_is_sound(a, it, s->classes[slab_class_of(s, it)].chunk)) {
        a->lost++;
        slab_wipe(it);
        return;
    }
    if (item_is_dead(a->ctx, it)) {
        tombstone_gc_note_item(a->ctx, it);
        slab_wipe(it);
        return;
    }
    item_refresh(a, it);
    uint64_t hash = store_hash_item(it);
    store_prefetch_bucket(a->ctx->store, hash);
    a->batch[a->waiting].it = it;
    a->batch[a->waiting].hash = hash;
    if (++a->waiting == BATCH) {
        batch_link(a);
    }
}

static void
chunk_sweep(struct adoption *a, struct item *it)
{
    enum item_kind kind = item_kind(it);

    if (kind != ITEM_LINKED && !(kind == ITEM_PIECE && piece_is_claimed(a, it))) {
        slab_wipe(it);
        slab_give(&a->ctx->store->slab, it);
    }
}

static void
pass_job(struct store_ctx *c, void *arg)
{
    const struct slab *s = &c->store->slab;
    struct pass *p = arg;
    struct adoption a = *p->start;

    a.ctx = c;
    for (uint32_t page; (page = atomic_fetch_add(&p->page, 1)) < s->fresh;) {
        if (atomic_load_explicit(&s->pages[page].state, memory_order_relaxed) != PAGE_IN_CLASS) {
            continue;
        }
        const struct slab_class *k = &s->classes[s->pages[page].class_id];
        char *start = slab_page_start(s, page);
        for (uint32_t i = k->per_page; i-- > 0;) { /* so that the first one is taken first */
            p->each(&a, (struct item *)(void *)(start + (size_t)i * k->chunk));
        }
    }
    batch_link(&a);
    atomic_fetch_add(&p->items, a.items);
    atomic_fetch_add(&p->lost, a.lost);
}

static void
walk_pages(const struct adoption *a, void (*each)(struct adoption *a, struct item *it),
           struct store_adopted *ret)
{
    struct pass p = { .start = a, .each = each, .page = a->ctx->store->slab.first };

    store_run_job(a->ctx, STORE_HELPERS_MAX, pass_job, &p);
    ret->items += p.items;
    ret->lost += p.lost;
}

err_t
restart_items_load(struct store_ctx *c, const struct restart_header *keep, uint32_t format,
                   struct store_adopted *ret, struct err_detail *d)
{
    const struct slab *s = &c->store->slab;
    struct adoption a = { .ctx = c,
                          .version = keep->version,
                          .seconds = keep->seconds,
                          .format = format };
    size_t grains = ((size_t)s->fresh << s->page_shift) / GRAIN;

    /* Little of it is touched: only pieces need it. */
    a.claimed_bytes = grains / 8 + sizeof *a.claimed;
    a.claimed = vm_reserve(a.claimed_bytes);
    if (a.claimed == NULL || !vm_commit(a.claimed, a.claimed_bytes)) {
        vm_release(a.claimed, a.claimed_bytes);
        return err_set(d, ERR_NOMEM, "out of memory for reading the file");
    }
    if (format <= RESTART_FORMAT_LONG) {
        walk_pages(&a, chunk_convert, ret);
    }
    walk_pages(&a, chunk_link, ret);
    walk_pages(&a, chunk_sweep, ret);
    vm_release(a.claimed, a.claimed_bytes);
    return ERR_OK;
}
