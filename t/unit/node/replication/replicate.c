/*
 * replicate.c - tests replicated keys. Replicas store the primary's writes, the next primary
 * continues with them, and a joining or returning node fetches what it lacks.
 */
#include "mesh.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

static struct mesh m;

static void
begin(unsigned nodes, unsigned replicas, const char *const *options)
{
    m.replicas = 0;
    mesh_init(&m, nodes, options);
    m.replicas = replicas;
    mesh_settle(&m);
}

/* What a client of node i is answered. */
static const char *
ask(unsigned i, const char *what)
{
    static char answer[1 << 16];
    struct drive d;
    size_t n;

    mesh_client(&m, i, &d);
    mesh_say(&m, &d, what, strlen(what), DRIVE_ALL);
    n = d.got.len < sizeof answer ? d.got.len : sizeof answer - 1;
    memcpy(answer, d.got.ptr ? d.got.ptr : "", n);
    answer[n] = '\0';
    drive_fini(&d);
    return answer;
}

/* "before key after" */
static const char *
ask_key(unsigned i, const char *before, const char *key, const char *after)
{
    char line[1200];

    snprintf(line, sizeof line, "%s %s%s", before, key, after);
    return ask(i, line);
}

#define EXPECT_TEXT(got, want, ...) cr_expect(eq(int, strcmp((got), (want)), 0), __VA_ARGS__)

/* What lies in the store of node i; -1: nothing. */
static int
held(unsigned i, const char *key, char *value)
{
    struct slice k = slice_of(key, strlen(key));
    struct store_hit h;

    if (store_get(m.node[i].worker->ctx, k, store_hash(k), STORE_PEEK, &h) != STORE_HIT) {
        return -1;
    }
    memcpy(value, h.value.ptr, h.value.len);
    value[h.value.len] = '\0';
    return (int)h.value.len;
}

/* How many nodes hold this value under the key. */
static unsigned
holders(const char *key, const char *value)
{
    unsigned n = 0;

    for (unsigned i = 0; i < m.count; i++) {
        char have[64] = "";

        n += held(i, key, have) >= 0 && strcmp(have, value) == 0;
    }
    return n;
}

/* A value written through any node is still readable after one node fails. */
Test(replicate, write_reaches_the_configured_number_of_replicas)
{
    char key[32];

    for (unsigned replicas = 1; replicas <= 3; replicas++) {
        begin(4, replicas, NULL);
        for (unsigned i = 0; i < 40; i++) {
            snprintf(key, sizeof key, "key%u", i);
            EXPECT_TEXT(ask_key(i % 4, "set", key, " 0 0 3\r\nabc\r\n"), "STORED\r\n", "%s", key);
            cr_expect(eq(uint, holders(key, "abc"), replicas), "%s with %u", key, replicas);
        }
        mesh_fini(&m);
    }
}

/* Each kind of change travels as its result: two nodes that hold a key never differ. */
Test(replicate, every_command_that_changes_a_key_changes_all_copies)
{
    static const struct {
        const char *say, *answer, *then;
    } row[] = {
        { "set k 0 0 1\r\n5\r\n", "STORED\r\n", "5" },
        { "incr k 7\r\n", "12\r\n", "12" },
        { "append k 0 0 1\r\n3\r\n", "STORED\r\n", "123" },
        { "prepend k 0 0 1\r\n0\r\n", "STORED\r\n", "0123" },
        { "decr k 100\r\n", "23\r\n", "23  " },
        { "replace k 0 0 1\r\nx\r\n", "STORED\r\n", "x" },
        { "ms k 2 T90\r\nyy\r\n", "HD\r\n", "yy" },
        { "touch k 100\r\n", "TOUCHED\r\n", "yy" },
        { "md k q\r\nmn\r\n", "MN\r\n", NULL },
        { "add k 0 0 2\r\nzz\r\n", "STORED\r\n", "zz" },
        { "delete k\r\n", "DELETED\r\n", NULL },
        { "ma k N0 J40 v\r\n", "VA 2\r\n40\r\n", "40" },
    };

    begin(3, 3, NULL);
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        char value[64];

        EXPECT_TEXT(ask(i % 3, row[i].say), row[i].answer, "%s", row[i].say);
        if (row[i].then) {
            cr_expect(eq(uint, holders("k", row[i].then), 3u), "%s", row[i].say);
        }
        for (unsigned n = 0; !row[i].then && n < 3; n++) {
            cr_expect(eq(int, held(n, "k", value), -1), "%s", row[i].say);
        }
    }
    mesh_fini(&m);
}

