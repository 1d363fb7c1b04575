#include "store/slab/slab.h"

#include "base/vm.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void
slab_set_table(struct slab *s, const struct slab_class_table *table)
{
    assert(s->fresh == s->first);
    s->table = *table;
    for (unsigned id = 1; id <= table->count; id++) {
        struct slab_class *c = &s->classes[id];
        c->id = (uint8_t)id;
        c->chunk = table->chunk[id];
        c->per_page = table->page_size / c->chunk;
        c->partial = SLAB_NO_PAGE;
        assert(c->per_page < UINT16_MAX);
    }
}

err_t
slab_init(struct slab *s, const struct slab_class_table *table, const struct slab_room *room,
          _Atomic size_t *table_bytes, struct err_detail *d)
{
    memset(s, 0, sizeof *s);
    s->page_shift = (unsigned)__builtin_ctz(table->page_size);
    err_t e = arena_init(&s->arena, room->reserve, room->file, d);
    if (e) {
        return e;
    }
    s->page_max = (uint32_t)(s->arena.reserved >> s->page_shift);
    s->pages = vm_reserve(s->page_max * sizeof *s->pages);
    s->group_due = calloc(s->page_max / SLAB_GROUP + 1, sizeof *s->group_due);
    s->has_plain = calloc(s->page_max, sizeof *s->has_plain);
    s->has_large = calloc(s->page_max, sizeof *s->has_large);
    if (s->pages == NULL || s->group_due == NULL || s->has_plain == NULL || s->has_large == NULL ||
        !vm_commit(s->pages, s->page_max * sizeof *s->pages)) {
        return err_set(d, ERR_NOMEM, "cannot reserve the page table of %u pages", s->page_max);
    }
    /* Page 0 is never used: handle 0 means none. */
    s->first = room->file < 0 ? 1 : 1 + (uint32_t)((room->head - 1) >> s->page_shift);
    s->fresh = s->first;
    s->spare = s->gone = SLAB_NO_PAGE;
    s->table_bytes = table_bytes;
    atomic_init(&s->limit, room->limit);
    slab_set_table(s, table);
    return ERR_OK;
}

err_t
slab_preallocate(struct slab *s, bool (*is_stopping)(void), struct err_detail *d)
{
    size_t limit = atomic_load_explicit(&s->limit, memory_order_relaxed);

    if (!arena_populate(&s->arena, limit, is_stopping) && !arena_is_short(&s->arena)) {
        return err_set(d, ERR_NOMEM, "cannot take %zu MiB of memory now", limit >> 20);
    }
    arena_hope(&s->arena); /* a memory file that lacks room takes the rest page by page */
    return ERR_OK;
}

void
slab_fini(struct slab *s)
{
    for (unsigned id = 1; id <= s->table.count; id++) {
        free(s->classes[id].pages);
    }
    if (s->pages != NULL) {
        vm_release(s->pages, s->page_max * sizeof *s->pages);
    }
    s->pages = NULL;
    free(s->group_due);
    s->group_due = NULL;
    free(s->has_plain);
    s->has_plain = NULL;
    free(s->has_large);
    s->has_large = NULL;
    arena_fini(&s->arena);
}

static size_t
pages_bytes(const struct slab *s, const _Atomic uint32_t *pages)
{
    return (size_t)atomic_load_explicit(pages, memory_order_relaxed) << s->page_shift;
}

/* Returns the bytes that count toward the limit. The hash table is exempt up to 5 % of the
 * limit; with classic classes entirely, as in memcached. */
static size_t
overhead_bytes(const struct slab *s, size_t limit)
{
    size_t table = atomic_load_explicit(s->table_bytes, memory_order_relaxed);
    size_t excess = atomic_load_explicit(&s->table_excess, memory_order_relaxed);

    table -= excess < table ? excess : table;
    bool is_free = s->table.classic || table <= limit / TABLE_SHARE;

    return atomic_load_explicit(&s->other_bytes, memory_order_relaxed) +
           (is_free ? 0 : table - limit / TABLE_SHARE);
}

static inline size_t
slab_used(const struct slab *s, size_t limit)
{
    return pages_bytes(s, &s->in_classes) + pages_bytes(s, &s->spare_count) +
           atomic_load_explicit(&s->kept_bytes, memory_order_relaxed) + overhead_bytes(s, limit);
}

