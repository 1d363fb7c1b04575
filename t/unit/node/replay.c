/*
 * replay.c - tests that replaying the write-ahead log into another store gives an equal store,
 * whatever clients and other nodes have done. Crash recovery relies on that.
 */
#include "base/buf.h"
#include "base/hash.h"
#include "base/rng.h"
#include "dropping.h"
#include "effort.h"
#include "engine.h"
#include "mesh.h"
#include "node/session/worker_turn.h"
#include "node/wal/record_convert.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_upkeep.h"
#include "proto/block.h"
#include "store/replica/removals.h"
#include "store/store_replication.h"
#include <criterion/new/assert.h>

#define KEYS  300
#define NODES 3

/* A node's store, rebuilt from its log. */
struct copy {
    struct drive_node *of;
    struct engine      e;
    uint64_t           at; /* in the log buffer */
    uint64_t           entries, notes;
};

static struct rng rng;
static char value[200000];

static void
copy_init(struct copy *c, struct drive_node *of)
{
    struct store_config config = engine_config(256 << 20);

    config.start = of->now;
    *c = (struct copy){ .of = of };
    engine_init(&c->e, &config);
}

static struct slice
key_of(unsigned i, char room[16])
{
    return slice_of(room, (size_t)snprintf(room, 16, "k%u", i));
}

/* Something is gone: which key it was only the hash tells. */
static void
copy_note(struct copy *c, const struct entry *entry)
{
    char room[16];

    for (unsigned i = 0; i < KEYS && entry->version != 0; i++) {
        struct slice key = key_of(i, room);

        if (store_hash(key) == entry->hash) {
            (void)store_drop_foreign(c->e.ctx, key, entry->hash, entry->version);
            c->notes++;
            return;
        }
        if ((store_hash(key) ^ REMOVALS_MISS_BITS) == entry->hash) {
            return; /* a write has found no key, which removes nothing */
        }
    }
    cr_assert(eq(u64, entry->version, 0), "a note of no key");
}

static void
copy_entries(struct copy *c, struct slice payload)
{
    for (; payload.len > 0; c->entries++) {
        struct store_record r;
        struct entry entry;

        cr_assert(eq(int, entry_read(&payload, &entry), BLOCK_OK));
        if (entry.is_note) {
            copy_note(c, &entry);
            continue;
        }
        r = record_convert_to_store(c->e.store, &entry.record, 0);
        if (record_is_touch(&entry.record)) {
            (void)store_merge_touch(c->e.ctx, &r);
        } else {
            cr_assert(ne(int, store_merge(c->e.ctx, &r), STORE_FUTURE));
        }
    }
}

static void
copy_flushes(struct copy *c)
{
    uint64_t floor, version;
    uint32_t at;

    store_flush_state(c->of->node->store, &floor, &at, &version);
    store_flush_below(c->e.ctx, 0, floor);
    if (at != 0) {
        store_flush_below(c->e.ctx, at, version);
    }
}

/* Does the writer's work: takes all that is there. */
static void
copy_follow(struct copy *c)
{
    struct wal_buffer *j = c->of->node->wal;
    struct store_ctx *ctx = c->of->worker->ctx;
    struct buf payload = { 0 };

    (void)wal_upkeep_turn_end(c->of->worker);
    c->e.now = c->of->now;
    store_turn(c->e.ctx, c->e.now);
    while (c->at < wal_buffer_position(j, 0)) {
        struct iovec iov[16];
        size_t bytes;
        int spans = wal_buffer_read(j, 0, c->at, 100000, iov, 16, &c->at, &bytes);

        payload.len = 0;
        for (int i = 0; i < spans; i++) {
            cr_assert(buf_add(&payload, iov[i].iov_base, iov[i].iov_len));
        }
        copy_flushes(c);
        copy_entries(c, slice_of(payload.ptr, payload.len));
        wal_buffer_release(j, 0, c->at, ctx);
    }
    wal_buffer_synced(j, 0, c->at);
    buf_free(&payload);
    cr_assert(eq(u64, wal_buffer_take_missed(j), 0));
}