/* A cas value that a client read stays valid under a new primary. */
Test(replicate, next_primary_keeps_value_cas_and_flags)
{
    char key[64], before[512];
    unsigned owner = 1, next;

    begin(3, 2, NULL);
    mesh_key(&m, owner, "k", 0, key);
    ask_key(0, "set", key, " 77 1000 5\r\nhello\r\n");
    snprintf(before, sizeof before, "%s", ask_key(0, "gets", key, "\r\n"));
    m.place[owner] = RING_SYNCING;
    mesh_settle(&m);
    next = mesh_owner(&m, 0, key);
    cr_assert(ne(uint, next, owner));
    for (unsigned i = 0; i < 3; i++) {
        EXPECT_TEXT(ask_key(i, "gets", key, "\r\n"), before, "through node %u", i);
    }
    mesh_fini(&m);
}

/* A long value does not fit into a frame and goes another way. */
Test(replicate, large_values_are_replicated)
{
    size_t len = 300000;
    char *say = malloc(len + 64), head[32];
    unsigned found = 0;

    begin(3, 2, NULL);
    say[0] = '\0';
    int n = snprintf(say, 64, "set big 0 0 %zu\r\n", len);
    memset(say + n, 'v', len);
    memcpy(say + (size_t)n + len, "\r\n", 3);
    EXPECT_TEXT(ask(0, say), "STORED\r\n", "long");
    for (unsigned i = 0; i < 3; i++) {
        struct slice k = SLICE("big");
        struct store_hit h;

        if (store_get(m.node[i].worker->ctx, k, store_hash(k), STORE_NO_VALUE, &h) == STORE_HIT) {
            found += h.value_len == len;
        }
    }
    cr_expect(eq(uint, found, 2u));
    snprintf(head, sizeof head, "VALUE big 0 %zu\r\n", len);
    cr_expect(eq(int, strncmp(ask(1, "get big\r\n"), head, strlen(head)), 0));
    free(say);
    mesh_fini(&m);
}

/* A joining node fetches its share before it becomes primary, so clients notice nothing. */
Test(replicate, joining_node_fetches_its_keys)
{
    char key[32], value[64], want[96];
    unsigned lacks = 0;

    begin(4, 2, NULL);
    m.place[3] = RING_JOINING;
    mesh_settle(&m);
    for (unsigned i = 0; i < 300; i++) {
        snprintf(key, sizeof key, "key%u", i);
        ask_key(i % 4, "set", key, " 0 0 3\r\nabc\r\n");
    }
    /* Keys written before the node joined. */
    for (unsigned i = 0; i < 300; i++) {
        struct slice k = slice_of(key, (size_t)snprintf(key, sizeof key, "key%u", i));

        (void)store_drop_foreign(m.node[3].worker->ctx, k, store_hash(k), UINT64_MAX >> 1);
    }
    while (mesh_sweep(&m, 3)) {
    }
    m.copies = 1;
    mesh_settle(&m);
    for (unsigned i = 0; i < 100 && m.node[3].worker->copied == 0; i++) {
        mesh_wait(&m, 10000);
    }
    cr_assert(ne(u64, (uint64_t)m.node[3].worker->copied, 0), "it comes to an end");
    m.place[3] = RING_UP;
    mesh_settle(&m);
    for (unsigned i = 0; i < 300; i++) {
        snprintf(key, sizeof key, "key%u", i);
        lacks += mesh_owner(&m, 0, key) == 3 && held(3, key, value) != 3;
        snprintf(want, sizeof want, "VALUE %s 0 3\r\nabc\r\nEND\r\n", key);
        EXPECT_TEXT(ask_key(i % 4, "get", key, "\r\n"), want, "%s", key);
    }
    cr_expect(eq(uint, lacks, 0u));
    mesh_fini(&m);
}

