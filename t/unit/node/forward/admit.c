/*
 * admit.c - tests a change of admission while a command waits for other nodes.
 */
#include "base/rng.h"
#include "mesh.h"
#include "node/forward/retry_order.h"
#include "node/wal/wal_buffer.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#define READ_ONLY "SERVER_ERROR the disk failed, writes are refused\r\n"

static struct mesh mesh;
static struct drive client; /* of node 0 */
static char local[64], remote[64];

static void
setup(void)
{
    mesh_init_log(&mesh, 2, (const char *const[]){ NULL }, false);
    mesh_key(&mesh, 0, "k", 0, local);
    mesh_key(&mesh, 1, "k", 0, remote);
    mesh_client(&mesh, 0, &client);
}

static void
teardown(void)
{
    drive_fini(&client);
    mesh_fini(&mesh);
}

TestSuite(admit, .init = setup, .fini = teardown);

#define SAY(...)                                                                                   \
    do {                                                                                           \
        char line[256];                                                                            \
        int len = snprintf(line, sizeof line, __VA_ARGS__);                                        \
        mesh_say(&mesh, &client, line, (size_t)len, DRIVE_ALL);                                    \
    } while (0)

static void
expect_reply(const char *text)
{
    mesh_pump(&mesh);
    cr_expect(slice_is(slice_of(client.got.ptr, client.got.len), text), "got '%.*s', not '%s'",
              (int)client.got.len, client.got.ptr, text);
    client.got.len = 0;
}

static void
set_read_only(bool is_read_only)
{
    wal_buffer_set_read_only(mesh.node[0].node->wal, is_read_only);
}

Test(admit, gat_that_has_run_ends_normally_after_a_disk_failure)
{
    mesh.mute[0][1] = true;
    SAY("gat 0 %s %s\r\n", remote, local);
    expect_reply("");
    set_read_only(true);
    mesh.mute[0][1] = false;
    expect_reply("END\r\n");
    SAY("mn\r\n");
    expect_reply("MN\r\n");
}

Test(admit, flush_all_that_is_refused_between_rounds_starts_anew)
{
    mesh.mute[0][1] = true;
    SAY("flush_all\r\n");
    expect_reply("");
    set_read_only(true);
    mesh.mute[0][1] = false;
    expect_reply(READ_ONLY);
    set_read_only(false);
    mesh_wait(&mesh, USEC_PER_SEC);
    SAY("set %s 0 0 1\r\n1\r\nflush_all\r\nget %s\r\n", local, local);
    expect_reply("STORED\r\nOK\r\nEND\r\n");
}

Test(admit, gat_with_a_refused_last_key_hides_no_later_error)
{
    set_read_only(true);
    SAY("gat 0 %s %s\r\n", remote, local);
    expect_reply(READ_ONLY);
    mesh.dead[1] = true;
    mesh_settle(&mesh);
    SAY("delete %s\r\n", remote);
    expect_reply("SERVER_ERROR the owner of the key is not reachable\r\n");
}

/* Returns true if node 1 stores a value at once that comes after a silence of seconds. */
static bool
write_after_silence_runs(size_t value_len)
{
    static char request[PEER_INLINE_MAX + 256];
    size_t head = (size_t)snprintf(request, 128, "set %s 0 0 %zu\r\n", remote, value_len);
    int64_t items;

    memset(request + head, 'v', value_len);
    memcpy(request + head + value_len, "\r\n", 2);
    mesh_settle(&mesh);
    SAY("delete %s\r\n", remote);
    mesh_pump(&mesh);
    client.got.len = 0;
    mesh.held[0][1] = mesh.mute[0][1] = true;
    mesh_say(&mesh, &client, request, head + value_len + 2, DRIVE_ALL);
    mesh.node[1].now += 5 * USEC_PER_SEC;
    mesh.held[0][1] = false;
    mesh_pump(&mesh);
    items = drive_metric(&mesh.node[1], M_CURR_ITEMS);
    mesh.mute[0][1] = false;
    mesh_pump(&mesh);
    mesh_wait(&mesh, 50 * USEC_PER_MSEC);
    expect_reply("STORED\r\n"); /* a sender that still waits sends it again */
    return items > 0;
}

