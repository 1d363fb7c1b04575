/*
 * flash_cluster.c - tests forwarded commands and replication for values that are on flash.
 *
 * Three nodes keep two copies.  Node 1 is the primary of the key, and node 0 has no copy.
 */
#include "effort.h"
#include "flash_rig.h"
#include "mesh.h"
#include "node/flash/flash_fetch.h"
#include "node/flash/flash_read_impl.h"
#include "node/replication/replicate.h"
#include "store/store_flash.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>

#define MSEC  USEC_PER_MSEC
#define SEC   USEC_PER_SEC
#define LONG  1500000u /* bytes; more than a client gets without a pull */
#define SIZES 4

enum { OTHER, PRIMARY, REPLICA, NODES };

static const uint32_t sizes[SIZES] = { 200, 5000, 100000, LONG };
static const bool all[MESH_MAX] = { true, true, true };
static struct mesh m;
static struct flash_rig rig[NODES];
static struct drive d; /* a client of OTHER */
static char name[64];
static struct slice key;
static const char *level = "write_level=one";

static void
begin(void)
{
    const char *const options[] = { "memory_limit=16m",
                                    "item_size_max=2m",
                                    "peer_timeout=250ms",
                                    "tombstone_life=1m",
                                    level,
                                    NULL };
    unsigned number = 0;

    memset(&m, 0, sizeof m);
    for (; m.count < NODES; m.count++) {
        flash_rig_init(&rig[m.count], &m.node[m.count], 32 << 20, options);
    }
    m.replicas = 2;
    mesh_start(&m);
    mesh_settle_and_sweep(&m);
    do {
        mesh_key(&m, PRIMARY, "key", number++, name);
        key = slice_of(name, strlen(name));
    } while (view_holds(m.node[OTHER].worker->view, key, store_hash(key)));
    mesh_client(&m, OTHER, &d);
}

static void
end(void)
{
    drive_fini(&d);
    for (unsigned i = 0; i < NODES; i++) {
        flash_rig_audit(&rig[i]);
        flash_rig_detach(&rig[i]);
    }
    mesh_fini(&m);
    for (unsigned i = 0; i < NODES; i++) {
        flash_rig_free(&rig[i]);
    }
}

TestSuite(flash_cluster, .init = begin, .fini = end);

static void
pump(void)
{
    for (bool has_read = true; has_read;) {
        mesh_wait(&m, 0);
        has_read = false;
        for (unsigned i = 0; i < NODES; i++) {
            has_read = flash_rig_serve(&rig[i]) || has_read;
        }
    }
    mesh_wait(&m, 0);
}

static void
pass(usec_t time)
{
    for (; time > 0; time -= 5 * MSEC) {
        mesh_wait(&m, 5 * MSEC);
        pump();
    }
}

/* Each %s stands for the key. */
static void
send_line(struct drive *client, const char *line)
{
    struct buf in = { 0 };

    for (const char *at; (at = strstr(line, "%s")) != NULL; line = at + 2) {
        cr_assert(buf_printf(&in, "%.*s%s", (int)(at - line), line, name));
    }
    cr_assert(buf_printf(&in, "%s", line));
    client->got.len = 0;
    (void)drive_turn(client, in.ptr, in.len, DRIVE_ALL, client == m.slow ? 0 : DRIVE_ALL);
    buf_free(&in);
}

static const char *
received(void)
{
    static char got[256];

    snprintf(got, sizeof got, "%.*s", (int)d.got.len, d.got.len > 0 ? d.got.ptr : "");
    return got;
}

static const char *
say(const char *line)
{
    send_line(&d, line);
    pump();
    return received();
}

static struct slice
value_of(uint32_t len)
{
    static char value[LONG];

    for (uint32_t i = 0; i < len; i++) {
        value[i] = (char)('a' + i % 23);
    }
    return slice_of(value, len);
}