/* Node 1 holds copies of n long and short keys, and takes all of them for old. */
static void
come_back(unsigned n)
{
    static const bool all[MESH_MAX] = { true, true };
    char key[32], rest[1100];

    begin(2, 2, NULL);
    for (unsigned i = 0; i < n; i++) {
        unsigned len = i % 10 == 0 ? 1000 : 100;
        int at = snprintf(rest, sizeof rest, " 0 0 %u\r\n", len);

        memset(rest + at, 'a' + (int)(i % 26), len);
        memcpy(rest + (unsigned)at + len, "\r\n", 3);
        snprintf(key, sizeof key, "key%u", i);
        ask_key(i % 2, "set", key, rest);
    }
    mesh_wait(&m, USEC_PER_SEC / 10);
    m.sure_until = m.node[1].now;
    m.place[1] = RING_SYNCING;
    mesh_view(&m, 0, all);
    mesh_view(&m, 1, all);
    view_lose_past(m.node[1].node->view);
    cr_assert(mesh_sweep(&m, 1));
    mesh_settle(&m);
    cr_assert(eq(i64, store_unverified(m.node[1].node->store), n));
}

static int64_t
metric_of(unsigned node, enum metric id)
{
    return metric_get(&m.node[node].worker->metrics, id);
}

static void
copy_all(void)
{
    m.copies++;
    mesh_settle(&m);
    for (unsigned i = 0; i < 1000 && m.node[1].worker->copied != m.copies; i++) {
        mesh_wait(&m, 10000);
    }
    cr_assert(eq(u64, (uint64_t)m.node[1].worker->copied, m.copies), "it comes to an end");
}

/* After a short absence a node receives little: only changed and missing records. */
static enum store_merged
merge_at(unsigned i, const char *key, uint64_t version, enum store_import import)
{
    struct store_record r = {
        .key = slice_of(key, strlen(key)), .value = SLICE("1"), .version = version, .import = import
    };

    return store_merge(m.node[i].worker->ctx, &r);
}

Test(replicate, write_that_finds_no_key_refuses_only_the_copies_of_a_takeover)
{
    static const enum store_import kinds[] = { STORE_NO_IMPORT, STORE_IMPORT_TRUSTED };
    char key[64];

    begin(2, 2, (const char *const[]){ "tombstone_life=60s", NULL });
    uint64_t before = store_last_version(m.node[0].worker->ctx) + 1;

    mesh_wait(&m, 10000);
    for (unsigned i = 0; i < 4; i++) {
        m.keeps_deletions = i >= 2;
        mesh_settle(&m);
        mesh_key(&m, 0, "k", i, key);
        EXPECT_TEXT(ask_key(0, "incr", key, " 1\r\n"), "NOT_FOUND\r\n");
        mesh_wait(&m, 10000);
        for (unsigned node = 0; node < 2; node++) {
            cr_expect(eq(int, merge_at(node, key, before, STORE_IMPORT_CHECKED), STORE_OLDER));
            cr_expect(eq(int, merge_at(node, key, before, kinds[i % 2]), STORE_MERGED));
        }
    }
    mesh_fini(&m);
}

