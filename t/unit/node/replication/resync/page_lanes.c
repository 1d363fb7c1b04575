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

/* The disk pauses until the log buffer is full. used: its bytes before the first page. */
static void
resync_with_a_pause(uint64_t used, uint64_t of_clients)
{
    mesh_init_log(&m, 2, (const char *[]){ "memory_limit=64m", NULL }, false);
    m.replicas = 2;
    mesh_view(&m, 0, (const bool[MESH_MAX]){ true });
    keys_store();
    m.place[1] = RING_JOINING;
    m.copies = 1;
    mesh_settle_and_sweep(&m);
    struct wal_buffer *log = m.node[1].node->wal;

    while (wal_buffer_position(log, 0) < used) {
        wal_buffer_put_flush(log, 0);
    }
    for (unsigned trip = 0; wal_buffer_has_room(log, 0); trip++) {
        cr_assert_lt(trip, 200, "the keys fill the buffer");
        round_trip(trip < 2 ? 0 : of_clients);
    }
    for (unsigned trip = 0; trip < 200 && m.node[1].worker->copied == 0; trip++) {
        round_trip(0);
        mesh_sync(&m, 1);
    }
    cr_expect_eq(wal_buffer_take_missed(log), 0);
    cr_expect_eq(drive_metric(&m.node[1], M_CURR_ITEMS), KEYS);
    mesh_fini(&m);
}

/* The outcome depends on the room that is left before the last round trip. */
Test(page_lanes, pages_in_flight_fit_the_log_buffer)
{
    for (uint64_t used = 0; used <= 2 << 20; used += 1 << 20) {
        resync_with_a_pause(used, 0);
    }
}

Test(page_lanes, clients_leave_room_for_the_pages_in_flight)
{
    resync_with_a_pause(0, UINT64_MAX);
}
