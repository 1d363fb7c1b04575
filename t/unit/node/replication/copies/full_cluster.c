/*
 * full_cluster.c - which copies full nodes keep, fetch and take over.
 */
#include "effort.h"
#include "mesh.h"
#include "node/replication/copies/key_lookup.h"
#include "node/replication/replicate.h"
#include "proto/peer.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

#define VALUE 1000u
#define FITS  3600u  /* about so many values on one node */
#define LONG  70000u /* a value that is sent in parts */

static struct mesh m;
static struct drive client; /* of node 0 */
static unsigned fillers;

static void
begin(unsigned nodes, const char *option)
{
    mesh_init(&m, nodes, (const char *const[]){ "memory_limit=4m", option, NULL });
    m.replicas = 2;
    mesh_settle(&m);
    mesh_client(&m, 0, &client);
    mesh_wait(&m, USEC_PER_SEC);
}

static void
end(void)
{
    drive_fini(&client);
    mesh_fini(&m);
}

TestSuite(full_cluster, .fini = end);

static void
say(const char *text)
{
    client.got.len = 0;
    mesh_say(&m, &client, text, strlen(text), DRIVE_ALL);
}

static void
set_as(const char *key, unsigned len, char fill)
{
    static char text[LONG + 200];
    int n = snprintf(text, 200, "set %s 0 0 %u\r\n", key, len);

    memset(text + n, fill, len);
    memcpy(text + n + len, "\r\n", 3);
    say(text);
    cr_assert(eq(sz, client.got.len, strlen("STORED\r\n")));
}

static void
get(const char *key, unsigned times)
{
    char text[100];

    snprintf(text, sizeof text, "get %.63s\r\n", key);
    while (times-- > 0) {
        say(text);
    }
}

/* Lets the timers of the workers run. */
static void
pass(unsigned ticks)
{
    while (ticks-- > 0) {
        mesh_wait(&m, 20 * USEC_PER_MSEC);
    }
}

static void
fill(unsigned count)
{
    char key[32];

    while (count-- > 0) {
        snprintf(key, sizeof key, "filler%u", fillers++);
        set_as(key, VALUE, 'f');
        pass(fillers % 50 == 0);
    }
}

static bool
holds(unsigned node, const char *key)
{
    struct slice k = slice_of(key, strlen(key));
    struct store_hit h;

    return store_get(m.node[node].worker->ctx, k, store_hash(k), STORE_PEEK | STORE_NO_VALUE, &h) ==
           STORE_HIT;
}

/* The first keys of node 0 with a prefix. */
struct keys {
    unsigned count;
    char key[600][64];
};

static void
keys_set(struct keys *k, const char *prefix, unsigned count)
{
    for (unsigned n = 0; k->count < count; n++) {
        snprintf(k->key[k->count], sizeof k->key[0], "%s%u", prefix, n);
        if (mesh_owner(&m, 0, k->key[k->count]) == 0) {
            set_as(k->key[k->count++], VALUE, 'k');
        }
    }
}

static void
keys_get(const struct keys *k, unsigned times)
{
    for (unsigned round = 0; round < times; round++) {
        for (unsigned i = 0; i < k->count; i++) {
            get(k->key[i], 1);
        }
        pass(1);
    }
}

static unsigned
keys_on(const struct keys *k, unsigned node)
{
    unsigned held = 0;

    for (unsigned i = 0; i < k->count; i++) {
        held += holds(node, k->key[i]);
    }
    return held;
}

static int64_t
metric(unsigned node, enum metric id)
{
    return drive_metric(&m.node[node], id);
}

static unsigned
fillers_on(unsigned node, unsigned from, bool are_own)
{
    unsigned held = 0;
    char key[32];

    for (unsigned i = from; i < fillers; i++) {
        snprintf(key, sizeof key, "filler%u", i);
        held += (mesh_owner(&m, 0, key) == node) == are_own && holds(node, key);
    }
    return held;
}

/* -- level one --------------------------------------------------------------------------------- */

Test(full_cluster, every_key_has_two_copies_while_memory_lasts)
{
    begin(2, NULL);
    fill(FITS * 8 / 10);
    cr_expect(eq(i64, metric(0, M_CURR_ITEMS), fillers));
    cr_expect(eq(i64, metric(1, M_CURR_ITEMS), fillers));
}