Test(replicate, returning_node_fetches_only_missed_updates)
{
    char key[32];
    unsigned wrong = 0;

    come_back(2000);
    ask_key(0, "set", "key7", " 0 0 3\r\nnew\r\n");
    ask_key(0, "delete", "key8", "\r\n");
    for (unsigned i = 100; i < 200; i++) { /* which it was short of memory for */
        struct slice k = slice_of(key, (size_t)snprintf(key, sizeof key, "key%u", i));

        cr_assert(store_drop_foreign(m.node[1].worker->ctx, k, store_hash(k), UINT64_MAX >> 1));
    }
    copy_all();
    cr_expect(eq(i64, metric_of(1, M_CONFIRMED), 2000 - 2 - 100));
    cr_expect(lt(i64, metric_of(1, M_PULLED_BYTES), 150000), "%ld bytes",
              (long)metric_of(1, M_PULLED_BYTES));
    cr_expect(zero(i64, store_unverified(m.node[1].node->store)));
    m.place[0] = RING_SYNCING; /* the other one is primary of all keys */
    m.place[1] = RING_UP;
    m.copies = 0;
    mesh_settle(&m);
    for (unsigned i = 0; i < 2000; i++) {
        int len = i % 10 == 0 ? 1000 : 100;
        char value[1100];

        snprintf(key, sizeof key, "key%u", i);
        wrong += i != 7 && i != 8 && held(1, key, value) != len;
        wrong += i != 7 && i != 8 && value[len - 1] != (char)('a' + i % 26);
    }
    cr_expect(zero(uint, wrong));
    EXPECT_TEXT(ask_key(1, "get", "key7", "\r\n"), "VALUE key7 0 3\r\nnew\r\nEND\r\n", "key7");
    EXPECT_TEXT(ask_key(1, "get", "key8", "\r\n"), "END\r\n", "key8");
    mesh_fini(&m);
}

/* The sweep cannot tell old records from those that came since; copying confirms both. */
Test(replicate, node_that_starts_over_hides_all_replicas_until_it_has_copied)
{
    struct view *v, *old;
    struct node *n;

    begin(2, 2, NULL);
    n = m.node[1].node;
    ask_key(0, "set", "old", " 0 0 1\r\nx\r\n");
    m.place[1] = RING_SYNCING;
    mesh_settle(&m);
    v = view_copy(n->view, ++m.view);
    cr_assert(v != NULL);
    view_lose_past(v);
    old = atomic_exchange(&n->view, v);
    mesh_wait(&m, 10000);
    view_free(old);
    mesh_wait(&m, 10000);
    ask_key(0, "set", "new", " 0 0 1\r\nx\r\n");
    cr_assert(mesh_sweep(&m, 1));
    cr_expect(eq(i64, store_unverified(n->store), 2));
    copy_all();
    cr_expect(eq(uint, holders("old", "x") + holders("new", "x"), 4));
    mesh_fini(&m);
}

/* -- levels ------------------------------------------------------------------------------------ */

#define NOT_ON_ALL "SERVER_ERROR stored, but not on all nodes that were to have it\r\n"
#define TOO_FEW    "SERVER_ERROR too few nodes that hold the key can be reached\r\n"

/* The majority may have given the key to other nodes. */
Test(replicate, minority_refuses_quorum_writes_even_with_all_replicas)
{
    begin(3, 3, (const char *const[]){ "write_level=quorum", NULL });
    EXPECT_TEXT(ask(0, "set k 0 0 1\r\nx\r\n"), "STORED\r\n", "in a majority");
    m.minority = true;
    mesh_settle(&m);
    EXPECT_TEXT(ask(0, "set k 0 0 1\r\ny\r\n"), TOO_FEW, "in a minority");
    cr_expect(eq(uint, holders("k", "x"), 3));
    mesh_fini(&m);
}

/* In small steps: a worker that misses seconds holds that it was stopped. */
static void
wait_seconds(unsigned n)
{
    for (unsigned i = 0; i < 20 * n; i++) {
        mesh_wait(&m, USEC_PER_SEC / 20);
    }
}