static size_t
slab_limit(const struct slab *s)
{
    return atomic_load_explicit(&s->limit, memory_order_relaxed);
}

size_t
slab_overhead_bytes(const struct slab *s)
{
    return overhead_bytes(s, slab_limit(s));
}

bool
slab_is_over(const struct slab *s)
{
    size_t limit = slab_limit(s);

    return slab_used(s, limit) > limit + pages_bytes(s, &s->granted);
}

bool
slab_may_grow(const struct slab *s)
{
    size_t limit = slab_limit(s);

    return slab_used(s, limit) + ((size_t)1 << s->page_shift) <= limit &&
           !arena_is_short(&s->arena);
}

int64_t
slab_free_bytes(struct slab *s)
{
    size_t limit = slab_limit(s), spare = pages_bytes(s, &s->spare_count);
    int64_t unused = (int64_t)limit - (int64_t)slab_used(s, limit);
    uint64_t classes = atomic_load_explicit(&s->with_spare, memory_order_relaxed);

    for (; classes != 0; classes &= classes - 1) {
        struct slab_class *c = &s->classes[__builtin_ctzll(classes)];

        spin_lock(&c->lock);
        spare += (size_t)(c->free_chunks / c->per_page) << s->page_shift;
        spin_unlock(&c->lock);
    }
    return (int64_t)spare + (unused > 0 && arena_is_short(&s->arena) ? 0 : unused);
}

uint32_t
slab_page_end(struct slab *s)
{
    spin_lock(&s->lock);
    uint32_t end = s->fresh;
    spin_unlock(&s->lock);
    return end;
}

void
slab_set_limit(struct slab *s, size_t bytes)
{
    spin_lock(&s->lock);
    size_t used = slab_used(s, bytes), page = (size_t)1 << s->page_shift;
    uint32_t beyond = used > bytes ? (uint32_t)((used - bytes + page - 1) >> s->page_shift) : 0;

    atomic_store_explicit(&s->limit, bytes, memory_order_relaxed);
    if (beyond < atomic_load_explicit(&s->granted, memory_order_relaxed)) {
        atomic_store_explicit(&s->granted, beyond, memory_order_relaxed);
    }
    bool whole = bytes >= s->arena.committed;
    spin_unlock(&s->lock);
    if (whole) {
        arena_set_small(&s->arena, false);
    }
}

/* Pool locked. */
static void
count_add(_Atomic uint32_t *count, int n)
{
    uint32_t v = atomic_load_explicit(count, memory_order_relaxed);

    assert(n > 0 || v > 0);
    atomic_store_explicit(count, v + (uint32_t)n, memory_order_relaxed);
}

static uint32_t
list_take(struct slab *s, uint32_t *list)
{
    uint32_t page = *list;

    if (page != SLAB_NO_PAGE) {
        *list = s->pages[page].next;
    }
    return page;
}

static void
list_give(struct slab *s, uint32_t *list, uint32_t page)
{
    s->pages[page].next = *list;
    *list = page;
}

/* Returns a discarded or never used page. */
static uint32_t
page_fetch(struct slab *s)
{
    size_t bytes = (size_t)1 << s->page_shift;

    if (s->gone != SLAB_NO_PAGE) {
        bool ok = arena_regain(&s->arena, s->gone * bytes, bytes);
        return ok ? list_take(s, &s->gone) : SLAB_NO_PAGE;
    }
    return s->fresh < s->page_max && arena_commit(&s->arena, (s->fresh + 1) * bytes)
               ? s->fresh++
               : SLAB_NO_PAGE;
}

/* Returns a page from the pool, or SLAB_NO_PAGE. grant: may exceed the limit. */
static uint32_t
pool_take(struct slab *s, bool grant)
{
    uint32_t page = SLAB_NO_PAGE;

    spin_lock(&s->lock);
    if (s->spare != SLAB_NO_PAGE && !slab_is_over(s)) {
        page = list_take(s, &s->spare);
        count_add(&s->spare_count, -1);
    } else if (slab_may_grow(s)) {
        page = page_fetch(s);
    } else if (grant) {
        page = page_fetch(s);
        if (page != SLAB_NO_PAGE) {
            count_add(&s->granted, 1);
        }
    }
    if (page != SLAB_NO_PAGE) {
        count_add(&s->in_classes, 1);
    }
    spin_unlock(&s->lock);
    return page;
}

