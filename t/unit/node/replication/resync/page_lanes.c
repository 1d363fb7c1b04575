/* Tests the lanes of a node with a write-ahead log. Node 0 has all keys, and node 1 joins. */
#include "mesh.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_wait.h"
#include <criterion/criterion.h>
#include <stdio.h>

#define KEYS 10000u

static struct mesh m;

static void
keys_store(void)
{
    struct drive client;

    drive_init(&client, &m.node[0], SESSION_AUTO);
    for (unsigned i = 0; i < KEYS; i++) {
        char text[1100];
        int len = snprintf(text, sizeof text, "set k%u 0 0 1000 noreply\r\n%01000u\r\n", i, i);

        drive_say(&client, text, (size_t)len, DRIVE_ALL);
        mesh_sync(&m, 0);
    }
    drive_fini(&client);
}

/* All replies to the requests of 40 ms arrive at once. Before that, the changes of clients take
 * up to so many bytes of the log buffer. */
static void
round_trip(uint64_t bytes)
{
    struct wal_buffer *log = m.node[1].node->wal;

    m.mute[1][0] = true;
    for (unsigned ms = 0; ms < 40; ms++) {
        mesh_wait(&m, USEC_PER_MSEC);
        mesh_pump(&m);
    }
    for (uint64_t from = wal_buffer_position(log, 0);
         wal_buffer_position(log, 0) - from < bytes && wal_wait_has_room(m.node[1].worker);) {
        wal_buffer_put_flush(log, 0);
    }
    m.mute[1][0] = false;
    mesh_pump(&m);
}

/* Node 1 starts to resync. Its disk writes nothing, except in mesh_sync(). */
static struct wal_buffer *
resync_begin(void)
{
    mesh_init_log(&m, 2, (const char *[]){ "memory_limit=64m", NULL }, false);
    m.replicas = 2;
    mesh_view(&m, 0, (const bool[MESH_MAX]){ true });
    keys_store();
    m.place[1] = RING_JOINING;
    m.copies = 1;
    mesh_settle_and_sweep(&m);
    return m.node[1].node->wal;
}

static void
resync_finish(struct wal_buffer *log)
{
    for (unsigned trip = 0; trip < 200 && m.node[1].worker->copied == 0; trip++) {
        round_trip(0);
        mesh_sync(&m, 1);
    }
    cr_expect_eq(wal_buffer_take_missed(log), 0);
    cr_expect_eq(drive_metric(&m.node[1], M_CURR_ITEMS), KEYS);
    mesh_fini(&m);
}

Test(page_lanes, resync_leaves_the_log_buffer_to_commands_while_the_disk_is_slow)
{
    struct wal_buffer *log = resync_begin();

    for (unsigned trip = 0; trip < 200; trip++) {
        round_trip(0);
        cr_assert(wal_wait_has_room(m.node[1].worker), "after %u round trips", trip);
    }
    cr_expect(wal_buffer_is_behind(log, 0));
    resync_finish(log);
}

Test(page_lanes, resync_goes_on_while_the_log_stays_behind)
{
    struct wal_buffer *log = resync_begin();

    while (!wal_buffer_is_behind(log, 0)) {
        round_trip(0);
    }
    int64_t before = drive_metric(&m.node[1], M_CURR_ITEMS);

    for (unsigned trip = 0; trip < 50; trip++) {
        round_trip(0);
    }
    cr_expect_gt(drive_metric(&m.node[1], M_CURR_ITEMS), before);
    resync_finish(log);
}

Test(page_lanes, clients_leave_room_for_the_pages_in_flight)
{
    struct wal_buffer *log = resync_begin();

    for (unsigned trip = 0; wal_buffer_has_room(log, 0); trip++) {
        cr_assert_lt(trip, 200, "the keys fill the buffer");
        round_trip(trip < 2 ? 0 : UINT64_MAX);
    }
    resync_finish(log);
}
