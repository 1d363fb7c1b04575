#include "engine.h"

#include "store/store_replication.h"

/* What a client may do to a key, as far as other nodes are concerned. */
enum deed { GET, BUMP, FETCH, SET, APPEND, REWRITE, TOUCH, TOUCH_SAME, MARK, STAMP, DELETE, FAIL };

static void
do_to(struct engine *e, struct store_txn *t, enum deed deed)
{
    struct store_spec spec = { .key = t->key, .value_len = 1 };
    struct item *it;

    switch (deed) {
    case GET:
        break;
    case BUMP:
        store_bump(t);
        break;
    case FETCH:
        store_fetch(t);
        break;
    case SET:
        it = store_alloc(e->ctx, &spec);
        item_write(e->ctx, it, 0, "s", 1);
        cr_assert_neq(store_publish(t, &it), 0);
        break;
    case APPEND:
        cr_assert(store_concat(t, false, SLICE("+"), NULL));
        break;
    case REWRITE:
        cr_assert(store_rewrite(t, SLICE("new"), 0));
        break;
    case TOUCH:
        cr_assert(store_set_expiry(t, 5000));
        break;
    case TOUCH_SAME:
        cr_assert(store_set_expiry(t, 0));
        break;
    case MARK:
        store_mark(t, false, true);
        break;
    case STAMP:
        cr_assert(store_new_version(t, 77));
        break;
    case DELETE:
        store_remove(t);
        break;
    case FAIL:
        cr_assert_not(store_rewrite(t, SLICE("longer"), 0));
        break;
    }
}

/* A replica that is told of each change, and of nothing else, shows what the first node shows. */
Test(txn_record, each_change_yields_a_record_that_syncs_a_replica)
{
    static const struct {
        enum deed deed;
        bool told;
        const char *value; /* afterwards; NULL: none */
        const char *why;
    } row[] = {
        { GET, false, "old", "looking is no change" },
        { BUMP, false, "old", "an access is a hint" },
        { FETCH, false, "old", "reading is no change" },
        { FAIL, false, "old", "what was not done is not told" },
        { TOUCH_SAME, false, "old", "the expiry is what it was" },
        { SET, true, "s", "a new value" },
        { APPEND, true, "old+", "a longer value" },
        { REWRITE, true, "new", "the same length in place" },
        { TOUCH, true, "old", "another expiry" },
        { MARK, true, "old", "a client may recache it" },
        { STAMP, true, "old", "another cas" },
        { DELETE, true, NULL, "it is gone" },
    };
    struct store_config config = engine_config(8 << 20);

    config.tombstone_life = 60;
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct engine a, b;
        struct store_record r;
        struct store_txn t;
        struct store_hit ha, hb;
        engine_init(&a, &config);
        engine_init(&b, &config);
        (void)engine_set(&a, "k", "old");
        engine_begin(&a, "k", &t);
        t.changed = true; /* the copy as it was */
        cr_assert(store_txn_record(&t, &r));
        cr_assert_eq(store_merge(b.ctx, &r), STORE_MERGED);
        store_unlock(&t);
        engine_begin(&a, "k", &t);
        do_to(&a, &t, row[i].deed);
        cr_expect_eq(store_txn_record(&t, &r), row[i].told, "%s", row[i].why);
        cr_expect(!row[i].told || store_merge(b.ctx, &r) == STORE_MERGED, "%s", row[i].why);
        store_unlock(&t);
        if (row[i].value == NULL) {
            cr_expect_eq(engine_look(&b, "k", &hb), STORE_MISS, "%s", row[i].why);
        } else {
            cr_assert_eq(engine_look(&a, "k", &ha), STORE_HIT);
            cr_assert_eq(engine_look(&b, "k", &hb), STORE_HIT);
            cr_expect(slice_is(ha.value, row[i].value) && slice_is(hb.value, row[i].value), "%s",
                      row[i].why);
            cr_expect(ha.version == hb.version && ha.cas == hb.cas && ha.expires == hb.expires &&
                          ha.win_sent == hb.win_sent && ha.stale == hb.stale,
                      "%s", row[i].why);
        }
        engine_fini(&a);
        engine_fini(&b);
    }
}

/* What is called plain is told in full by the few fields of that; a new short value is. */
Test(txn_record, plain_record_is_complete)
{
    const struct store_config config = engine_config(8 << 20);
    static const char *const names[] = { "plain", "flags", "expires", "long" };
    static char value[4096]; /* from here on it is not copied */
    struct store_plain p;
    struct store_record r;
    struct store_txn t;
    struct engine e;

    engine_init(&e, &config);
    for (unsigned i = 0; i < 4; i++) {
        size_t len = i == 3 ? sizeof value : 5;

        (void)engine_put(&e, names[i], slice_of(value, len), i == 2 ? 100 : 0, i == 1 ? 7 : 0);
        engine_begin(&e, names[i], &t);
        cr_expect_not(store_txn_record_plain(&t, &p), "nothing has changed");
        t.changed = true;
        cr_expect_eq(store_txn_record_plain(&t, &p), i == 0, "%s", names[i]);
        if (i == 0) {
            cr_assert(store_txn_record(&t, &r));
            cr_expect(p.version == r.version && p.frequency == r.frequency);
            cr_expect(slice_is(slice_of(p.bytes, p.key_len), "plain"));
            cr_expect(p.value_len == 5 && p.bytes + p.key_len == r.value.ptr);
        }
        store_unlock(&t);
    }
    for (int deed = MARK; deed <= DELETE; deed++) { /* a mark, a cas, and nothing any more */
        (void)engine_set(&e, "k", "old");
        engine_begin(&e, "k", &t);
        do_to(&e, &t, (enum deed)deed);
        cr_expect_not(store_txn_record_plain(&t, &p), "deed %d", deed);
        store_unlock(&t);
    }
    engine_fini(&e);
}

