/*
 * ownership.c - tests what the walk does with a copy for a next ring that was given up.
 *
 * Three nodes keep two copies of one key. OTHER would own it if REPLICA left.
 */
#include "mesh.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

enum { PRIMARY, REPLICA, OTHER, NODES };

static struct mesh m;
static char name[64];

/* Returns the reply to a command on the key. Valid until the next call. */
static const char *
reply_of(unsigned node, const char *command, const char *rest)
{
    static char text[200];
    struct drive d;
    int len = snprintf(text, sizeof text, "%s %s%s\r\n", command, name, rest);

    mesh_client(&m, node, &d);
    mesh_say(&m, &d, text, (size_t)len, DRIVE_ALL);
    cr_assert(d.got.len > 0 && d.got.len < sizeof text);
    memcpy(text, d.got.ptr, d.got.len);
    text[d.got.len] = '\0';
    drive_fini(&d);
    return text;
}

/* REPLICA begins to leave, so OTHER gets the value "old". No offer of OTHER will arrive. */
static void
begin(void)
{
    struct store_hit hit;
    struct slice key;
    unsigned n = 0;

    mesh_init(&m, NODES, (const char *const[]){ "tombstone_life=1m", NULL });
    m.replicas = 2;
    mesh_settle_and_sweep(&m);
    do {
        mesh_key(&m, PRIMARY, "key", n++, name);
        key = slice_of(name, strlen(name));
    } while (view_holds(m.node[OTHER].worker->view, key, store_hash(key)));
    m.place[REPLICA] = RING_LEAVING;
    mesh_settle_and_sweep(&m);
    cr_assert_str_eq(reply_of(PRIMARY, "set", " 0 0 3\r\nold"), "STORED\r\n");
    cr_assert_eq(store_get(m.node[OTHER].worker->ctx, key, store_hash(key),
                           STORE_PEEK | STORE_NO_VALUE, &hit),
                 STORE_HIT);
    m.held[OTHER][PRIMARY] = m.held[OTHER][REPLICA] = true;
}

static void
end(void)
{
    mesh_fini(&m);
}

TestSuite(ownership, .init = begin, .fini = end);

/* Both owners leave the ring without a handover, as they do when their drains time out. */
static void
owners_leave(void)
{
    mesh_view(&m, OTHER, (const bool[MESH_MAX]){ [OTHER] = true });
    (void)mesh_sweep(&m, OTHER);
}

Test(ownership, copy_for_a_ring_that_was_given_up_is_not_served_after_the_owners_leave)
{
    m.place[REPLICA] = RING_UP;
    mesh_settle_and_sweep(&m);
    cr_assert_str_eq(reply_of(PRIMARY, "set", " 0 0 3\r\nnew"), "STORED\r\n");
    owners_leave();
    cr_expect_str_eq(reply_of(OTHER, "mg", " v"), "EN\r\n");
}

/* The primary has crashed unnoticed, and its disk has an older value. */
static void
older_value_does_not_stay(void)
{
    struct store_ctx *ctx = m.node[PRIMARY].worker->ctx;
    struct slice key = slice_of(name, strlen(name));
    struct store_record older = { .key = key, .value = slice_of("a", 1), .version = 1000 };

    m.held[PRIMARY][OTHER] = true;
    m.place[REPLICA] = RING_UP;
    mesh_settle_and_sweep(&m);
    cr_assert(store_drop_foreign(ctx, key, store_hash(key), UINT64_MAX));
    cr_assert_eq(store_merge(ctx, &older), STORE_MERGED);
    memset(m.held, 0, sizeof m.held);
    for (unsigned i = 0; i < 100 && store_unverified(m.node[OTHER].node->store) > 0; i++) {
        mesh_wait(&m, 100 * USEC_PER_MSEC);
    }
    cr_expect_str_eq(reply_of(PRIMARY, "mg", " v"), "EN\r\n");
}

Test(ownership, copy_for_a_ring_that_was_given_up_still_removes_older_values)
{
    older_value_does_not_stay();
}

Test(ownership, tombstone_for_a_ring_that_was_given_up_still_removes_older_values)
{
    cr_assert_str_eq(reply_of(PRIMARY, "delete", ""), "DELETED\r\n");
    older_value_does_not_stay();
}

Test(ownership, copy_for_a_ring_that_was_given_up_leaves_the_same_value_alone)
{
    m.place[REPLICA] = RING_UP;
    memset(m.held, 0, sizeof m.held);
    mesh_settle_and_sweep(&m);
    for (unsigned i = 0; i < 100 && store_unverified(m.node[OTHER].node->store) > 0; i++) {
        mesh_wait(&m, 100 * USEC_PER_MSEC);
    }
    cr_expect_eq(store_unverified(m.node[OTHER].node->store), 0);
    cr_expect_str_eq(reply_of(PRIMARY, "mg", " v"), "VA 3\r\nold\r\n");
}

/* The copy may be the last one. */
Test(ownership, copy_for_a_ring_that_was_given_up_stays_if_an_owner_has_failed)
{
    m.place[REPLICA] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    cr_assert_eq(store_unverified(m.node[OTHER].node->store), 1);
    owners_leave();
    cr_expect_str_eq(reply_of(OTHER, "mg", " v"), "VA 3\r\nold\r\n");
}