/* Gives node i alone a value on flash, with the version of this moment. */
static void
put(unsigned i, struct slice k, uint32_t len)
{
    struct store_record r = { .key = k,
                              .value = value_of(len),
                              .version = store_version_at(m.node[i].node->store, m.node[i].now) };

    cr_assert_eq(store_merge(m.node[i].worker->ctx, &r), STORE_MERGED);
    flash_rig_move(&rig[i], k);
}

/* True if node i has that value in memory. */
static bool
holds(unsigned i, struct slice k, uint32_t len)
{
    static char copy[LONG];
    struct store_hit h;

    if (store_get(m.node[i].worker->ctx, k, store_hash(k), STORE_PEEK, &h) != STORE_HIT) {
        return false;
    }
    if (h.pinned != NULL) {
        store_read_value(m.node[i].node->store, h.pinned, copy);
        store_unpin(m.node[i].worker->ctx, h.pinned);
        h.value = slice_of(copy, h.value_len);
    }
    return slice_eq(h.value, value_of(len));
}

/* True if the client has received the reply to a get with so many values. */
static bool
has_values(const struct drive *client, unsigned count, uint32_t len)
{
    struct buf want = { 0 };

    for (unsigned i = 0; i < count; i++) {
        cr_assert(
            buf_printf(&want, "VALUE %s 0 %u\r\n%.*s\r\n", name, len, (int)len, value_of(len).ptr));
    }
    cr_assert(buf_printf(&want, "END\r\n"));
    bool ok = slice_eq(slice_of(client->got.ptr, client->got.len), slice_of(want.ptr, want.len));
    buf_free(&want);
    return ok;
}

static size_t
read_buffer_bytes(unsigned i)
{
    return m.node[i].worker->flash->lane[0].bytes + m.node[i].worker->flash->lane[1].bytes;
}

/* -- forwarded commands ------------------------------------------------------------------------ */

Test(flash_cluster, forwarded_get_has_its_values_in_order)
{
    for (size_t i = 0; i < SIZES; i++) {
        pass(5 * MSEC);
        put(PRIMARY, key, sizes[i]);
        (void)say("get %s none %s %s\r\n");
        cr_expect(has_values(&d, 3, sizes[i]), "%u bytes", sizes[i]);
        cr_expect_eq(read_buffer_bytes(PRIMARY), 0);
    }
}

Test(flash_cluster, forwarded_get_of_an_unreadable_value_is_a_miss)
{
    rig[PRIMARY].read_error = EIO;
    for (size_t i = 0; i < SIZES; i++) {
        pass(5 * MSEC);
        put(PRIMARY, key, sizes[i]);
        cr_expect_str_eq(say("get %s\r\nmn\r\n"), "END\r\nMN\r\n", "%u bytes", sizes[i]);
    }
}

Test(flash_cluster, hanging_device_is_a_miss_before_the_link_times_out)
{
    put(PRIMARY, key, 200);
    rig[PRIMARY].holds_reads = true;
    cr_expect_str_eq(say("get %s\r\n"), "");
    pass(150 * MSEC);
    cr_expect_str_eq(received(), "END\r\n");
    cr_expect_eq(drive_metric(&m.node[OTHER], M_FORWARD_TIMEOUTS), 0);
}

Test(flash_cluster, forwarded_change_reads_the_value_and_replicates_it)
{
    put(PRIMARY, key, 100000);
    cr_expect_str_eq(say("md %s I T50\r\nmg %s t\r\n"), "HD\r\nHD t50 X W\r\n");
    cr_expect(holds(PRIMARY, key, 100000) && holds(REPLICA, key, 100000));
}

static uint32_t
ttl_at(unsigned i)
{
    struct store_hit h = { 0 };

    (void)store_get(m.node[i].worker->ctx, key, store_hash(key), STORE_PEEK | STORE_NO_VALUE, &h);
    return h.expires != 0 ? h.expires - store_seconds(m.node[i].worker->ctx) : 0;
}

