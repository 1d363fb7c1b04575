/*
 * standing.c - records of other nodes are ranked, declined and kept by their standing.
 */
#include "dropping.h"
#include "effort.h"
#include "engine.h"
#include "store/store_impl.h"
#include "store/store_replication.h"
#include <criterion/new/assert.h>
#include <math.h>

#define LIMIT (4u << 20)
#define FITS  3600u /* about so many items */

static struct engine e;
static char value[1000];

static void
begin(void)
{
    struct store_config config = engine_config(LIMIT);

    config.tombstone_life = 60;
    engine_init(&e, &config);
}

static void
end(void)
{
    engine_fini(&e);
}

TestSuite(standing, .init = begin, .fini = end);

static const char *
name(const char *prefix, unsigned n)
{
    static char key[32];

    snprintf(key, sizeof key, "%s%u", prefix, n);
    return key;
}

static struct store_record
record(const char *key, enum store_standing standing, unsigned frequency)
{
    return (struct store_record){ .key = engine_text(key),
                                  .value = slice_of(value, sizeof value),
                                  .version = store_last_version(e.ctx) + 1,
                                  .standing = (uint8_t)standing,
                                  .frequency = (uint8_t)frequency };
}

static void
receive(const char *prefix, unsigned count, enum store_standing standing, unsigned frequency,
        bool is_bulk)
{
    for (unsigned i = 0; i < count; i++) {
        struct store_record r = record(name(prefix, i), standing, frequency);

        r.is_bulk = is_bulk;
        if (!dropping_declines(e.ctx, &r)) {
            cr_assert(eq(int, store_merge(e.ctx, &r), STORE_MERGED));
        }
    }
}

static void
write_own(const char *prefix, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        cr_assert(engine_put(&e, name(prefix, i), slice_of(value, sizeof value), 0, 0) != 0);
    }
}

static unsigned
count_held(const char *prefix, unsigned count)
{
    struct store_hit hit;
    unsigned held = 0;

    for (unsigned i = 0; i < count; i++) {
        struct slice key = engine_text(name(prefix, i));

        held += store_get(e.ctx, key, store_hash(key), STORE_PEEK, &hit) == STORE_HIT;
    }
    return held;
}

Test(standing, spare_copies_go_before_older_items)
{
    write_own("old", FITS / 3);
    receive("spare", FITS / 2, STORE_SPARE, 3, false);
    cr_expect(not(store_has_been_full(e.store)));
    write_own("new", FITS / 2);
    cr_expect(eq(uint, count_held("old", FITS / 3), FITS / 3));
    cr_expect(lt(uint, count_held("spare", FITS / 2), FITS / 3));
    cr_expect(store_has_been_full(e.store));
    cr_expect(not(store_is_full(e.store)), "it has evicted only spare copies");
}

Test(standing, spare_copy_does_not_look_fetched)
{
    struct store_hit hit;

    receive("spare", 1, STORE_SPARE, 0, false);
    for (unsigned reads = 0; reads < 2; reads++) {
        cr_assert(
            eq(int,
               store_get(e.ctx, engine_text("spare0"), store_hash(engine_text("spare0")), 0, &hit),
               STORE_HIT));
        cr_expect(eq(int, hit.fetched, reads > 0));
    }
}

Test(standing, hinted_copy_stays_through_a_write)
{
    receive("copy", 200, STORE_SPARE, 0, false);
    for (unsigned i = 0; i < 100; i++) {
        cr_assert(store_count_access(e.ctx, store_hash(engine_text(name("copy", i)))));
    }
    receive("copy", 200, STORE_SPARE, 0, false);
    write_own("own", FITS + 200);
    cr_expect(eq(uint, count_held("copy", 100), 100));
    cr_expect(lt(uint, count_held("copy", 200), 150));
}

Test(standing, full_store_declines_a_spare_copy_and_refuses_older_ones)
{
    struct store_record r, older;

    write_own("own", 2 * FITS);
    cr_assert(store_is_full(e.store));
    older = record("k", STORE_WRITTEN, 0);
    r = record("k", STORE_SPARE, 3);
    r.version++;
    cr_expect(dropping_declines(e.ctx, &r));
    cr_expect(eq(int, store_merge(e.ctx, &older), STORE_PURGED));
    r.standing = STORE_KEPT;
    cr_expect(not(dropping_declines(e.ctx, &r)));
    cr_expect(eq(int, store_merge(e.ctx, &r), STORE_MERGED), "the same version may come again");
    r = record("k", STORE_SPARE, 0);
    cr_expect(not(dropping_declines(e.ctx, &r)), "it has to replace the stored one");
}

Test(standing, flushed_store_is_not_full)
{
    write_own("own", 2 * FITS);
    store_flush(e.ctx, 0);
    engine_pass(&e, 2);
    engine_settle(&e);
    (void)store_tick(e.ctx, 1000);
    cr_expect(not(store_is_full(e.store)));
}

