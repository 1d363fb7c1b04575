/*
 * flash_flood.c - tests that a flooded pool costs a full cluster no new key at level quorum.
 *
 * Three nodes keep three copies. The locks are old values on flash, which touches keep in the
 * window of eviction (doc/sizing.md). Their pool has no reserve.
 */
#include "flash_rig.h"
#include "mesh.h"
#include "store/store_admin.h"
#include "store/store_pools.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define NODES   3u
#define LEN     8000u /* bytes; a node holds about 3,700 values, and its window 400 */
#define LOCKS   900u  /* they fill more of a region than one victim earns in rewrites */
#define FILLERS 2400u /* with the locks, they nearly fill a node */
#define BATCH   100u  /* pages, and fillers, between two touches: together half of the window */
#define ROUNDS  16u

static struct mesh m;
static struct flash_rig rig[NODES];
static struct drive client; /* of node 0 */
static unsigned fillers, pages;

static void
begin(void)
{
    static const char *const options[] = { "memory_limit=8m", NULL };
    static const char pools[] = "locks prefix=lock: level=quorum\n"
                                "pages prefix=page: level=all max=2%\n";

    for (; m.count < NODES; m.count++) {
        struct drive_node *n = &m.node[m.count];

        flash_rig_init(&rig[m.count], n, 32 << 20, options);
        cr_assert_eq(settings_set_pools(node_config_begin(n->node), pools, NULL), ERR_OK);
        cr_assert_eq(node_config_commit(n->node, NULL, NULL), ERR_OK);
        node_config_end(n->node);
        atomic_store(&n->node->lease_until, n->now + 3600 * USEC_PER_SEC);
    }
    m.replicas = NODES;
    m.quorum = (struct view_quorum){
        .has_leases = true, .is_used = true, .is_agreed = true, .ring.generation = 1
    };
    memset(m.quorum.agreed, 0xff, sizeof m.quorum.agreed);
    mesh_start(&m);
    mesh_settle_and_sweep(&m);
    mesh_client(&m, 0, &client);
}

static void
end(void)
{
    drive_fini(&client);
    for (unsigned i = 0; i < NODES; i++) {
        flash_rig_audit(&rig[i]);
        flash_rig_detach(&rig[i]);
    }
    mesh_fini(&m);
    for (unsigned i = 0; i < NODES; i++) {
        flash_rig_free(&rig[i]);
    }
}

TestSuite(flash_flood, .init = begin, .fini = end);

/* Runs the other threads of the live nodes, and advances the clocks. */
static void
threads_run(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (m.dead[i]) {
            continue;
        }
        if (store_is_asked(m.node[i].node->store)) {
            (void)store_tick(m.node[i].worker->ctx, 1000);
        }
        flash_rig_settle(&rig[i]);
        (void)flash_rig_serve(&rig[i]);
    }
    mesh_wait(&m, 100);
}

/* Sends one command. Returns true if its reply begins with these two letters. */
static bool
replies(const char *command, const char *code)
{
    client.got.len = 0;
    mesh_say(&m, &client, command, strlen(command), DRIVE_ALL);
    threads_run();
    for (unsigned i = 0; client.got.len == 0; i++) {
        cr_assert_lt(i, 10000, "no reply to %.20s", command);
        threads_run();
    }
    return memcmp(client.got.ptr, code, 2) == 0;
}

static void
set(const char *prefix, unsigned number)
{
    static char command[LEN + 64];

    snprintf(command, sizeof command, "ms %s:%u %u\r\n%*u\r\n", prefix, number, LEN, LEN, number);
    cr_assert(replies(command, "HD"), "%.*s", (int)client.got.len, client.got.ptr);
}

/* Sends an mg with these flags for each lock. Returns the number of other replies than `code`. */
static unsigned
locks_missing(const char *flags, const char *code)
{
    unsigned missing = 0;

    for (unsigned i = 0; i < LOCKS; i++) {
        char command[64];

        snprintf(command, sizeof command, "mg lock:%u %s\r\n", i, flags);
        missing += !replies(command, code);
    }
    return missing;
}

static void
node_crashes(unsigned dead)
{
    for (unsigned i = 0; i < NODES; i++) {
        m.cut[i][dead] = m.cut[dead][i] = true;
        mesh_break(&m, i, dead);
        mesh_break(&m, dead, i);
    }
    m.dead[dead] = true;
    m.place[dead] = RING_SYNCING;
    mesh_settle(&m);
    mesh_wait(&m, USEC_PER_SEC);
}

static struct store_pool_stats
pool_of(unsigned i, const char *key)
{
    const struct node *n = m.node[i].node;

    return store_pool_stats(n->store,
                            pools_id_of(settings_pools(n->settings), slice_of(key, strlen(key))));
}

Test(flash_flood, quorum_keys_in_the_window_outlast_a_flooded_pool_and_a_crash)
{
    for (unsigned i = 0; i < LOCKS; i++) {
        set("lock", i);
        set("filler", fillers++);
    }
    while (fillers < FILLERS) {
        set("filler", fillers++);
    }
    cr_assert_gt(pool_of(0, "lock:").flash_bytes, LOCKS * LEN / 2);
    for (unsigned round = 0; round < ROUNDS; round++) {
        char flags[16];

        snprintf(flags, sizeof flags, "T%u", 1000 + round);
        (void)locks_missing(flags, "HD"); /* a lost lock also misses in the end */
        for (unsigned i = 0; i < BATCH; i++) {
            set("page", pages++);
        }
        for (unsigned i = 0; i < BATCH; i++) {
            set("filler", fillers++);
        }
    }
    for (unsigned i = 0; i < NODES; i++) {
        cr_assert_gt(pool_of(i, "page:").evictions, 0, "node %u is full", i);
        cr_assert_gt(pool_of(i, "filler:").evictions, 0, "node %u has had ordinary victims", i);
    }
    node_crashes(1);
    unsigned missing = locks_missing("v", "VA");

    cr_expect_eq(missing, 0, "%u of %u locks miss", missing, LOCKS);
}
