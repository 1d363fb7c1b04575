#include "store/slab/slab_class.h"

#include <criterion/criterion.h>
#include <string.h>

static void
fine(struct slab_class_table *t, uint32_t page_size)
{
    slab_class_table_init(t, &(struct slab_class_shape){ .page_size = page_size });
}

/* Memory is money: no item between 32 bytes and a quarter page may lose more than a twelfth to
 * rounding. */
Test(slab_class, default_table_wastes_little)
{
    struct slab_class_table t;
    fine(&t, 64 << 10);
    for (uint32_t size = 100; size <= t.item_max; size++) {
        uint8_t id = slab_class_for(&t, size);
        cr_assert(id >= 1 && t.chunk[id] >= size, "size %u", size);
        cr_assert(id == 1 || t.chunk[id - 1] < size, "size %u has a smaller class", size);
        cr_assert(t.chunk[id] - size <= 8 + size / 6, "size %u in chunks of %u", size, t.chunk[id]);
        uint32_t rest = t.page_size % t.chunk[id];
        cr_assert(size < 300 || rest * 100 <= t.page_size, "page of %u leaves %u", t.chunk[id],
                  rest);
    }
    cr_assert_eq(slab_class_for(&t, t.page_size + 1), 0, "larger than a page has no class");
    cr_assert_eq(t.chunk[t.count], t.page_size);
}

/* Operators that pass -f rely on memcached's table. */
Test(slab_class, explicit_factor_is_memcacheds_table)
{
    static const uint32_t want[] = { 96,     120,    152,    192,    240,    304,    384,   480,
                                     600,    752,    944,    1184,   1480,   1856,   2320,  2904,
                                     3632,   4544,   5680,   7104,   8880,   11104,  13880, 17352,
                                     21696,  27120,  33904,  42384,  52984,  66232,  82792, 103496,
                                     129376, 161720, 202152, 252696, 315872, 394840, 524288 };
    struct slab_class_table t;
    const struct slab_class_shape shape = { .page_size = 1 << 20, .factor = 1.25, .chunk_min = 48 };
    slab_class_table_init(&t, &shape);
    cr_assert_eq(t.count, 39);
    for (unsigned i = 0; i < 39; i++) {
        cr_expect_eq(t.chunk[i + 1], want[i], "class %u is %u, not %u", i + 1, t.chunk[i + 1],
                     want[i]);
    }
    cr_expect_eq(slab_class_for(&t, 66560 + 60), 31, "where memcached's tests look for it");
}

/* What "memcached -vv" prints for these options: ids and sizes, also where it repeats itself. */
Test(slab_class, other_shapes_are_memcacheds_too)
{
    static const uint32_t sizes[] = { 100, 200, 5000, 100000 };
    static const struct {
        struct slab_class_shape shape;
        unsigned count;
        unsigned id[4];
        uint32_t chunk[4];
    } row[] = {
        { { 1 << 20, 2.0, 48, 0, NULL, 0 }, 13, { 1, 2, 12, 13 }, { 96, 192, 196608, 524288 } },
        { { 1 << 20, 1.25, 48, 1 << 20, NULL, 0 }, 42, { 1, 39, 41, 42 },
          { 96, 493552, 771184, 1 << 20 } },
        { { 1 << 20, 1.01, 1, 0, NULL, 0 }, 63, { 1, 2, 62, 63 }, { 56, 56, 56, 524288 } },
        { { 1 << 20, 1.25, 48, 0, sizes, 4 }, 5, { 1, 3, 4, 5 }, { 104, 5000, 100000, 524288 } },
        { { 1 << 20, 1.25, 48, 1 << 14, NULL, 0 }, 23, { 1, 21, 22, 23 },
          { 96, 8880, 11104, 1 << 14 } },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct slab_class_table t;
        slab_class_table_init(&t, &row[i].shape);
        cr_expect_eq(t.count, row[i].count, "row %zu: %u classes", i, t.count);
        for (int j = 0; j < 4; j++) {
            uint32_t have = t.chunk[row[i].id[j]];
            cr_expect(have == row[i].chunk[j], "row %zu: class %u is %u", i, row[i].id[j], have);
        }
    }
}

/* Returns the memory of a chunk, with its share of the page's unused end. */
static double
chunk_cost(const struct slab_class_table *t, uint8_t id)
{
    uint32_t per_page = t->page_size / t->chunk[id];

    return (double)t->page_size / per_page;
}