/* -- comparing --------------------------------------------------------------------------------- */

/* All that is to be the same of a record. */
struct look {
    char     key[16];
    uint64_t version, cas, value;
    uint32_t expires, touches, client_flags, marks;
};

struct looks {
    struct store *store;
    struct look   at[KEYS];
    unsigned      count;
};

static void
look_at(void *arg, const struct store_record *r)
{
    static char bytes[1 << 20];
    struct looks *all = arg;
    struct look *l = &all->at[all->count];

    if (r->tombstone) {
        return;
    }
    cr_assert(all->count < KEYS && r->key.len < sizeof l->key && r->value.len <= sizeof bytes);
    memset(l, 0, sizeof *l);
    memcpy(l->key, r->key.ptr, r->key.len);
    if (r->pinned) {
        store_read_value(all->store, r->pinned, bytes);
    } else {
        memcpy(bytes, r->value.ptr, r->value.len);
    }
    l->value = hash_bytes(bytes, r->value.len);
    l->version = r->version;
    l->cas = r->cas;
    l->expires = r->expires;
    l->touches = r->touches;
    l->client_flags = r->client_flags;
    l->marks = r->stale | (uint32_t)r->win_sent << 1 | (uint32_t)r->key_binary << 2;
    all->count++;
}

static int
by_key(const void *a, const void *b)
{
    return strcmp(((const struct look *)a)->key, ((const struct look *)b)->key);
}

static void
look(struct store *s, struct store_ctx *ctx, struct looks *ret)
{
    uint64_t cursor = 0;

    *ret = (struct looks){ .store = s };
    while (!store_scan(ctx, &cursor, 100, look_at, ret)) {
    }
    qsort(ret->at, ret->count, sizeof *ret->at, by_key);
}

/* Both stores hold the same. */
static void
copy_compare(struct copy *c, unsigned step)
{
    static struct looks is, told;

    look(c->of->node->store, c->of->worker->ctx, &is);
    look(c->e.store, c->e.ctx, &told);
    for (unsigned i = 0; i < is.count && i < told.count; i++) {
        const struct look *a = &is.at[i], *b = &told.at[i];

        cr_assert(eq(int, memcmp(a, b, sizeof *a), 0),
                  "step %u: %s of version %llx (%u touches) is %s of %llx (%u) in the log", step,
                  a->key, (unsigned long long)a->version, a->touches, b->key,
                  (unsigned long long)b->version, b->touches);
    }
    cr_assert(eq(u32, told.count, is.count), "step %u", step);
}

/* -- commands ---------------------------------------------------------------------------------- */

/* Mostly short, some long, and a few too long. */
static unsigned
some_length(void)
{
    static const unsigned most[] = { 10, 10, 100, 100, 1000, 5000, 5000, 60000, 150000 };

    return (unsigned)rng_below(&rng, most[rng_below(&rng, sizeof most / sizeof *most)]);
}

/* A command that brings a value. */
static void
add_store(struct buf *out, const char *key)
{
    static const char *const classic[] = { "set", "set", "set", "add", "replace", "append",
                                           "prepend" };
    static const char *const modes[] = { "", " ME", " MA N9", " MP", " MR", " I C1", " E77", " T5",
                                         " MA", " F7 T0" };
    unsigned len = some_length();

    memset(value, 'a' + (int)rng_below(&rng, 26), len);
    if (rng_below(&rng, 2) == 0) {
        cr_assert(buf_printf(out, "%s %s %u %d %u\r\n", classic[rng_below(&rng, 7)], key,
                             (unsigned)rng_below(&rng, 3), (int)rng_below(&rng, 20) - 2, len));
    } else {
        cr_assert(buf_printf(out, "ms %s %u%s\r\n", key, len, modes[rng_below(&rng, 10)]));
    }
    cr_assert(buf_add(out, value, len) && buf_add(out, "\r\n", 2));
}