Test(standing, bulk_transfer_keeps_the_hottest_whatever_their_order)
{
    receive("hot", FITS / 2, STORE_MOVED, 3, true);
    receive("cold", 2 * FITS, STORE_MOVED, 0, true);
    cr_expect(ge(uint, count_held("hot", FITS / 2), FITS / 2 * 97 / 100));
    cr_expect(eq(u32, store_epoch_of_writes(e.store), 0), "nothing has aged");
    receive("warm", FITS / 4, STORE_MOVED, 2, true);
    cr_expect(ge(uint, count_held("warm", FITS / 4), FITS / 4 * 9 / 10));
    cr_expect(ge(uint, count_held("hot", FITS / 2), FITS / 2 * 95 / 100));
}

Test(standing, bulk_copies_of_hot_keys_do_not_evict_own_hot_keys)
{
    receive("own", FITS / 2, STORE_MOVED, 3, true);
    receive("copy", 2 * FITS, STORE_HOT, 3, true);
    cr_expect(ge(uint, count_held("own", FITS / 2), FITS / 2 * 97 / 100));
}

Test(standing, only_copies_that_must_stay_age_other_items)
{
    receive("spare", FITS / 4, STORE_SPARE, 0, false);
    receive("hot", FITS / 4, STORE_HOT, 3, false);
    cr_expect(eq(u32, store_epoch_of_writes(e.store), 0));
    receive("kept", FITS / 4, STORE_KEPT, 0, false);
    cr_expect(lt(u32, 20, store_epoch_of_writes(e.store)));
}

/* Writes a share of the memory in a second. */
static void
write_for_a_second(const char *prefix, double share)
{
    for (unsigned i = 0; i < FITS * share; i++) {
        engine_pass(&e, 1 / (FITS * share));
        cr_assert(engine_put(&e, name(prefix, i), slice_of(value, sizeof value), 0, 0) != 0);
    }
}

/* Large and unread, they would be the first to go. */
Test(standing, bulk_record_is_within_the_window_if_it_was_just_written)
{
    static char large[3000];
    uint64_t versions[2];

    for (unsigned is_new = 0; is_new < 2; is_new++) {
        write_for_a_second(is_new ? "second" : "first", 1);
        versions[is_new] = store_last_version(e.ctx);
    }
    for (unsigned i = 0; i < 2 * 50; i++) {
        struct store_record r = record(name(i % 2 ? "new" : "old", i / 2), STORE_MOVED, 0);

        r.value = slice_of(large, sizeof large);
        r.version = versions[i % 2];
        r.is_bulk = r.is_dated = true;
        (void)store_merge(e.ctx, &r);
    }
    write_for_a_second("third", 0.35);
    cr_expect(eq(uint, count_held("new", 50), 50));
    cr_expect(lt(uint, count_held("old", 50), 25));
}

/* As on a node that was away: its clock of ages has stood still. */
Test(standing, undated_bulk_records_do_not_evict_items_that_were_read)
{
    write_for_a_second("own", 1.1);
    for (unsigned i = 0; i < FITS * 11 / 10; i++) {
        (void)engine_look(&e, name("own", i), &(struct store_hit){ 0 });
    }
    unsigned held = count_held("own", 2 * FITS);
    engine_pass(&e, 10);
    receive("missed", FITS / 2, STORE_MOVED, 0, true);
    cr_expect(le(uint, held * 9 / 10, count_held("own", 2 * FITS)));
}

Test(standing, bulk_record_does_not_make_a_stored_item_older)
{
    struct store_record r;
    struct store_hit hit;

    write_for_a_second("own", 1);
    r = record("k", STORE_WRITTEN, 0);
    engine_pass(&e, 100);
    write_for_a_second("more", 0.5);
    cr_assert(eq(int, store_merge(e.ctx, &r), STORE_MERGED));
    r.standing = STORE_HOT;
    r.frequency = 3;
    r.is_bulk = true;
    cr_assert(eq(int, store_merge(e.ctx, &r), STORE_OLDER));
    cr_assert(eq(int, engine_look(&e, "k", &hit), STORE_HIT));
    cr_expect(eq(u32, hit.accessed, store_seconds(e.ctx)));
}

static void
record_copy(void *to, const struct store_record *r)
{
    *(struct store_record *)to = *r;
}

/* Only the numbers and flags of the result are valid. */
static struct store_record
stored(struct slice key)
{
    struct store_record r = { 0 };

    store_show(e.ctx, store_hash(key), STORE_VERIFIED | STORE_NO_VALUES, record_copy, &r);
    cr_assert(ne(u64, r.version, 0));
    return r;
}