/* Takes a page from the pool if the limit is exceeded; otherwise returns SLAB_NO_PAGE. */
static uint32_t
pool_excess(struct slab *s)
{
    uint32_t page = SLAB_NO_PAGE;

    spin_lock(&s->lock);
    bool granted = atomic_load_explicit(&s->granted, memory_order_relaxed) > 0;
    bool above = slab_used(s, slab_limit(s)) > slab_limit(s);
    if (above && s->spare != SLAB_NO_PAGE) {
        page = list_take(s, &s->spare);
        count_add(&s->spare_count, -1);
        if (granted) {
            count_add(&s->granted, -1);
        }
    }
    spin_unlock(&s->lock);
    return page;
}

void
slab_trim(struct slab *s)
{
    for (uint32_t page; (page = pool_excess(s)) != SLAB_NO_PAGE;) {
        arena_set_small(&s->arena, true);
        arena_discard(&s->arena, (size_t)page << s->page_shift, (size_t)1 << s->page_shift);
        spin_lock(&s->lock);
        list_give(s, &s->gone, page);
        spin_unlock(&s->lock);
    }
}

static void
pool_give(struct slab *s, uint32_t page)
{
    spin_lock(&s->lock);
    list_give(s, &s->spare, page);
    count_add(&s->spare_count, 1);
    count_add(&s->in_classes, -1);
    spin_unlock(&s->lock);
}

static struct item *
page_chunk(const struct slab *s, uint32_t page, uint32_t chunk_size, uint32_t number)
{
    return (struct item *)(void *)(slab_page_start(s, page) + (size_t)number * chunk_size);
}

static void
partial_link(struct slab *s, struct slab_class *c, uint32_t page)
{
    struct page *p = &s->pages[page];

    assert(!p->listed);
    p->listed = true;
    p->prev = SLAB_NO_PAGE;
    p->next = c->partial;
    if (c->partial != SLAB_NO_PAGE) {
        s->pages[c->partial].prev = page;
    }
    atomic_store_explicit(&c->partial, page, memory_order_relaxed);
}

static void
partial_unlink(struct slab *s, struct slab_class *c, uint32_t page)
{
    struct page *p = &s->pages[page];

    assert(p->listed);
    p->listed = false;
    if (p->prev != SLAB_NO_PAGE) {
        s->pages[p->prev].next = p->next;
    } else {
        atomic_store_explicit(&c->partial, p->next, memory_order_relaxed);
    }
    if (p->next != SLAB_NO_PAGE) {
        s->pages[p->next].prev = p->prev;
    }
}

void
slab_wipe(struct item *chunk)
{
    item_store_meta(chunk, 0);
}

static void
mask_set(_Atomic uint64_t *mask, uint64_t bit, bool on)
{
    if (((atomic_load_explicit(mask, memory_order_relaxed) & bit) != 0) != on) {
        atomic_fetch_xor_explicit(mask, bit, memory_order_relaxed);
    }
}

/* Updates the class's bits in with_pages and with_spare. */
static void
class_publish_locked(struct slab *s, const struct slab_class *c)
{
    mask_set(&s->with_pages, slab_class_bit(c), c->page_count > 0);
    mask_set(&s->with_spare, slab_class_bit(c), c->free_chunks >= c->per_page);
}

/* Assigns a page to the class, with all chunks in use. */
static void
page_assign(struct slab *s, struct slab_class *c, uint32_t page)
{
    struct page *p = &s->pages[page];

    atomic_store_explicit(&p->class_id, c->id, memory_order_relaxed);
    atomic_store_explicit(&p->state, PAGE_IN_CLASS, memory_order_release);
    atomic_store_explicit(&s->has_plain[page], true, memory_order_relaxed);
    p->listed = false;
    p->free_head = 0;
    p->free_count = 0;
    c->had_page = true;
    p->slot = c->page_count;
    c->pages[c->page_count++] = page;
}

