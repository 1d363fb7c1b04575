/*
 * copy_role.c - tests how a node that returns from a split ranks the changes that only it has.
 *
 * Two nodes keep two copies. REPLICA has served the keys of PRIMARY in the split.
 */
#include "mesh.h"
#include "node/replication/resync/ownership.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <string.h>

#define SPLIT 100 /* second in which it began */
#define NOW   200

enum { PRIMARY, REPLICA, NODES };

static struct mesh m;
static struct ownership_cursor walk;
static char name[64];
static struct slice key;

static void
begin(void)
{
    mesh_init(&m, NODES, (const char *const[]){ "memory_limit=4m", NULL });
    m.replicas = 2;
    mesh_settle_and_sweep(&m);
    mesh_key(&m, PRIMARY, "key", 0, name);
    key = slice_of(name, strlen(name));
    mesh_wait(&m, NOW * USEC_PER_SEC);
    mesh_settle_and_sweep(&m); /* after such a pause a worker waits for a new view */
    walk = (struct ownership_cursor){ .has_served = true };
}

static void
end(void)
{
    mesh_fini(&m);
}

TestSuite(copy_role, .init = begin, .fini = end);

/* Stores the key as a primary would. touched: the second of a touch; 0: none. */
static void
put(unsigned node, int written, int touched)
{
    struct store_ctx *ctx = m.node[node].worker->ctx;
    struct store_record r = {
        .key = key,
        .value = SLICE("a value that is too long for an item without an age of its own, which the "
                       "store would always rank as new when it arrives"),
        .version = store_version_at(store_of(ctx), DRIVE_START + written * USEC_PER_SEC),
        .expires = store_seconds(ctx) + 1000,
        .touches = (uint16_t)(touched != 0 ? touched - written : 0),
    };

    cr_assert_eq(store_merge(ctx, &r), STORE_MERGED);
}

static void
replica_walks(void)
{
    struct node *n = m.node[REPLICA].node;

    while (ownership_cleanup(n, n->view, m.node[REPLICA].worker->ctx, &walk, 8)) {
    }
}

/* left: the second in which it lost contact. */
static void
replica_returns(int left)
{
    m.degraded_at = DRIVE_START + left * USEC_PER_SEC;
    m.place[REPLICA] = RING_SYNCING;
    m.was_away[REPLICA] = true;
    mesh_settle(&m);
    replica_walks();
}

static void
record_copy(void *to, const struct store_record *r)
{
    *(struct store_record *)to = *r;
}

/* Only the numbers and flags of the result are valid. */
static struct store_record
record_on(unsigned node)
{
    struct store_record r = { 0 };

    store_show(m.node[node].worker->ctx, store_hash(key), STORE_ANY | STORE_NO_VALUES, record_copy,
               &r);
    cr_assert_neq(r.version, 0);
    return r;
}

Test(copy_role, new_record_of_a_returning_node_does_not_become_spare)
{
    static const struct {
        int written, touched;
        const char *why;
    } rows[] = {
        { SPLIT + 50, 0, "the primary lacks the write" },
        { 10, SPLIT + 50, "the primary lacks the touch" },
        { 10, 0, "a full primary has declined the write" },
        { 10, 20, "a full primary has declined the write and the touch" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        end();
        begin();
        put(REPLICA, rows[i].written, rows[i].touched);
        replica_returns(SPLIT);
        cr_expect_neq(record_on(REPLICA).standing, STORE_SPARE, "%s", rows[i].why);
    }
}

/* After a freeze, it goes through the rings that it has missed. */
Test(copy_role, replaced_node_makes_no_record_spare)
{
    put(REPLICA, -2, 0);
    m.place[REPLICA] = RING_REPLACED;
    mesh_settle(&m);
    replica_walks();
    cr_expect_neq(record_on(REPLICA).standing, STORE_SPARE);
}

Test(copy_role, record_of_an_earlier_run_becomes_spare)
{
    put(REPLICA, -2, 0);
    replica_returns(1);
    cr_expect_eq(record_on(REPLICA).standing, STORE_SPARE);
}

Test(copy_role, postponed_record_becomes_spare_after_the_resync)
{
    put(REPLICA, SPLIT + 50, 0);
    m.degraded_at = DRIVE_START + SPLIT * USEC_PER_SEC;
    m.was_away[REPLICA] = true;
    mesh_settle(&m);
    replica_walks();
    cr_expect_neq(record_on(REPLICA).standing, STORE_SPARE);
    m.was_away[REPLICA] = false;
    mesh_settle(&m);
    replica_walks();
    cr_expect_eq(record_on(REPLICA).standing, STORE_SPARE);
}

static void
replica_hands_off(void)
{
    m.copies = 7;
    replica_returns(SPLIT);
    (void)store_mark_unverified(m.node[REPLICA].worker->ctx, key, store_hash(key), UINT64_MAX);
    mesh_settle_and_sweep(&m);
    for (unsigned i = 0; i < 200; i++) {
        mesh_wait(&m, 5 * USEC_PER_MSEC);
    }
}

Test(copy_role, write_of_a_split_is_new_at_its_primary)
{
    put(REPLICA, SPLIT + 50, 0);
    replica_hands_off();
    cr_expect(record_on(PRIMARY).is_new);
}

Test(copy_role, spare_copy_is_new_at_its_primary_only_if_it_is_of_the_split)
{
    for (int written = SPLIT - 50; written <= SPLIT + 50; written += 100) {
        end();
        begin();
        put(REPLICA, written, 0);
        store_set_standing(m.node[REPLICA].worker->ctx, store_hash(key), UINT64_MAX, STORE_SPARE,
                           0);
        replica_hands_off();
        cr_expect_eq(record_on(PRIMARY).is_new, written > SPLIT, "written at %d", written);
    }
}
