/*
 * resync.c - pages of records, as a node that lacks them asks for them.
 */
#include "node/replication/resync/resync.h"
#include "frames.h"
#include "mesh.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#define KEYS 3000
#define LONG 300000

static uint8_t      flags; /* of its requests */
static const char  *levels;
static struct mesh  m;
static struct drive d; /* the link by which node 1 asks node 0 */

/* Node 0 has everything, node 1 is about to have a part of it. */
static void
begin(void)
{
    mesh_init(&m, 2, (const char *const[]){ levels, NULL });
    m.replicas = 2;
    m.place[1] = RING_JOINING;
    mesh_settle(&m);
    drive_init(&d, &m.node[0], SESSION_PEER);
}

static void
end(void)
{
    drive_fini(&d);
    mesh_fini(&m);
}

TestSuite(resync, .init = begin, .fini = end);

static void
store(const char *key, size_t len)
{
    char *say = malloc(len + 100);
    int n = snprintf(say, 100, "set %s 0 0 %zu\r\n", key, len);
    struct drive client;

    memset(say + n, 'v', len);
    memcpy(say + (size_t)n + len, "\r\n", 2);
    mesh_client(&m, 0, &client);
    mesh_say(&m, &client, say, (size_t)n + len + 2, DRIVE_ALL);
    cr_assert(eq(sz, client.got.len, 8), "STORED");
    drive_fini(&client);
    free(say);
}

/* What one question is answered. */
struct page {
    bool     later, last;
    uint64_t cursor;
    unsigned frames, records, promised, parts;
    size_t   bytes, part_bytes;
};

static void
read_records(struct slice body, unsigned count, struct page *ret, unsigned seen[KEYS])
{
    struct peer_page head;

    cr_assert(eq(int, peer_read_page(&body, &head), PEER_OK));
    for (unsigned i = 0; i < count; i++) {
        struct record r;

        cr_assert(eq(int, record_codec_read(&body, &r), PEER_OK));
        ret->promised += r.value.len > 0 && !r.value.ptr;
        if (seen && r.key.ptr[0] == 'k') {
            char text[KEY_MAX + 1] = { 0 };

            memcpy(text, r.key.ptr, r.key.len);
            seen[atoi(text + 1)]++;
        }
    }
    cr_assert(eq(sz, body.len, 0));
    ret->records += count;
}

static struct page
ask(uint64_t goal, node_id from, uint64_t cursor, unsigned seen[KEYS])
{
    static uint64_t id;
    struct peer_resync pull = { .goal = goal, .from = from, .cursor = cursor };
    char body[PEER_RESYNC_HEAD];
    struct page ret = { 0 };
    struct peer_frame f = { .type = PEER_RESYNC, .id = ++id, .flags = flags,
                            .ring = m.node[0].worker->view->ring_digest };
    struct buf out = { 0 };

    peer_write_resync(&pull, body);
    frames_put(&out, f, slice_of(body, sizeof body));
    d.got.len = 0;
    drive_say(&d, out.ptr, out.len, DRIVE_ALL);
    buf_free(&out);
    cr_assert(ne(ptr, d.session, NULL), "the connection stands");
    for (struct slice in = slice_of(d.got.ptr, d.got.len); in.len > 0;) {
        cr_assert(eq(int, peer_read_frame(in, &f), PEER_OK));
        cr_assert(eq(u64, f.id, id));
        struct slice bytes = slice_of(in.ptr + PEER_HEADER, f.body_len);

        if (f.type == PEER_RECORDS) {
            cr_expect(eq(u64, ret.cursor, 0), "nothing comes behind the page's end");
            cr_expect(eq(uint, f.first, ret.records), "records are numbered through the page");
            read_records(bytes, f.count, &ret, seen);
            ret.last = (f.flags & PEER_LAST) != 0;
            ret.cursor = f.cursor;
            ret.frames++;
        } else if (f.type == PEER_PART) {
            ret.parts += (f.flags & PEER_LAST) != 0;
            ret.part_bytes += f.body_len;
        } else {
            cr_assert(eq(int, f.type, PEER_LATER));
            ret.later = true;
        }
        ret.bytes += f.body_len;
        in = slice_from(in, PEER_HEADER + f.body_len);
    }
    return ret;
}

static uint64_t
goal(void)
{
    return m.node[0].worker->view->next_ring_id;
}

/* A node that joins a cache of any size gets each key once, in bites that leave clients alone. */
Test(resync, pages_go_on_from_the_cursor_until_all_is_read)
{
    static unsigned seen[KEYS];
    unsigned pages = 0, lacks = 0, twice = 0;
    struct page p = { 0 };
    char key[32];

    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "k%u", i);
        store(key, 200);
    }
    do {
        p = ask(goal(), mesh_id(1), p.cursor, seen);
        cr_assert(not(p.later));
        cr_expect(lt(sz, p.bytes, 100000), "a page has an end: %zu bytes", p.bytes);
        cr_assert(lt(uint, ++pages, 10000u), "all pages have an end");
    } while (!p.last);
    for (unsigned i = 0; i < KEYS; i++) {
        lacks += seen[i] == 0;
        twice += seen[i] > 1;
    }
    cr_expect(eq(uint, lacks, 0u));
    cr_expect(eq(uint, twice, 0u));
    cr_expect(lt(uint, 5u, pages));
}