Test(full_cluster, copies_do_not_evict_data_that_fits_once)
{
    begin(2, NULL);
    fill(2 * FITS * 8 / 10);
    cr_expect(ge(uint, fillers_on(0, 0, true) + fillers_on(1, 0, true), fillers - 5));
}

Test(full_cluster, missing_copy_is_made_when_its_key_proves_hot)
{
    static const unsigned len[] = { 10, VALUE, 5000, LONG };
    char key[64];

    begin(2, NULL);
    fill(4 * FITS);
    for (unsigned i = 0; i < sizeof len / sizeof len[0]; i++) {
        mesh_key(&m, 0, "k", i, key);
        set_as(key, len[i], 'v');
        cr_expect(not(holds(1, key)), "%u bytes", len[i]);
        get(key, 1000);
        pass(60);
        cr_expect(holds(1, key), "%u bytes", len[i]);
    }
}

Test(full_cluster, write_of_a_cold_key_sends_no_value_and_removes_the_old_copy)
{
    struct store_record old = { .value = slice_of("old", 3), .standing = STORE_HOT };
    const struct link *l;
    uint64_t sent;
    char key[64];

    begin(2, NULL);
    fill(4 * FITS);
    l = m.wire[0][1].link;
    mesh_key(&m, 0, "k", 0, key);
    old.key = slice_of(key, strlen(key));
    old.version = store_last_version(m.node[1].worker->ctx) + 1;
    cr_assert(eq(int, store_merge(m.node[1].worker->ctx, &old), STORE_MERGED));
    pass(1);
    sent = l->position;
    set_as(key, VALUE, 'n');
    cr_expect(lt(u64, l->position - sent, 200));
    cr_expect(not(holds(1, key)));
    pass(2);
    cr_expect(eq(i64, metric(1, M_COPIES_FETCHED), 0));
}

Test(full_cluster, hot_key_has_its_copy_at_once_when_it_is_stored_again)
{
    char key[64], text[100];

    begin(2, NULL);
    fill(4 * FITS);
    mesh_key(&m, 0, "k", 0, key);
    set_as(key, VALUE, 'v');
    get(key, 1000);
    pass(60);
    snprintf(text, sizeof text, "touch %s 1\r\n", key);
    say(text);
    pass(110);
    cr_assert(not(holds(0, key) || holds(1, key)));
    set_as(key, VALUE, 'n');
    cr_expect(holds(1, key));
}

Test(full_cluster, write_that_misses_removes_a_copy_that_only_the_replica_has)
{
    static const struct {
        const char *before, *after;
    } row[] = {
        { "replace", "0 0 1\r\nx" },
        { "append", "0 0 1\r\nx" },
        { "prepend", "0 0 1\r\nx" },
        { "cas", "0 0 1 7\r\nx" },
        { "incr", "1" },
        { "decr", "1" },
        { "touch", "-1" },
        { "ma", "v" },
        { "ms", "1 MR\r\nx" },
        { "md", "I" },
        { "mg", "T-1" },
    };
    char key[64], text[200];

    begin(2, NULL);
    fill(4 * FITS);
    for (unsigned i = 0; i < 2 * sizeof row / sizeof row[0]; i++) {
        struct store_record old = { .value = slice_of("1", 1), .standing = STORE_HOT };

        m.keeps_deletions = i % 2;
        mesh_settle(&m);
        mesh_key(&m, 0, "k", i, key);
        old.key = slice_of(key, strlen(key));
        old.version = store_last_version(m.node[1].worker->ctx) + 1;
        cr_assert(eq(int, store_merge(m.node[1].worker->ctx, &old), STORE_MERGED));
        pass(1);
        snprintf(text, sizeof text, "%s %s %s\r\n", row[i / 2].before, key, row[i / 2].after);
        say(text);
        cr_expect(not(holds(1, key)), "%s", row[i / 2].before);
    }
}

Test(full_cluster, write_of_an_older_primary_is_stored_as_before)
{
    char key[64];

    begin(2, NULL);
    m.no_copies[0] = true;
    mesh_settle(&m);
    fill(4 * FITS);
    mesh_key(&m, 0, "k", 0, key);
    set_as(key, 10, 'v'); /* an older node sends any value */
    cr_expect(holds(1, key));
}

Test(full_cluster, copies_are_made_again_after_a_flush)
{
    unsigned before;

    begin(2, NULL);
    fill(4 * FITS);
    say("flush_all\r\n");
    pass(100);
    for (unsigned i = 0; i < 400; i++) {
        (void)store_tick(m.node[i % 2].worker->ctx, 1000);
    }
    before = fillers;
    fill(500);
    pass(5);
    cr_expect(eq(uint, fillers_on(0, before, false) + fillers_on(1, before, false), 500));
}

