/*
 * old_files.c - opens memory files of formats 1 and 2, which have the slab classes of their time.
 *
 * A file of today is rewritten as the older releases wrote it.  Their bits stand here as numbers.
 */
#define _GNU_SOURCE /* memfd_create() */
#include "effort.h"
#include "engine_compress.h"
#include "store/memfile/restart.h"

#define KEYS 70000u /* more than fit, without compression */

static uint32_t
old_meta(uint32_t meta, uint32_t format)
{
    static const uint32_t bits_from_22[] = { ITEM_IS_BIG,    ITEM_HAS_EXT,    ITEM_HAS_FLAGS,
                                             ITEM_HAS_CAS,   ITEM_KEY_BINARY, ITEM_STALE,
                                             ITEM_WIN_SENT,  ITEM_TOMBSTONE,  ITEM_COMPRESSED,
                                             ITEM_TEMP };
    uint32_t old = meta & 0xfffff;

    if (meta_kind(meta) != ITEM_LINKED) {
        return meta == 0 ? 0 : old | 2u << 20;
    }
    assert(!(meta & ITEM_SHORT));
    for (unsigned i = 0; i < 10; i++) {
        old |= meta & bits_from_22[i] ? 1u << (22 + i) : 0;
    }
    return old | 1u << 20 | (format == 1 && old % 2 == 0 ? 1u << 30 : 0); /* had another meaning */
}

/* Gives an empty store and its file the classes of releases 0.1.0 and 0.2.0. */
static void
classes_make_old(struct store *s)
{
    static const uint32_t from_24[] = { 280,  312,  344,  376,   416,   464,   512,   568,
                                        632,  704,  776,  856,   960,   1072,  1184,  1336,
                                        1488, 1632, 1816, 2048,  2256,  2520,  2848,  3120,
                                        3448, 3848, 4368, 5040,  5456,  5952,  6552,  7280,
                                        8192, 9360, 10920, 13104, 16384, 21840, 32768, 65536 };
    struct restart_header *k = (void *)s->slab.arena.base;
    struct slab_class_table table = s->slab.table;

    memcpy(&k->shape.classes.chunk[24], from_24, sizeof from_24);
    cr_assert(slab_class_table_adopt(&table, k->shape.classes.chunk));
    slab_set_table(&s->slab, &table);
}

static void
file_make_old(int fd, uint32_t format)
{
    size_t size = (size_t)lseek(fd, 0, SEEK_END), table = sizeof(struct item_age_table);
    char *map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    struct restart_header *k = (void *)map;

    cr_assert_neq(map, MAP_FAILED);
    size_t page_size = k->shape.classes.page_size, end = k->pages * page_size;
    for (uint32_t page = k->shape.first; page < k->pages; page++) {
        uint32_t chunk = k->shape.classes.chunk[k->class_of[page]];

        for (size_t at = 0; chunk != 0 && at + chunk <= page_size; at += chunk) {
            uint32_t *words = (void *)(map + page * page_size + at), meta = words[2];

            words[2] = words[3];
            words[3] = old_meta(meta, format);
        }
    }
    memmove(map + end, map + end + table, size - end - table);
    k->shape.format = format;
    k->sum = hash_bytes(&k->shape, (size_t)((char *)&k->class_of[k->pages] - (char *)&k->shape));
    munmap(map, size);
    cr_assert_eq(ftruncate(fd, (off_t)(format == 1 ? end : size - table)), 0);
}

/* Stores an item with some of the optional parts and marks.  Every 500th is in pieces. */
static void
mixed_put(struct engine *e, uint32_t n)
{
    char room[TEXT_VALUE_ROOM];
    struct slice value = n % 500 == 0 ? slice_of(value_of("", 40000), 40000)
                                      : text_value(TEXT_JSON, n, room);
    struct store_spec spec = { .key = engine_text(user_key(n)),
                               .value_len = (uint32_t)value.len,
                               .client_flags = n % 3 == 0 ? n : 0,
                               .expires = n % 5 == 0 ? 1000 + n % 4000 : 0,
                               .cas = n % 7 == 0 ? n : 0,
                               .key_binary = n % 11 == 0 };
    struct item *it = store_alloc(e->ctx, &spec);
    struct store_txn t;

    item_write(e->ctx, it, 0, value.ptr, value.len);
    engine_begin(e, user_key(n), &t);
    (void)store_publish(&t, &it);
    store_mark(&t, n % 13 == 0, n % 17 == 0);
    if (n % 19 == 0) {
        store_bump(&t);
    }
    if (n % 23 == 0) {
        store_remove(&t);
    }
    store_unlock(&t);
}

static void
record_sum(void *arg, const struct store_record *r)
{
    const uint64_t fields[] = {
        store_hash(r->key), r->version,  r->cas,      r->client_flags, r->expires,
        r->accessed,        r->fetched,  r->frequency, r->stale,       r->win_sent,
        r->key_binary,      r->tombstone, r->class_id, r->size,
        r->pinned == NULL && !r->tombstone ? store_hash(r->value) : 0
    };

    *(uint64_t *)arg += hash_bytes(fields, sizeof fields);
}

/* Returns a sum of all items with all their fields. */
static uint64_t
store_sum(struct engine *e)
{
    uint64_t cursor = 0, sum = 0;

    while (!store_scan(e->ctx, &cursor, 1000, record_sum, &sum)) {
    }
    for (uint8_t id = 1; id <= e->store->slab.table.count; id++) {
        struct store_class_stats k;

        store_get_class_stats(e->store, id, &k);
        sum += k.items_temp;
    }
    return sum;
}

static void
full_file_opens_whole(uint32_t format)
{
    struct store_config config = compress_config();
    struct engine e;

    config.tuning.compress = format == 2;
    config.tuning.temporary_ttl = 2000;
    config.tombstone_life = 100;
    config.in_file = true;
    config.file = file_new();
    (void)file_open(&e, &config);
    classes_make_old(e.store);
    for (uint32_t n = 0; n < KEYS; n++) {
        mixed_put(&e, n);
        engine_pass(&e, 0.0001);
        if (store_is_asked(e.store)) {
            compress_settle(&e);
        }
    }
    cr_assert_gt(engine_metric(&e, format == 2 ? M_COMPRESSED_ITEMS : M_EVICTIONS), 0);
    int64_t items = engine_metric(&e, M_CURR_ITEMS);
    uint64_t sum = store_sum(&e);
    config.start = e.now;
    file_close(&e, true);
    file_make_old(config.file, format);

    for (int restarts = 0; restarts < 2; restarts++) {
        struct store_adopted got = file_open(&e, &config);

        cr_assert(got.warm && got.lost == 0, "%s", got.why.text);
        cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), items);
        cr_expect_eq(store_sum(&e), sum);
        file_close(&e, true);
    }
}

Test(old_files, full_file_of_format_1_opens_whole)
{
    full_file_opens_whole(1);
}

Test(old_files, full_file_of_format_2_opens_whole, LONG_ONLY)
{
    needs_zstd();
    full_file_opens_whole(2);
}