/* Returns the memory of an item with a key of 20 bytes and a time to live. */
static double
our_cost(const struct slab_class_table *t, uint32_t value)
{
    uint32_t head = (value < 4096 ? 24 : 56) + 20;

    if (value < 4096 || !slab_class_prefers_pieces(t, head + value)) {
        return chunk_cost(t, slab_class_for(t, head + value));
    }
    double cost = chunk_cost(t, slab_class_for(t, head));
    for (uint32_t left = value; left > 0;) {
        uint8_t id = slab_class_for_piece(t, left, 24);

        cost += chunk_cost(t, id);
        left -= left < t->chunk[id] - 24 ? left : t->chunk[id] - 24;
    }
    return cost;
}

static double
memcached_cost(const struct slab_class_table *t, uint32_t value)
{
    if (59 + 20 + value <= t->item_max) {
        return chunk_cost(t, slab_class_for(t, 59 + 20 + value));
    }
    double cost = chunk_cost(t, slab_class_for(t, 57 + 20 + CLASSIC_PIECE_HEADER));
    uint32_t room = t->item_max - CLASSIC_PIECE_HEADER;

    for (; value + 2 > room; value -= room) {
        cost += t->item_max;
    }
    return cost + chunk_cost(t, slab_class_for_classic_piece(t, value));
}

/* Only the last few sizes of some classes of memcached cannot be matched in pages of 64 KiB. */
Test(slab_class, every_size_holds_about_as_many_items_as_in_memcached)
{
    const struct slab_class_shape shape = { .page_size = 1 << 20, .factor = 1.25, .chunk_min = 48 };
    struct slab_class_table ours, theirs;
    unsigned behind = 0, far_behind = 0;
    double lowest = 1;

    fine(&ours, 64 << 10);
    slab_class_table_init(&theirs, &shape);
    for (uint32_t value = 1; value < 1000000; value++) {
        double ratio = memcached_cost(&theirs, value) / our_cost(&ours, value);

        behind += ratio < 0.999;
        far_behind += ratio < 0.99;
        lowest = ratio < lowest ? ratio : lowest;
    }
    cr_expect_geq(lowest, 0.975);
    cr_expect_leq(far_behind, 21);
    cr_expect_leq(behind, 232);
    cr_expect_lt(our_cost(&ours, 4400), memcached_cost(&theirs, 4400));
}

Test(slab_class, only_sound_sizes_of_a_file_are_adopted)
{
    static const struct {
        unsigned id;
        uint32_t chunk;
        bool is_sound;
        const char *why;
    } rows[] = {
        { 24, 288, true, "another size between its neighbours" },
        { 24, 284, false, "not aligned" },
        { 24, 256, false, "not above the previous class" },
        { 24, 400, false, "not below the next class" },
        { 1, 24, false, "a small class" },
        { 63, 1 << 20, false, "larger than a page" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct slab_class_table t;
        uint32_t chunk[SLAB_CLASS_MAX + 1];

        fine(&t, 64 << 10);
        memcpy(chunk, t.chunk, sizeof chunk);
        chunk[rows[i].id] = rows[i].chunk;
        cr_expect_eq(slab_class_table_adopt(&t, chunk), rows[i].is_sound, "%s", rows[i].why);
        cr_expect_eq(slab_class_for(&t, 288), rows[i].is_sound ? 24 : 25, "%s", rows[i].why);
    }
}

/* Pieces must end: each takes at least something, and little is lost in the last. */
Test(slab_class, pieces_cover_any_size)
{
    struct slab_class_table t;
    fine(&t, 64 << 10);
    for (uint32_t size = 1; size < 300000; size += 37) {
        uint32_t left = size, taken = 0, n = 0;
        while (left > 0) {
            uint8_t id = slab_class_for_piece(&t, left, 24);
            uint32_t room = t.chunk[id] - 24;
            cr_assert(id >= 1 && t.chunk[id] > 24, "size %u", size);
            taken += t.chunk[id];
            left -= left < room ? left : room;
            cr_assert(++n < 40, "size %u does not end", size);
        }
        cr_assert(taken <= size + size / 100 + 24 * n + 32, "size %u takes %u", size, taken);
    }
}

/* The store's header allows pages up to 1 MiB: their table has as many classes as there may be. */
Test(slab_class, larger_pages_have_a_table_too)
{
    for (uint32_t page = 64u << 10; page <= 1u << 20; page *= 2) {
        struct slab_class_table t;
        fine(&t, page);
        cr_assert(t.count <= SLAB_CLASS_MAX, "%u classes for pages of %u", t.count, page);
        cr_assert_eq(t.chunk[t.count], page);
        cr_assert_eq(slab_class_for(&t, t.item_max), slab_class_for(&t, t.item_max - 1));
        for (unsigned id = 2; id <= t.count; id++) {
            cr_assert(t.chunk[id] > t.chunk[id - 1], "class %u of pages of %u", id, page);
            cr_assert_eq(t.chunk[id] % 8, 0);
        }
    }
}