Test(flash_cluster, touch_reaches_the_replica_without_the_value)
{
    put(PRIMARY, key, 100000);
    put(REPLICA, key, 100000);
    rig[PRIMARY].holds_reads = rig[REPLICA].holds_reads = true;
    cr_expect_str_eq(say("touch %s 50\r\n"), "TOUCHED\r\n");
    for (unsigned i = PRIMARY; i <= REPLICA; i++) {
        cr_expect(ttl_at(i) >= 49 && ttl_at(i) <= 51, "node %u: %u s", i, ttl_at(i));
        cr_expect(flash_rig_place(&rig[i], key) != 0 && rig[i].held == NULL, "node %u", i);
    }
}

Test(flash_cluster, touch_brings_the_value_to_a_replica_that_lacks_it)
{
    put(PRIMARY, key, 100000);
    cr_expect_str_eq(say("touch %s 50\r\n"), "TOUCHED\r\n");
    pass(50 * MSEC);
    cr_expect(holds(REPLICA, key, 100000) && ttl_at(REPLICA) > 0);
}

Test(flash_cluster, replica_of_an_older_release_gets_a_touch_with_the_value)
{
    m.no_copies[REPLICA] = true;
    mesh_settle(&m);
    put(PRIMARY, key, 100000);
    cr_expect_str_eq(say("touch %s 50\r\n"), "TOUCHED\r\n");
    cr_expect(holds(REPLICA, key, 100000) && ttl_at(REPLICA) > 0);
}

Test(flash_cluster, link_does_not_wait_for_the_value_of_another_key)
{
    struct drive waits;

    put(PRIMARY, key, 200);
    rig[PRIMARY].holds_reads = true;
    mesh_client(&m, OTHER, &waits);
    send_line(&waits, "append %s 0 0 1\r\nx\r\nmg %s s\r\n");
    pump();
    mesh_key(&m, PRIMARY, "session", 0, name);
    cr_expect_str_eq(say("set %s 0 0 1\r\nx\r\nmg %s v\r\n"), "STORED\r\nVA 1\r\nx\r\n");
    cr_expect_eq(waits.got.len, 0);
    rig[PRIMARY].holds_reads = false;
    pump();
    cr_expect(slice_is(slice_of(waits.got.ptr, waits.got.len), "STORED\r\nHD s201\r\n"));
    drive_fini(&waits);
}

Test(flash_cluster, link_reads_the_values_of_several_clients_together)
{
    struct drive other[3];

    rig[PRIMARY].holds_reads = true;
    for (unsigned i = 0; i < 3; i++) {
        mesh_key(&m, PRIMARY, "session", i, name);
        put(PRIMARY, slice_of(name, strlen(name)), 200);
        mesh_client(&m, OTHER, &other[i]);
        send_line(&other[i], "append %s 0 0 1\r\nx\r\n");
    }
    pump();
    cr_expect_eq(drive_metric(&m.node[PRIMARY], M_FLASH_READS_PENDING), 3);
    rig[PRIMARY].holds_reads = false;
    pump();
    for (unsigned i = 0; i < 3; i++) {
        cr_expect(slice_is(slice_of(other[i].got.ptr, other[i].got.len), "STORED\r\n"));
        drive_fini(&other[i]);
    }
}

Test(flash_cluster, chunked_append_waits_for_the_old_value)
{
    struct buf in = { 0 };

    m.quorum.has_leases = true; /* a value that does not come is then an error */
    mesh_settle(&m);
    put(PRIMARY, key, 100000);
    cr_assert(buf_printf(&in, "append %s 0 0 200000\r\n%200000d\r\n", name, 7));
    mesh_say(&m, &d, in.ptr, in.len, DRIVE_ALL);
    rig[PRIMARY].holds_reads = true;
    pump();
    cr_expect_str_eq(received(), "");
    flash_rig_end_read(&rig[PRIMARY]);
    flash_rig_move(&rig[PRIMARY], key); /* before the command runs again */
    rig[PRIMARY].holds_reads = false;
    pass(100 * MSEC);
    cr_expect_str_eq(received(), "STORED\r\n");
    cr_expect_str_eq(say("mg %s s\r\n"), "HD s300000\r\n");
    buf_free(&in);
}