Test(full_cluster, fetched_copy_is_ignored_under_a_new_view)
{
    char key[64];

    begin(2, NULL);
    fill(4 * FITS);
    mesh_key(&m, 0, "k", 0, key);
    set_as(key, VALUE, 'v');
    m.mute[1][0] = true;
    get(key, 1000);
    pass(55);
    cr_assert(not(holds(1, key)));
    m.place[0] = RING_SYNCING;
    mesh_settle(&m);
    m.mute[1][0] = false;
    pass(2);
    cr_expect(not(holds(1, key)), "as the primary, it may have answered with a miss");
}

Test(full_cluster, spare_copies_rank_as_own_keys_after_a_failover)
{
    static struct keys k;

    begin(2, NULL);
    fill(FITS / 2);
    keys_set(&k, "k", 500);
    m.place[0] = RING_SYNCING;
    m.dead[0] = true;
    mesh_settle_and_sweep(&m);
    drive_fini(&client);
    mesh_client(&m, 1, &client);
    fill(FITS * 7 / 10);
    cr_expect(lt(i64, FITS / 5, metric(1, M_EVICTIONS)));
    cr_expect(ge(uint, keys_on(&k, 1), 490), "older keys go first");
}

/* -- levels all and quorum --------------------------------------------------------------------- */

Test(full_cluster, copy_at_level_all_lives_and_dies_with_the_primary)
{
    static struct keys live, idle;

    begin(2, "write_level=all");
    fill(3 * FITS);
    keys_set(&live, "live", 200);
    keys_set(&idle, "idle", 200);
    for (unsigned round = 0; round < 40; round++) {
        fill(FITS / 8);
        for (unsigned i = 0; i < live.count; i++) { /* the replica learns nothing of these reads */
            struct slice key = slice_of(live.key[i], strlen(live.key[i]));
            struct store_hit h;

            (void)store_get(m.node[0].worker->ctx, key, store_hash(key), STORE_NO_VALUE, &h);
        }
        for (unsigned i = 0; i < idle.count; i++) {
            cr_assert(not(holds(0, idle.key[i]) && !holds(1, idle.key[i])));
        }
    }
    cr_expect(eq(uint, keys_on(&live, 0), live.count));
    cr_expect(eq(uint, keys_on(&live, 1), live.count));
    cr_expect(eq(uint, keys_on(&idle, 0), 0));
    cr_expect(le(uint, keys_on(&idle, 1), 10));
}

/* After a failover the key would be back, although a further replica may have dropped it. */
Test(full_cluster, replica_with_room_drops_a_key_at_level_all_that_its_primary_evicts, LONG_ONLY)
{
    static struct keys session;

    begin(2, "write_level=all");
    cr_assert(store_set_limit(m.node[1].node->store, 32u << 20));
    keys_set(&session, "s:", 100);
    fill(3 * FITS);
    pass(100);
    cr_assert(le(uint, keys_on(&session, 0), 10));
    cr_expect(eq(uint, keys_on(&session, 1), keys_on(&session, 0)));
}

/* Node 0 resyncs, and node 1 evicts the keys that it serves meanwhile. */
static void
stand_in_evicts(bool has_newer_ring)
{
    static struct keys session;

    begin(2, "write_level=all");
    keys_set(&session, "s:", 100);
    say("cache_memlimit 16\r\n"); /* node 0 has no reason of its own to evict */
    cr_assert(slice_is(slice_of(client.got.ptr, client.got.len), "OK\r\n"));
    m.place[0] = RING_SYNCING;
    mesh_settle(&m);
    atomic_load(&m.node[1].node->view)->ring_digest += has_newer_ring;
    for (unsigned i = 0; i < 30 && keys_on(&session, 1) > 10; i++) {
        fill(FITS / 8);
        pass(2);
        for (unsigned k = 0; k < session.count; k++) {
            cr_assert(not(holds(0, session.key[k]) && !holds(1, session.key[k])));
        }
    }
    cr_expect(le(uint, keys_on(&session, 1), 10), "a stand-in evicts like any primary");
}

Test(full_cluster, node_that_resyncs_drops_the_keys_that_its_stand_in_evicts)
{
    stand_in_evicts(false);
}