/* A set through a node that hears nothing of the copies at first; returns when it is answered. */
static void
expect_answer_waits(unsigned through, unsigned owner, const char *key)
{
    char line[128], value[64];
    struct drive d;

    snprintf(line, sizeof line, "set %s 0 0 2\r\nhi\r\nmn\r\n", key);
    for (unsigned i = 0; i < m.count; i++) {
        m.mute[owner][i] = i != owner && i != through;
    }
    mesh_client(&m, through, &d);
    mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
    cr_expect(eq(sz, d.got.len, 0), "through %u: it is not answered", through);
    cr_expect(eq(int, held(owner, key, value), 2), "but done");
    memset(m.mute, 0, sizeof m.mute);
    mesh_pump(&m);
    cr_expect(eq(sz, d.got.len, strlen("STORED\r\nMN\r\n")), "once another node has it, it is");
    drive_fini(&d);
}

Test(replicate, at_level_all_an_answer_waits_for_the_copies)
{
    char key[64];

    begin(3, 3, (const char *const[]){ "write_level=all", NULL });
    mesh_key(&m, 1, "k", 0, key);
    expect_answer_waits(1, 1, key);
    expect_answer_waits(0, 1, key);
    mesh_fini(&m);
}

/* Lets node 0 store a long value that node 1 does not get yet. */
static void
long_write_begin(struct drive *d)
{
    static char value[100000];
    char key[64], line[128];

    mesh_key(&m, 0, "k", 0, key);
    mesh_client(&m, 0, d);
    snprintf(line, sizeof line, "set %s 0 0 %zu\r\n", key, sizeof value);
    mesh_say(&m, d, line, strlen(line), DRIVE_ALL);
    mesh_say(&m, d, value, sizeof value, DRIVE_ALL);
    mesh_say(&m, d, "\r\n", 2, DRIVE_ALL);
    cr_assert(eq(sz, d->got.len, 0));
}

/* Returns the length of node i's value of the key of long_write_begin(); 0 if it has none. */
static size_t
long_write_bytes(unsigned i)
{
    char key[64];
    struct store_hit h;
    struct slice k;

    mesh_key(&m, 0, "k", 0, key);
    k = slice_of(key, strlen(key));
    return store_get(m.node[i].worker->ctx, k, store_hash(k), STORE_NO_VALUE, &h) == STORE_HIT
               ? h.value_len
               : 0;
}

Test(replicate, long_write_whose_link_breaks_is_sent_again_until_it_times_out)
{
    static const struct {
        const char *why, *want;
        usec_t      cut; /* time for which connections fail */
        bool        was_sent, dies, arrives;
    } row[] = {
        { "the value was still queued", "STORED\r\n", 0, false, false, true },
        { "only the acknowledgement was lost", "STORED\r\n", 0, true, false, true },
        { "some connects fail", "STORED\r\n", 300000, false, false, true },
        { "the replica has died", "STORED\r\n", 300000, false, true, false },
        { "a timeout unpins the value", "SERVER_ERROR stored, but", 1500000, false, false, false },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        size_t len = strlen(row[i].want);
        struct drive d;

        begin(2, 2, (const char *const[]){ "write_level=all", NULL });
        m.held[0][1] = !row[i].was_sent;
        m.mute[0][1] = row[i].was_sent;
        long_write_begin(&d);
        m.held[0][1] = m.mute[0][1] = false;
        m.cut[0][1] = row[i].cut > 0;
        mesh_break(&m, 0, 1);
        m.dead[1] = row[i].dies;
        m.place[1] = row[i].dies ? RING_SYNCING : RING_UP;
        mesh_settle(&m);
        for (usec_t at = 0; at < 4000000; at += 50000) {
            m.cut[0][1] = at < row[i].cut || row[i].dies;
            mesh_wait(&m, 50000);
        }
        cr_expect(d.got.len >= len && memcmp(d.got.ptr, row[i].want, len) == 0, "%s", row[i].why);
        cr_expect(eq(sz, long_write_bytes(1), row[i].arrives ? 100000 : 0), "%s", row[i].why);
        drive_fini(&d);
        mesh_fini(&m);
    }
}