/* -- held values ------------------------------------------------------------------------------- */

static void
slow_client_reads(void)
{
    m.slow = NULL;
    (void)drive_turn(&d, "", 0, DRIVE_ALL, DRIVE_ALL);
    pump();
}

Test(flash_cluster, held_value_is_read_when_it_is_pulled)
{
    struct drive second;

    put(PRIMARY, key, LONG);
    mesh_client(&m, OTHER, &second);
    m.slow = &d;
    send_line(&d, "get %s %s %s\r\n");
    send_line(&second, "get %s\r\n");
    pump();
    cr_expect_eq(drive_metric(&m.node[OTHER], M_COALESCED), 1);
    cr_expect(has_values(&second, 1, LONG), "it shares the value, and does not wait");
    cr_expect_lt(read_buffer_bytes(PRIMARY), 2 * LONG);
    slow_client_reads();
    cr_expect(has_values(&d, 3, LONG));
    cr_expect_eq(read_buffer_bytes(PRIMARY), 0);
    drive_fini(&second);
}

Test(flash_cluster, closed_client_or_link_releases_the_held_values)
{
    put(PRIMARY, key, LONG);
    for (int run = 0; run < 4; run++) {
        mesh_wait(&m, SEC);
        m.slow = &d;
        rig[PRIMARY].holds_reads = run % 2; /* it closes during the read */
        (void)say("get %s %s %s\r\n");
        cr_assert_gt(read_buffer_bytes(PRIMARY), 0);
        drive_fini(&d);
        if (run >= 2) {
            mesh_break(&m, OTHER, PRIMARY);
        }
        pump();
        rig[PRIMARY].holds_reads = false;
        pump();
        cr_expect_eq(read_buffer_bytes(PRIMARY), 0, "run %d", run);
        cr_expect_eq(drive_metric(&m.node[PRIMARY], M_CMD_GET), 3 * (run + 1));
        mesh_client(&m, OTHER, &d);
    }
}

/* -- retries ----------------------------------------------------------------------------------- */

static void
primary_dies(void)
{
    for (unsigned i = 0; i < NODES; i += 2) {
        m.cut[i][PRIMARY] = m.cut[PRIMARY][i] = true;
        m.held[i][PRIMARY] = m.mute[i][PRIMARY] = false;
        mesh_break(&m, i, PRIMARY);
        mesh_break(&m, PRIMARY, i);
    }
    m.place[PRIMARY] = RING_SYNCING;
    mesh_settle(&m);
    pass(40 * MSEC);
}

Test(flash_cluster, retry_reads_the_value_at_the_next_primary, LONG_ONLY)
{
    for (unsigned run = 0; run < 8; run++) {
        uint32_t len = sizes[run / 4 * 2];

        drive_fini(&d);
        mesh_client(&m, run % 2 ? REPLICA : OTHER, &d);
        put(REPLICA, key, len);
        m.held[OTHER][PRIMARY] = m.held[REPLICA][PRIMARY] = true;
        cr_expect_str_eq(say(run / 2 % 2 ? "gat 50 %s\r\n" : "get %s\r\n"), "");
        primary_dies();
        cr_expect(has_values(&d, 1, len), "run %u", run);
        end();
        begin();
    }
}

