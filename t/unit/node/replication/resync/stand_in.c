/*
 * stand_in.c - tests which records a node keeps when it returns to a full cluster.
 *
 * ABSENT is the first owner of the key, and STAND_IN the second. STAND_IN has evicted its copy.
 */
#include "node/replication/resync/stand_in.h"
#include "dropping.h"
#include "mesh.h"
#include "node/replication/resync/removal_sync.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <stdio.h>

#define MSEC USEC_PER_MSEC
#define SEC  USEC_PER_SEC
#define RING 7u

enum { ABSENT, STAND_IN, THIRD, NODES };

static struct mesh m;
static char name[64];
static struct slice key;
static uint64_t hash, version;

static void
pass(usec_t time)
{
    for (; time > 0; time -= 5 * MSEC) {
        mesh_wait(&m, 5 * MSEC);
    }
}

static struct store_ctx *
ctx_of(unsigned i)
{
    return m.node[i].worker->ctx;
}

static void
put(unsigned i, uint64_t at)
{
    struct store_record r = { .key = key, .value = SLICE("value"), .version = at };

    cr_assert_eq(store_merge(ctx_of(i), &r), STORE_MERGED);
}

/* The version of the value that node i would show; 0: none. */
static uint64_t
visible(unsigned i)
{
    struct store_hit h;

    return store_get(ctx_of(i), key, hash, STORE_PEEK | STORE_NO_VALUE, &h) == STORE_HIT ? h.version
                                                                                         : 0;
}

static void
evict(void)
{
    dropping_end(ctx_of(STAND_IN), key, visible(STAND_IN));
}

/* Moves the notes of STAND_IN into filters. */
static void
removals_flood(void)
{
    const struct worker *w = m.node[STAND_IN].worker;

    for (uint64_t n = 0; n < 30000; n++) {
        struct removal_note other = { .kind = REMOVAL_NOTE_KEY,
                                      .version = store_version_at(w->node->store, w->now + SEC),
                                      .hash = store_hash(slice_of((const char *)&n, sizeof n)) };

        store_resume_removal(w->node->store, &other, w->now);
    }
}

static void
memory_fill(void)
{
    static char value[3000];
    struct store_ctx *ctx = ctx_of(STAND_IN);
    char filler[64];

    for (unsigned n = 0; !store_is_full(store_of(ctx)); n++) {
        struct store_record r = { .value = slice_of(value, sizeof value), .version = version - 1 };

        do {
            r.key = slice_of(filler, (size_t)sprintf(filler, "filler%u", n++));
        } while (ring_owner(m.node[ABSENT].worker->view->ring, r.key, store_hash(r.key)) !=
                 STAND_IN);
        (void)store_merge(ctx, &r);
    }
}

static void
begin(const char *level, unsigned replicas)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];
    unsigned n = 0;

    mesh_init(&m, NODES,
              (const char *const[]){ "tombstone_life=1m", "memory_limit=4m", "compression=no",
                                     level, NULL });
    m.replicas = replicas;
    mesh_wait(&m, 100 * SEC);
    mesh_settle_and_sweep(&m);
    do {
        mesh_key(&m, ABSENT, "key", n++, name);
        key = slice_of(name, strlen(name));
        hash = store_hash(key);
        ring_owners(m.node[ABSENT].worker->view->ring, key, hash, owner);
    } while (owner[1] != STAND_IN);
    version = store_version_at(m.node[ABSENT].node->store, m.node[ABSENT].worker->now - SEC);
    put(ABSENT, version);
    put(STAND_IN, version);
    evict();
    m.degraded_at = m.node[ABSENT].worker->now;
    m.stand_in = (struct view_stand_in){ mesh_id(ABSENT), RING, m.degraded_at };
    m.complete_ring = RING;
    m.place[ABSENT] = RING_SYNCING;
    m.dead[ABSENT] = m.was_away[ABSENT] = true;
    mesh_settle_and_sweep(&m);
}

static void
end(void)
{
    mesh_fini(&m);
}

static void
returns(void)
{
    m.dead[ABSENT] = false;
    m.copies = 1;
    cr_assert(store_mark_unverified(ctx_of(ABSENT), key, hash, UINT64_MAX));
    mesh_settle_and_sweep(&m);
    pass(3 * SEC);
}

/* -- doubts ------------------------------------------------------------------------------------ */

static void
nothing(void)
{
}

static void
client_writes(void)
{
    char line[100];
    struct drive d;

    mesh_client(&m, STAND_IN, &d);
    mesh_say(&m, &d, line, (size_t)sprintf(line, "set %s 0 0 3\r\nnew\r\n", name), DRIVE_ALL);
    drive_fini(&d);
    cr_assert_gt(visible(STAND_IN), version);
    evict();
}

static void
third_node_offers(void)
{
    put(THIRD, version + 256);
    cr_assert(store_mark_unverified(ctx_of(THIRD), key, hash, UINT64_MAX));
    mesh_settle_and_sweep(&m);
    pass(SEC);
    cr_assert_gt(visible(STAND_IN), version);
    evict();
}

