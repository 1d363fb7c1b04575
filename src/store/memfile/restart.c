/*
 * restart.c - saves the memory file at shutdown and validates it for a warm restart.
 */
#include "store/memfile/restart.h"

#include "base/vm.h"

#include <assert.h>

/* An older clock would soon overflow an item's access stamp. */
#define SECONDS_MAX (INT64_C(1) << 28)
#define VERSION_END (UINT64_C(1) << 62)
#define EPOCH_END   (INT64_C(1) << 40)

static struct restart_header *
store_keep(const struct store *s)
{
    return (struct restart_header *)(void *)s->slab.arena.base;
}

/* Bytes in front of the arena's pages. */
static size_t
front_bytes(const struct store *s)
{
    return (size_t)s->slab.first << s->slab.page_shift;
}

static void
shape_of(const struct store *s, const struct slab_class_table *t, struct restart_shape *ret)
{
    *ret = (struct restart_shape){
        .format = RESTART_FORMAT,
        .first = s->slab.first,
        .memory_limit = s->config.memory_limit,
        .item_size_max = s->config.item_size_max,
        .no_cas = s->config.no_cas,
        .tombstone_life = s->config.tombstone_life,
        .classes = { .page_size = t->page_size,
                     .count = t->count,
                     .item_max = t->item_max,
                     .classic = t->classic },
    };
    for (unsigned id = 1; id <= t->count; id++) {
        ret->classes.chunk[id] = t->chunk[id];
    }
}

static uint64_t
keep_sum(const struct restart_header *k)
{
    size_t from = offsetof(struct restart_header, shape);
    uint64_t sum = hash_bytes((const char *)k + from, restart_bytes(k->pages) - from);

    return sum != 0 ? sum : 1;
}

/* -- startup ----------------------------------------------------------------------------------- */

/* True if the settings match the file's; otherwise *why names the difference. */
static bool
shape_is_same(const struct store *s, const struct restart_shape *had, struct err_detail *why)
{
    struct slab_class_table table = s->slab.table;
    struct restart_shape now;
    const char *what = NULL;

    (void)slab_class_table_adopt(&table, had->classes.chunk);
    shape_of(s, &table, &now);
    if (had->memory_limit != now.memory_limit) {
        (void)err_set(why, ERR_INVALID, "the memory limit (-m) was %llu MiB and is %llu MiB",
                      (unsigned long long)had->memory_limit >> 20,
                      (unsigned long long)now.memory_limit >> 20);
        return false;
    }
    if (had->no_cas != now.no_cas) {
        what = "CAS support (-C)";
    } else if ((had->tombstone_life == 0) != (now.tombstone_life == 0)) {
        what = "tombstone lifetime (tombstone_life, or cluster mode)";
    } else if (memcmp(&had->classes, &now.classes, sizeof now.classes) != 0) {
        what = "the sizes of chunks (-f, -n, slab_sizes, slab_chunk_max)";
    } else if (had->first != now.first) {
        what = "the address space (memory_max)";
    } else {
        return true;
    }
    (void)err_set(why, ERR_INVALID, "a setting changed: %s", what);
    return false;
}

/* Checks the header's fields, because a valid checksum can be forged. */
static bool
keep_makes_sense(const struct store *s, const struct restart_header *k)
{
    for (uint32_t page = s->slab.first; page < k->pages; page++) {
        if (k->class_of[page] > s->slab.table.count) {
            return false;
        }
    }
    return k->pages >= s->slab.first && k->pages <= s->slab.page_max &&
           k->granted <= SLAB_CLASS_MAX && k->version < VERSION_END && k->floor < VERSION_END &&
           k->flush_version < VERSION_END && k->seconds < SECONDS_MAX && k->epoch < EPOCH_END &&
           k->epoch > -EPOCH_END;
}