/* The primary replicates the key once more, because the first acknowledgements are lost. */
Test(flash_cluster, retry_of_an_executed_set_keeps_its_value)
{
    static const uint32_t len[] = { 200, 100000 };

    level = "write_level=all";
    for (size_t i = 0; i < 2; i++) {
        struct buf in = { 0 };

        end();
        begin();
        m.mute[OTHER][PRIMARY] = true;
        cr_assert(buf_printf(&in, "set %s 0 0 %u\r\n%.*s\r\n", name, len[i], (int)len[i],
                             value_of(len[i]).ptr));
        mesh_say(&m, &d, in.ptr, in.len, DRIVE_ALL);
        flash_rig_move(&rig[PRIMARY], key);
        m.mute[OTHER][PRIMARY] = false;
        mesh_break(&m, OTHER, PRIMARY);
        pass(200 * MSEC);
        cr_expect_str_eq(received(), "STORED\r\n");
        cr_expect(holds(REPLICA, key, len[i]), "%u bytes", len[i]);
        (void)say("get %s\r\n");
        cr_expect(has_values(&d, 1, len[i]), "%u bytes", len[i]);
        buf_free(&in);
    }
}

/* -- replication ------------------------------------------------------------------------------- */

Test(flash_cluster, relay_reads_the_value_and_holds_the_ring_barrier)
{
    struct worker *w = m.node[PRIMARY].worker;

    for (size_t i = 0; i < SIZES; i++) {
        pass(5 * MSEC);
        put(PRIMARY, key, sizes[i]);
        rig[PRIMARY].holds_reads = true;
        replicate_relay_stored(w, store_hash(key));
        m.place[OTHER] = i % 2 ? RING_UP : RING_SYNCING;
        mesh_settle(&m);
        pump();
        cr_expect_lt(atomic_load(&w->applied_view), w->view->number);
        rig[PRIMARY].holds_reads = false;
        pass(10 * MSEC);
        cr_expect(holds(REPLICA, key, sizes[i]), "%u bytes", sizes[i]);
        cr_expect_eq(atomic_load(&w->applied_view), w->view->number);
        cr_expect_eq(read_buffer_bytes(PRIMARY), 0);
    }
}

static void
expiry_note(struct worker *w, const struct flash_fetch_note *note, const struct store_record *r,
            enum flash_read_end how)
{
    cr_assert_eq(how, FLASH_READ_DONE);
    *(uint32_t *)note->arg = r->touches > 0 ? r->expires - store_seconds(w->ctx) : 0;
}

static void
expiry_fetch(void *ttl, const struct store_record *r)
{
    cr_assert(flash_fetch(m.node[PRIMARY].worker, r, expiry_note,
                          (struct flash_fetch_note){ .arg = ttl }));
}

Test(flash_cluster, record_includes_a_touch_during_its_read)
{
    uint32_t ttl = 0;

    put(PRIMARY, key, 200);
    put(REPLICA, key, 200);
    rig[PRIMARY].holds_reads = true;
    store_show(m.node[PRIMARY].worker->ctx, store_hash(key), STORE_ANY, expiry_fetch, &ttl);
    cr_expect_str_eq(say("touch %s 50\r\n"), "TOUCHED\r\n");
    rig[PRIMARY].holds_reads = false;
    pump();
    cr_expect(ttl >= 49 && ttl <= 51, "%u s", ttl);
}

Test(flash_cluster, relay_from_a_hanging_device_holds_the_ring_barrier_briefly)
{
    struct worker *w = m.node[PRIMARY].worker;

    put(PRIMARY, key, 200);
    rig[PRIMARY].holds_reads = true;
    replicate_relay_stored(w, store_hash(key));
    m.place[OTHER] = RING_SYNCING;
    mesh_settle(&m);
    pass(200 * MSEC);
    cr_expect_eq(atomic_load(&w->applied_view), w->view->number);
    rig[PRIMARY].holds_reads = false;
    pump();
}

Test(flash_cluster, relay_of_an_unreadable_value_removes_older_copies_only)
{
    for (int is_older = 0; is_older < 2; is_older++) {
        pass(5 * MSEC);
        put(REPLICA, key, 200);
        pass(is_older ? 5 * MSEC : 0);
        put(PRIMARY, key, 200);
        rig[PRIMARY].read_error = EIO;
        replicate_relay_stored(m.node[PRIMARY].worker, store_hash(key));
        pass(10 * MSEC);
        cr_expect_eq(flash_rig_place(&rig[REPLICA], key) == 0, is_older);
        cr_expect_eq(m.node[PRIMARY].worker->peers->copies_flight, 0);
    }
}

