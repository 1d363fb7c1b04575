/*
 * repair.c - tests the repair of a primary that has missed writes before it took over.
 *
 * Three nodes keep two copies of a key. FORMER is its first primary, and NEXT its replica.
 */
#include "dropping.h"
#include "effort.h"
#include "mesh.h"
#include "node/replication/invalidation.h"
#include "node/replication/missed_writes.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/repair.h"
#include "proto/record_codec.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <stdio.h>

#define MSEC USEC_PER_MSEC
#define SEC  USEC_PER_SEC
#define LONG 100000u
#define MANY 3000u /* keys: several pages */

enum { FORMER, NEXT, OTHER, NODES };

static struct mesh m;
static char        key[64];

static void
pass(usec_t time)
{
    for (; time > 0; time -= 5 * MSEC) {
        mesh_wait(&m, 5 * MSEC);
    }
}

static struct slice
key_slice(void)
{
    return slice_of(key, strlen(key));
}

/* Selects the next key of FORMER and NEXT; *cursor starts at 0. */
static void
key_next(unsigned *cursor)
{
    do {
        sprintf(key, "key%u", (*cursor)++);
    } while (view_holds(m.node[OTHER].worker->view, key_slice(), store_hash(key_slice())) ||
             ring_owner(m.node[OTHER].worker->view->ring, key_slice(), store_hash(key_slice())) !=
                 FORMER);
}

static const char *level = "write_level=one";

static void
begin_with(bool is_ketama)
{
    mesh_init(&m, NODES, (const char *const[]){ "tombstone_life=1m", level, NULL });
    m.replicas = 2;
    m.is_ketama = is_ketama;
    mesh_wait(&m, 100 * SEC);
    mesh_settle_and_sweep(&m);
    key_next(&(unsigned){ 0 });
}

static void
begin(void)
{
    begin_with(false);
}

static void
end(void)
{
    mesh_fini(&m);
}

TestSuite(repair, .init = begin, .fini = end);

/* A client of node i sets the key to len times that letter. */
static void
set(unsigned i, char letter, size_t len, unsigned ttl)
{
    static char text[LONG + 100];
    size_t at = (size_t)sprintf(text, "set %s 0 %u %zu\r\n", key, ttl, len);
    struct drive d;

    memset(text + at, letter, len);
    memcpy(text + at + len, "\r\n", 2);
    mesh_client(&m, i, &d);
    mesh_say(&m, &d, text, at + len + 2, DRIVE_ALL);
    cr_assert(slice_is(slice_of(d.got.ptr, d.got.len), "STORED\r\n"));
    drive_fini(&d);
}

/* The same at FORMER, whose queue for NEXT is full, and which sends no invalidation. */
static void
set_dropped(char letter, size_t len, unsigned ttl)
{
    struct link *l = m.wire[FORMER][NEXT].link;
    struct view *v = m.node[FORMER].node->view;
    struct member_info info = v->node[NEXT].info;

    l->flight += LINK_FLIGHT_MAX;
    member_level_set(&v->node[NEXT].info, CAN_REMOVALS - 1);
    set(FORMER, letter, len, ttl);
    v->node[NEXT].info = info;
    l->flight -= LINK_FLIGHT_MAX;
}

/* Returns the letter that a client reads; '-' for a miss. */
static char
get(void)
{
    char line[100], letter;
    struct drive d;

    mesh_client(&m, OTHER, &d);
    mesh_say(&m, &d, line, (size_t)sprintf(line, "get %s\r\n", key), DRIVE_ALL);
    letter = d.got.len > 8 ? d.got.ptr[d.got.len - 8] : '-';
    drive_fini(&d);
    return letter;
}

static void
version_take(void *arg, const struct store_record *r)
{
    *(uint64_t *)arg = r->version;
}

/* Removes FORMER's record, if any, and notes that, as an eviction does. */
static void
evict(void)
{
    struct store_ctx *ctx = m.node[FORMER].worker->ctx;
    uint64_t version = 0;

    store_show(ctx, store_hash(key_slice()), STORE_ANY, version_take, &version);
    if (version != 0) {
        (void)store_drop_foreign(ctx, key_slice(), store_hash(key_slice()), version);
        dropping_end(ctx, key_slice(), version);
    }
}

/* FORMER has left the ring, or has returned to it. It begins to compare. */
static void
take_over(bool was_away)
{
    m.place[FORMER] = was_away ? RING_SYNCING : RING_REPLACED;
    m.was_away[FORMER] = was_away;
    m.compares[FORMER] = true;
    m.copies++;
    mesh_settle_and_sweep(&m);
}

static void
resync_await(void)
{
    for (unsigned i = 0; i < 1000 && m.node[FORMER].worker->copied != m.copies; i++) {
        pass(5 * MSEC);
    }
    cr_assert_eq(m.node[FORMER].worker->copied, m.copies);
}

static int64_t
deletions(void)
{
    return drive_metric(&m.node[FORMER], M_REPAIR_DELETIONS) +
           drive_metric(&m.node[NEXT], M_OUTDATED_DELETIONS);
}

/* NEXT has the value 'a'. It has missed 'b', which FORMER has evicted. */
static void
write_is_lost(void)
{
    set(FORMER, 'a', 1, 0);
    set_dropped('b', 1, 0);
    evict();
}