/* True if the file was saved completely; otherwise *why has the reason. */
static bool
keep_is_whole(const struct store *s, uint64_t file_bytes, struct err_detail *why)
{
    const struct restart_header *k = store_keep(s);
    const char *wrong = NULL;

    if (k->magic == 0) {
        wrong = "it is new";
    } else if (k->magic != RESTART_MAGIC || k->shape.format < RESTART_FORMAT_PLAIN ||
               k->shape.format > RESTART_FORMAT) {
        wrong = "it was not written by this version";
    } else if (k->sum == 0) {
        wrong = "the last process did not exit cleanly";
    } else if (!shape_is_same(s, &k->shape, why)) {
        return false;
    } else if (restart_bytes(k->pages) > front_bytes(s) || keep_sum(k) != k->sum ||
               !keep_makes_sense(s, k)) {
        wrong = "it is damaged";
    } else if (file_bytes < (uint64_t)k->pages << s->slab.page_shift) {
        wrong = "it is truncated";
    } else if (s->config.start / USEC_PER_SEC - k->epoch >= SECONDS_MAX) {
        wrong = "it is years old";
    } else {
        return true;
    }
    (void)err_set(why, ERR_CORRUPT, "%s", wrong);
    return false;
}

/* Restores the clocks. */
static void
take_up_clocks(struct store *s, const struct restart_header *k)
{
    /* Downtime counts. The store's clock never goes back, so expired items stay expired. */
    int64_t latest = s->config.start / USEC_PER_SEC - k->seconds;

    s->epoch = k->epoch < latest ? k->epoch : latest;
    atomic_store_explicit(&s->floor, k->floor, memory_order_relaxed);
    prefix_rules_publish_locked(s); /* no other thread runs yet */
    atomic_store_explicit(&s->flush_version, k->flush_version, memory_order_relaxed);
    atomic_store_explicit(&s->flush_at, k->flush_at, memory_order_relaxed);
    atomic_store_explicit(&s->removed, k->version, memory_order_relaxed);
    atomic_store_explicit(&s->seen, k->version, memory_order_relaxed);
    atomic_store_explicit(&s->reclaim.floor, k->floor, memory_order_relaxed);
    for (unsigned i = 0; i < STORE_PARTS && !s->config.saves_removals; i++) {
        struct removal_note floor = store_floor_note(i, k->purged[i]);

        store_resume_removal(s, &floor, s->config.start);
    }
}

/* Marks the file as in use: from now on a crash loses its content. */
static err_t
keep_begin(struct store *s, struct err_detail *d)
{
    struct restart_header *k = store_keep(s);

    k->magic = RESTART_MAGIC;
    k->sum = 0;
    shape_of(s, &s->slab.table, &k->shape);
    return vm_sync_file(k, sizeof *k) ? ERR_OK : err_set(d, ERR_IO, "cannot write to the file");
}

/* Returns what follows the last page. */
static struct slice
trailer_of(struct store *s, uint64_t file_bytes)
{
    size_t at = (size_t)store_keep(s)->pages << s->slab.page_shift;
    size_t end = at + sizeof s->age.table + DICTIONARY_IDS * (size_t)DICTIONARY_BYTES_MAX;

    end = end < file_bytes ? end : (size_t)file_bytes;
    return slice_of(s->slab.arena.base + at, arena_commit(&s->slab.arena, end) ? end - at : 0);
}

/* Without the table, SHORT items count as lately used.  Returns the rest of the trailer. */
static struct slice
take_up_stamps(struct store *s, struct slice trailer)
{
    size_t bytes = trailer.len < sizeof s->age.table ? trailer.len : sizeof s->age.table;

    item_age_resume(&s->age, bytes == sizeof s->age.table ? (const void *)trailer.ptr : NULL,
                    store_keep(s)->seconds);
    return slice_of(trailer.ptr + bytes, trailer.len - bytes);
}

static err_t
take_up(struct store *s, uint32_t format, struct slice trailer, struct store_loader loader,
        struct store_adopted *ret, struct err_detail *d)
{
    const struct restart_header *k = store_keep(s);
    err_t e = slab_take_up(&s->slab, k->class_of, k->pages, k->granted, d);

    if (e) {
        return e;
    }
    ret->until = (k->epoch + k->seconds) * USEC_PER_SEC;
    take_up_clocks(s, k);
    if (format > RESTART_FORMAT_LONG) {
        trailer = take_up_stamps(s, trailer);
    }
    hashtable_expect(&s->table, k->keys);
    struct store_ctx *c = store_ctx_new(s, loader.metrics);
    if (c == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for reading the file");
    }
    if (format > RESTART_FORMAT_PLAIN) { /* without its dictionary, an item is dropped as damaged */
        dictionary_load(c, trailer);
    }
    if (loader.helpers != NULL) {
        store_set_helpers(c, *loader.helpers);
    }
    e = restart_items_load(c, k, format, ret, d);
    store_ctx_free(c);
    return e;
}