/* For longer than a node waits for a handover. */
static void
device_hangs(unsigned i)
{
    rig[i].holds_writer = true;
    atomic_store(&m.node[i].node->flash->busy_since, m.node[i].now);
    for (int step = 0; step < 400; step++) {
        mesh_wait(&m, 100 * MSEC);
        pump();
    }
}

static void
offer(uint32_t len)
{
    pass(5 * MSEC);
    put(OTHER, key, len);
    cr_assert(store_mark_unverified(m.node[OTHER].worker->ctx, key, store_hash(key), UINT64_MAX));
    mesh_view(&m, OTHER, all);
    pass(2 * SEC); /* two walks, with up to a second between them */
    if (rig[OTHER].holds_reads) {
        cr_expect_eq(store_unverified(m.node[OTHER].node->store), 1, "a short stall loses nothing");
        device_hangs(OTHER);
    }
    cr_expect_eq(store_unverified(m.node[OTHER].node->store), 0, "%u bytes", len);
}

Test(flash_cluster, handoff_sends_the_value_from_flash)
{
    for (size_t i = 0; i < SIZES; i++) {
        offer(sizes[i]);
        cr_expect(holds(PRIMARY, key, sizes[i]) && holds(REPLICA, key, sizes[i]), "%u", sizes[i]);
        cr_expect_eq(read_buffer_bytes(OTHER), 0);
    }
}

Test(flash_cluster, handoff_ends_although_the_device_fails_or_hangs)
{
    rig[OTHER].read_error = EIO;
    offer(5000);
    rig[OTHER].holds_reads = true;
    offer(5000);
    cr_expect_str_eq(say("mg %s\r\n"), "EN\r\n");
}

#define RESYNC_KEYS 40u

/* The first call must come before the ring changes. */
static struct slice
resync_key(unsigned number)
{
    static char room[RESYNC_KEYS][64];

    if (room[number][0] == '\0') {
        mesh_key(&m, PRIMARY, "many", number, room[number]);
    }
    return slice_of(room[number], strlen(room[number]));
}

/* Lets the replica resync.  Returns how many of the primary's values it has in memory then. */
static unsigned
resync(unsigned *ret_wanted)
{
    struct worker *w = m.node[REPLICA].worker;
    unsigned got = 0;

    m.place[REPLICA] = RING_SYNCING;
    m.copies++;
    mesh_settle(&m);
    for (int i = 0; atomic_load(&w->copied) != m.copies; i++) {
        cr_assert_lt(i, 1000, "the resync ends");
        pass(5 * MSEC);
    }
    *ret_wanted = 0;
    for (unsigned i = 0; i < RESYNC_KEYS; i++) {
        struct slice k = resync_key(i);

        *ret_wanted += view_lacks(w->view, REPLICA, k, store_hash(k), true);
        got += holds(REPLICA, k, sizes[i % 3]);
    }
    return got;
}

Test(flash_cluster, resync_copies_the_values_that_can_be_read)
{
    for (int error = 0; error <= EIO; error += EIO) {
        unsigned wanted;

        for (unsigned i = 0; i < RESYNC_KEYS; i++) {
            put(PRIMARY, resync_key(i), sizes[i % 3]);
        }
        rig[PRIMARY].read_error = error;
        unsigned got = resync(&wanted);
        cr_expect_gt(wanted, 5);
        cr_expect_eq(got, error == 0 ? wanted : 0, "%u of %u", got, wanted);
        cr_expect_eq(read_buffer_bytes(PRIMARY), 0);
        end();
        begin();
    }
}