/* A restarted replica: the next view can come before the connection. */
Test(replicate, long_write_waits_for_a_link_that_is_not_up_yet)
{
    struct drive d;

    begin(2, 2, (const char *const[]){ "write_level=all", NULL });
    m.place[1] = RING_SYNCING;
    m.cut[0][1] = true;
    mesh_break(&m, 0, 1);
    mesh_settle(&m);
    mesh_wait(&m, 100000); /* the first attempts to connect fail */
    long_write_begin(&d);
    m.cut[0][1] = false;
    mesh_settle(&m);
    mesh_wait(&m, 500000);
    cr_expect(slice_is(slice_of(d.got.ptr, d.got.len), "STORED\r\n"));
    drive_fini(&d);
    mesh_fini(&m);
}

/* Redis' SET with GET writes, and its answer is a value: however long it is, it waits. */
static void
expect_value_waits(unsigned through, unsigned owner, const char *key, size_t len)
{
    char *value = calloc(1, len + 1), head[128];
    struct buf want = { 0 };
    struct drive d;

    cr_assert(value != NULL);
    memset(value, 'v', len);
    drive_init(&d, &m.node[through], SESSION_RESP);
    session_set_driver(d.session, &d);
    snprintf(head, sizeof head, "*3\r\n$3\r\nSET\r\n$%zu\r\n%s\r\n$%zu\r\n", strlen(key), key, len);
    mesh_say(&m, &d, head, strlen(head), DRIVE_ALL);
    mesh_say(&m, &d, value, len, DRIVE_ALL);
    mesh_say(&m, &d, "\r\n", 2, DRIVE_ALL);
    mesh_pump(&m);
    cr_assert(eq(sz, d.got.len, strlen("+OK\r\n")), "%zu bytes are stored", len);
    d.got.len = 0;
    for (unsigned i = 0; i < m.count; i++) {
        m.mute[owner][i] = i != owner && i != through;
    }
    snprintf(head, sizeof head, "SET %s new GET\r\nPING\r\n", key);
    mesh_say(&m, &d, head, strlen(head), DRIVE_ALL);
    cr_expect(eq(sz, d.got.len, 0), "%zu bytes through %u: not answered yet", len, through);
    memset(m.mute, 0, sizeof m.mute);
    mesh_pump(&m);
    cr_assert(buf_printf(&want, "$%zu\r\n%s\r\n+PONG\r\n", len, value));
    cr_expect(d.got.len == want.len && memcmp(d.got.ptr, want.ptr, want.len) == 0,
              "%zu bytes through %u: the value that was there", len, through);
    buf_free(&want);
    free(value);
    drive_fini(&d);
}

Test(replicate, at_level_all_an_answer_with_a_value_waits_too)
{
    char key[64];

    begin(3, 3, (const char *const[]){ "write_level=all", NULL });
    mesh_key(&m, 1, "k", 0, key);
    for (unsigned through = 0; through < 2; through++) {
        expect_value_waits(through, 1, key, 3);
        expect_value_waits(through, 1, key, 12000);
        expect_value_waits(through, 1, key, 300000);
    }
    mesh_fini(&m);
}

