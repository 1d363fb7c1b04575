/*
 * link_bytes.c - tests what becomes of the records that the handler of a received frame relays.
 *
 * Two nodes keep two copies of one key.
 */
#include "dropping.h"
#include "mesh.h"
#include "node/replication/replicate.h"
#include "node/session/session.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <string.h>

enum { PRIMARY, REPLICA, NODES };

static struct mesh m;
static char name[64];
static struct slice key;
static uint64_t hash, version;

/* Only the primary has the key. */
static void
begin(void)
{
    mesh_init(&m, NODES, (const char *const[]){ "tombstone_life=1m", NULL });
    m.replicas = 2;
    mesh_wait(&m, 100 * USEC_PER_SEC);
    mesh_settle_and_sweep(&m);
    mesh_key(&m, PRIMARY, "key", 0, name);
    key = slice_of(name, strlen(name));
    hash = store_hash(key);
    version = store_version_at(m.node[PRIMARY].node->store, m.node[PRIMARY].now - USEC_PER_SEC);
    struct store_record r = { .key = key, .value = SLICE("a"), .version = version };

    cr_assert_eq(store_merge(m.node[PRIMARY].worker->ctx, &r), STORE_MERGED);
}

static void
end(void)
{
    mesh_fini(&m);
}

TestSuite(link_bytes, .init = begin, .fini = end);

static void
record_count(void *arg, const struct store_record *r)
{
    (void)r;
    ++*(unsigned *)arg;
}

/* Lets time pass until the replica has a value or a tombstone. Returns false if none comes. */
static bool
replica_gets_record(void)
{
    unsigned count = 0;

    for (unsigned i = 0; i < 1000 && count == 0; i++) {
        mesh_wait(&m, 5 * USEC_PER_MSEC);
        store_show(m.node[REPLICA].worker->ctx, hash, STORE_ANY, record_count, &count);
    }
    return count > 0;
}

/* Gives the primary one byte of the replica's replies, and runs no timer. Returns false if there is
 * none. */
static bool
reply_byte_move(void)
{
    const struct mesh_wire *wire = &m.wire[PRIMARY][REPLICA];
    struct iovec span;

    if (session_tx(wire->peer, &span, 1) == 0) {
        return false;
    }
    memcpy(link_rx_space(wire->link).iov_base, span.iov_base, 1);
    session_tx_done(wire->peer, 1);
    cr_assert(link_rx(wire->link, 1, m.node[PRIMARY].now));
    cr_assert(link_park(wire->link) && session_park(wire->peer));
    return true;
}

/* The primary resyncs, and learns that the replica has removed a newer version. Returns right after
 * the frame with that note, whose handler relays a tombstone. */
static void
handler_relays(void)
{
    dropping_end(m.node[REPLICA].worker->ctx, key, version + 1);
    m.mute[PRIMARY][REPLICA] = m.compares[PRIMARY] = true;
    m.copies++;
    mesh_settle_and_sweep(&m);
    for (unsigned waits = 0; drive_metric(&m.node[PRIMARY], M_OUTDATED_DELETIONS) == 0;) {
        if (!reply_byte_move()) {
            cr_assert(++waits < 1000, "the note does not arrive");
            mesh_wait(&m, 5 * USEC_PER_MSEC);
        }
    }
    m.mute[PRIMARY][REPLICA] = false;
}

Test(link_bytes, record_that_a_handler_relays_is_sent_without_a_tick)
{
    struct iovec span;

    handler_relays();
    cr_expect_eq(link_tx(m.wire[PRIMARY][REPLICA].link, &span, 1), 1);
}

Test(link_bytes, record_that_a_handler_relays_arrives_if_the_link_breaks_at_once)
{
    handler_relays();
    mesh_break(&m, PRIMARY, REPLICA);
    cr_expect(replica_gets_record());
}

Test(link_bytes, record_in_an_open_frame_arrives_if_the_link_breaks)
{
    replicate_relay_stored(m.node[PRIMARY].worker, hash);
    cr_assert_not_null(m.wire[PRIMARY][REPLICA].link->copying);
    mesh_break(&m, PRIMARY, REPLICA);
    cr_expect(replica_gets_record());
}
