/*
 * replica_heat.c - nodes that execute no reads of a key learn that it is read.
 */
#include "effort.h"
#include "mesh.h"
#include "node/node_setup.h"
#include "node/replication/copies/replica_heat.h"
#include "store/store.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <string.h>

static struct mesh  m;
static struct drive client; /* of node 0 */

static void
begin(unsigned nodes, unsigned replicas, const char *const *options)
{
    mesh_init(&m, nodes, options);
    m.replicas = replicas;
    mesh_settle(&m);
    mesh_client(&m, 0, &client);
    mesh_wait(&m, USEC_PER_SEC); /* the recipients are updated once a second, */
    mesh_wait(&m, USEC_PER_SEC); /* ... and told the next time */
}

static void
end(void)
{
    drive_fini(&client);
    mesh_fini(&m);
}

static void
say(const char *text)
{
    client.got.len = 0;
    mesh_say(&m, &client, text, strlen(text), DRIVE_ALL);
}

static void
set(const char *key, unsigned len)
{
    char text[2000];

    snprintf(text, sizeof text, "set %s 0 0 %u\r\n%0*u\r\n", key, len, (int)len, 7u);
    say(text);
    cr_assert(eq(sz, client.got.len, strlen("STORED\r\n")));
}

static void
read_often(const char *before, const char *key, const char *after, unsigned times)
{
    char text[100];

    snprintf(text, sizeof text, "%s %.63s%s\r\n", before, key, after);
    while (times-- > 0) {
        say(text);
    }
}

/* In this second; what was written in it looks the same. */
static bool
looks_read(unsigned node, const char *key)
{
    struct store_ctx *ctx = m.node[node].worker->ctx;
    struct slice k = slice_of(key, strlen(key));
    struct store_hit h;

    return store_get(ctx, k, store_hash(k), STORE_PEEK, &h) == STORE_HIT &&
           h.accessed == store_seconds(ctx);
}

/* Each sees what is read of its own keys, and of others' only what it is told. */
Test(replica_heat, only_replicas_receive_read_hints)
{
    static const struct {
        const char *before, *after;
        bool counts;
    } row[] = {
        { "get", "", true },
        { "gets", "", true },
        { "mg", " v", true },
        { "add", " 0 0 1\r\nx", true }, /* refused, as are the next two */
        { "cas", " 0 0 1 1\r\nx", true },
        { "md", " C1", true },
        { "mg", " v u", false }, /* the client asked not to count the read */
    };
    char key[64];

    begin(3, 2, NULL);
    for (unsigned i = 0; i < sizeof row / sizeof row[0]; i++) {
        unsigned told = 0;

        mesh_key(&m, 0, "k", i, key);
        set(key, 10);
        mesh_wait(&m, USEC_PER_SEC);
        read_often(row[i].before, key, row[i].after, 200);
        cr_expect(not(looks_read(1, key) || looks_read(2, key)), "not each hit is told");
        mesh_wait(&m, USEC_PER_SEC);
        told = looks_read(1, key) + looks_read(2, key);
        cr_expect(eq(uint, told, row[i].counts), "%s%s", row[i].before, row[i].after);
    }
    cr_expect(eq(int, (int)drive_metric(&m.node[0], M_HINTS_SENT), 6), "each key once");
    end();
}

/* However much is read, other nodes and the network have little to do with it. */
Test(replica_heat, hints_cost_under_two_percent_of_the_bytes_read, LONG_ONLY)
{
    static char text[4000 * 16];
    char key[64];
    size_t n = 0, read = 0;
    int64_t cost;

    begin(2, 2, (const char *const[]){ "memory_limit=64m", NULL });
    for (unsigned i = 0; i < 3000; i++) {
        mesh_key(&m, 0, "k", i % 500, key);
        set(key, 30);
        n += (size_t)snprintf(text + n, sizeof text - n, "get %s\r\n", key);
    }
    for (unsigned i = 0; i < 100; i++) {
        say(text);
        read += client.got.len;
        mesh_wait(&m, USEC_PER_SEC / 20);
    }
    cost = drive_metric(&m.node[0], M_HINT_BYTES) + drive_metric(&m.node[1], M_HINT_BYTES);
    cr_expect(lt(i64, 0, drive_metric(&m.node[0], M_HINTS_SENT)));
    cr_expect(lt(i64, cost, (int64_t)read / 50));
    cr_expect(le(i64, drive_metric(&m.node[0], M_HITS_SAMPLED), 2 * 5 * 256), "in five seconds");
    cr_expect(eq(i64, drive_metric(&m.node[0], M_HITS_COPIED),
                 drive_metric(&m.node[0], M_HITS_SAMPLED)));
    end();
}