static void
page_carve(struct slab *s, struct slab_class *c, uint32_t page)
{
    struct page *p = &s->pages[page];

    p->free_count = (uint16_t)c->per_page;
    atomic_thread_fence(memory_order_release); /* as in chunk_take_free() */
    for (uint32_t i = c->per_page; i-- > 0;) {
        struct item *chunk = page_chunk(s, page, c->chunk, i);
        slab_wipe(chunk);
        item_store_version(chunk, p->free_head);
        p->free_head = (uint16_t)(i + 1);
    }
}

/* Grows pages[] for one more page; returns false if out of memory. Keeps room for draining
 * pages, so that restoring one cannot fail. Class locked. */
static bool
class_reserve(struct slab_class *c)
{
    if (c->page_count + c->draining < c->page_cap) {
        return true;
    }
    uint32_t cap = c->page_cap != 0 ? c->page_cap * 2 : 16;
    uint32_t *pages = realloc(c->pages, cap * sizeof *pages);
    if (pages == NULL) {
        return false;
    }
    c->pages = pages;
    c->page_cap = cap;
    return true;
}

/* There is room in pages[]. Class locked. */
static void
class_attach_locked(struct slab *s, struct slab_class *c, uint32_t page)
{
    page_assign(s, c, page);
    page_carve(s, c, page);
    c->free_chunks += c->per_page;
    class_publish_locked(s, c);
    partial_link(s, c, page);
}

static bool
class_add_page_locked(struct slab *s, struct slab_class *c, bool grant)
{
    if (!class_reserve(c)) {
        return false;
    }
    /* As in memcached, a classic class gets its very first page whatever the limit. */
    uint32_t page = pool_take(s, grant || (s->table.classic && !c->had_page));
    if (page == SLAB_NO_PAGE) {
        return false;
    }
    class_attach_locked(s, c, page);
    return true;
}

/* False if class_add_page_locked() would find no page. */
static bool
class_may_grow(const struct slab *s, const struct slab_class *c)
{
    return pages_bytes(s, &s->spare_count) > 0 || slab_may_grow(s) ||
           (s->table.classic &&
            !(atomic_load_explicit(&s->with_pages, memory_order_relaxed) & slab_class_bit(c)));
}

unsigned
slab_take(struct slab *s, uint8_t class_id, struct item **ret, unsigned max, bool grow)
{
    struct slab_class *c = &s->classes[class_id];
    unsigned n = 0;

    /* Every write to a full store comes here, so this takes no lock. */
    if (atomic_load_explicit(&c->partial, memory_order_relaxed) == SLAB_NO_PAGE &&
        !(grow && class_may_grow(s, c))) {
        return 0;
    }
    spin_lock(&c->lock);
    if (c->partial == SLAB_NO_PAGE && grow) {
        (void)class_add_page_locked(s, c, false);
    }
    while (n < max && c->partial != SLAB_NO_PAGE) {
        uint32_t page = c->partial;
        struct page *p = &s->pages[page];
        assert(p->free_head != 0 && p->free_count > 0);
        struct item *chunk = page_chunk(s, page, c->chunk, p->free_head - 1u);
        p->free_head = (uint16_t)item_load_version(chunk);
        p->free_count--;
        if (c->free_chunks-- == c->per_page) {
            class_publish_locked(s, c);
        }
        if (p->free_head == 0) {
            partial_unlink(s, c, page);
        }
        ret[n++] = chunk;
    }
    spin_unlock(&c->lock);
    return n;
}

void
slab_give_locked(struct slab *s, struct slab_class *c, struct item *chunk)
{
    uint32_t page = slab_page_of(s, chunk);
    struct page *p = &s->pages[page];
    uint32_t number = (uint32_t)((char *)chunk - slab_page_start(s, page)) / c->chunk;

    assert(item_kind(chunk) == ITEM_FREE);
    assert(p->free_count < c->per_page && number < c->per_page);
    item_store_version(chunk, p->free_head);
    p->free_head = (uint16_t)(number + 1);
    p->free_count++;
    if (atomic_load_explicit(&p->state, memory_order_relaxed) == PAGE_IN_CLASS) {
        if (++c->free_chunks == c->per_page) {
            class_publish_locked(s, c);
        }
        if (!p->listed) {
            partial_link(s, c, page);
        }
    }
}

