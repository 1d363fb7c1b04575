#include "store/replica/prefix_scopes.h"
#include "engine.h"
#include "types/key_scope.h"

static struct engine e;

static void
begin(void)
{
    struct store_config config = engine_config(16 << 20);

    config.tombstone_life = 10;
    engine_init(&e, &config);
}

static void
end(void)
{
    engine_fini(&e);
}

TestSuite(prefix_scopes, .init = begin, .fini = end);

/* The notes of a flush of a prefix without "a:b:". */
struct flush {
    struct removal_note note[3];
};

static struct flush
flush_of(const char *prefix, uint32_t delay_seconds)
{
    uint64_t own = key_scope_entry(engine_text(prefix), true);
    uint64_t other = key_scope_entry(SLICE("a:b:"), false);
    struct removal_note note = { .kind = REMOVAL_NOTE_SCOPE_ENTRY,
                                 .index = key_scope_digest(own) + key_scope_digest(other),
                                 .version = store_flush_stamp(e.ctx, 0) };
    struct flush f = { { note, note, note } };

    f.note[0].hash = own;
    f.note[1].hash = other;
    f.note[2].kind = REMOVAL_NOTE_SCOPE_FLUSH;
    f.note[2].hash = delay_seconds > 0
                         ? store_flush_stamp(e.ctx, store_seconds(e.ctx) + delay_seconds)
                         : note.version;
    return f;
}

static void
flush_apply(struct flush f)
{
    for (unsigned i = 0; i < 3; i++) {
        (void)store_delete_prefix(e.ctx, &f.note[i]);
    }
}

Test(prefix_scopes, scope_kills_nothing_until_it_has_all_entries)
{
    (void)engine_set(&e, "a:1", "v");
    (void)engine_set(&e, "a:b:1", "v");
    struct flush f = flush_of("a:", 0);

    cr_assert(store_delete_prefix(e.ctx, &f.note[2]) && store_delete_prefix(e.ctx, &f.note[0]));
    engine_settle(&e);
    cr_assert(store_delete_prefix(e.ctx, &f.note[1]));
    engine_settle(&e);
    cr_expect_eq(engine_metric(&e, M_CURR_ITEMS), 1);
    cr_expect(engine_holds(&e, "a:b:1", "v"));
    for (unsigned i = 0; i < 3; i++) {
        cr_expect(!store_delete_prefix(e.ctx, &f.note[i]), "nodes would pass it on for ever");
    }
}

Test(prefix_scopes, later_flush_replaces_one_only_while_its_delay_runs)
{
    (void)engine_set(&e, "a:1", "v");
    (void)engine_set(&e, "c:1", "v");
    struct flush missed = flush_of("c:", 10);

    flush_apply(flush_of("a:", 10));
    flush_apply(flush_of("a:", 30));
    engine_pass(&e, 20);
    cr_expect(engine_holds(&e, "a:1", "v"));
    flush_apply(flush_of("c:", 1000));
    flush_apply(missed);
    cr_expect(!engine_holds(&e, "c:1", "v"));
    engine_pass(&e, 20);
    cr_expect(!engine_holds(&e, "a:1", "v"));
}

Test(prefix_scopes, incr_in_the_iteration_that_passes_a_delayed_flush_keeps_no_value)
{
    for (int is_of_all = 0; is_of_all <= 1; is_of_all++) {
        struct store_txn t;

        (void)engine_set(&e, "a:1", "1");
        if (is_of_all) {
            store_flush(e.ctx, store_seconds(e.ctx) + 2);
        } else {
            flush_apply(flush_of("a:", 2));
        }
        store_advance_versions(e.ctx, e.now + 3 * USEC_PER_SEC);
        engine_begin(&e, "a:1", &t);
        cr_assert(store_rewrite(&t, SLICE("2"), 0));
        store_unlock(&t);
        engine_pass(&e, 4);
        cr_expect(!engine_holds(&e, "a:1", "2"), "is_of_all %d", is_of_all);
    }
}

Test(prefix_scopes, notes_of_a_store_carry_past_and_delayed_flushes)
{
    struct store_record old = { .key = SLICE("a:1"), .value = SLICE("v"), .as_of = UINT64_MAX };
    struct store_removals some;
    uint64_t cursor = 0;

    old.version = engine_set(&e, "a:1", "v");
    flush_apply(flush_of("a:", 0));
    flush_apply(flush_of("a:", 10));
    cr_assert(store_read_removals(e.store, &cursor, &some));
    end();
    begin();
    while (some.count > 0) {
        cr_expect(store_delete_prefix(e.ctx, &some.note[--some.count]));
    }
    cr_expect_eq(store_merge(e.ctx, &old), STORE_OLDER);
    (void)engine_set(&e, "a:2", "v");
    cr_expect(engine_holds(&e, "a:2", "v"));
    engine_pass(&e, 20);
    cr_expect(!engine_holds(&e, "a:2", "v"));
}

Test(prefix_scopes, flushes_in_a_loop_take_no_room_and_hold_up_no_reply)
{
    struct flush first = flush_of("a:", 0);

    flush_apply(first);
    for (unsigned i = 0; i < 2000; i++) {
        (void)store_sweep_prefixes(e.ctx, 100);
        flush_apply(flush_of("a:", 0));
    }
    cr_expect(store_await_prefix(e.store, &first.note[2]).is_final);
    cr_expect(store_has_room_for_scope(e.store, 1, false));
}

Test(prefix_scopes, deletions_leave_room_for_flushes_and_a_full_table_keeps_the_newest)
{
    for (unsigned i = 0; i < PREFIX_SCOPES + 10; i++) {
        char prefix[16];

        snprintf(prefix, sizeof prefix, "%u:", i);
        (void)engine_set(&e, prefix, "v");
        flush_apply(flush_of(prefix, 0));
        cr_assert(!engine_holds(&e, prefix, "v"));
        if (i == 200) {
            cr_expect(!store_has_room_for_scope(e.store, 1, false));
            cr_expect(store_has_room_for_scope(e.store, 1, true));
        }
    }
}

Test(prefix_scopes, tenant_that_deletes_many_prefixes_leaves_room_for_others)
{
    char prefix[16] = "first";

    for (unsigned i = 0; store_has_room_for_prefix(e.store, engine_text(prefix), 1); i++) {
        struct removal_note note =
            store_prefix_note(engine_text(prefix), store_flush_stamp(e.ctx, 0));

        note.touches = 1;
        cr_assert(store_delete_prefix(e.ctx, &note));
        snprintf(prefix, sizeof prefix, "%u:", i);
    }
    cr_expect(store_has_room_for_prefix(e.store, engine_text(prefix), 2));
}