Test(full_cluster, report_of_an_eviction_counts_while_the_ring_changes)
{
    stand_in_evicts(true);
}

/* Node 0 has evicted keys at level all. Node 1 has room, so it never asks about its copies. */
static const struct keys *
primary_evicts(void (*fault)(void))
{
    static struct keys session;
    static char value[VALUE];
    char key[32];

    begin(2, "write_levels=s:=all");
    keys_set(&session, "s:", 600);
    pass(100);
    fault();
    for (unsigned i = 0; i < 30 * FITS && (i % FITS != 0 || keys_on(&session, 0) > 10); i++) {
        struct store_ctx *ctx = m.node[0].worker->ctx;
        struct store_record r = { .key = slice_of(key, (size_t)sprintf(key, "local%u", i)),
                                  .value = slice_of(value, VALUE),
                                  .version = store_last_version(ctx) + 1 };

        (void)store_merge(ctx, &r);
    }
    pass(20);
    cr_assert(le(uint, keys_on(&session, 0), 10));
    cr_assert(eq(uint, keys_on(&session, 1), session.count));
    return &session;
}

static void
link_cut(void)
{
    m.cut[0][1] = true;
    mesh_break(&m, 0, 1);
}

Test(full_cluster, reports_of_evictions_wait_for_a_connection)
{
    const struct keys *session = primary_evicts(link_cut);

    m.cut[0][1] = false;
    pass(100);
    cr_expect(eq(uint, keys_on(session, 1), keys_on(session, 0)));
}

Test(full_cluster, replica_that_takes_over_before_the_reports_restores_the_copies)
{
    const struct keys *session = primary_evicts(link_cut);

    cr_assert(store_set_limit(m.node[0].node->store, 8u << 20));
    m.place[0] = RING_SYNCING;
    mesh_settle(&m);
    atomic_load(&m.node[0].node->view)->lacks = false;
    m.cut[0][1] = false;
    pass(100);
    cr_expect(eq(uint, keys_on(session, 0), session->count));
}

static void
link_hold(void)
{
    m.held[0][1] = true;
}

Test(full_cluster, reports_of_evictions_that_a_connection_loses_are_sent_again)
{
    const struct keys *session = primary_evicts(link_hold);

    mesh_break(&m, 0, 1);
    m.held[0][1] = false;
    pass(100);
    cr_expect(eq(uint, keys_on(session, 1), keys_on(session, 0)));
}

static void
primary_lack(void)
{
    atomic_load(&m.node[0].node->view)->lacks = true;
}

Test(full_cluster, many_reports_of_evictions_wait_for_the_resync_of_the_primary)
{
    const struct keys *session = primary_evicts(primary_lack);

    mesh_settle(&m);
    pass(100);
    cr_expect(eq(uint, keys_on(session, 1), keys_on(session, 0)));
}

Test(full_cluster, copy_that_had_to_go_is_fetched_when_its_primary_still_has_the_key)
{
    static struct keys session;

    begin(2, "write_level=all");
    keys_set(&session, "s:", 1);
    mesh_wait(&m, USEC_PER_SEC);
    struct slice key = slice_of(session.key[0], strlen(session.key[0]));

    key_lookup_add(m.wire[1][0].link, PEER_LOOKUP_KEPT, store_hash(key));
    cr_assert(store_drop_foreign(m.node[1].worker->ctx, key, store_hash(key), UINT64_MAX));
    pass(100);
    cr_expect(holds(1, session.key[0]));
}

Test(full_cluster, relayed_records_do_not_age_the_items_of_a_replica)
{
    static struct keys session;

    begin(2, "write_level=all");
    keys_set(&session, "s:", 300);
    pass(300);
    uint32_t epoch = store_epoch_of_writes(m.node[1].node->store);

    for (unsigned i = 0; i < session.count; i++) {
        struct slice key = slice_of(session.key[i], strlen(session.key[i]));

        cr_assert(store_drop_foreign(m.node[1].worker->ctx, key, store_hash(key), UINT64_MAX));
        replicate_relay_stored(m.node[0].worker, store_hash(key));
        pass(1);
    }
    pass(10);
    cr_expect(eq(uint, keys_on(&session, 1), session.count));
    cr_expect(eq(u32, store_epoch_of_writes(m.node[1].node->store), epoch));
}