/* A large value is not copied under its bucket's lock, so its sender may take its time. */
Test(txn_record, a_large_value_is_pinned_until_it_is_given_back)
{
    const struct store_config config = engine_config(8 << 20);
    static char large[50000];
    struct value_cursor v;
    struct store_record r;
    struct store_txn t;
    struct engine e;
    size_t n, seen = 0;

    memset(large, 'x', sizeof large);
    engine_init(&e, &config);
    (void)engine_put(&e, "k", slice_of(large, sizeof large), 0, 0);
    engine_begin(&e, "k", &t);
    store_mark(&t, true, false);
    cr_assert(store_txn_record(&t, &r));
    store_unlock(&t);
    cr_expect(r.value.ptr == NULL && r.value.len == sizeof large && r.stale);
    cr_assert_not_null(r.pinned);
    (void)engine_set(&e, "k", "short");
    value_cursor_init(&v, e.store, r.pinned);
    for (const char *p; (p = value_cursor_span(&v, e.store, &n)) != NULL; seen += n) {
        cr_expect(p[0] == 'x' && p[n - 1] == 'x');
        value_cursor_advance(&v, e.store, n);
    }
    cr_expect_eq(seen, sizeof large);
    store_unpin(e.ctx, r.pinned);
    engine_fini(&e);
}

/* Nothing may stay of a key elsewhere because there was no room here to remember its end. */
Test(txn_record, a_removal_has_a_version_even_if_nothing_remembers_it)
{
    struct store_record r, again;
    struct store_txn t;

    for (unsigned life = 0; life <= 60; life += 60) {
        struct store_config config = engine_config(8 << 20);
        struct engine e;
        config.tombstone_life = life;
        engine_init(&e, &config);
        uint64_t v = engine_set(&e, "k", "v");
        engine_begin(&e, "k", &t);
        store_remove(&t);
        cr_assert(store_txn_record(&t, &r) && store_txn_record(&t, &again));
        store_unlock(&t);
        cr_expect(r.tombstone && !r.only_over && r.version > v && slice_is(r.key, "k"));
        cr_expect(r.expires > store_seconds(e.ctx), "it may be forgotten some time");
        cr_expect_eq(again.version, r.version, "one removal has one version");
        cr_expect(engine_set(&e, "k", "w") > r.version, "what comes next wins over it");
        engine_fini(&e);
    }
}

/* A delete of what this node has lost still reaches the copies, and costs those nothing that have
 * none. */
Test(txn_record, an_absence_removes_older_copies_and_leaves_nothing_elsewhere)
{
    struct store_config config = engine_config(8 << 20);
    struct store_record absent, r;
    struct store_txn t;
    struct engine a, b;

    config.tombstone_life = 60;
    engine_init(&a, &config);
    engine_init(&b, &config);
    uint64_t v = engine_set(&b, "k", "copy");
    engine_pass(&a, 1);
    engine_begin(&a, "k", &t);
    cr_assert(store_txn_absent_record(&t, &absent));
    cr_expect_not(store_txn_record(&t, &r), "nothing was changed here");
    store_unlock(&t);
    cr_expect(absent.tombstone && absent.only_over && absent.version > v);
    cr_expect(engine_set(&a, "k", "new") > absent.version);
    engine_begin(&a, "k", &t);
    cr_expect_not(store_txn_absent_record(&t, &r), "it is there");
    store_unlock(&t);

    struct store_record late = { .key = SLICE("k"), .value = SLICE("copy"), .version = v };
    r = absent;
    cr_expect_eq(store_merge(b.ctx, &r), STORE_MERGED);
    cr_expect_eq(store_merge(b.ctx, &late), STORE_OLDER, "it is remembered where it had a copy");
    engine_pass(&b, 2);
    uint64_t newer = engine_set(&b, "k", "newer");
    r = absent;
    cr_expect_eq(store_merge(b.ctx, &r), STORE_OLDER);
    cr_expect(newer > absent.version && engine_holds(&b, "k", "newer"));

    r = absent;
    r.key = SLICE("nobody's");
    cr_expect_eq(store_merge(b.ctx, &r), STORE_OLDER);
    engine_begin(&b, "nobody's", &t);
    cr_expect_null(t.raw, "no memory is used for absent keys");
    store_unlock(&t);
    engine_fini(&a);
    engine_fini(&b);
}