err_t
store_restart(struct store *s, uint64_t file_bytes, struct store_loader loader,
              struct store_adopted *ret, struct err_detail *d)
{
    struct arena *a = &s->slab.arena;
    size_t front = front_bytes(s);
    err_t e = ERR_OK;

    assert(s->config.in_file && s->slab.fresh == s->slab.first);
    *ret = (struct store_adopted){ .items = 0 };
    if (!arena_commit(a, front)) {
        return err_set(d, ERR_NOMEM, "not enough disk space");
    }
    ret->is_new = store_keep(s)->magic == 0;
    ret->warm = keep_is_whole(s, file_bytes, &ret->why);
    if (ret->warm && !arena_commit(a, (size_t)store_keep(s)->pages << s->slab.page_shift)) {
        (void)err_set(&ret->why, ERR_NOMEM, "not enough space for its items");
        ret->warm = false;
    }
    if (!ret->warm && !arena_empty(a, front)) {
        return err_set(d, ERR_IO, "it cannot be emptied");
    }
    struct slab_class_table table = s->slab.table;
    if (ret->warm && slab_class_table_adopt(&table, store_keep(s)->shape.classes.chunk)) {
        slab_set_table(&s->slab, &table); /* older releases had other default classes */
    }
    uint32_t format = store_keep(s)->shape.format;
    e = keep_begin(s, d);
    if (!e && ret->warm) {
        e = take_up(s, format, trailer_of(s, file_bytes), loader, ret, d);
    }
    a->kept_free = s->config.file_reserve; /* only now: saved items return even without it */
    return !e && s->config.preallocate ? slab_preallocate(&s->slab, s->config.is_stopping, d) : e;
}

/* -- shutdown ---------------------------------------------------------------------------------- */

static void
keep_fill(const struct store *s, struct restart_header *k)
{
    k->pages = s->slab.fresh;
    k->granted = atomic_load_explicit(&s->slab.granted, memory_order_relaxed);
    k->epoch = store_epoch(s);
    k->floor = atomic_load_explicit(&s->floor, memory_order_relaxed);
    k->flush_version = atomic_load_explicit(&s->flush_version, memory_order_relaxed);
    k->flush_at = atomic_load_explicit(&s->flush_at, memory_order_relaxed);
    k->seconds = atomic_load_explicit(&s->now, memory_order_relaxed);
    k->version = atomic_load_explicit(&s->removed, memory_order_relaxed);
    k->keys = (uint64_t)atomic_load_explicit(&s->table.keys, memory_order_relaxed);
    for (unsigned i = 0; i < STORE_PARTS; i++) {
        k->purged[i] = store_newest_removal(s, i);
    }
    for (uint32_t page = 0; page < k->pages; page++) {
        const struct page *p = &s->slab.pages[page];
        bool pooled = atomic_load_explicit(&p->state, memory_order_relaxed) == PAGE_SPARE;
        k->class_of[page] =
            pooled ? 0 : atomic_load_explicit(&p->class_id, memory_order_relaxed);
    }
}

err_t
store_save(struct store *s, struct err_detail *d)
{
    struct restart_header *k = store_keep(s);
    size_t bytes = (size_t)s->slab.fresh << s->slab.page_shift;

    for (unsigned i = 0; i < STORE_CTX_MAX; i++) {
        assert(s->ctxs[i] == NULL);
    }
    assert(s->config.in_file && k->sum == 0);
    keep_fill(s, k);
    size_t more = sizeof s->age.table + dictionary_saved_bytes(s);
    s->slab.arena.kept_free = 0;
    arena_hope(&s->slab.arena);
    if (arena_commit(&s->slab.arena, bytes + more)) { /* or only the plain items return */
        memcpy(s->slab.arena.base + bytes, &s->age.table, sizeof s->age.table);
        dictionary_save(s, s->slab.arena.base + bytes + sizeof s->age.table);
        bytes += more;
    }
    k->shape.format = atomic_load(&s->packed_items) > 0 ? RESTART_FORMAT : RESTART_FORMAT_WHOLE;
    /* Sync the data before the checksum, in case the power fails. */
    if (vm_sync_file(k, bytes)) {
        k->sum = keep_sum(k);
        if (vm_sync_file(k, sizeof *k)) {
            return ERR_OK;
        }
        k->sum = 0;
    }
    return err_set(d, ERR_IO, "cannot write to the file");
}