Test(full_cluster, unread_key_with_a_level_of_its_own_outlives_other_unread_keys)
{
    static struct keys session, other;

    begin(2, "write_levels=s:=all");
    fill(3 * FITS);
    keys_set(&session, "s:", 200);
    keys_set(&other, "o:", 200);
    fill(3 * FITS);
    cr_expect(le(uint, keys_on(&other, 0), 10));
    cr_expect(ge(uint, keys_on(&session, 0), 190));
}

Test(full_cluster, all_keys_at_level_all_have_both_copies)
{
    unsigned own, copied = 0;
    char key[32];

    begin(2, "write_level=all");
    fill(5 * FITS);
    own = fillers_on(0, 0, true) + fillers_on(1, 0, true);
    for (unsigned i = 0; i < fillers; i++) {
        snprintf(key, sizeof key, "filler%u", i);
        copied += holds(0, key) && holds(1, key);
    }
    cr_expect(ge(uint, copied, own * 99 / 100));
    cr_expect(ge(uint, own, FITS * 8 / 10), "few copies outlive their keys");
}

/* Each eviction of node 1 makes room on node 0 too, which so has no reason to evict. */
Test(full_cluster, node_with_a_little_less_memory_keeps_all_copies_of_many_sizes)
{
    static const unsigned sizes[] = { 100, 1000, 5000, 20000, 50000 };
    unsigned own[2] = { 0 }, single = 0;
    char key[32];

    begin(2, "write_level=all");
    cr_assert(store_set_limit(m.node[0].node->store, 5u << 20));
    for (unsigned i = 0; i < 2000; i++) {
        snprintf(key, sizeof key, "key%u", i);
        set_as(key, sizes[i % 5], 'k');
        pass(1);
    }
    pass(100);
    for (unsigned i = 0; i < 2000; i++) {
        snprintf(key, sizeof key, "key%u", i);
        single += holds(0, key) != holds(1, key);
        own[mesh_owner(&m, 0, key)] += holds(1, key) ? sizes[i % 5] : 0;
    }
    cr_expect(eq(uint, single, 0));
    cr_expect(lt(uint, own[0] / 2, own[1]), "it keeps room for its own keys");
}

Test(full_cluster, node_that_has_evicted_copies_before_its_takeover_compares, LONG_ONLY)
{
    begin(2, "write_level=all");
    cr_assert(store_set_limit(m.node[0].node->store, 8u << 20));
    m.place[1] = RING_SYNCING;
    mesh_settle(&m);
    fill(FITS * 5 / 4);
    m.node[1].node->gap = 0;
    m.place[1] = RING_UP;
    mesh_settle(&m);
    pass(10);
    cr_expect(eq(uint, m.node[1].node->gap, GAP_EVICTED));
}

/* With flash or compression, a node that evicts is not full for most of the time. */
Test(full_cluster, resync_of_a_node_that_has_been_full_repeats_no_value)
{
    static struct keys k;

    begin(2, "write_level=all");
    fill(FITS * 5 / 4);
    cr_assert(store_set_limit(m.node[1].node->store, 16u << 20));
    (void)store_tick(m.node[1].worker->ctx, 1000);
    cr_assert(not(store_is_full(m.node[1].node->store)));
    keys_set(&k, "key", 100);
    m.place[1] = RING_SYNCING;
    m.copies++;
    mesh_settle_and_sweep(&m);
    for (int i = 0; atomic_load(&m.node[1].worker->copied) != m.copies; i++) {
        cr_assert(lt(int, i, 1000), "the resync ends");
        pass(1);
    }
    cr_expect(eq(uint, keys_on(&k, 1), k.count));
    cr_expect(lt(i64, metric(1, M_PULLED_BYTES), FITS * VALUE / 4));
}

/* Node 1 has only copies, and less memory than their primary. */
Test(full_cluster, node_that_does_not_serve_evicts_old_copies_before_new_ones)
{
    unsigned kept = 0;
    char key[32];

    begin(2, "write_level=all");
    cr_assert(store_set_limit(m.node[0].node->store, 8u << 20));
    m.place[1] = RING_SYNCING;
    mesh_settle(&m);
    fill(FITS);
    for (unsigned i = 0; i < 60; i++) {
        snprintf(key, sizeof key, "new%u", i);
        set_as(key, 20 * VALUE, 'n');
    }
    for (unsigned i = 0; i < 60; i++) {
        snprintf(key, sizeof key, "new%u", i);
        kept += holds(1, key);
    }
    cr_expect(eq(uint, kept, 60));
}