void
slab_give(struct slab *s, struct item *chunk)
{
    struct slab_class *c = &s->classes[slab_class_of(s, chunk)];

    spin_lock(&c->lock);
    slab_give_locked(s, c, chunk);
    spin_unlock(&c->lock);
}

void
slab_page_drain_locked(struct slab *s, struct slab_class *c, uint32_t page)
{
    struct page *p = &s->pages[page];

    assert(atomic_load_explicit(&p->state, memory_order_relaxed) == PAGE_IN_CLASS);
    atomic_store_explicit(&p->state, PAGE_DRAINING, memory_order_relaxed);
    if (p->listed) {
        partial_unlink(s, c, page);
    }
    assert(c->page_count > 0 && c->free_chunks >= p->free_count);
    c->free_chunks -= p->free_count;
    c->draining++;
    uint32_t last = c->pages[--c->page_count];
    c->pages[p->slot] = last;
    s->pages[last].slot = p->slot;
    class_publish_locked(s, c);
}

void
slab_page_restore_locked(struct slab *s, struct slab_class *c, uint32_t page)
{
    struct page *p = &s->pages[page];

    assert(c->draining > 0 && c->page_count < c->page_cap);
    c->draining--;
    atomic_store_explicit(&p->state, PAGE_IN_CLASS, memory_order_relaxed);
    p->slot = c->page_count;
    c->pages[c->page_count++] = page;
    c->free_chunks += p->free_count;
    class_publish_locked(s, c);
    if (p->free_count > 0) {
        partial_link(s, c, page);
    }
}

/* Ends the draining of an empty page. */
static void
page_leave(struct slab *s, uint32_t page)
{
    struct page *p = &s->pages[page];
    struct slab_class *c = &s->classes[p->class_id];

    assert(atomic_load_explicit(&p->state, memory_order_relaxed) == PAGE_DRAINING);
    spin_lock(&c->lock);
    assert(p->free_count == c->per_page && c->draining > 0);
    c->draining--;
    spin_unlock(&c->lock);
    atomic_store_explicit(&p->state, PAGE_SPARE, memory_order_relaxed);
}

void
slab_page_put(struct slab *s, uint32_t page)
{
    page_leave(s, page);
    pool_give(s, page);
}

bool
slab_page_grant(struct slab *s, struct slab_class *to)
{
    spin_lock(&to->lock);
    bool ok = atomic_load_explicit(&s->spare_count, memory_order_relaxed) > 0 &&
              class_add_page_locked(s, to, false);
    spin_unlock(&to->lock);
    return ok;
}

bool
slab_page_grant_extra(struct slab *s, struct slab_class *to, uint32_t most)
{
    spin_lock(&to->lock);
    bool ok = atomic_load_explicit(&s->granted, memory_order_relaxed) < most &&
              class_add_page_locked(s, to, true);
    spin_unlock(&to->lock);
    return ok;
}

bool
slab_page_pass(struct slab *s, uint32_t page, struct slab_class *to)
{
    page_leave(s, page);
    spin_lock(&to->lock);
    bool ok = class_reserve(to);
    if (ok) {
        class_attach_locked(s, to, page);
    }
    spin_unlock(&to->lock);
    if (!ok) {
        pool_give(s, page);
    }
    return ok;
}

err_t
slab_take_up(struct slab *s, const uint8_t *class_of, uint32_t pages, uint32_t granted,
             struct err_detail *d)
{
    size_t bytes = (size_t)1 << s->page_shift;

    assert(pages * bytes <= s->arena.committed && s->fresh == s->first);
    for (uint32_t page = s->first; page < pages; page++) {
        struct slab_class *c = &s->classes[class_of[page]];
        assert(class_of[page] <= s->table.count);
        if (class_of[page] == 0) {
            arena_discard(&s->arena, page * bytes, bytes);
            list_give(s, &s->gone, page);
        } else if (class_reserve(c)) {
            page_assign(s, c, page);
            class_publish_locked(s, c);
            count_add(&s->in_classes, 1);
        } else {
            return err_set(d, ERR_NOMEM, "no memory for the lists of pages");
        }
    }
    s->fresh = pages > s->fresh ? pages : s->fresh;
    atomic_store_explicit(&s->granted, granted, memory_order_relaxed);
    return ERR_OK;
}