static void
add_command(struct buf *out)
{
    static const char *const other[] = {
        "delete %s",      "delete %s",   "touch %s 30",     "touch %s 0",  "gat 7 %s",
        "incr %s 5",      "decr %s 100", "mg %s v",         "mg %s N5 v",  "mg %s T9",
        "mg %s R30",      "md %s",       "md %s I T30",     "md %s x",     "md %s I E99",
        "ma %s N0 J12",   "ma %s T3",    "ma %s MD E1234",  "get %s",      "ms %s 1 I\r\n7",
    };
    char room[16], line[64];

    (void)key_of((unsigned)rng_below(&rng, KEYS), room);
    if (rng_below(&rng, 2) == 0) {
        add_store(out, room);
        return;
    }
    if (rng_below(&rng, 400) == 0) {
        cr_assert(buf_printf(out, "flush_all %u\r\n", (unsigned)rng_below(&rng, 3)));
        return;
    }
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    snprintf(line, sizeof line, other[rng_below(&rng, sizeof other / sizeof *other)], room);
#pragma GCC diagnostic pop
    cr_assert(buf_printf(out, "%s\r\n", line));
}

/* -- tests ------------------------------------------------------------------------------------- */

/* One node with too little memory, so that records are evicted as well. */
Test(replay, log_restores_a_single_node, LONG_ONLY)
{
    static const char *const options[] = { "memory_limit=3m", "item_size_max=100k", NULL };
    struct drive_node n;
    struct drive d;
    struct copy c;
    struct buf in = { 0 };

    rng_init(&rng, 11);
    drive_node_init_log(&n, options, false);
    copy_init(&c, &n);
    drive_init(&d, &n, SESSION_AUTO);
    for (unsigned step = 0; step < 4000; step++) {
        in.len = d.got.len = 0;

        size_t count = rng_below(&rng, 10), end[11] = { 0 }, cut;

        for (size_t i = 0; i < count; i++) {
            add_command(&in);
            end[i + 1] = in.len;
        }
        cut = 1 + rng_below(&rng, 65536);
        for (size_t i = 0; i < count; i++) {
            if (!wal_buffer_has_room(n.node->wal, 0)) {
                copy_follow(&c); /* the command would wait for the writer */
            }
            drive_say(&d, in.ptr + end[i], end[i + 1] - end[i], cut);
        }
        n.now += (usec_t)rng_below(&rng, USEC_PER_SEC / 10);
        worker_turn(n.worker, n.now);
        copy_follow(&c);
        copy_compare(&c, step);
    }
    cr_expect(lt(u64, 100, c.notes), "records were evicted");
    cr_expect(lt(i64, 100, drive_metric(&n, M_EVICTIONS)));
    cr_expect(eq(i64, drive_metric(&n, M_GONE_MISSED), 0));
    drive_fini(&d);
    buf_free(&in);
    engine_fini(&c.e);
    drive_node_fini(&n);
}

/* After an acknowledged delete no old value returns, even if it had been evicted without a log
 * entry. */
Test(replay, evicted_then_deleted_key_stays_deleted)
{
    static const char *const row[] = {
        "delete k1\r\n", "md k1\r\n", "set k1 0 0 2000000\r\n", "ms k1 2000000\r\n",
    };
    struct drive_node n;
    struct drive d;
    struct copy c;
    struct removal_note gone;
    static const char set[] = "set k1 0 0 1\r\nv\r\n";
    struct slice key = SLICE("k1");

    drive_node_init_log(&n, NULL, false);
    copy_init(&c, &n);
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        drive_init(&d, &n, SESSION_AUTO);
        drive_say(&d, set, sizeof set - 1, DRIVE_ALL);
        copy_follow(&c);
        cr_assert(engine_holds(&c.e, "k1", "v"));
        cr_assert(store_drop_foreign(n.worker->ctx, key, store_hash(key), UINT64_MAX));
        cr_assert(store_next_evicted(n.worker->ctx, &gone), "as if there had been no room for it");
        drive_say(&d, row[i], strlen(row[i]), DRIVE_ALL);
        copy_follow(&c);
        cr_expect(eq(int, engine_holds(&c.e, "k1", "v"), 0), "%s", row[i]);
        drive_fini(&d);
    }
    engine_fini(&c.e);
    drive_node_fini(&n);
}

