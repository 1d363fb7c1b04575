/* Tests the shared scan and the lanes. Node 0 has all keys, and nodes 1 to 4 join. */
#include "node/replication/resync/page_scan.h"
#include "base/hash_set.h"
#include "effort.h"
#include "mesh.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <stdio.h>

#define NODES 5u
#define KEYS  20000u

static struct mesh m;
static struct worker *w;
static struct reading {
    uint64_t cursor[PEER_LANES];
    struct hash_set keys;
    unsigned count, lacks;
    bool is_done;
} of[NODES];

static void
begin(void)
{
    struct drive client;

    mesh_init(&m, NODES, (const char *[]){ "memory_limit=64m", NULL });
    m.replicas = 2;
    mesh_view(&m, 0, (const bool[MESH_MAX]){ true });
    drive_init(&client, &m.node[0], SESSION_AUTO);
    for (unsigned i = 0; i < KEYS; i++) {
        char text[600];
        int len = snprintf(text, sizeof text, "set k%u 0 0 500 noreply\r\n%0500u\r\n", i, i);

        drive_say(&client, text, (size_t)len, DRIVE_ALL);
    }
    drive_fini(&client);
    for (unsigned i = 1; i < NODES; i++) {
        m.place[i] = RING_JOINING;
    }
    mesh_settle(&m);
    w = m.node[0].worker;
    for (unsigned i = 0; i < KEYS * NODES; i++) {
        char text[16];
        struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "k%u", i / NODES));

        of[i % NODES].lacks += view_lacks(w->view, view_find(w->view, mesh_id(i % NODES)), key,
                                          store_hash(key), false);
    }
}

static void
end(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        hash_set_fini(&of[i].keys);
    }
    mesh_fini(&m);
}

TestSuite(page_scan, .init = begin, .fini = end);

/* Asks for a page. Returns false if the node has to wait. */
static bool
ask(unsigned node, unsigned lane, bool arrives)
{
    struct reading *r = &of[node];
    struct page_query q = { .resync = { .goal = w->view->next_ring_id,
                                        .from = mesh_id(node),
                                        .cursor = r->cursor[r->cursor[lane] != 0 ? lane : 0] },
                            .target = view_find(w->view, mesh_id(node)) };
    struct page_keys keys;

    if (!page_scan_take(w, &q, lane, &keys)) {
        return false;
    }
    for (unsigned i = 0; arrives && i < keys.count; i++) {
        r->count += hash_set_add(&r->keys, keys.hash[i]) == HASH_SET_ADDED;
    }
    r->cursor[lane] = arrives ? keys.cursor + keys.count : r->cursor[lane];
    r->is_done = arrives && lane == 0 && keys.is_last;
    return true;
}

static void
read_while_allowed(unsigned node)
{
    while (!of[node].is_done && ask(node, 0, true)) {
    }
}

Test(page_scan, readers_at_different_speeds_share_one_scan)
{
    int64_t scanned = drive_metric(&m.node[0], M_SCANNED);

    for (unsigned turn = 0; turn < 100; turn++) {
        read_while_allowed(1 + turn % 4);
    }
    for (unsigned i = 1; i < NODES; i++) {
        cr_expect(of[i].is_done && of[i].count == of[i].lacks, "%u of %u", of[i].count,
                  of[i].lacks);
    }
    scanned = drive_metric(&m.node[0], M_SCANNED) - scanned;
    cr_expect_eq(scanned, KEYS, "%lld records", (long long)scanned);
}

Test(page_scan, absent_or_silent_reader_delays_the_others_briefly_and_misses_nothing)
{
    cr_assert(ask(2, 0, true));
    read_while_allowed(1);
    cr_expect_eq(of[1].count, 0, "nodes 3 and 4 are expected");
    w->now += 5 * USEC_PER_SEC;
    for (unsigned i = 1; i < NODES; i++) {
        (void)ask(i, 0, true);
        w->now += 5 * USEC_PER_SEC;
        read_while_allowed(i);
        cr_expect(of[i].is_done && of[i].count == of[i].lacks, "%u of %u", of[i].count,
                  of[i].lacks);
    }
}

Test(page_scan, slow_reader_is_left_behind)
{
    for (unsigned tenth = 0; tenth < 20; tenth++) {
        w->now += USEC_PER_SEC / 10;
        for (unsigned i = 0; i < 30; i++) {
            read_while_allowed(2 + i % 3);
        }
        (void)ask(1, 0, true);
    }
    cr_expect(of[2].is_done && !of[1].is_done);
    read_while_allowed(1);
    cr_expect_eq(of[1].count, of[1].lacks);
}

Test(page_scan, no_key_is_lost_with_lost_pages_dropped_lanes_or_a_forgotten_reader)
{
    struct rng rng;

    rng_init(&rng, 1);
    (void)ask(1, 0, true);
    for (unsigned turn = 0; !of[1].is_done; turn++) {
        cr_assert_lt(turn, 10000);
        w->now += (turn == 20 ? 3600 : 1) * USEC_PER_SEC;
        page_scan_tidy(w);
        unsigned lane = turn < 100 ? (unsigned)rng_below(&rng, 6) : 0;

        of[1].cursor[lane] = lane > 0 && rng_below(&rng, 3) == 0 ? 0 : of[1].cursor[lane];
        (void)ask(1, lane, rng_below(&rng, 3) != 0);
    }
    cr_expect_eq(of[1].count, of[1].lacks);
}

Test(page_scan, a_megabyte_is_in_flight_on_a_slow_link_and_all_keys_arrive, LONG_ONLY)
{
    int64_t most = 0;

    m.copies = 1;
    mesh_settle_and_sweep(&m);
    for (unsigned trip = 0; trip < 100 && m.node[1].worker->copied == 0; trip++) {
        int64_t had = drive_metric(&m.node[1], M_PULLED_BYTES);

        m.mute[1][0] = true;
        for (unsigned ms = 0; ms < 40; ms++) {
            mesh_wait(&m, USEC_PER_MSEC);
            mesh_pump(&m);
        }
        m.mute[1][0] = false;
        mesh_pump(&m);
        had = drive_metric(&m.node[1], M_PULLED_BYTES) - had;
        most = had > most ? had : most;
    }
    cr_expect_lt(1 << 20, most, "%lld bytes", (long long)most);
    cr_expect_eq(drive_metric(&m.node[1], M_CURR_ITEMS), of[1].lacks);
}

static void
group_count(void *arg, const struct store_record *r)
{
    ((int64_t *)arg)[__builtin_ctz(store_group_of(store_hash(r->key)))]++;
}

Test(page_scan, scan_for_one_group_reads_all_its_items_and_no_others)
{
    int64_t total = 0;

    for (unsigned group = 0; group < 16; group++) {
        int64_t count[16] = { 0 }, before = drive_metric(&m.node[0], M_SCANNED);
        unsigned kinds = STORE_VERIFIED | STORE_NO_VALUES | STORE_ONLY_GROUPS(1U << group);
        uint64_t cursor = 0;

        cr_assert(store_scan_kinds(w->ctx, &cursor, ~0U, kinds, group_count, count));
        cr_expect_eq(drive_metric(&m.node[0], M_SCANNED) - before, count[group]);
        total += count[group];
    }
    cr_expect_eq(total, KEYS);
}