Test(full_cluster, small_replica_keeps_room_for_its_own_keys, LONG_ONLY)
{
    begin(2, "write_level=all");
    cr_assert(store_set_limit(m.node[0].node->store, 16u << 20));
    fill(6 * FITS);
    cr_expect(ge(uint, fillers_on(1, 0, true), FITS / 6));
}

Test(full_cluster, copies_of_evicted_keys_evict_nothing_after_a_death, LONG_ONLY)
{
    int64_t evictions;

    begin(3, "write_level=all");
    m.replicas = 3;
    mesh_settle(&m);
    fill(4 * FITS);
    evictions = metric(0, M_EVICTIONS);
    m.dead[2] = m.compares[1] = true;
    m.place[2] = RING_SYNCING;
    m.held[2][0] = m.held[2][1] = true;
    m.stand_in = (struct view_stand_in){ mesh_id(2), 1, m.node[0].now };
    m.copies = 1;
    mesh_settle(&m);
    (void)mesh_sweep(&m, 1);
    pass(300);
    cr_expect(lt(i64, 20, metric(1, M_OFFERS_SENT)));
    cr_expect(eq(i64, metric(0, M_OFFERS_TAKEN), 0));
    cr_expect(le(i64, metric(0, M_EVICTIONS), evictions + 5));
}

/* -- planned changes --------------------------------------------------------------------------- */

/* Node 0 has keys that were read a little, and hot ones. Node 1 has no copy of either. */
static void
stop_prepare(struct keys *warm, struct keys *hot)
{
    begin(2, NULL);
    fill(4 * FITS);
    keys_set(warm, "warm", 300);
    keys_set(hot, "hot", 50);
    for (unsigned i = 0; i < 3 * warm->count; i++) { /* without a sample */
        struct slice key = slice_of(warm->key[i / 3], strlen(warm->key[i / 3]));
        struct store_hit h;

        (void)store_get(m.node[0].worker->ctx, key, store_hash(key), STORE_NO_VALUE, &h);
    }
    m.held[1][0] = true;
    keys_get(hot, 200);
    pass(55);
    mesh_break(&m, 1, 0);
    m.held[1][0] = false;
    pass(10);
    cr_assert(eq(uint, keys_on(warm, 1) + keys_on(hot, 1), 0));
}

Test(full_cluster, next_primary_fetches_what_it_lacks_before_a_stop)
{
    static struct keys warm, hot;

    stop_prepare(&warm, &hot);
    m.stops[0] = true;
    mesh_settle(&m);
    pass(200);
    cr_expect(eq(uint, keys_on(&hot, 1), hot.count));
    cr_expect(ge(uint, keys_on(&warm, 1), warm.count * 97 / 100));
    cr_expect(eq(u64, m.node[0].node->taken_over, 1), "the stop may go on");
    cr_expect(ne(i64, m.node[0].node->fetched_at, 0));
    set_as(warm.key[0], VALUE, 'n');
    mesh_key(&m, 0, "late", 0, warm.key[0]);
    set_as(warm.key[0], VALUE, 'n');
    cr_expect(holds(1, warm.key[0]), "later writes bring their values");
}

Test(full_cluster, node_that_keeps_its_records_hands_over_only_hot_keys)
{
    static struct keys warm, hot;

    stop_prepare(&warm, &hot);
    m.stops[0] = m.will_return = true;
    mesh_settle(&m);
    pass(200);
    cr_expect(eq(uint, keys_on(&hot, 1), hot.count));
    cr_expect(le(uint, keys_on(&warm, 1), 5));
    cr_expect(eq(u64, m.node[0].node->taken_over, 1));
}

Test(full_cluster, rereplication_evicts_nothing_for_cold_copies)
{
    int64_t evictions;

    begin(3, NULL);
    fill(6 * FITS);
    evictions = metric(1, M_EVICTIONS);
    m.dead[2] = true;
    m.place[2] = RING_REPLACED;
    m.compares[1] = true;
    m.copies = 1;
    mesh_settle_and_sweep(&m);
    pass(300);
    cr_expect(eq(u64, m.node[1].worker->copied, 1));
    cr_expect(lt(i64, FITS / 2, metric(1, M_PULLED)));
    cr_expect(eq(i64, metric(1, M_EVICTIONS), evictions));
    cr_expect(lt(i64, metric(1, M_PULLED_BYTES), FITS * VALUE / 10), "only versions were sent");
}