Test(replay, only_a_dropped_unverified_record_is_logged_as_handed_off)
{
    static const char set[] = "set k1 0 0 1\r\nv\r\n";
    struct slice key = SLICE("k1");
    struct removal_note gone;
    struct drive_node n;
    struct drive d;

    drive_node_init_log(&n, NULL, false);
    drive_init(&d, &n, SESSION_AUTO);
    drive_say(&d, set, sizeof set - 1, DRIVE_ALL);
    cr_assert(store_drop_foreign(n.worker->ctx, key, store_hash(key), UINT64_MAX));
    cr_expect(store_next_evicted(n.worker->ctx, &gone) && !gone.is_learned);
    drive_say(&d, set, sizeof set - 1, DRIVE_ALL);
    cr_assert(store_mark_unverified(n.worker->ctx, key, store_hash(key), UINT64_MAX));
    dropping_hand_off(n.worker->ctx, key, UINT64_MAX);
    cr_expect(store_next_evicted(n.worker->ctx, &gone) && gone.is_learned);
    drive_fini(&d);
    drive_node_fini(&n);
}

/* Three nodes that tell each other what they do: each finds its own copies again. */
Test(replay, log_restores_nodes_with_replicas, LONG_ONLY)
{
    static const char *const options[] = { "memory_limit=8m", "item_size_max=200k",
                                           "tombstone_life=1m", NULL };
    static struct mesh m;
    struct copy c[NODES];
    struct drive d[NODES];
    struct buf in = { 0 };

    rng_init(&rng, 12);
    mesh_init_log(&m, NODES, options, false);
    m.replicas = 2;
    mesh_settle(&m);
    for (unsigned i = 0; i < NODES; i++) {
        copy_init(&c[i], &m.node[i]);
        mesh_client(&m, i, &d[i]);
    }
    for (unsigned step = 0; step < 1500; step++) {
        unsigned i = (unsigned)rng_below(&rng, NODES);

        in.len = d[i].got.len = 0;
        add_command(&in);
        mesh_say(&m, &d[i], in.ptr, in.len, DRIVE_ALL);
        mesh_wait(&m, (usec_t)rng_below(&rng, USEC_PER_SEC / 10));
        for (unsigned k = 0; k < NODES; k++) {
            copy_follow(&c[k]);
            copy_compare(&c[k], step);
        }
    }
    for (unsigned i = 0; i < NODES; i++) {
        cr_expect(lt(u64, 300, c[i].entries));
        cr_expect(lt(i64, 100, drive_metric(&m.node[i], M_COPIES_TAKEN)));
        drive_fini(&d[i]);
        engine_fini(&c[i].e);
    }
    buf_free(&in);
    mesh_fini(&m);
}

/* At level `all` and with `always`, "stored" means: on the disks of all that hold it. */
Test(replay, an_answer_waits_for_all_disks)
{
    static const char *const options[] = { "write_level=all", NULL };
    static struct mesh m;
    char key[64], line[128];
    struct drive d;

    for (unsigned late = 0; late < 2; late++) {
        mesh_init_log(&m, 2, options, true);
        m.replicas = 2;
        mesh_settle(&m);
        mesh_key(&m, 0, "k", 0, key);
        mesh_client(&m, late, &d); /* of the primary, and of the replica */
        snprintf(line, sizeof line, "set %s 0 0 1\r\n1\r\n", key);
        mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
        cr_expect(eq(sz, d.got.len, 0));
        mesh_sync(&m, late);
        mesh_pump(&m);
        cr_expect(eq(sz, d.got.len, 0), "one disk has it");
        mesh_sync(&m, 1 - late);
        mesh_pump(&m);
        cr_expect(slice_is(slice_of(d.got.ptr, d.got.len), "STORED\r\n"));
        drive_fini(&d);
        mesh_fini(&m);
    }
}