Test(repair, older_value_goes_if_the_missed_write_was_evicted)
{
    for (unsigned n = 0; n < 4; n++) {
        end();
        begin_with(n / 2);
        write_is_lost();
        take_over(n % 2);
        resync_await();
        cr_expect_eq(get(), '-', "ketama %u, was away %u", n / 2, n % 2);
        cr_expect_eq(deletions(), 1);
    }
}

Test(repair, node_that_was_alone_repairs_no_other)
{
    write_is_lost();
    take_over(true);
    cr_assert_neq(repair_until(m.wire[FORMER][NEXT].link), 0);
    store_end_lone_life(m.node[FORMER].node->store, false, m.node[FORMER].worker->now);
    cr_expect_eq(repair_until(m.wire[FORMER][NEXT].link), 0);
}

Test(repair, listed_copy_that_has_missed_a_touch_goes_without_a_tombstone)
{
    struct worker *w = m.node[FORMER].worker;
    struct store_record touch = { .key = key_slice(), .touches = 1 };
    char list[200];

    set(FORMER, 'a', 1, 0);
    store_show(w->ctx, store_hash(touch.key), STORE_ANY, version_take, &touch.version);
    take_over(true);
    resync_await();
    evict();
    cr_assert(store_drop_record(w->ctx, &touch, STORE_DROP_DECLINED));
    for (int is_later = 0; is_later < 2; is_later++) {
        struct record listed = { .key = touch.key, .version = touch.version };
        struct peer_page page = { .now_ms = store_time_of(touch.version) / MSEC + 1500 };
        struct peer_frame f = { .type = PEER_RECORDS, .count = 1 };

        page.now_ms += is_later * 5000;
        peer_write_page(&page, list);
        size_t len = PEER_PAGE_HEAD + record_codec_write(&listed, list + PEER_PAGE_HEAD);

        cr_assert(repair_on_records(m.wire[FORMER][NEXT].link, &f, slice_of(list, len)));
        pass(5 * MSEC);
        cr_expect_eq(store_presence_of(m.node[NEXT].worker->ctx, store_hash(touch.key)),
                     is_later ? STORE_NO_RECORD : STORE_HAS_VALUE,
                     "unless the touch may have overtaken the list");
    }
}

/* FORMER may evict its hidden record, and then nothing would correct the expiry time of NEXT. */
Test(repair, listed_copy_goes_if_a_hidden_record_has_a_later_touch)
{
    end();
    level = "write_level=all";
    begin();
    struct worker *w = m.node[FORMER].worker;
    struct store_record touch = { .key = key_slice(), .touches = 1 };
    struct view *saved = view_copy(w->view, 0);
    struct peer_frame f = { .type = PEER_RECORDS, .count = 1 };
    char list[200];

    set(FORMER, 'a', 1, 0);
    store_show(w->ctx, store_hash(touch.key), STORE_ANY, version_take, &touch.version);
    cr_assert(store_merge_touch(w->ctx, &touch));
    for (unsigned i = 0; i < NODES; i++) {
        saved->node[i].info.nonce++;
    }
    m.saved[FORMER] = saved;
    m.hides[FORMER] = true;
    m.node[FORMER].node->restored_until = touch.version;
    take_over(true);
    peer_write_page(&(struct peer_page){ 0 }, list);
    size_t len = record_codec_write(&(struct record){ .key = touch.key, .version = touch.version },
                                    list + PEER_PAGE_HEAD);

    cr_assert(
        repair_on_records(m.wire[FORMER][NEXT].link, &f, slice_of(list, PEER_PAGE_HEAD + len)));
    pass(5 * MSEC);
    cr_expect_eq(store_presence_of(m.node[NEXT].worker->ctx, store_hash(touch.key)),
                 STORE_NO_RECORD);
    cr_expect_neq(store_presence_of(w->ctx, store_hash(touch.key)), STORE_NO_RECORD);
    view_free(saved);
}

/* NEXT has missed a touch. A note on it reaches NEXT before the touched value does. */
Test(repair, note_on_a_missed_touch_hides_the_value_until_the_touched_one_arrives)
{
    struct store_ctx *ctx = m.node[NEXT].worker->ctx;
    struct store_record touched = { .key = key_slice(), .value = SLICE("a"), .touches = 1 };

    set(FORMER, 'a', 1, 0);
    set_dropped('x', 1, 0); /* so that FORMER repairs NEXT */
    store_show(ctx, store_hash(touched.key), STORE_ANY, version_take, &touched.version);
    key_next(&(unsigned){ 1000 });
    touched.key = key_slice();
    cr_assert_eq(store_merge(ctx, &(struct store_record){ .key = touched.key, .value = SLICE("a"),
                                                          .version = touched.version }),
                 STORE_MERGED);
    cr_assert(store_drop_record(m.node[FORMER].worker->ctx, &touched, STORE_DROP_DECLINED));
    take_over(false);
    resync_await();
    cr_expect_eq(get(), '-');
    cr_expect(m.node[OTHER].node->gap & GAP_MISSED, "its new replica may have the old expiry time");
    cr_expect_eq(store_merge(ctx, &touched), STORE_MERGED);
    cr_expect_eq(get(), 'a');
}

Test(repair, older_value_goes_if_the_missed_write_has_expired)
{
    set(FORMER, 'a', LONG, 0);
    pass(3 * SEC);
    set_dropped('b', 1, 1);
    pass(3 * SEC);
    take_over(false);
    resync_await();
    cr_expect_eq(get(), '-');
}

