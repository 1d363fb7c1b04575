/*
 * touch.c - tests which of two changes of an item's expiry time wins.
 */
#include "engine.h"
#include "store/store_impl.h"
#include "store/store_replication.h"
#include "store/touch_rank.h"

#define DAY (24 * 3600)

static struct engine a, b; /* two replicas */

static void
record_merge(void *to, const struct store_record *r)
{
    struct store_record same = *r;

    (void)store_merge(((struct engine *)to)->ctx, &same);
}

static void
copy(struct engine *from, struct engine *to)
{
    store_show(from->ctx, store_hash(SLICE("k")), STORE_ANY, record_merge, to);
}

static void
begin(void)
{
    struct store_config config = engine_config(8 << 20);

    config.tombstone_life = 1000;
    engine_init(&a, &config);
    engine_init(&b, &config);
    cr_assert_neq(engine_set(&a, "k", "value"), 0);
    copy(&a, &b);
}

static void
end(void)
{
    engine_fini(&a);
    engine_fini(&b);
}

TestSuite(touch, .init = begin, .fini = end);

static void
pass(double seconds)
{
    engine_pass(&a, seconds);
    engine_pass(&b, seconds);
}

static struct store_hit
fields_at(struct engine *e)
{
    struct store_hit hit;

    cr_assert_eq(engine_look(e, "k", &hit), STORE_HIT);
    return hit;
}

/* Returns the new expiry time. */
static uint32_t
touch(struct engine *e, int64_t ttl)
{
    struct store_txn t;

    engine_begin(e, "k", &t);
    cr_assert(store_set_expiry(&t, store_expiry(e->ctx, ttl)));
    store_unlock(&t);
    return fields_at(e).expires;
}

Test(touch, later_touch_wins_over_many_earlier_ones)
{
    static const struct {
        int age, gap; /* seconds before the touches, and between them */
    } row[] = { { 0, 30 }, { 100, 1 }, { 3 * 3600, 1 }, { DAY, 60 }, { 20 * DAY, 3600 } };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        pass(row[i].age);
        for (int n = 0; n < (row[i].gap > 1 && row[i].age == 0 ? 20 : 1); n++) {
            (void)touch(&a, 29 * DAY - n);
        }
        pass(row[i].gap);
        uint32_t later = touch(&b, 28 * DAY);

        copy(&a, &b);
        copy(&b, &a);
        cr_expect(fields_at(&a).expires == later && fields_at(&b).expires == later, "row %zu", i);
    }
}

Test(touch, later_touch_wins_although_it_changes_nothing_on_its_side)
{
    (void)store_keep_deletions(b.ctx, true, 0);
    (void)touch(&a, 150);
    pass(5);
    (void)touch(&b, 0);
    copy(&b, &a);
    cr_expect_eq(fields_at(&a).expires, 0);
}

Test(touch, touches_within_a_second_keep_their_order_and_the_cas_value)
{
    uint64_t cas = fields_at(&a).cas;

    for (int ttl = 500; ttl > 490; ttl--) {
        uint32_t expires = touch(&a, ttl);

        copy(&a, &b);
        cr_expect_eq(fields_at(&b).expires, expires);
    }
    cr_expect_eq(fields_at(&b).cas, cas);
}

Test(touch, touch_without_a_value_changes_only_its_own_version)
{
    struct store_record r = { .key = SLICE("k"),
                              .version = fields_at(&a).version - 1,
                              .expires = store_expiry(a.ctx, 50),
                              .touches = 5 };

    cr_expect(!store_merge_touch(a.ctx, &r));
    r.version++;
    cr_expect(store_merge_touch(a.ctx, &r));
    r.expires++;
    r.touches--;
    cr_expect(!store_merge_touch(a.ctx, &r));
    cr_expect(fields_at(&a).expires == r.expires - 1 && engine_holds(&a, "k", "value"));
}

static void
record_end(void *ctx, const struct store_record *r)
{
    cr_assert(store_drop_record(ctx, r, STORE_DROP_ENDED));
}

Test(touch, copy_that_is_dropped_still_outdates_earlier_expiry_times)
{
    pass(10);
    touch(&a, 2);
    store_show(a.ctx, store_hash(SLICE("k")), STORE_VERIFIED, record_end, a.ctx);
    struct store_record untouched = { .key = SLICE("k"), .version = fields_at(&b).version };

    cr_expect_eq(store_judge_absent(a.store, &untouched, 0), STORE_PURGED);
}

Test(touch, rank_tells_the_time_of_the_touch)
{
    uint64_t version = store_version_of_time(INT64_C(1800000000) * USEC_PER_SEC);
    static const int64_t rows[][2] = {
        { 0, 0 }, { 5, 6 }, { 16383, 16384 }, { 16384, 16388 }, { 16384 + 2 * 4096, 65536 + 16 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect_eq(touch_latest(version, (uint32_t)rows[i][0]) - store_time_of(version),
                     rows[i][1] * USEC_PER_SEC, "row %zu", i);
    }
}
