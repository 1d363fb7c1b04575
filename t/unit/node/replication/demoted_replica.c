/*
 * demoted_replica.c - tests which writes wait for a replica that is demoted for being slow.
 */
#include "mesh.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

static struct mesh m;

/* Starts a node for each replica. Node 1 does not serve, and reads nothing from node 0. */
static void
begin(const char *level, unsigned replicas, bool is_demoted)
{
    mesh_init(&m, replicas, (const char *const[]){ level, NULL });
    m.replicas = replicas;
    m.place[1] = RING_SYNCING;
    m.is_demoted[1] = is_demoted;
    mesh_settle(&m);
    mesh_pump(&m);
    m.held[0][1] = true;
}

/* Writes a key of node 0. Returns true if that is acknowledged without node 1. */
static bool
write_is_stored(void)
{
    char key[64], line[128];
    struct drive d;
    bool is_stored;

    mesh_key(&m, 0, "k", 0, key);
    mesh_client(&m, 0, &d);
    snprintf(line, sizeof line, "set %s 0 0 1\r\nx\r\n", key);
    mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
    is_stored = slice_is(slice_of(d.got.ptr, d.got.len), "STORED\r\n");
    drive_fini(&d);
    return is_stored;
}

Test(demoted_replica, write_waits_for_it_only_if_a_quorum_needs_it)
{
    static const struct {
        const char *level;
        unsigned replicas;
        bool is_demoted, is_stored;
        const char *why;
    } rows[] = {
        { "write_level=all", 2, true, true, "level all skips it" },
        { "write_level=all", 2, false, false, "but not a node that resyncs" },
        { "write_level=quorum", 3, true, true, "the other two are a quorum" },
        { "write_level=quorum", 3, false, false, "a node that resyncs is awaited" },
        { "write_level=quorum", 2, true, false, "one of two is no quorum" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin(rows[i].level, rows[i].replicas, rows[i].is_demoted);
        cr_expect(write_is_stored() == rows[i].is_stored, "%s", rows[i].why);
        mesh_fini(&m);
    }
}

Test(demoted_replica, quorum_write_fails_if_the_only_other_replica_has_a_full_queue)
{
    begin("write_level=quorum", 2, true);
    m.wire[0][1].link->flight += LINK_FLIGHT_MAX;
    cr_expect(not(write_is_stored()));
    m.wire[0][1].link->flight -= LINK_FLIGHT_MAX;
    mesh_fini(&m);
}
