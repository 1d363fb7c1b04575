#include "store/replica/prefix_rules.h"
#include "effort.h"
#include "engine.h"
#include "store/store_replication.h"

static struct engine e;

static void
begin(void)
{
    struct store_config config = engine_config(16 << 20);

    config.tombstone_life = 10;
    config.clock_ahead_max = 5 * USEC_PER_SEC;
    engine_init(&e, &config);
}

static void
end(void)
{
    engine_fini(&e);
}

TestSuite(prefix_rules, .init = begin, .fini = end);

static uint64_t
prefix_delete(const char *prefix)
{
    struct removal_note note = store_prefix_note(engine_text(prefix), store_flush_stamp(e.ctx, 0));

    cr_assert(store_delete_prefix(e.ctx, &note));
    return note.version;
}

static char many[PREFIX_SHARD_RULES + 1][24];

/* Deletes so many of many[], which all share the shard of "first:". */
static void
many_delete(unsigned count)
{
    for (unsigned i = 0, n = 0; n <= PREFIX_SHARD_RULES; i++) {
        snprintf(many[n], sizeof many[n], "many-%u:", i);
        uint64_t differs = store_hash(engine_text(many[n])) ^ store_hash(SLICE("first:"));

        n += differs >> (64 - PREFIX_SHARD_BITS) == 0;
    }
    for (unsigned i = 0; i < count; i++) {
        (void)prefix_delete(many[i]);
    }
}

static struct store_record
record_of(const char *key, uint64_t version)
{
    return (
        struct store_record){ .key = engine_text(key), .value = SLICE("v"), .version = version };
}

Test(prefix_rules, deletion_hides_earlier_keys_with_the_prefix_before_any_sweep)
{
    static const char *const gone[] = { "user:", "user:1" }, *const kept[] = { "user", "a-user:1" };
    struct store_hit hit;

    for (size_t i = 0; i < 2; i++) {
        (void)engine_set(&e, gone[i], "v");
        (void)engine_set(&e, kept[i], "v");
    }
    (void)prefix_delete("user:");
    (void)engine_set(&e, "user:2", "later");
    for (size_t i = 0; i < 2; i++) {
        cr_expect_eq(engine_look(&e, gone[i], &hit), STORE_FLUSHED, "%s", gone[i]);
        cr_expect(engine_holds(&e, kept[i], "v"), "%s", kept[i]);
    }
    cr_expect(engine_holds(&e, "user:2", "later"));
}

Test(prefix_rules, sweep_frees_the_items_also_of_a_deletion_that_comes_during_it)
{
    for (unsigned i = 0; i < 3000; i++) {
        char key[32];

        snprintf(key, sizeof key, "%c:%u", "abc"[i % 3], i);
        (void)engine_set(&e, key, "v");
    }
    (void)prefix_delete("a:");
    cr_assert(store_sweep_prefixes(e.ctx, 500));
    (void)prefix_delete("b:");
    engine_settle(&e);
    cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), 1000);
    cr_expect(!store_sweep_prefixes(e.ctx, 1));
}

Test(prefix_rules, older_record_is_refused_on_every_path_after_the_sweep)
{
    uint64_t own = engine_set(&e, "p:own", "v"), version;
    struct store_hit hit;

    cr_assert(store_mark_unverified(e.ctx, SLICE("p:own"), store_hash(SLICE("p:own")), own));
    version = prefix_delete("p:");
    cr_expect(!store_revive(e.ctx, SLICE("p:own"), store_hash(SLICE("p:own")), UINT64_MAX));
    engine_settle(&e);
    struct store_record old = record_of("p:1", version), later = record_of("p:2", version + 1);

    old.ignores = STORE_DOUBTS_ALL;
    old.as_of = UINT64_MAX;
    cr_expect_eq(store_decide_handoff(e.ctx, &old), STORE_REFUSED);
    cr_expect_eq(store_verify(e.ctx, &old), STORE_OLDER);
    cr_expect_eq(store_merge(e.ctx, &old), STORE_OLDER);
    cr_expect_eq(engine_look(&e, "p:1", &hit), STORE_MISS);
    cr_expect_eq(store_merge(e.ctx, &later), STORE_MERGED);
}