Test(standing, unverified_item_keeps_its_rank_when_its_own_version_replaces_it)
{
    static const struct {
        const char *why;
        enum store_standing standing;
        unsigned had_reads, sent_reads, reads;
        bool was_new, is_sent_as_new, is_later, is_new;
    } rows[] = {
        { "the stand-in relays an offer back", STORE_WRITTEN, .was_new = true, .is_new = true },
        { "a resync brings an own key", STORE_MOVED, .was_new = true, .is_new = true },
        { "a resync brings a kept copy", STORE_KEPT, .was_new = true, .is_new = true },
        { "the sender has seen fewer reads", STORE_MOVED, 3, 1, 3, .is_new = false },
        { "the sender has seen more reads", STORE_KEPT, 1, 2, 2, .was_new = true, .is_new = true },
        { "it is new at the sender", STORE_KEPT, .is_sent_as_new = true, .is_new = true },
        { "it is old on both nodes", STORE_MOVED, .is_new = false },
        { "another write has its own age", STORE_MOVED, .was_new = true, .is_later = true },
        { "the primary has a spare copy's key", STORE_SPARE, .was_new = true, .is_new = false },
    };

    write_for_a_second("own", 1);
    for (unsigned i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct store_record r = record(name("k", i), STORE_WRITTEN, rows[i].had_reads);

        r.is_bulk = !rows[i].was_new;
        cr_assert(eq(int, store_merge(e.ctx, &r), STORE_MERGED));
        cr_assert(store_mark_unverified(e.ctx, r.key, store_hash(r.key), UINT64_MAX));
        r.version += rows[i].is_later;
        r.standing = (uint8_t)rows[i].standing;
        r.frequency = (uint8_t)rows[i].sent_reads;
        r.is_new = rows[i].is_sent_as_new;
        r.is_bulk = true;
        cr_assert(eq(int, store_merge(e.ctx, &r), STORE_MERGED));
        cr_expect(eq(int, stored(r.key).is_new, rows[i].is_new), "%s", rows[i].why);
        cr_expect(eq(uint, stored(r.key).frequency, rows[i].reads), "%s", rows[i].why);
    }
}

static bool
keeps_by_prefix(void *arg, struct slice key, uint64_t hash, bool is_evicted)
{
    *(unsigned *)arg += !is_evicted;
    return hash == store_hash(key) && key.ptr[0] == 'k';
}

Test(standing, keeper_holds_its_copies_until_they_are_spare)
{
    unsigned asked = 0;

    store_set_keeper(store_of(e.ctx), keeps_by_prefix, &asked);
    receive("kept", 500, STORE_KEPT, 0, false);
    write_own("own", 5 * FITS);
    cr_expect(eq(uint, count_held("kept", 500), 500));
    for (unsigned i = 0; i < 500; i++) {
        store_set_standing(e.ctx, store_hash(engine_text(name("kept", i))),
                           i < 100 ? 1 : UINT64_MAX, STORE_SPARE, 0);
    }
    write_own("more", FITS);
    cr_expect(eq(uint, count_held("kept", 500), 100), "those are newer than the verdict");
}

static bool
keeps_all(void *arg, struct slice key, uint64_t hash, bool is_evicted)
{
    (void)key, (void)hash;
    *(int64_t *)arg += is_evicted;
    return true;
}

Test(standing, write_succeeds_when_the_keeper_keeps_everything, LONG_ONLY)
{
    int64_t reported = 0;

    store_set_keeper(store_of(e.ctx), keeps_all, &reported);
    write_own("own", FITS + 500);
    cr_expect(reported > 0 && reported == engine_metric(&e, M_EVICTIONS), "it learns of each");
    cr_expect(lt(uint, FITS / 2, count_held("own", FITS + 500)));
}

Test(standing, moved_records_replace_spare_copies_whatever_the_last_victim_was)
{
    write_own("own", FITS + FITS / 8);
    cr_assert(store_is_full(e.store));
    for (unsigned i = FITS / 2; i < FITS; i++) {
        store_set_standing(e.ctx, store_hash(engine_text(name("own", i))), UINT64_MAX, STORE_SPARE,
                           0);
    }
    atomic_store(&e.store->victim_worth, 1); /* of a class that has only young items */
    receive("moved", FITS / 4, STORE_MOVED, 0, true);
    cr_expect(eq(uint, count_held("moved", FITS / 4), FITS / 4));
}

Test(standing, victim_of_a_class_without_further_victims_makes_the_store_decline_no_new_record)
{
    struct store_record r = record("moved", STORE_MOVED, 0);
    struct slab_class *k = &e.store->slab.classes[1];

    write_own("own", FITS + FITS / 8);
    atomic_store(&k->survey.chunk_price, INFINITY); /* as after an eviction from flash */
    standing_note_eviction(e.ctx, k, 0, NULL);
    r.is_bulk = r.is_new = true;
    cr_expect(not(dropping_declines(e.ctx, &r)));
}