Test(admit, write_that_was_held_up_is_sent_back_while_a_member_is_missed)
{
    cr_expect(write_after_silence_runs(1));
    mesh.degraded_at = 1;
    cr_expect(not(write_after_silence_runs(1)));
    cr_expect(not(write_after_silence_runs(PEER_INLINE_MAX + 1)));
}

Test(admit, refused_write_is_not_overtaken_when_another_key_shares_its_frame)
{
    struct view *view = (struct view *)atomic_load(&mesh.node[1].node->view);
    char other[64];

    mesh_key(&mesh, 1, "k", 1, other);
    cr_assert(store_hash(slice_of(remote, strlen(remote))) % 32 !=
              store_hash(slice_of(other, strlen(other))) % 32);
    mesh_pump(&mesh);
    mesh.mute[0][1] = view->waits = true;
    SAY("set %s 0 0 1\r\n1\r\ndelete %s\r\n", remote, other);
    view->waits = false;
    SAY("add %s 0 0 1\r\n2\r\n", remote);
    mesh.mute[0][1] = false;
    mesh_pump(&mesh);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
    expect_reply("STORED\r\nNOT_FOUND\r\nNOT_STORED\r\n");
}

/* Returns the primary's view, long after the last ring change. */
static struct view *
settled_primary_view(void)
{
    mesh_pump(&mesh);
    mesh_wait(&mesh, 2 * USEC_PER_SEC);
    SAY("get %s\r\n", remote); /* small replies let the client send many commands at once */
    expect_reply("END\r\n");
    return (struct view *)atomic_load(&mesh.node[1].node->view);
}

static void
release_replies(void)
{
    mesh.mute[0][1] = false;
    mesh_pump(&mesh);
    mesh_wait(&mesh, 20 * USEC_PER_MSEC);
}

Test(admit, refused_command_is_not_overtaken_by_the_next_one_on_its_key)
{
    static const struct {
        const char *first, *first_end, *second, *second_end, *replies, *why;
    } rows[] = {
        { "set", " 0 0 1\r\n1", "delete", "", "STORED\r\nDELETED\r\n", "the value would stay" },
        { "get", "", "set", " 0 0 1\r\n2", "END\r\nSTORED\r\n", "a read of a later write" },
        { "delete", "", "get", "", "DELETED\r\nEND\r\n", "a read of a deleted value" },
    };
    struct view *view = settled_primary_view();

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        mesh.mute[0][1] = view->waits = true;
        SAY("%s %s%s\r\n", rows[i].first, remote, rows[i].first_end);
        view->waits = false;
        SAY("%s %s%s\r\n", rows[i].second, remote, rows[i].second_end);
        release_replies();
        cr_log_info("%s", rows[i].why);
        expect_reply(rows[i].replies);
    }
}

Test(admit, retries_keep_their_order_if_replies_come_in_pieces_and_refusals_recur)
{
    struct view *view = settled_primary_view();
    struct rng rng;

    rng_init(&rng, 1);
    for (unsigned round = 0; round < 200; round++) {
        mesh.mute[0][1] = view->waits = true;
        SAY("set %s 0 0 1\r\n0\r\n", remote);
        for (unsigned i = 1; i < 4; i++) {
            SAY("incr %s %u\r\n", remote, i);
        }
        for (unsigned step = 0; step < 30; step++) {
            view->waits = rng_below(&rng, 2) == 0;
            mesh.mute[0][1] = rng_below(&rng, 2) == 0;
            mesh.piece = rng_below(&rng, 4) > 0 ? 60 : 0;
            (void)mesh_step(&mesh);
            mesh.node[0].now += USEC_PER_MSEC;
        }
        mesh.mute[0][1] = view->waits = false;
        mesh.node[1].now = mesh.node[0].now;
        mesh.piece = 0;
        release_replies();
        mesh_wait(&mesh, 200 * USEC_PER_MSEC);
        expect_reply("STORED\r\n1\r\n3\r\n6\r\n");
    }
}

