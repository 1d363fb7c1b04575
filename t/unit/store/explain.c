#include "engine.h"
#include "store/store_explain.h"
#include "store/store_replication.h"

#define KEYS       40000u /* ten times what the store remembers */
#define PER_SECOND 200u

static struct engine e;

static void
begin(void)
{
    struct store_config config = engine_config(4 << 20);

    engine_init(&e, &config);
}

static void
end(void)
{
    engine_fini(&e);
}

TestSuite(explain, .init = begin, .fini = end);

static const char *
key_at(unsigned i)
{
    static char key[24];

    snprintf(key, sizeof key, "key:%u", i);
    return key;
}

static struct key_fate
fate_of(const char *key)
{
    return store_explain(e.ctx, engine_text(key));
}

static void
set_and_delete(const char *key)
{
    struct store_txn t;

    engine_set(&e, key, "x");
    engine_begin(&e, key, &t);
    store_remove(&t);
    store_unlock(&t);
}

Test(explain, overloaded_table_knows_all_within_its_reach_and_invents_little)
{
    unsigned known = 0;
    unsigned wrong = 0;

    for (unsigned i = 0; i < KEYS; i++) {
        set_and_delete(key_at(i));
        engine_pass(&e, (i + 1) % PER_SECOND == 0);
    }
    for (unsigned i = 0; i < KEYS; i++) {
        struct key_fate fate = fate_of(key_at(i));
        uint32_t age = KEYS / PER_SECOND - i / PER_SECOND;

        cr_assert(fate.kind == KEY_FATE_DELETED || fate.reach_seconds < age);
        known += fate.kind == KEY_FATE_DELETED && fate.age_seconds == age;
        wrong += fate_of(key_at(KEYS + i)).kind != KEY_FATE_NONE;
    }
    cr_assert(known >= 4000, "%u", known);
    cr_assert(wrong <= KEYS / 4000, "%u", wrong);
}

Test(explain, key_that_keeps_missing_keeps_its_cause)
{
    set_and_delete("hot");
    for (unsigned i = 0; i < KEYS; i++) {
        set_and_delete(key_at(i));
        engine_pass(&e, i % PER_SECOND == 0);
        cr_assert(store_explain_miss(e.ctx, store_hash(SLICE("hot"))) == KEY_FATE_DELETED);
        cr_assert(store_explain_miss(e.ctx, store_hash(SLICE("never"))) == KEY_FATE_NONE);
    }
    cr_assert(fate_of("hot").kind == KEY_FATE_NONE);
}

Test(explain, hot_key_gets_a_new_cause_and_keeps_it_without_misses)
{
    uint64_t hash = store_hash(SLICE("hot"));

    cr_assert(store_explain_miss(e.ctx, hash) == KEY_FATE_NONE);
    set_and_delete("hot");
    for (unsigned i = 0; i < KEYS; i++) {
        set_and_delete(key_at(i));
        engine_pass(&e, i % PER_SECOND == 0);
    }
    cr_assert(fate_of("hot").kind == KEY_FATE_NONE);
    cr_assert(store_explain_miss(e.ctx, hash) == KEY_FATE_DELETED);
}

Test(explain, removal_or_new_period_restarts_the_count_of_misses)
{
    unsigned i = 0;

    while (!store_explain_samples(store_hash(engine_text(key_at(i))))) {
        i++;
    }
    uint64_t hash = store_hash(engine_text(key_at(i)));

    cr_assert(store_explain_count_repeat(e.ctx, hash, 0) == 1);
    cr_assert(store_explain_count_repeat(e.ctx, hash, 0) == 2);
    set_and_delete(key_at(i));
    cr_assert(store_explain_count_repeat(e.ctx, hash, 0) == 1);
    cr_assert(store_explain_count_repeat(e.ctx, hash, 1) == 1);
}

Test(explain, dropped_copy_hides_an_earlier_cause)
{
    set_and_delete("k");
    engine_set(&e, "k", "again");
    cr_assert(store_drop_foreign(e.ctx, SLICE("k"), store_hash(SLICE("k")), UINT64_MAX));
    cr_assert(fate_of("k").kind == KEY_FATE_DROPPED);
}