Test(flash_cluster, resync_confirms_leftovers_without_a_read)
{
    unsigned wanted;

    atomic_store(&m.node[REPLICA].node->flash->drops_leftovers, false); /* as at a start */
    for (unsigned i = 0; i < RESYNC_KEYS; i++) {
        put(PRIMARY, resync_key(i), 5000);
        put(REPLICA, resync_key(i), 5000);
        store_leave_over(m.node[REPLICA].worker->ctx, resync_key(i));
    }
    (void)resync(&wanted);
    cr_expect_eq(drive_metric(&m.node[REPLICA], M_CONFIRMED), wanted);
    cr_expect_eq(drive_metric(&m.node[PRIMARY], M_FLASH_OBJECTS_READ), 0);

    m.place[REPLICA] = RING_UP;
    mesh_settle(&m);
    flash_rig_settle(&rig[REPLICA]);
    cr_expect_eq(drive_metric(&m.node[REPLICA], M_FLASH_OBJECTS), wanted);
}

/* -- a bad device ------------------------------------------------------------------------------ */

static void
value_becomes_unreadable(void)
{
    m.quorum.has_leases = true;
    mesh_settle(&m);
    put(PRIMARY, key, 5000);
    put(REPLICA, key, 5000);
    rig[PRIMARY].read_error = EIO;
    cr_expect_str_eq(say("get %s\r\n"), "END\r\n");
}

Test(flash_cluster, unreadable_value_is_not_a_removed_one)
{
    value_becomes_unreadable();
    cr_expect_eq(atomic_load(&m.node[PRIMARY].node->slow.device), CLUSTER_DEVICE_FAILS);
    cr_expect_str_eq(say("add %s 0 0 1\r\nx\r\n"), "NOT_STORED\r\n");
    cr_expect_str_eq(say("append %s 0 0 1\r\nx\r\n"),
                     "SERVER_ERROR cannot read the value from flash\r\n");
    m.place[PRIMARY] = RING_SYNCING;
    mesh_settle(&m);
    pass(40 * MSEC);
    (void)say("get %s\r\n");
    cr_expect(has_values(&d, 1, 5000));
}

Test(flash_cluster, late_value_stays_even_if_no_replica_serves)
{
    put(PRIMARY, key, 5000);
    m.place[REPLICA] = m.place[OTHER] = RING_SYNCING;
    mesh_settle(&m);
    rig[PRIMARY].holds_reads = true;
    (void)say("append %s 0 0 1\r\nx\r\n");
    pass(2 * SEC);
    (void)received();

    rig[PRIMARY].holds_reads = false;
    pass(100 * MSEC);
    cr_expect_str_eq(say("mg %s s\r\n"), "HD s5000\r\n");
}

Test(flash_cluster, resync_replaces_the_values_of_a_region_that_has_failed)
{
    value_becomes_unreadable();
    rig[PRIMARY].read_error = 0;
    cr_expect(store_has_unreadable(m.node[PRIMARY].node->store));
    m.place[PRIMARY] = RING_SYNCING;
    m.copies++;
    cr_assert(store_mark_unverified(m.node[PRIMARY].worker->ctx, key, store_hash(key), UINT64_MAX));
    mesh_settle(&m);
    pass(SEC);
    cr_expect(holds(PRIMARY, key, 5000));
    cr_expect(!store_has_unreadable(m.node[PRIMARY].node->store));
}

Test(flash_cluster, probe_finds_damage_that_no_client_reads)
{
    m.quorum.has_leases = true;
    mesh_settle(&m);
    put(REPLICA, key, 5000);
    memset(rig[REPLICA].bytes, 0, rig[REPLICA].layout.regions * rig[REPLICA].layout.region_bytes);
    for (int i = 0; i < 3; i++) {
        pass(SEC);
        flash_rig_settle(&rig[REPLICA]);
    }
    cr_expect_eq(atomic_load(&m.node[REPLICA].node->slow.device), CLUSTER_DEVICE_DAMAGED);
}