Test(replicate, a_quorum_is_more_than_half)
{
    char key[64], line[128];
    struct drive d;

    begin(3, 3, (const char *const[]){ "write_level=quorum", NULL });
    mesh_key(&m, 1, "k", 0, key);
    EXPECT_TEXT(ask_key(1, "set", key, " 0 0 1\r\n1\r\n"), "STORED\r\n", "all are there");
    m.cut[1][0] = true;
    mesh_break(&m, 1, 0);
    mesh_client(&m, 1, &d);
    snprintf(line, sizeof line, "set %s 0 0 1\r\n2\r\n", key);
    mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
    cr_expect(eq(sz, d.got.len, 0), "one is not, and is waited for");
    wait_seconds(2);
    cr_assert(eq(sz, d.got.len, strlen(NOT_ON_ALL)));
    cr_expect(eq(int, memcmp(d.got.ptr, NOT_ON_ALL, d.got.len), 0), "for so long");
    drive_fini(&d);
    m.cut[1][2] = true;
    mesh_break(&m, 1, 2);
    EXPECT_TEXT(ask_key(1, "set", key, " 0 0 1\r\n3\r\n"), TOO_FEW, "alone it writes nothing");
    EXPECT_TEXT(ask_key(1, "get", key, "\r\n"), "END\r\n", "nor does it read what may be old");
    m.cut[1][0] = m.cut[1][2] = false;
    wait_seconds(2);
    EXPECT_TEXT(ask_key(1, "get", key, "\r\n") + strlen("VALUE ") + strlen(key),
                " 0 1\r\n2\r\nEND\r\n", "what was refused was not done");
    mesh_fini(&m);
}

/* Other workers' links have used up their share of the buffers. */
Test(replicate, writes_wait_for_a_slow_replica_but_not_for_a_silent_one)
{
    struct buf set = { 0 };
    struct drive d;
    struct link *l;
    char key[64];
    size_t sent = 0;

    begin(2, 2, (const char *const[]){ "write_level=one", NULL });
    mesh_key(&m, 0, "k", 0, key);
    cr_assert(buf_printf(&set, "set %s 0 0 2000\r\n%2000d\r\n", key, 1));
    mesh_client(&m, 0, &d);
    mesh_say(&m, &d, set.ptr, set.len, DRIVE_ALL);
    l = m.wire[0][1].link;
    m.held[0][1] = true;
    buffer_budget_add(&m.node[0].node->buffers, BUFFER_LINKS,
                      (int64_t)settings_buffer_total(&m.node[0].settings) * 3 / 8);
    mesh_wait(&m, USEC_PER_MSEC);
    for (d.got.len = 0; d.got.len == sent * strlen("STORED\r\n") && sent < 5000; sent++) {
        (void)drive_turn(&d, set.ptr, set.len, DRIVE_ALL, DRIVE_ALL);
    }
    cr_expect(lt(sz, 100, sent), "a short backlog does not count");
    cr_expect(lt(sz, sent, 1000), "a long one does");
    cr_expect(zero(u8, l->gap), "no write is missed");

    mesh_wait(&m, LINK_STALL);
    cr_expect(eq(sz, d.got.len, sent * strlen("STORED\r\n")));
    for (int i = 0; i < 3000 && !l->gap; i++) {
        (void)drive_turn(&d, set.ptr, set.len, DRIVE_ALL, DRIVE_ALL);
    }
    cr_expect(ne(u8, l->gap, 0), "the replica misses writes");
    cr_expect(lt(sz, l->out.unsent, LINK_QUEUE_MAX * 3 / 4), "before its own queue is full");
    buf_free(&set);
    drive_fini(&d);
    mesh_fini(&m);
}

/* Returns true if a write of the key is executed or forwarded at once. */
static bool
write_proceeds(const char *key)
{
    int64_t waits = drive_metric(&m.node[0], M_OVERLOAD_WAITS);
    struct drive d;
    char set[100];
    bool proceeds;

    mesh_client(&m, 0, &d);
    snprintf(set, sizeof set, "set %s 0 0 1\r\nx\r\n", key);
    (void)drive_turn(&d, set, strlen(set), DRIVE_ALL, DRIVE_ALL);
    proceeds = drive_metric(&m.node[0], M_OVERLOAD_WAITS) == waits;
    drive_fini(&d);
    return proceeds;
}