Test(admit, refusal_holds_up_no_other_key_and_no_later_stream)
{
    struct view *view = settled_primary_view();
    struct drive other_client;
    char other[64], request[128];
    int size = snprintf(request, sizeof request, "delete %s\r\n", remote);

    mesh_key(&mesh, 1, "k", 1, other);
    mesh_client(&mesh, 0, &other_client);
    mesh.mute[0][1] = view->waits = true;
    SAY("delete %s\r\n", remote);
    view->waits = false;
    SAY("delete %s\r\n", other);
    mesh_say(&mesh, &other_client, request, (size_t)size, DRIVE_ALL);
    release_replies();
    expect_reply("NOT_FOUND\r\nNOT_FOUND\r\n");
    cr_expect(eq(i64, drive_metric(&mesh.node[0], M_NOT_OWNER), 1));
    drive_fini(&other_client);
}

Test(admit, get_does_not_overtake_a_refused_write_in_the_frame_of_another_client)
{
    struct view *view = settled_primary_view();
    struct drive reader;
    char request[128], want[128];
    int size = snprintf(request, sizeof request, "get %s\r\n", remote);

    mesh_client(&mesh, 0, &reader);
    mesh.mute[0][1] = view->waits = true;
    SAY("set %s 0 0 1\r\n1\r\n", remote);
    view->waits = false;
    mesh.held[0][1] = true;
    mesh_say(&mesh, &reader, request, (size_t)size, DRIVE_ALL);
    SAY("%s", request);
    mesh.held[0][1] = false;
    release_replies();
    (void)snprintf(want, sizeof want, "STORED\r\nVALUE %s 0 1\r\n1\r\nEND\r\n", remote);
    expect_reply(want);
    drive_fini(&reader);
}

Test(admit, write_does_not_overtake_a_refused_get_in_the_frame_of_another_client)
{
    struct view *view = settled_primary_view();
    struct drive reader;
    char request[256];
    size_t size = (size_t)snprintf(request, sizeof request, "get %s\r\n", remote);

    mesh_client(&mesh, 0, &reader);
    mesh.mute[0][1] = view->waits = true;
    (void)drive_turn(&reader, request, size, DRIVE_ALL, DRIVE_ALL);
    mesh.piece = mesh.wire[0][1].link->out.unsent; /* the first frame arrives alone */
    size +=
        (size_t)snprintf(request + size, sizeof request - size, "set %s 0 0 1\r\n1\r\n", remote);
    (void)drive_turn(&client, request, size, DRIVE_ALL, DRIVE_ALL);
    (void)mesh_step(&mesh);
    view->waits = false;
    mesh_pump(&mesh);
    release_replies();
    cr_expect(eq(i64, drive_metric(&mesh.node[0], M_COALESCED), 1));
    expect_reply("END\r\nSTORED\r\n");
    drive_fini(&reader);
}

Test(admit, refusals_of_one_key_in_one_stream_name_the_same_primary)
{
    struct retry_order_refusals *refusals = NULL;
    const struct command c = { .op = OP_DELETE, .key = SLICE("k"), .hash = 1 };
    static const struct {
        uint32_t stream;
        node_id named, sent;
    } rows[] = { { 1, 0, 0 }, { 1, 7, 0 }, { 2, 7, 7 }, { 2, 0, 7 } };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct peer_frame f = { .flags = PEER_STREAM, .origin = rows[i].stream };
        node_id named = rows[i].named;

        cr_assert(retry_order_refuse(&refusals, &f, &c, &named, 1));
        cr_expect(eq(u64, named, rows[i].sent));
    }
    free(refusals);
}

Test(admit, refusals_are_freed_a_minute_after_the_last_one)
{
    struct retry_order_refusals *refusals = NULL;
    const struct command c = { .op = OP_DELETE, .key = SLICE("k"), .hash = 1 };
    const struct peer_frame f = { .flags = PEER_STREAM, .origin = 1 };
    node_id named = 0;

    cr_assert(retry_order_refuse(&refusals, &f, &c, &named, 1));
    cr_assert(retry_order_refuse(&refusals, &f, &c, &named, 30 * USEC_PER_SEC));
    cr_assert(retry_order_follows_refusal(&refusals, &f, &c, 89 * USEC_PER_SEC));
    cr_expect(not(retry_order_follows_refusal(&refusals, &f, &c, 90 * USEC_PER_SEC)));
    cr_expect(zero(ptr, refusals));
}