Test(resync, keys_at_all_and_quorum_come_first_and_travel_once)
{
    static unsigned seen[2][KEYS];
    size_t bytes[2] = { 0 };
    static char value[5000];
    char key[32];

    end();
    levels = "write_levels=k1=all,k2=quorum";
    begin();
    for (unsigned i = 0; i < 300; i++) {
        struct store_record r = { .key = slice_of(key, (size_t)sprintf(key, "k%u", i)),
                                  .value = slice_of(value, i < 100 ? 10 : sizeof value),
                                  .version = store_version_at(m.node[0].node->store, DRIVE_START) };

        cr_assert(eq(int, store_merge(m.node[0].worker->ctx, &r), STORE_MERGED));
    }
    for (unsigned part = 0; part < 2; part++) {
        struct page p = { 0 };

        flags = part == 0 ? PEER_PRIORITY : PEER_REST;
        do {
            p = ask(goal(), mesh_id(1), p.cursor, seen[part]);
            bytes[part] += p.bytes;
        } while (!p.last);
    }
    for (unsigned i = 0; i < 300; i++) {
        snprintf(key, sizeof key, "%u", i);
        cr_expect(eq(uint, seen[0][i], key[0] == '1' || key[0] == '2'), "k%u", i);
        cr_expect(eq(uint, seen[1][i], 1), "the levels may have changed in between: k%u", i);
    }
    cr_expect(lt(sz, 200 * 5000, bytes[0]));
    cr_expect(lt(sz, bytes[1], 20000));
}

static void
takeover_begin(void)
{
    m.stops[0] = true;
    mesh_settle(&m);
    flags = PEER_FETCH | PEER_ALL;
}

/* The most-read records would cause the most misses. */
Test(resync, recently_read_records_come_first_in_a_takeover)
{
    static unsigned seen[KEYS];
    struct page p = { 0 };
    unsigned early = 0;
    struct drive client;
    char key[32];

    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "k%u", i);
        store(key, 200);
    }
    drive_init(&client, &m.node[0], SESSION_AUTO);
    for (unsigned i = 0; i < 100 * 8; i++) {
        int n = snprintf(key, sizeof key, "get k%u\r\n", i % 100);

        drive_say(&client, key, (size_t)n, DRIVE_ALL);
    }
    drive_fini(&client);
    takeover_begin();
    for (unsigned records = 0; !p.last && records < 300; records += p.records) {
        p = ask(goal(), mesh_id(1), p.cursor, seen);
    }
    for (unsigned i = 0; i < 100; i++) {
        early += seen[i] > 0;
    }
    cr_expect(ge(uint, early, 95u), "%u of 100", early);
}

/* A first get does not renew the time of access, by which the last pass finds such records. */
Test(resync, records_that_are_first_read_during_the_last_pass_are_sent)
{
    static unsigned seen[KEYS];
    unsigned lacks = 0;
    struct page p = { 0 };
    struct drive client;
    char key[32];

    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof key, "k%u", i);
        store(key, 200);
    }
    for (unsigned i = 0; i < 150; i++) {
        mesh_wait(&m, 20 * USEC_PER_MSEC);
    }
    takeover_begin();
    while (p.records == 0) {
        p = ask(goal(), mesh_id(1), p.cursor, seen);
    }
    drive_init(&client, &m.node[0], SESSION_AUTO);
    for (unsigned i = 0; i < KEYS; i++) {
        drive_say(&client, key, (size_t)snprintf(key, sizeof key, "get k%u\r\n", i), DRIVE_ALL);
    }
    drive_fini(&client);
    cr_assert(not(p.last));
    while (!p.last) {
        p = ask(goal(), mesh_id(1), p.cursor, seen);
    }
    for (unsigned i = 0; i < KEYS; i++) {
        lacks += seen[i] == 0;
    }
    cr_expect(eq(uint, lacks, 0u));
}

/* Long values take their own way, and a page has not ended before they have. */
Test(resync, long_values_come_in_parts)
{
    unsigned promised = 0, parts = 0;
    struct page p = { 0 };
    size_t bytes = 0;

    store("long-1", LONG);
    store("short", 10);
    store("long-2", LONG);
    do {
        p = ask(goal(), mesh_id(1), p.cursor, NULL);
        promised += p.promised;
        parts += p.parts;
        bytes += p.part_bytes;
    } while (!p.last);
    cr_expect(eq(uint, promised, 2u));
    cr_expect(eq(uint, parts, 2u));
    cr_expect(eq(sz, bytes, 2 * LONG));
}

/*
 * A page would be outdated at once if a worker did not yet replicate its writes to the requester.
 */
Test(resync, waits_until_all_workers_applied_the_view)
{
    struct worker *w = m.node[0].worker;
    uint64_t seen = w->view_seen;

    store("k1", 10);
    cr_expect(not(ask(goal(), mesh_id(1), 0, NULL).later));
    w->view_seen = seen - 1;
    cr_expect(ask(goal(), mesh_id(1), 0, NULL).later, "a worker has not seen it yet");
    w->view_seen = seen;
    cr_expect(ask(goal() + 1, mesh_id(1), 0, NULL).later, "the requester has another ring");
    cr_expect(ask(goal(), 12345, 0, NULL).later, "the asker is unknown");
    cr_expect(not(ask(goal(), mesh_id(1), 0, NULL).later), "now it may");
}

/* Whatever a cursor says: it only means that some is not read. */
Test(resync, invalid_cursor_ends_the_scan)
{
    static const uint64_t cursor[] = { 1, UINT64_MAX, UINT64_C(1) << 59, UINT64_C(15) << 60,
                                       UINT64_C(3) << 60, UINT64_C(2) << 60 | 12345 };

    store("k1", 10);
    for (size_t i = 0; i < sizeof cursor / sizeof cursor[0]; i++) {
        struct page p = { .cursor = cursor[i] };

        for (unsigned pages = 0; !p.last; pages++) {
            cr_assert(lt(uint, pages, 10000u), "cursor %zu", i);
            p = ask(goal(), mesh_id(1), p.cursor, NULL);
        }
    }
}