/* Gives node 0 a long and old backlog for node 1, which still takes data. */
static void
begin_with_lag(const char *level)
{
    struct buf set = { 0 };
    struct drive d;
    char key[64];

    begin(3, 3, (const char *const[]){ level, "peer_timeout=5s", NULL });
    mesh_key(&m, 0, "k", 0, key);
    cr_assert(buf_printf(&set, "set %s 0 0 2000\r\n%2000d\r\n", key, 1));
    m.held[0][1] = true;
    for (int i = 0; i < 1000 && write_proceeds(key); i++) {
        mesh_client(&m, 0, &d);
        mesh_say(&m, &d, set.ptr, set.len, DRIVE_ALL);
        drive_fini(&d);
    }
    mesh_wait(&m, 2 * LINK_SILENCE);
    buf_free(&set);
}

Test(replicate, a_replica_that_lags_delays_writes_unless_it_is_skipped)
{
    static const struct {
        const char *level;
        unsigned    primary;
        bool        proceeds;
        const char *reason;
    } rows[] = {
        { "write_level=one", 0, false, "the replica would otherwise miss writes" },
        { "write_level=one", 1, true, "copies take no room from forwarded commands" },
        { "write_level=all", 0, false, "the replica is needed" },
        { "write_level=all", 1, true, "nor do awaited copies" },
        { "write_level=all", 2, true, "the link to the key's primary has room" },
    };
    char key[64];

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin_with_lag(rows[i].level);
        mesh_key(&m, rows[i].primary, "k", 0, key);
        cr_expect(eq(int, write_proceeds(key), rows[i].proceeds), "%s", rows[i].reason);
        mesh_fini(&m);
    }
}

/* Otherwise a crash of the primary would undo the TTL that the client has seen confirmed. */
Test(replicate, at_level_all_a_read_that_sets_the_expiry_waits_for_the_copy)
{
    static const char *const reads[][2] = {
        { "gat 100", "" }, { "gats 200", "" }, { "mg", " v T300" }, { "mg", " T400" },
    };
    char key[64], line[128];
    struct drive d;

    begin(2, 2, (const char *const[]){ "write_level=all", NULL });
    mesh_key(&m, 0, "k", 0, key);
    EXPECT_TEXT(ask_key(0, "set", key, " 0 50 1\r\nx\r\n"), "STORED\r\n", "stored");
    for (size_t i = 0; i < sizeof reads / sizeof *reads; i++) {
        mesh_client(&m, 0, &d);
        m.held[0][1] = true;
        snprintf(line, sizeof line, "%s %s%s\r\n", reads[i][0], key, reads[i][1]);
        mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
        cr_expect(zero(sz, d.got.len), "early reply to %s", line);
        m.held[0][1] = false;
        mesh_pump(&m);
        cr_expect(d.got.len > 0 && strchr("VH", d.got.ptr[0]) != NULL, "no hit of %s", line);
        drive_fini(&d);
    }
    mesh_fini(&m);
}

Test(replicate, barrier_waits_for_a_dead_replica_only_if_keys_move)
{
    char key[64];

    for (unsigned moves = 0; moves <= 1; moves++) {
        begin(3, 3, NULL);
        m.place[2] = RING_SYNCING;
        m.is_demoted[2] = true;
        mesh_settle(&m);
        mesh_key(&m, 0, "key", 0, key);
        m.held[0][1] = true;
        ask_key(0, "set", key, " 0 0 1\r\nv\r\n");
        m.dead[1] = true;
        m.is_demoted[2] = false;
        m.place[2] = moves ? RING_UP : RING_SYNCING;
        mesh_settle(&m);
        const struct worker *w = m.node[0].worker;

        cr_expect(eq(int, atomic_load(&w->applied_view) == w->view->number, !moves));
        mesh_fini(&m);
    }
}