/* is_one_pause: otherwise two slow I/Os follow each other, and the second has just begun. */
static void
steps_down_before_it_evicts(bool is_one_pause)
{
    struct drive_node *n = &m.node[PRIMARY];
    struct drive writer;
    struct buf set = { 0 };

    end();
    level = "write_level=all";
    begin();
    m.quorum.has_leases = true;
    mesh_settle(&m);
    pass(SEC);
    flash_rig_settle(&rig[PRIMARY]);
    rig[PRIMARY].holds_writer = true;
    atomic_store(&n->node->flash->busy_since, n->now);
    mesh_client(&m, PRIMARY, &writer);
    for (unsigned i = 0; drive_metric(n, M_FLASH_WRITER_WAITS) == 0; i++) {
        cr_assert_lt(i, 1000);
        mesh_key(&m, PRIMARY, "more", i, name);
        set.len = 0;
        cr_assert(buf_printf(&set, "set %s 0 0 60000\r\n%60000d\r\n", name, 7));
        (void)drive_turn(&writer, set.ptr, set.len, DRIVE_ALL, DRIVE_ALL);
        pump();
    }
    pass(55 * MSEC);
    if (!is_one_pause) {
        atomic_store(&n->node->flash->late_at, n->now);
        atomic_store(&n->node->flash->busy_since, n->now);
    }
    pass(45 * MSEC);
    cr_expect_eq(atomic_load(&n->node->slow.device), CLUSTER_DEVICE_FAILS);
    cr_expect(atomic_load(&n->node->flash->makes_room), "no write evicts while it is a primary");
    m.place[PRIMARY] = RING_SYNCING;
    mesh_settle(&m);
    pass(5 * MSEC);
    cr_expect(!atomic_load(&n->node->flash->makes_room));
    drive_fini(&writer);
    buf_free(&set);
}

Test(flash_cluster, node_steps_down_before_a_pause_of_its_device_evicts_keys_at_level_all)
{
    steps_down_before_it_evicts(true);
}

Test(flash_cluster, node_steps_down_if_its_writers_wait_for_several_slow_reads_and_writes)
{
    steps_down_before_it_evicts(false);
}

static void
gat_waits_for_its_quorum(void)
{
    end();
    level = "write_level=quorum";
    begin();
    m.quorum = (struct view_quorum){
        .has_leases = true, .is_used = true, .is_agreed = true, .ring.generation = 1
    };
    memset(m.quorum.agreed, 0xff, sizeof m.quorum.agreed);
    mesh_settle(&m);
    atomic_store(&m.node[PRIMARY].node->lease_until, m.node[PRIMARY].now + 10 * SEC);
    put(PRIMARY, key, 200);
    drive_fini(&d);
    mesh_client(&m, PRIMARY, &d);
    m.held[PRIMARY][REPLICA] = true;
    cr_expect_str_eq(say("mg %s T100 v\r\n"), "");
}

static void
value_restore(void *ctx, const struct store_record *r)
{
    cr_assert(store_stub_restore(ctx, store_hash(key), r->version, value_of(200), NULL));
}

Test(flash_cluster, value_that_moves_while_a_gat_waits_is_read_at_its_new_place)
{
    gat_waits_for_its_quorum();
    struct store_ctx *ctx = m.node[PRIMARY].worker->ctx;
    char *former = rig[PRIMARY].bytes;

    while (*former != 'a' || memcmp(former, value_of(200).ptr, 200) != 0) {
        former++;
    }
    store_show(ctx, store_hash(key), STORE_ANY | STORE_NO_VALUES, value_restore, ctx);
    flash_rig_move(&rig[PRIMARY], key);
    memset(former, 0, 200);
    m.held[PRIMARY][REPLICA] = false;
    pass(10 * MSEC);
    cr_expect(strncmp(received(), "VA 200\r\nabc", 11) == 0, "%s", received());
}

Test(flash_cluster, touch_that_misses_its_quorum_fails_as_for_a_value_in_memory)
{
    gat_waits_for_its_quorum();
    pass(2 * SEC);
    cr_expect_str_eq(received(),
                     "SERVER_ERROR stored, but not on all nodes that were to have it\r\n");
}