/* The counts of all workers are added up, so each hit must have the same chance. */
Test(replica_heat, idle_worker_looks_up_the_same_share_as_the_busiest)
{
    char key[64];

    begin(2, 2, NULL);
    node_add_worker(m.node[0].node)->lookup_interval = 200;
    mesh_key(&m, 0, "k", 0, key);
    set(key, 10);
    for (unsigned second = 0; second < 10; second++) {
        mesh_wait(&m, USEC_PER_SEC);
        read_often("get", key, "", 1000);
    }
    mesh_wait(&m, USEC_PER_SEC);
    cr_expect(epsilon_eq(dbl, (double)drive_metric(&m.node[0], M_HITS_SAMPLED), 50, 25));
    end();
}

/* It would close the link at a frame that it does not know. */
Test(replica_heat, older_release_gets_hints_and_no_lookups)
{
    char key[64];

    begin(2, 2, NULL);
    m.no_copies[1] = true;
    mesh_settle(&m);
    mesh_key(&m, 0, "k", 0, key);
    set(key, 10);
    read_often("get", key, "", 300);
    mesh_wait(&m, USEC_PER_SEC);
    cr_expect(eq(int, (int)drive_metric(&m.node[0], M_HINTS_SENT), 1));
    cr_expect(eq(int, (int)drive_metric(&m.node[0], M_HITS_SAMPLED), 0));
    end();
}

/* With one replica per key, no node needs hints. */
Test(replica_heat, unreplicated_key_sends_no_hints)
{
    char key[64];

    begin(2, 1, NULL);
    mesh_key(&m, 0, "k", 0, key);
    set(key, 10);
    read_often("get", key, "", 100);
    mesh_wait(&m, USEC_PER_SEC);
    cr_expect(eq(int, (int)drive_metric(&m.node[0], M_HINTS_SENT), 0));
    cr_expect(lt(int, 0, (int)drive_metric(&m.node[0], M_HITS_SAMPLED)));
    cr_expect(eq(int, (int)drive_metric(&m.node[0], M_HITS_COPIED), 0));
    end();
}

#define HOT 100u

/*
 * The next primary still has the hottest keys, although more was written since than fits its
 * memory. Otherwise the database behind the cache would get all their load when a node dies.
 */
Test(replica_heat, hot_keys_stay_on_replicas)
{
    static char key[HOT][64];
    char cold[32];
    unsigned hits = 0, written = 0;

    begin(2, 2, (const char *const[]){ "memory_limit=4m", NULL });
    for (unsigned i = 0; i < HOT; i++) {
        mesh_key(&m, 0, "hot", i, key[i]);
        set(key[i], 1000);
    }
    for (unsigned second = 0; second < 20; second++) {
        for (unsigned i = 0; i < 1000; i++) {
            snprintf(cold, sizeof cold, "cold%u", written++);
            set(cold, 1000);
            read_often("get", key[i % HOT], "", 4);
        }
        mesh_wait(&m, USEC_PER_SEC);
    }
    m.place[0] = RING_SYNCING; /* it is away: the other one is primary */
    mesh_settle(&m);
    for (unsigned i = 0; i < HOT; i++) {
        read_often("get", key[i], "", 1);
        hits += client.got.len > 1000;
    }
    cr_expect(ge(uint, hits, HOT * 95 / 100), "%u of %u", hits, HOT);
    end();
}
