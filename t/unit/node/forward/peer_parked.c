/*
 * peer_parked.c - tests a link to a node whose writes wait for the flash thread.
 *
 * Two nodes keep two copies at level all.  All clients are those of FRONT.
 */
#include "effort.h"
#include "flash_rig.h"
#include "mesh.h"
#include "node/peer/peers.h"
#include "node/session/session.h"
#include <criterion/criterion.h>

#define CHUNKED 200000u /* bytes */

enum { FRONT, FULL, NODES };

static struct mesh m;
static struct flash_rig rig[NODES];
static struct drive writer, reader;
static char key[NODES][64], small[64]; /* by their primary; that of small is FULL */

static unsigned allocations; /* of at least 4000 bytes */

void *__real_malloc(size_t n);
void *__wrap_malloc(size_t n);

void *
__wrap_malloc(size_t n)
{
    allocations += n >= 4000;
    return __real_malloc(n);
}

static void
pump(void)
{
    for (unsigned round = 0; round < 3; round++) {
        mesh_wait(&m, 0);
        for (unsigned i = 0; i < NODES; i++) {
            flash_rig_settle(&rig[i]);
            (void)flash_rig_serve(&rig[i]);
        }
    }
    mesh_wait(&m, 0);
}

static void
say(struct drive *client, const char *verb, const char *name, const char *rest)
{
    struct buf in = { 0 };

    cr_assert(buf_printf(&in, "%s %s%s\r\n", verb, name, rest));
    mesh_say(&m, client, in.ptr, in.len, DRIVE_ALL);
    buf_free(&in);
    pump();
}

static void
set(struct drive *client, const char *name, unsigned len)
{
    struct buf rest = { 0 };

    cr_assert(buf_printf(&rest, " 0 0 %u\r\n%*d%c", len, (int)len, 7, 0));
    say(client, "set", name, rest.ptr);
    buf_free(&rest);
}

/* Compares what the client has received since the last call. */
static void
expect(struct drive *client, const char *want)
{
    struct slice got = slice_of(client->got.ptr, client->got.len);

    cr_expect(slice_is(got, want), "got \"%.*s\", not \"%s\"", (int)got.len, got.ptr, want);
    client->got.len = 0;
}

static void
read_is_answered(void)
{
    say(&reader, "mg", small, " s");
    expect(&reader, "HD s1\r\n");
}

static void
room_make(void)
{
    rig[FULL].holds_writer = false;
    pump();
}

/* Writes at FULL until a write waits for room. */
static void
room_fill(void)
{
    int64_t waits = drive_metric(&m.node[FULL], M_FLASH_WRITER_WAITS);
    static unsigned count;
    struct drive filler;
    char name[64];

    mesh_client(&m, FULL, &filler);
    rig[FULL].holds_writer = true;
    while (drive_metric(&m.node[FULL], M_FLASH_WRITER_WAITS) == waits) {
        cr_assert_lt(count, 10000);
        mesh_key(&m, FULL, "filler", count++, name);
        set(&filler, name, 15000);
    }
    drive_fini(&filler);
}

static void
begin(void)
{
    const char *const options[] = { "memory_limit=16m", "write_level=all", NULL };

    for (; m.count < NODES; m.count++) {
        flash_rig_init(&rig[m.count], &m.node[m.count], 32 << 20, options);
    }
    m.replicas = 2;
    mesh_start(&m);
    mesh_settle_and_sweep(&m);
    mesh_key(&m, FRONT, "key", 0, key[FRONT]);
    mesh_key(&m, FULL, "key", 0, key[FULL]);
    mesh_key(&m, FULL, "small", 0, small);
    mesh_client(&m, FRONT, &writer);
    mesh_client(&m, FRONT, &reader);
    set(&writer, small, 1);
    expect(&writer, "STORED\r\n");
    set(&writer, key[FULL], 5000); /* its class has a page */
    expect(&writer, "STORED\r\n");
    room_fill();
}

static void
end(void)
{
    drive_fini(&writer);
    drive_fini(&reader);
    for (unsigned i = 0; i < NODES; i++) {
        flash_rig_detach(&rig[i]);
    }
    mesh_fini(&m);
    for (unsigned i = 0; i < NODES; i++) {
        flash_rig_free(&rig[i]);
    }
}

TestSuite(peer_parked, .init = begin, .fini = end);

Test(peer_parked, reads_pass_a_write_that_waits_for_room)
{
    set(&writer, key[FULL], 4000);
    say(&writer, "mg", key[FULL], " s");
    read_is_answered();
    expect(&writer, "");
    room_make();
    expect(&writer, "STORED\r\nHD s4000\r\n");
    cr_expect_eq(drive_metric(&m.node[FULL], M_EVICTIONS), 0);
}

Test(peer_parked, write_takes_the_memory_of_an_earlier_one)
{
    set(&writer, key[FULL], 4000);
    room_make();
    expect(&writer, "STORED\r\n");
    room_fill();
    allocations = 0;
    set(&writer, key[FULL], 4000);
    expect(&writer, "");
    cr_expect_eq(allocations, 0);
    room_make();
    expect(&writer, "STORED\r\n");
}

Test(peer_parked, reads_pass_copies_that_wait_for_room)
{
    set(&writer, key[FRONT], CHUNKED);
    set(&writer, key[FRONT], 4000);
    read_is_answered();
    expect(&writer, "");
    room_make();
    expect(&writer, "STORED\r\nSTORED\r\n");
    cr_expect_eq(drive_metric(&m.node[FULL], M_EVICTIONS), 0);
}

Test(peer_parked, chunks_follow_their_command)
{
    set(&writer, key[FULL], CHUNKED);
    read_is_answered();
    expect(&writer, "");
    room_make();
    say(&writer, "mg", key[FULL], " s");
    expect(&writer, "STORED\r\nHD s200000\r\n");
}

Test(peer_parked, link_waits_only_once_a_quarter_of_the_buffers_is_parked, LONG_ONLY)
{
    struct drive other[16];
    unsigned count = 0;
    char name[64];
    struct worker *front = m.node[FRONT].worker;

    /* The sender has no windows, as in releases up to 0.4.0. */
    for (unsigned kind = 0; kind < FLOW_WINDOW_CLASSES; kind++) {
        front->peers->first->window[kind].growth = 32 << 20;
    }
    for (; session_wants_more(m.wire[FRONT][FULL].peer); count++) {
        cr_assert_lt(count, 16);
        read_is_answered();
        mesh_key(&m, FULL, "large", count, name);
        mesh_client(&m, FRONT, &other[count]);
        set(&other[count], name, 1000000);
    }
    cr_expect_gt(count, 4);
    for (unsigned i = 0; i < 4 * count; i++) {
        room_make();
    }
    for (unsigned i = 0; i < count; i++) {
        expect(&other[i], "STORED\r\n");
        drive_fini(&other[i]);
    }
}

Test(peer_parked, end_of_the_input_loses_no_parked_copy)
{
    struct session *link = m.wire[FRONT][FULL].peer;

    set(&writer, key[FRONT], 4000);
    session_rx_end(link);
    cr_expect(!session_is_over(link));
}

Test(peer_parked, commands_of_a_broken_link_are_retried)
{
    set(&writer, key[FULL], 4000);
    mesh_break(&m, FRONT, FULL);
    room_make();
    mesh_wait(&m, 200 * USEC_PER_MSEC);
    pump();
    expect(&writer, "STORED\r\n");
}