Test(repair, older_value_goes_if_a_node_that_rejoins_has_evicted_its_write)
{
    set(FORMER, 'a', 1, 0);
    m.dead[NEXT] = true;
    m.place[NEXT] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    set(FORMER, 'b', 1, 0);
    evict();
    m.dead[NEXT] = false;
    m.place[NEXT] = RING_UP;
    take_over(true);
    resync_await();
    cr_expect_eq(get(), '-');
}

Test(repair, older_value_goes_if_a_deposed_primary_has_evicted_its_refused_write)
{
    static const bool all[MESH_MAX] = { true, true, true };

    set(FORMER, 'a', 1, 0);
    m.place[FORMER] = RING_SYNCING;
    mesh_view(&m, NEXT, all);
    set(FORMER, 'b', 1, 0);
    cr_assert_eq(drive_metric(&m.node[NEXT], M_COPIES_REFUSED), 1);
    evict();
    take_over(true);
    resync_await();
    cr_expect_eq(get(), '-');
}

/* A resync evicts unverified records first, and the handoff comes last. */
Test(repair, missed_write_counts_even_if_it_is_evicted_before_the_handoff)
{
    static const struct { size_t len; bool evicts; char reads; const char *why; } row[] = {
        { 1, true, 'b', "a small value is sent at once" },
        { LONG, true, '-', "a tombstone stands for a large one" },
        { LONG, false, 'b', "... until the handoff brings it" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        begin();
        set(FORMER, 'a', 1, 0);
        pass(5 * MSEC);
        set_dropped('b', row[i].len, 0);
        m.held[FORMER][OTHER] = true; /* the handoff waits for all pages */
        take_over(false);
        pass(100 * MSEC);
        if (row[i].evicts) {
            evict();
        }
        m.held[FORMER][OTHER] = false;
        resync_await();
        cr_expect_eq(get(), row[i].reads, "%s", row[i].why);
    }
}

Test(repair, evictions_cost_nothing_if_no_write_was_missed)
{
    set(FORMER, 'a', 1, 0);
    evict();
    take_over(true);
    resync_await();
    cr_expect_eq(get(), 'a');
}

Test(repair, value_stays_if_it_was_written_after_the_missed_write)
{
    write_is_lost();
    pass(3 * SEC);
    set(FORMER, 'c', 1, 0);
    evict();
    take_over(false);
    resync_await();
    cr_expect_eq(get(), 'c');
}

/* Such a node has resynced before it serves again. */
Test(repair, writes_for_a_dead_node_count_only_if_the_writer_rejoins)
{
    m.dead[NEXT] = true;
    m.place[NEXT] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    set(FORMER, 'a', 1, 0);
    m.dead[NEXT] = false;
    m.place[NEXT] = RING_UP;
    m.held[FORMER][NEXT] = true;
    take_over(false);
    cr_expect_eq(repair_until(m.wire[FORMER][NEXT].link), 0);
}

Test(repair, replica_that_stays_one_is_not_repaired)
{
    for (unsigned n = 0; n < 2; n++) {
        end();
        begin_with(n);
        pass(25 * SEC);
        write_is_lost();
        m.compares[FORMER] = true;
        mesh_settle_and_sweep(&m);
        cr_expect_eq(repair_until(m.wire[FORMER][NEXT].link), 0, "ketama %u", n);
    }
}

/* The former primary lacks all keys of the group by then. */
Test(repair, missed_writes_are_forgotten_after_a_quiet_takeover)
{
    m.degraded_at = DRIVE_START + 90 * SEC;
    write_is_lost();
    m.place[FORMER] = RING_REPLACED;
    mesh_settle_and_sweep(&m);
    pass(25 * SEC);
    m.compares[FORMER] = true;
    mesh_settle_and_sweep(&m);
    cr_expect_eq(repair_until(m.wire[FORMER][NEXT].link), 0);
}

Test(repair, only_outdated_values_go_from_many_pages_over_a_breaking_link)
{
    static char keys[MANY][sizeof key];
    unsigned cursor = 0, wrong = 0;

    for (unsigned i = 0; i < MANY; i++) {
        key_next(&cursor);
        memcpy(keys[i], key, sizeof key);
        set(FORMER, 'a', 1, 0);
        if (i % 3 > 0) {
            set_dropped('b', 1, 0);
        }
        if (i % 3 > 1) {
            evict();
        }
    }
    m.mute[FORMER][NEXT] = true;
    take_over(false);
    mesh_break(&m, FORMER, NEXT);
    m.mute[FORMER][NEXT] = false;
    resync_await();
    for (unsigned i = 0; i < MANY; i++) {
        memcpy(key, keys[i], sizeof key);
        wrong += get() != "ab-"[i % 3];
    }
    cr_expect_eq(wrong, 0);
}

/* The primary lists its keys, but refuses offers while it has a backlog. */
Test(repair, page_is_repeated_if_its_offers_are_refused)
{
    struct link *busy = m.wire[NEXT][OTHER].link;

    write_is_lost();
    busy->relays++;
    busy->bulk.bytes += LINK_QUEUE_MAX;
    m.held[NEXT][OTHER] = true;
    take_over(false);
    pass(100 * MSEC);
    cr_assert_eq(get(), 'a');
    busy->relays--;
    busy->bulk.bytes -= LINK_QUEUE_MAX;
    m.held[NEXT][OTHER] = false;
    resync_await();
    cr_expect_eq(get(), '-');
}

/* A node of 0.1.0 would close the connection. */
Test(repair, primary_without_offers_is_not_repaired)
{
    m.no_offers[NEXT] = true;
    write_is_lost();
    take_over(false);
    resync_await();
    cr_expect_eq(deletions(), 0);
}

Test(repair, malformed_list_is_refused)
{
    static const char zeros[PEER_PAGE_HEAD + 1];
    static const struct { uint16_t count; size_t len; bool good; const char *why; } row[] = {
        { 0, PEER_PAGE_HEAD, true, "an empty list" },
        { 0, PEER_PAGE_HEAD - 1, false, "the head is cut" },
        { 0, PEER_PAGE_HEAD + 1, false, "a byte follows" },
        { 1, PEER_PAGE_HEAD, false, "a record is missing" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct peer_frame f = { .type = PEER_RECORDS, .count = row[i].count };

        cr_expect_eq(repair_on_records(m.wire[FORMER][NEXT].link, &f, slice_of(zeros, row[i].len)),
                     row[i].good, "%s", row[i].why);
    }
}

/* -- a primary that started before this node --------------------------------------------------- */

/* Gives a node a record of the key, without telling the others. */
static void
put(unsigned i, const char *value, uint64_t version)
{
    struct store_record r = { .key = key_slice(), .value = slice_of(value, 1), .version = version };

    cr_assert_eq(store_merge(m.node[i].worker->ctx, &r), STORE_MERGED);
}

/* FORMER removes so many newer records of other keys that it knows none of its own exactly. */
static void
removals_flood(uint64_t version)
{
    for (uint64_t n = 0; n < 60000; n++) {
        struct removal_note other = { .kind = REMOVAL_NOTE_KEY, .version = version + n,
                                      .hash = store_hash(slice_of((const char *)&n, sizeof n)) };

        store_resume_removal(m.node[FORMER].node->store, &other, m.node[FORMER].worker->now);
    }
}

static const char long_value[LONG];

/* FORMER stores records of other keys, until it has evicted its unverified one. */
static void
memory_flood(void)
{
    struct worker *w = m.node[FORMER].worker;

    for (unsigned n = 0; n < 100000 && store_unverified(w->node->store) > 0; n++) {
        struct store_record r = { .key = slice_of((const char *)&n, sizeof n),
                                  .value = slice_of(long_value, LONG),
                                  .version = store_version_at(w->node->store, w->now) + n };

        (void)store_merge(w->ctx, &r);
    }
}

static bool
has_value(unsigned i)
{
    struct store_hit hit;

    return store_get(m.node[i].worker->ctx, key_slice(), store_hash(key_slice()),
                     STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT;
}

Test(repair, node_that_is_behind_loses_the_value_that_this_node_has_replaced_and_removed, LONG_ONLY)
{
    static const char one[] = "write_level=one", quorum[] = "write_level=quorum";
    static const struct {
        const char   *level;
        enum view_lag lag;
        bool          floods;
        int           complete_for; /* seconds after the value was written; 0: never */
        bool          stays;
        const char   *why;
    } row[] = {
        { one, VIEW_LAG_ANY, false, 0, false, "the removal is known exactly" },
        { one, VIEW_LAG_ANY, true, 0, false, "a filter has it" },
        { one, VIEW_LAG_NONE, true, 0, true, "the primary has missed nothing" },
        { one, VIEW_LAG_NOTED, true, 0, true, "it has missed no write of this key" },
        { quorum, VIEW_LAG_ANY, false, 0, false, "quorum: the removal is known exactly" },
        { quorum, VIEW_LAG_ANY, true, 0, true, "quorum: a doubt removes no key" },
        { quorum, VIEW_LAG_ANY, true, 1, true, "quorum: this node may have missed the value" },
        { quorum, VIEW_LAG_ANY, true, 9, false, "quorum: this node has had it, and lacks it" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        level = row[i].level;
        begin();
        m.sure_until = m.node[FORMER].worker->now;
        usec_t written = m.sure_until - 10 * SEC;
        uint64_t newer = store_version_at(m.node[FORMER].node->store, m.sure_until - SEC);

        put(NEXT, "a", store_version_at(m.node[FORMER].node->store, written));
        put(FORMER, "b", newer);
        evict();
        if (row[i].floods) {
            removals_flood(newer + 256);
        }
        m.lag = row[i].lag;
        m.complete_until[FORMER] = row[i].complete_for ? written + row[i].complete_for * SEC : 0;
        take_over(true);
        resync_await();
        cr_expect_eq(has_value(NEXT), row[i].stays, "%s", row[i].why);
    }
}

Test(repair, older_value_goes_even_if_this_node_has_deleted_a_still_older_one)
{
    struct store_ctx *ctx = m.node[FORMER].worker->ctx;
    usec_t before = m.node[FORMER].worker->now - SEC;
    uint64_t oldest = store_version_at(m.node[FORMER].node->store, before);

    write_is_lost();
    removals_flood(store_version_at(m.node[FORMER].node->store, before + SEC) + 256);
    store_offer_tombstone(ctx, store_tombstone_over(ctx, key_slice(), oldest));
    cr_assert_eq(store_presence_of(ctx, store_hash(key_slice())), STORE_HAS_TOMBSTONE);
    take_over(true);
    resync_await();
    cr_expect_eq(get(), '-');
}

/* NEXT takes the value as it does from the handoff of a third node, unless it knows better. */
static void
older_value_offer(uint64_t version)
{
    struct store_record r = { .key = key_slice(), .version = version };

    if (store_decide_handoff(m.node[NEXT].worker->ctx, &r) == STORE_MISSING) {
        put(NEXT, "a", version);
    }
}

Test(repair, older_value_stays_out_if_the_newer_one_is_lost_between_repair_and_handoff)
{
    static const struct { bool expires, floods; const char *why; } row[] = {
        { false, false, "it is evicted" },
        { false, true, "it is evicted, and its removal is not known exactly" },
        { true, false, "it expires on a node that has never been full" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        begin();
        struct store_ctx *ctx = m.node[FORMER].worker->ctx;

        m.sure_until = m.node[FORMER].worker->now;
        uint64_t older = store_version_at(store_of(ctx), m.sure_until - SEC);
        struct store_record newer = { .key = key_slice(), .value = slice_of(long_value, LONG),
                                      .version = older + 256,
                                      .expires = row[i].expires ? store_seconds(ctx) + 2 : 0 };

        cr_assert_eq(store_merge(ctx, &newer), STORE_MERGED);
        cr_assert(store_mark_unverified(ctx, key_slice(), store_hash(key_slice()), UINT64_MAX));
        m.lag = VIEW_LAG_ANY;
        m.held[FORMER][OTHER] = true; /* the handoff waits for all pages */
        take_over(true);
        pass(100 * MSEC);
        if (row[i].floods) {
            removals_flood(older + 512);
        }
        if (row[i].expires) {
            pass(3 * SEC);
        } else {
            memory_flood();
        }
        older_value_offer(older);
        m.held[FORMER][OTHER] = false;
        resync_await();
        cr_expect_neq(get(), 'a', "%s", row[i].why);
    }
}

/* FORMER lacks the key because it has evicted it, or has lost it in another way. */
Test(repair, doubt_spares_the_quorum_value_of_a_node_that_ran_as_long)
{
    static const struct { int ends; bool stays; } row[] = {
        { -3, false }, { 0, true }, { 20, true }
    };

    level = "write_level=quorum";
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        begin();
        const struct store *s = m.node[FORMER].node->store;

        m.sure_until = m.complete_until[FORMER] = m.node[FORMER].worker->now;
        m.complete_until[NEXT] = m.sure_until + row[i].ends * SEC;
        put(NEXT, "a", store_version_at(s, m.sure_until - 10 * SEC));
        put(FORMER, "a", store_version_at(s, m.sure_until - 10 * SEC));
        evict();
        removals_flood(store_version_at(s, m.sure_until - SEC));
        m.lag = VIEW_LAG_ANY;
        take_over(true);
        resync_await();
        cr_expect_eq(has_value(NEXT), row[i].stays, "it ran %d s longer", row[i].ends);
    }
}

/* Returns the version of NEXT's values. FORMER has later ones, which are large. */
static uint64_t
large_values_are_missed(const char *at_level, unsigned keys)
{
    static char value[LONG];
    unsigned cursor = 0;

    end();
    level = at_level;
    begin();
    m.sure_until = m.node[FORMER].worker->now;
    uint64_t older = store_version_at(m.node[FORMER].node->store, m.sure_until - 2 * SEC);

    memset(value, 'b', sizeof value);
    for (unsigned i = 0; i < keys; i++) {
        key_next(&cursor);
        struct store_record r = { .key = key_slice(), .value = slice_of(value, sizeof value),
                                  .version = older + 256 };

        put(NEXT, "a", older);
        cr_assert_eq(store_merge(m.node[FORMER].worker->ctx, &r), STORE_MERGED);
    }
    m.lag = VIEW_LAG_ANY;
    m.held[FORMER][OTHER] = true; /* the handoff waits for all pages */
    return older;
}

Test(repair, older_value_goes_if_the_large_one_is_evicted_before_its_primary_asks_for_it)
{
    const struct handoff *offers;

    (void)large_values_are_missed("write_level=all", 1);
    offers = m.node[FORMER].worker->peers->offers;
    m.held[FORMER][NEXT] = true;
    take_over(true);
    for (unsigned i = 0; i < 1000 && offers->flight == 0; i++) {
        m.held[FORMER][NEXT] = true;
        pass(5 * MSEC);
        m.held[FORMER][NEXT] = false;
        (void)mesh_step(&m);
    }
    cr_assert_eq(offers->flight, 1);
    evict();
    pass(SEC);
    cr_expect(!has_value(NEXT));
}

/* The values exceed the queue of the link. */
Test(repair, key_above_level_one_does_not_miss_while_its_large_value_is_replaced)
{
    enum { KEYS = 100 };
    static const char *const levels[] = { "write_level=quorum", "write_level=all" };

    for (size_t row = 0; row < sizeof levels / sizeof *levels; row++) {
        uint64_t older = large_values_are_missed(levels[row], KEYS);
        unsigned cursor = 0;

        take_over(true);
        pass(SEC);
        for (unsigned i = 0; i < KEYS; i++) {
            uint64_t version = 0;

            key_next(&cursor);
            store_show(m.node[NEXT].worker->ctx, store_hash(key_slice()), STORE_VERIFIED,
                       version_take, &version);
            cr_assert(has_value(NEXT) && version == older + 256, "%s, %s", key, levels[row]);
        }
    }
}

/* FORMER, alone, writes a key of NEXT and OTHER. Its primary may have evicted the older value. */
Test(repair, older_value_goes_if_a_node_in_a_minority_has_written_and_removed_a_foreign_key)
{
    for (unsigned primary_has_it = 0; primary_has_it < 2; primary_has_it++) {
        end();
        begin();
        const struct view *v = m.node[FORMER].worker->view;
        unsigned cursor = 0;

        do {
            sprintf(key, "key%u", cursor++);
        } while (view_holds(v, key_slice(), store_hash(key_slice())) ||
                 ring_owner(v->ring, key_slice(), store_hash(key_slice())) != NEXT);
        m.sure_until = m.degraded_at = m.node[FORMER].worker->now;
        uint64_t older = store_version_at(m.node[FORMER].node->store, m.sure_until - SEC);

        put(OTHER, "a", older);
        if (primary_has_it) {
            put(NEXT, "a", older);
        }
        m.dead[NEXT] = m.dead[OTHER] = true;
        m.place[NEXT] = m.place[OTHER] = RING_SYNCING;
        mesh_settle_and_sweep(&m);
        set(FORMER, 'b', 1, 0);
        evict();
        removals_flood(store_version_at(m.node[FORMER].node->store, m.sure_until + SEC));
        pass(2 * SEC);
        m.dead[NEXT] = m.dead[OTHER] = false;
        m.place[NEXT] = m.place[OTHER] = RING_UP;
        m.lag = VIEW_LAG_NOTED;
        take_over(true);
        resync_await();
        cr_expect(!has_value(NEXT) && !has_value(OTHER), "the primary had it: %u", primary_has_it);
    }
}

/* FORMER has missed a touch of NEXT, and drops its unverified value for a note on that. */
Test(repair, note_on_a_missed_touch_casts_no_doubt_on_the_touched_value)
{
    struct worker *w = m.node[FORMER].worker;
    struct store_record touched = { .key = key_slice(), .value = SLICE("a"), .touches = 1 };

    set(FORMER, 'a', 1, 0);
    pass(5 * MSEC);
    store_show(w->ctx, store_hash(touched.key), STORE_ANY, version_take, &touched.version);
    cr_assert(store_merge_touch(m.node[NEXT].worker->ctx, &touched));
    cr_assert(store_mark_unverified(w->ctx, touched.key, store_hash(touched.key), UINT64_MAX));
    cr_assert(invalidation_send_note(
        m.wire[NEXT][FORMER].link,
        store_record_note(m.node[NEXT].node->store, store_hash(touched.key), &touched)));
    mesh_wait(&m, 0);
    cr_assert_eq(store_presence_of(w->ctx, store_hash(touched.key)), STORE_NO_RECORD);
    m.sure_until = w->now;
    removals_flood(store_version_at(w->node->store, w->now + 5 * SEC));
    m.lag = VIEW_LAG_ANY;
    take_over(true);
    resync_await();
    cr_expect_eq(get(), 'a');
}

/* FORMER no longer owns the key, and one of its filters has an earlier value. */
Test(repair, value_that_the_early_walk_offers_is_not_in_doubt_afterwards)
{
    struct worker *w = m.node[FORMER].worker;
    uint64_t version = store_version_at(w->node->store, w->now);

    for (unsigned n = 0; view_holds(w->view, key_slice(), store_hash(key_slice())); n++) {
        sprintf(key, "key%u", n);
    }
    m.sure_until = m.degraded_at = m.former_since = w->now;
    put(FORMER, "a", version - 256);
    evict();
    for (unsigned i = 0; i < NODES; i++) {
        put(i, "b", version);
    }
    removals_flood(version + 256);
    cr_assert(store_mark_unverified(w->ctx, key_slice(), store_hash(key_slice()), UINT64_MAX));
    m.lag = VIEW_LAG_ANY;
    take_over(true);
    resync_await();
    cr_expect(has_value(NEXT) && has_value(OTHER));
    cr_expect_eq(store_presence_of(w->ctx, store_hash(key_slice())), STORE_NO_RECORD);
}

/* FORMER does not own the key, and one of its filters matches. */
Test(repair, doubt_from_before_a_complete_ring_change_spares_the_key_of_other_owners)
{
    for (int is_before = 0; is_before < 2; is_before++) {
        unsigned cursor = 0;

        end();
        begin();
        struct worker *w = m.node[FORMER].worker;
        uint64_t version = store_version_at(w->node->store, w->now - 10 * SEC);

        do {
            sprintf(key, "key%u", cursor++);
        } while (view_holds(w->view, key_slice(), store_hash(key_slice())));
        for (unsigned i = 0; i < NODES; i++) {
            put(i, "a", version);
        }
        evict();
        removals_flood(version + 256);
        m.sure_until = m.degraded_at = w->now;
        m.former_since = w->now - (is_before ? 0 : 15 * SEC);
        m.lag = VIEW_LAG_ANY;
        take_over(true);
        resync_await();
        cr_expect_eq(has_value(NEXT), is_before);
    }
}

/* FORMER has removed so many keys at level one that its filters match most others. */
Test(repair, removals_at_level_one_delete_no_key_at_all_and_leave_no_doubt_on_it)
{
    enum { KEYS = 200, FLOOD = 300000 };
    unsigned cursor = 0, kept = 0, doubted = 0;

    level = "write_levels=key=all";
    end();
    begin();
    struct worker *w = m.node[FORMER].worker;
    uint64_t version = store_version_at(w->node->store, w->now - SEC);

    for (unsigned i = 0; i < KEYS; i++) {
        key_next(&cursor);
        put(NEXT, "a", version);
    }
    put(FORMER, "b", version + 256); /* only the last key is outdated */
    evict();
    for (unsigned n = 0; n < FLOOD; n++) {
        sprintf(key, "page%u", n);
        dropping_end(w->ctx, key_slice(), version + 512 + n);
    }
    w->node->delivered_until = 0; /* no report has proved that all nodes had the writes */
    m.is_behind[NEXT] = true;
    m.sure_until = m.degraded_at = w->now;
    m.lag = VIEW_LAG_ANY;
    take_over(true);
    resync_await();
    cursor = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        key_next(&cursor);
        kept += has_value(NEXT);
    }
    cr_expect_eq(kept, KEYS - 1, "%u", kept);
    cr_expect(!has_value(NEXT));
    for (unsigned i = 0; i < KEYS; i++) {
        key_next(&cursor);
        struct store_record r = { .key = key_slice(), .version = version };

        doubted += store_decide_handoff(m.node[NEXT].worker->ctx, &r) == STORE_PURGED;
    }
    cr_expect_eq(doubted, 0, "NEXT has learned doubts on %u keys", doubted);
}

/* A full replica has evicted most of its copies, so its doubts would delete their keys. */
Test(repair, evicted_copy_deletes_its_key_only_if_a_node_may_have_missed_that_write)
{
    static const struct { bool got_in_sync, is_listed, stays; const char *why; } row[] = {
        { false, false, false, "it was replicated while a node may have been away" },
        { true, false, true, "the cluster has got in sync since" },
        { false, true, true, "a resync has listed it, and all nodes served when it was written" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        begin();
        struct worker *w = m.node[FORMER].worker;
        struct record seen = { .key = key_slice(),
                               .version = store_version_at(w->node->store, w->now - SEC) };

        put(NEXT, "a", seen.version);
        put(FORMER, "a", seen.version);
        missed_writes_add_key(w, &seen, row[i].is_listed);
        evict();
        removals_flood(seen.version + 256);
        pass(3 * SEC);
        w->node->delivered_until = 0; /* no report has proved that all nodes had the write */
        m.in_sync_at = row[i].got_in_sync ? w->now : 0;
        m.sure_until = m.degraded_at = w->now;
        m.lag = VIEW_LAG_NOTED;
        take_over(true);
        resync_await();
        cr_expect_eq(has_value(NEXT), row[i].stays, "%s", row[i].why);
    }
}

Test(repair, evicted_copy_of_a_replaced_node_deletes_a_key_at_all_only_if_a_member_was_out)
{
    level = "write_level=all";
    for (int was_out = 0; was_out < 2; was_out++) {
        end();
        begin();
        m.sure_until = m.node[FORMER].worker->now;
        uint64_t version = store_version_at(m.node[FORMER].node->store, m.sure_until - SEC);

        put(FORMER, "a", version);
        put(NEXT, "a", version);
        evict();
        removals_flood(version + 256);
        m.lag = VIEW_LAG_ANY;
        m.has_served[NEXT] = !was_out;
        m.has_served[OTHER] = m.was_away[FORMER] = m.compares[FORMER] = true;
        m.place[FORMER] = RING_JOINING;
        m.copies++;
        mesh_settle_and_sweep(&m);
        resync_await();
        cr_expect_eq(has_value(NEXT), !was_out);
    }
}

/* FORMER has lost its copy in a power cut, beside a third node that is behind. */
Test(repair, lost_copy_spares_a_key_whose_other_owner_has_run_throughout)
{
    enum { STAYED, RESTARTED, WAS_OUT };

    for (int next = STAYED; next <= WAS_OUT; next++) {
        end();
        begin();
        struct view *saved = view_copy(m.node[FORMER].worker->view, 0);

        m.sure_until = m.node[FORMER].worker->now;
        uint64_t version = store_version_at(m.node[FORMER].node->store, m.sure_until - SEC);

        put(FORMER, "a", version);
        put(NEXT, "a", version);
        evict();
        removals_flood(version + 256);
        saved->node[view_find(saved, mesh_id(NEXT))].serving = next != WAS_OUT;
        m.saved[FORMER] = saved;
        m.lag = VIEW_LAG_ANY;
        m.is_behind[NEXT] = next == RESTARTED;
        take_over(true);
        resync_await();
        cr_expect_eq(has_value(NEXT), next == STAYED, "case %d", next);
        m.saved[FORMER] = NULL;
        mesh_settle_and_sweep(&m);
        view_free(saved);
    }
}

/* The primary has restarted while FORMER was away, and FORMER has evicted its copy. */
Test(repair, evicted_copy_spares_a_key_at_all_if_any_owner_has_served_throughout)
{
    enum { RESTARTED, STAYED, RETURNED_JUST_BEFORE };

    level = "write_level=all";
    for (int other = RESTARTED; other <= RETURNED_JUST_BEFORE; other++) {
        end();
        begin();
        m.replicas = 3;
        mesh_settle_and_sweep(&m);
        m.sure_until = m.node[FORMER].worker->now;
        uint64_t version = store_version_at(m.node[FORMER].node->store, m.sure_until - SEC);

        for (unsigned i = 0; i < NODES; i++) {
            put(i, "a", version);
        }
        evict();
        removals_flood(version + 256);
        m.lag = VIEW_LAG_ANY;
        m.is_behind[NEXT] = true;
        m.is_behind[OTHER] = other != STAYED;
        m.has_served[OTHER] = other == RETURNED_JUST_BEFORE;
        take_over(true);
        resync_await();
        cr_expect_eq(has_value(NEXT), other != RESTARTED);
    }
}

/* Both have restarted and serve. The primary has lost a write that its replica had removed. */
Test(repair, primary_that_compares_loses_the_value_that_its_replica_has_replaced_and_removed)
{
    struct store_ctx *replica = m.node[NEXT].worker->ctx;
    uint64_t version = store_version_at(store_of(replica), m.node[NEXT].worker->now - SEC);

    put(FORMER, "a", version);
    dropping_end(replica, key_slice(), version);
    for (int is_newer = 0; is_newer < 2; is_newer++) {
        m.compares[FORMER] = true;
        m.copies++;
        mesh_settle_and_sweep(&m);
        resync_await();
        cr_expect_eq(get(), is_newer ? '-' : 'a', "the replica has removed %s version",
                     is_newer ? "a newer" : "the same");
        dropping_end(replica, key_slice(), version + 256);
    }
}

static bool evicts_tombstones;

void __real_store_offer_tombstone(struct store_ctx *c, struct store_record tombstone);
void __wrap_store_offer_tombstone(struct store_ctx *c, struct store_record tombstone);

void
__wrap_store_offer_tombstone(struct store_ctx *c, struct store_record tombstone)
{
    if (!evicts_tombstones) {
        __real_store_offer_tombstone(c, tombstone);
    }
}

/* The replica has never served, so it repairs no node. Its primary has revived an old copy. */
static void
resyncing_replica_refutes(void)
{
    struct store_ctx *replica = m.node[FORMER].worker->ctx;
    uint64_t version = store_version_at(store_of(replica), m.node[FORMER].worker->now - SEC);

    put(NEXT, "a", version);
    dropping_end(replica, key_slice(), version);
    for (int is_newer = 0; is_newer < 2; is_newer++) {
        take_over(true);
        resync_await();
        cr_expect_eq(get(), is_newer ? '-' : 'a', "the replica has removed %s version",
                     is_newer ? "a newer" : "the same");
        (void)store_drop_foreign(replica, key_slice(), store_hash(key_slice()), UINT64_MAX);
        dropping_end(replica, key_slice(), version + 256);
    }
}

Test(repair, primary_loses_the_value_whose_successor_a_resyncing_replica_has_removed)
{
    resyncing_replica_refutes();
}

Test(repair, primary_loses_that_value_even_if_the_full_replica_keeps_no_tombstone)
{
    evicts_tombstones = true;
    resyncing_replica_refutes();
}

/* -- one link is down -------------------------------------------------------------------------- */

Test(repair, replica_behind_a_dead_link_loses_only_the_changed_keys)
{
    char untouched[sizeof key];
    unsigned cursor = 0;

    key_next(&cursor);
    set(FORMER, 'u', 1, 0);
    memcpy(untouched, key, sizeof key);
    key_next(&cursor);
    set(FORMER, 'a', 1, 0);
    m.held[FORMER][NEXT] = true;
    set(FORMER, 'b', 1, 0);
    pass(1200 * MSEC);
    m.dead[FORMER] = true;
    m.place[FORMER] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    cr_expect_eq(get(), '-');
    memcpy(key, untouched, sizeof key);
    cr_expect_eq(get(), 'u');
}

Test(repair, replica_behind_a_dead_link_is_told_in_a_second_whatever_the_peer_timeout)
{
    end();
    level = "peer_timeout=30s";
    begin();
    set(FORMER, 'a', 1, 0);
    m.held[FORMER][NEXT] = true;
    set(FORMER, 'b', 1, 0);
    pass(1200 * MSEC);
    cr_expect_eq(deletions(), 1);
}

/* The next primary would refuse its quorum keys until that comparison has ended. */
Test(repair, ring_change_starts_no_comparison_for_a_link_that_works_again)
{
    pass(3 * SEC);
    m.held[FORMER][NEXT] = true;
    set(FORMER, 'b', 1, 0);
    pass(1200 * MSEC);
    m.held[FORMER][NEXT] = false;
    pass(4 * SEC);
    m.place[FORMER] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    pass(100 * MSEC);
    cr_expect(m.node[NEXT].node->gap == 0 && m.node[OTHER].node->gap == 0);
}

Test(repair, invalidated_key_gets_its_value_when_the_link_works_again)
{
    set(FORMER, 'a', 1, 0);
    m.held[FORMER][NEXT] = true;
    set(FORMER, 'b', 1, 0);
    pass(1200 * MSEC);
    cr_assert_eq(deletions(), 1);
    m.held[FORMER][NEXT] = false;
    pass(100 * MSEC);
    m.dead[FORMER] = true;
    m.place[FORMER] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    cr_expect_eq(get(), 'b');
}

Test(repair, replica_behind_a_dead_link_compares_if_a_failed_write_has_reached_another)
{
    char line[100];
    struct drive d;

    end();
    level = "write_level=all";
    begin();
    m.replicas = 3;
    mesh_settle_and_sweep(&m);
    pass(3 * SEC); /* that ring change does not count */
    set(FORMER, 'a', 1, 0);
    m.held[FORMER][OTHER] = true;
    mesh_client(&m, FORMER, &d);
    mesh_say(&m, &d, line, (size_t)sprintf(line, "set %s 0 0 1\r\nb\r\n", key), DRIVE_ALL);
    pass(1200 * MSEC);
    drive_fini(&d);
    cr_expect(has_value(OTHER) && m.node[OTHER].node->gap == 0, "it keeps the acknowledged value");
    m.place[FORMER] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    pass(100 * MSEC);
    cr_expect(m.node[OTHER].node->gap & GAP_COMPARE);
}