static void
removals_come_from(unsigned i)
{
    bool is_last;

    m.dead[ABSENT] = false;
    mesh_settle_and_sweep(&m);
    pass(SEC);
    cr_assert(removal_sync_push(m.wire[i][STAND_IN].link, 3, &(uint64_t){ 0 }, &is_last));
    pass(100 * MSEC);
}

static void
other_stand_in_brings_removals(void)
{
    removals_come_from(THIRD);
}

static void
third_node_brings_removals(void)
{
    stand_in_note_removals(m.node[THIRD].worker, 0);
    removals_come_from(THIRD);
}

static void
absent_node_brings_removals(void)
{
    removals_come_from(ABSENT);
}

static void
note_is_exact(void)
{
    struct worker *w = m.node[STAND_IN].worker;

    dropping_end(w->ctx, key, store_version_at(w->node->store, w->now + 2 * SEC));
}

static void
ring_differs(void)
{
    m.complete_ring++;
}

static void
other_node_is_absent(void)
{
    m.stand_in.absent = mesh_id(THIRD);
}

static void
no_stand_in(void)
{
    m.stand_in = (struct view_stand_in){ 0 };
    m.complete_ring = 0;
}

Test(stand_in, doubt_is_ignored_only_if_no_other_node_can_have_written_the_key)
{
    static const char one[] = "write_level=one";
    static const struct {
        const char *level;
        void (*happens)(void);
        bool stays;
        const char *why;
    } row[] = {
        { one, nothing, true, "only its own copy was evicted" },
        { "write_level=all", nothing, true, "the same at level all" },
        { one, absent_node_brings_removals, true, "its own removals do not outdate its records" },
        { one, other_stand_in_brings_removals, true, "it has had no write of the key" },
        { one, client_writes, false, "the key was written" },
        { one, third_node_offers, false, "a newer record has arrived" },
        { one, third_node_brings_removals, false, "they may be of newer records" },
        { one, note_is_exact, false, "an exact note is a proof" },
        { one, ring_differs, false, "the absent node may have lacked a write before" },
        { one, other_node_is_absent, false, "the writes of this key were not noted" },
        { one, no_stand_in, false, "nothing is known" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        begin(row[i].level, 2);
        row[i].happens();
        removals_flood();
        returns();
        cr_expect_eq(visible(ABSENT), row[i].stays ? version : 0, "%s", row[i].why);
        cr_expect_eq(store_unverified(m.node[ABSENT].node->store), 0, "%s", row[i].why);
        end();
    }
}

/* -- the verdict ------------------------------------------------------------------------------- */

Test(stand_in, full_primary_leaves_a_record_with_the_node_that_takes_it_over)
{
    static const struct {
        const char *level;
        bool is_full, stops, is_left;
        const char *why;
    } row[] = {
        { "write_level=one", true, false, true, "a copy would evict another key" },
        { "write_level=one", false, false, false, "there is room for a copy" },
        { "write_level=one", true, true, false, "the record would end with its sender" },
        { "write_level=all", true, false, false, "the key needs all its copies" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        begin(row[i].level, 2);
        if (row[i].is_full) {
            memory_fill();
        }
        m.stops[ABSENT] = row[i].stops;
        returns();
        cr_expect_eq(drive_metric(&m.node[STAND_IN], M_OFFERS_LEFT), row[i].is_left, "%s",
                     row[i].why);
        cr_expect_eq(visible(STAND_IN), row[i].is_left ? 0 : version, "%s", row[i].why);
        cr_expect_eq(visible(ABSENT), version, "%s", row[i].why);
        end();
    }
}

Test(stand_in, record_that_is_left_removes_an_older_value_from_a_third_replica)
{
    begin("write_level=one", 3);
    put(THIRD, version - 256);
    memory_fill();
    returns();
    cr_expect_eq(drive_metric(&m.node[STAND_IN], M_OFFERS_LEFT), 1);
    cr_expect(visible(ABSENT) == version && visible(THIRD) == 0);
    end();
}

/* The sender has missed updates since the verdict. */
Test(stand_in, verdict_from_before_a_new_comparison_verifies_nothing)
{
    static const bool all[MESH_MAX] = { true, true, true };

    begin("write_level=one", 2);
    memory_fill();
    returns();
    m.mute[ABSENT][STAND_IN] = true;
    cr_assert(store_mark_unverified(ctx_of(ABSENT), key, hash, UINT64_MAX));
    mesh_view(&m, ABSENT, all);
    pass(50 * MSEC);
    cr_assert_eq(drive_metric(&m.node[STAND_IN], M_OFFERS_LEFT), 2);
    mesh_view(&m, ABSENT, all);
    view_lose_past(m.node[ABSENT].node->view);
    m.mute[ABSENT][STAND_IN] = false;
    mesh_pump(&m);
    cr_expect_eq(visible(ABSENT), 0);
    end();
}
