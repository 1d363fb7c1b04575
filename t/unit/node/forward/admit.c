/*
 * admit.c - tests a change of admission while a command waits for other nodes.
 */
#include "mesh.h"
#include "node/wal/wal_buffer.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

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