Test(prefix_rules, full_table_is_carried_by_the_notes_on_removals)
{
    struct store_config config = engine_config(16 << 20);
    uint64_t version = engine_set(&e, "other", "v");
    struct store_removals some;
    struct engine next;
    unsigned refused = 0;

    many_delete(PREFIX_SHARD_RULES);
    engine_init(&next, &config);
    for (uint64_t cursor = 0; store_read_removals(e.store, &cursor, &some);) {
        for (unsigned i = 0; i < some.count; i++) {
            store_resume_removal(next.store, &some.note[i], next.now);
        }
    }
    for (unsigned i = 0; i < PREFIX_SHARD_RULES; i++) {
        char key[32];

        snprintf(key, sizeof key, "%.23skey", many[i]);
        struct store_record old = record_of(key, version);

        refused += store_merge(next.ctx, &old) == STORE_OLDER;
    }
    cr_expect_eq(refused, PREFIX_SHARD_RULES);
    engine_fini(&next);
}

Test(prefix_rules, there_is_no_room_while_a_node_may_need_all_rules)
{
    many_delete(PREFIX_SHARD_NEEDED);
    engine_settle(&e);
    cr_expect(!store_has_room_for_prefix(e.store, SLICE("first:"), 0));
    cr_expect(store_has_room_for_prefix(e.store, engine_text(many[7]), 0), "it replaces its rule");
    engine_pass(&e, 100);
    store_none_away_at(e.store, store_version_at(e.store, e.now));
    cr_expect(store_has_room_for_prefix(e.store, SLICE("first:"), 0));
}

Test(prefix_rules, rule_that_is_given_up_leaves_a_doubt_and_is_no_news_again)
{
    struct store_record old = record_of("first:1", engine_set(&e, "other", "v"));
    struct removal_note note = store_prefix_note(SLICE("first:"), prefix_delete("first:"));

    many_delete(PREFIX_SHARD_RULES);
    cr_expect_eq(store_decide_handoff(e.ctx, &old), STORE_PURGED);
    cr_expect(!store_delete_prefix(e.ctx, &note), "or nodes would pass it around forever");
}

Test(prefix_rules, malformed_note_is_ignored)
{
    struct removal_note note = store_prefix_note(SLICE("p"), engine_set(&e, "p", "v"));

    note.scale = 0;
    cr_expect(!store_delete_prefix(e.ctx, &note));
    note.scale = 1;
    note.version = INT64_MAX;
    cr_expect(!store_delete_prefix(e.ctx, &note));
    cr_expect(engine_holds(&e, "p", "v"));
}

Test(prefix_rules, each_key_counts_once_for_the_deletion_that_has_killed_it)
{
    static const struct {
        const char *set, *prefix;
        uint64_t keys;
        const char *why;
    } rows[] = {
        { "a:1", "a:", 2, "a:1 is replaced before the sweep" },
        { "a:1", "a:", 1, "only the new a:1" },
        { "ab", "a", 1, "the longer prefix came first" },
        { "b", "a:", 0, "nothing is left" },
    };
    struct removal_note note[4];

    (void)engine_set(&e, "a:0", "v");
    for (size_t i = 0; i < 4; i++) {
        (void)engine_set(&e, rows[i].set, "v");
        note[i] = store_prefix_note(engine_text(rows[i].prefix), prefix_delete(rows[i].prefix));
        cr_expect(!store_await_prefix(e.store, &note[i]).is_final);
    }
    engine_settle(&e);
    for (size_t i = 0; i < 4; i++) {
        struct store_prefix_tally tally = store_await_prefix(e.store, &note[i]);

        cr_expect(tally.is_final && tally.keys == rows[i].keys, "%s", rows[i].why);
    }
}

Test(prefix_rules, one_prefix_that_is_deleted_again_and_again_displaces_no_needed_rule)
{
    struct store_record old = record_of(many[0], engine_set(&e, "other", "v"));

    many_delete(PREFIX_SHARD_NEEDED - 1);
    for (unsigned i = 0; i < 2 * PREFIX_SHARD_RULES; i++) {
        cr_assert(store_has_room_for_prefix(e.store, SLICE("first:"), 0));
        (void)prefix_delete("first:");
    }
    old.key = engine_text(many[0]);
    cr_expect_eq(store_merge(e.ctx, &old), STORE_OLDER);
}

Test(prefix_rules, a_hundred_a_second_find_room_long_after_the_table_is_full, LONG_ONLY)
{
    for (unsigned i = 0; i < 50000; i++) {
        char prefix[32];

        snprintf(prefix, sizeof prefix, "p%u:", i);
        cr_assert(store_has_room_for_prefix(e.store, engine_text(prefix), 0), "number %u", i);
        (void)prefix_delete(prefix);
        if (i % 100 == 0) {
            engine_pass(&e, 1);
            engine_settle(&e);
            store_none_away_at(e.store, store_version_at(e.store, e.now));
        }
    }
}
