/*
 * handoff.c - tests both ends of an offer, and the floors that come with copies.
 *
 * Three nodes keep two copies of one key.
 */
#include "dropping.h"
#include "frames.h"
#include "mesh.h"
#include "node/replication/resync/handoff.h"
#include "node/replication/resync/ownership.h"
#include "node/replication/resync/removal_sync.h"
#include "node/replication/resync/restored.h"
#include "proto/block.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>

#define LONG 300000u
#define MSEC USEC_PER_MSEC
#define SEC  USEC_PER_SEC

enum { PRIMARY, REPLICA, OTHER, NODES };

static const bool   all[MESH_MAX] = { true, true, true };
static struct mesh  m;
static char         name[64];
static struct slice key;
static uint64_t     hash;
static const char  *level = "write_level=one";

/* The nodes may have missed writes since second 100, and it is second 200. */
static void
begin(void)
{
    unsigned n = 0;

    mesh_init(&m, NODES, (const char *const[]){ "tombstone_life=1m", level, NULL });
    m.replicas = 2;
    m.degraded_at = DRIVE_START + 100 * SEC;
    mesh_settle_and_sweep(&m);
    do {
        mesh_key(&m, PRIMARY, "key", n++, name);
        key = slice_of(name, strlen(name));
        hash = store_hash(key);
    } while (view_holds(m.node[OTHER].worker->view, key, hash));
    mesh_wait(&m, 200 * SEC);
    mesh_settle_and_sweep(&m); /* after such a pause a worker waits for a new view */
}

static void
end(void)
{
    mesh_fini(&m);
}

TestSuite(handoff, .init = begin, .fini = end);

static void
pass(usec_t time)
{
    for (; time > 0; time -= 5 * MSEC) {
        mesh_wait(&m, 5 * MSEC);
    }
}

/* The version of a write in that second; 0 stays 0. */
static uint64_t
version(unsigned second)
{
    return second == 0 ? 0 : store_version_at(m.node[0].node->store, DRIVE_START + second * SEC);
}

/* Gives node i alone a value of len bytes from that second; a deletion if len is 0. */
static void
put(unsigned i, unsigned second, size_t len)
{
    static char value[LONG];
    struct store_ctx *ctx = m.node[i].worker->ctx;
    struct store_record r = { .key = key, .value = slice_of(value, len), .tombstone = len == 0,
                              .version = version(second), .expires = store_seconds(ctx) + 1000 };

    memset(value, 'v', len);
    cr_assert_eq(store_merge(ctx, &r), STORE_MERGED);
}

static void
put_unverified(unsigned i, unsigned second, size_t len)
{
    put(i, second, len);
    cr_assert(store_mark_unverified(m.node[i].worker->ctx, key, hash, UINT64_MAX));
    mesh_view(&m, i, all);
}

/* The version of the value that node i would show; 0: none. */
static uint64_t
visible(unsigned i)
{
    struct store_hit h;

    return store_get(m.node[i].worker->ctx, key, hash, STORE_PEEK | STORE_NO_VALUE, &h) == STORE_HIT
               ? h.version
               : 0;
}

static int64_t
unverified(unsigned i)
{
    return store_unverified(m.node[i].node->store);
}

/* True if only the replicas have the value of that second, and nothing is left to offer. */
static bool
settled_on(unsigned second)
{
    return visible(PRIMARY) == version(second) && visible(REPLICA) == version(second) &&
           visible(OTHER) == 0 &&
           unverified(PRIMARY) + unverified(REPLICA) + unverified(OTHER) == 0;
}

/* The number of value bytes that a client of node i reads. */
static size_t
client_reads(unsigned i)
{
    char line[100];
    struct drive d;
    size_t n = 0;

    mesh_client(&m, i, &d);
    mesh_say(&m, &d, line, (size_t)snprintf(line, sizeof line, "get %s\r\n", name), DRIVE_ALL);
    for (size_t at = 0; at < d.got.len; at++) {
        n += d.got.ptr[at] == 'v';
    }
    drive_fini(&d);
    return n;
}

/* -- verdicts ---------------------------------------------------------------------------------- */

Test(handoff, higher_version_wins_unless_a_floor_outdates_it)
{
    static const struct {
        unsigned held, held_len, floor, offered, len, wins, taken;
        const char *why;
    } row[] = {
        { 0, 0, 0, 150, 9, 150, 1, "the primary lacks it" },
        { 0, 0, 0, 150, LONG, 150, 1, "a long value comes in parts" },
        { 140, 5, 0, 150, 9, 150, 1, "it is newer" },
        { 150, 9, 0, 150, 9, 150, 0, "it is the same" },
        { 160, 5, 0, 150, 9, 160, 0, "it was replaced" },
        { 160, 0, 0, 150, 9, 0, 0, "it was deleted" },
        { 140, 0, 0, 150, 9, 150, 1, "it was set after the deletion" },
        { 140, 5, 0, 150, 0, 0, 1, "it is a newer deletion" },
        { 160, 5, 0, 150, 0, 160, 0, "it is an older deletion" },
        { 0, 0, 160, 150, 9, 0, 0, "a newer record was evicted" },
        { 0, 0, 140, 150, 9, 150, 1, "only older records were evicted" },
        { 0, 0, 150, 150, 9, 150, 1, "only this version was evicted" },
    };

    for (size_t n = 0; n < 2 * sizeof row / sizeof *row; n++) {
        unsigned k = (unsigned)n / 2, sender = n % 2 ? REPLICA : OTHER;

        for (unsigned i = PRIMARY; row[k].held != 0 && i < sender; i++) {
            put(i, row[k].held, row[k].held_len);
        }
        store_resume_removal(m.node[PRIMARY].node->store,
                             &(struct removal_note){ .kind = REMOVAL_NOTE_KEY, .hash = hash,
                                                     .version = version(row[k].floor) },
                             m.node[PRIMARY].worker->now);
        put_unverified(sender, row[k].offered, row[k].len);
        pass(SEC);
        cr_expect(settled_on(row[k].wins), "from node %u: %s", sender, row[k].why);
        cr_expect_eq(drive_metric(&m.node[PRIMARY], M_OFFERS_TAKEN), row[k].taken, "%s",
                     row[k].why);
        cr_expect(row[k].taken == 0 || client_reads(OTHER) == row[k].len, "%s", row[k].why);
        end();
        begin();
    }
}

Test(handoff, sender_keeps_its_record_until_the_replica_has_it)
{
    m.held[PRIMARY][REPLICA] = true;
    put_unverified(OTHER, 150, 9);
    pass(200 * MSEC);
    cr_expect_eq(visible(PRIMARY), version(150));
    cr_expect_eq(unverified(OTHER), 1);
    m.held[PRIMARY][REPLICA] = false;
    pass(SEC);
    cr_expect(settled_on(150));
}

Test(handoff, offers_end_if_the_primary_evicts_the_record_again_and_again)
{
    m.held[PRIMARY][REPLICA] = true;
    put_unverified(OTHER, 150, 9);
    for (usec_t time = 0; time < 10 * SEC; time += 5 * MSEC) {
        mesh_wait(&m, 5 * MSEC);
        store_drop_foreign(m.node[PRIMARY].worker->ctx, key, hash, UINT64_MAX);
    }
    cr_expect_eq(unverified(OTHER), 0);
}

Test(handoff, primary_with_another_ring_refuses_the_offer)
{
    m.place[REPLICA] = RING_SYNCING;
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect_gt(drive_metric(&m.node[OTHER], M_OFFERS_SENT), 1);
    cr_expect(visible(PRIMARY) == 0 && unverified(OTHER) == 1);
    m.place[REPLICA] = RING_UP;
    mesh_settle_and_sweep(&m);
    pass(SEC);
    cr_expect(settled_on(150));
}

/* The new ring may have another primary, which makes the verdict void. */
Test(handoff, verdict_from_before_a_change_of_the_ring_is_ignored)
{
    put(PRIMARY, 150, 9);
    m.mute[OTHER][PRIMARY] = true;
    put_unverified(OTHER, 150, 9);
    pass(20 * MSEC);
    cr_assert_eq(drive_metric(&m.node[OTHER], M_OFFERS_SENT), 1);
    m.place[PRIMARY] = RING_SYNCING;
    mesh_view(&m, OTHER, all);
    m.mute[OTHER][PRIMARY] = false;
    pass(SEC);
    cr_expect_eq(unverified(OTHER), 1);
}

Test(handoff, flush_of_either_node_applies)
{
    put_unverified(OTHER, 150, 9);
    store_flush_below(m.node[PRIMARY].worker->ctx, 0, version(160));
    pass(SEC);
    cr_expect(settled_on(0));
    put(PRIMARY, 170, 9);
    store_flush_below(m.node[OTHER].worker->ctx, 0, version(180));
    m.place[OTHER] = RING_SYNCING;
    m.copies = 1;
    mesh_settle_and_sweep(&m);
    pass(SEC);
    cr_expect_eq(visible(PRIMARY), 0, "an empty offer carries the flush");
}

/* A node that has finished its resync would keep values whose tombstones the flush removes. */
Test(handoff, other_nodes_compare_if_an_offer_brings_a_flush)
{
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect_not(m.node[REPLICA].node->gap, "the offer had no flush");
    store_flush_below(m.node[OTHER].worker->ctx, 0, version(160));
    put_unverified(OTHER, 170, 9);
    pass(SEC);
    cr_expect_eq(atomic_exchange(&m.node[REPLICA].node->gap, 0), GAP_COMPARE);
    put_unverified(OTHER, 180, 9);
    pass(SEC);
    cr_expect_not(m.node[REPLICA].node->gap, "the flush is known");
}

Test(handoff, flush_of_a_new_node_applies_only_if_it_lacked_a_member_then)
{
    for (unsigned second = 90; second <= 110; second += 20) {
        put(PRIMARY, 80, 9);
        store_flush_below(m.node[OTHER].worker->ctx, 0, version(second));
        m.grown_at = DRIVE_START + 200 * SEC;
        m.place[OTHER] = RING_SYNCING;
        m.copies = 1;
        mesh_settle_and_sweep(&m);
        pass(SEC);
        cr_expect_eq(visible(PRIMARY), second < 100 ? version(80) : 0, "second %u", second);
        end();
        begin();
    }
}

Test(handoff, higher_floor_of_an_offer_keeps_a_delayed_flush)
{
    store_flush_below(m.node[OTHER].worker->ctx, 0, version(160));
    for (unsigned i = 0; i < NODES; i++) {
        struct store_ctx *ctx = m.node[i].worker->ctx;

        store_flush_below(ctx, store_seconds(ctx) + 2, version(202));
    }
    put(PRIMARY, 180, 9);
    put_unverified(OTHER, 170, 9);
    pass(SEC);
    cr_expect(unverified(OTHER) == 0 && visible(PRIMARY) == version(180));
    pass(2 * SEC);
    cr_expect_eq(visible(PRIMARY), 0);
}

/* Otherwise the node would walk its store and keep deletions for ever. */
Test(handoff, walk_removes_an_expired_record)
{
    put_unverified(OTHER, 150, LONG);
    mesh_wait(&m, 2000 * SEC);
    pass(SEC);
    cr_expect(settled_on(0));
}

/* Such a primary would close the connection, and does not know what it has deleted. */
Test(handoff, primary_without_the_feature_gets_no_offer)
{
    m.no_offers[PRIMARY] = true;
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect_eq(drive_metric(&m.node[OTHER], M_OFFERS_SENT), 0);
    cr_expect(settled_on(0));
}

Test(handoff, primary_revives_and_replicates_its_own_record)
{
    put_unverified(PRIMARY, 150, 9);
    pass(SEC);
    cr_expect(settled_on(150), "by the walk");
    put_unverified(PRIMARY, 160, 7);
    cr_expect_eq(client_reads(PRIMARY), 7);
    cr_expect(settled_on(160), "by a command");
}

/* The replica has once evicted an older value of the key, and its filter cannot tell which. */
Test(handoff, replica_takes_a_revived_record_in_spite_of_an_old_doubt)
{
    struct worker *replica = m.node[REPLICA].worker;

    dropping_end(replica->ctx, key, version(145));
    for (uint64_t n = 0; n < 60000; n++) {
        struct removal_note other = { .kind = REMOVAL_NOTE_KEY, .version = version(160) + n,
                                      .hash = store_hash(slice_of((const char *)&n, sizeof n)) };

        store_resume_removal(replica->node->store, &other, replica->now);
    }
    put_unverified(PRIMARY, 150, 9);
    pass(SEC);
    cr_expect(settled_on(150));
}

Test(handoff, replica_refutes_a_revived_record_whose_successor_it_has_removed)
{
    dropping_end(m.node[REPLICA].worker->ctx, key, version(160));
    put_unverified(PRIMARY, 150, 9);
    pass(SEC);
    mesh_settle_and_sweep(&m);
    pass(SEC);
    cr_expect(settled_on(0));
}

/* -- faults ------------------------------------------------------------------------------------ */

Test(handoff, offer_is_repeated_after_a_lost_connection)
{
    m.mute[OTHER][PRIMARY] = m.cut[OTHER][PRIMARY] = true;
    put_unverified(OTHER, 150, LONG);
    pass(20 * MSEC);
    cr_assert_eq(drive_metric(&m.node[OTHER], M_OFFERS_SENT), 1);
    mesh_break(&m, OTHER, PRIMARY);
    pass(SEC);
    cr_expect(visible(PRIMARY) == 0 && unverified(OTHER) == 1);
    m.mute[OTHER][PRIMARY] = m.cut[OTHER][PRIMARY] = false;
    pass(5 * SEC);
    cr_expect(settled_on(150));
}

/* The new primary compares only its replicas, so it would serve the old value forever. */
Test(handoff, primary_compares_if_its_successor_has_not_heard_of_a_gap)
{
    m.held[PRIMARY][REPLICA] = true;
    m.wire[PRIMARY][REPLICA].link->gap = GAP_MISSED;
    mesh_settle_and_sweep(&m);
    cr_expect_not(m.node[PRIMARY].node->gap, "no key has moved");
    m.place[PRIMARY] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
    cr_expect(m.node[PRIMARY].node->gap);
    cr_expect_not(m.node[OTHER].node->gap);
}

/* Sends an OFFER of a long value without its PARTs.  extra bytes are added to its body, or cut. */
static void
offer_say(struct drive *d, uint16_t count, int extra)
{
    const struct worker *w = d->node->worker;
    struct peer_offer head = { .page.now_ms = w->now / MSEC, .from = mesh_id(OTHER) };
    struct record r = { .key = key, .value.len = LONG, .version = version(150) };
    struct peer_frame f = { .type = PEER_OFFER, .count = count, .ring = w->view->ring_digest };
    char body[PEER_OFFER_HEAD + RECORD_CODEC_HEAD_MAX + 1] = { 0 };
    size_t len = PEER_OFFER_HEAD + record_codec_write(&r, body + PEER_OFFER_HEAD);
    struct buf out = { 0 };

    peer_write_offer(&head, body);
    frames_put(&out, f, slice_of(body, (size_t)((int)len + extra)));
    drive_say(d, out.ptr, out.len, DRIVE_ALL);
    buf_free(&out);
}

/* A slow value is offered twice, by two walks or two nodes.  The first transfer ends in DROP. */
Test(handoff, broken_transfer_leaves_the_record_of_the_primary)
{
    struct drive d;

    drive_init(&d, &m.node[PRIMARY], SESSION_PEER);
    offer_say(&d, 1, 0);
    put_unverified(OTHER, 150, LONG);
    pass(SEC);
    cr_assert(settled_on(150));
    drive_fini(&d);
    cr_expect(settled_on(150));
}

Test(handoff, malformed_offer_closes_the_connection)
{
    static const struct { uint16_t count; int extra; bool closes; const char *why; } row[] = {
        { 1, 0, false, "well-formed" },
        { 2, 0, true, "a record is missing" },
        { 1, 1, true, "a byte follows the last record" },
        { 1, -1, true, "the record is cut" },
        { 0, -(int)PEER_OFFER_HEAD, true, "the head is cut" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct drive d;

        drive_init(&d, &m.node[PRIMARY], SESSION_PEER);
        offer_say(&d, row[i].count, row[i].extra);
        cr_expect_eq(d.session == NULL, row[i].closes, "%s", row[i].why);
        drive_fini(&d);
    }
}

Test(handoff, malformed_verdicts_remove_nothing)
{
    static const char drop[] = { PEER_OFFER_DROP, PEER_OFFER_DROP };
    struct link *l = m.wire[OTHER][PRIMARY].link;
    struct peer_frame f = { .type = PEER_VERDICTS, .count = 1 };

    m.held[OTHER][PRIMARY] = true;
    put_unverified(OTHER, 150, 9);
    pass(20 * MSEC);
    f.id = l->first->id + 1;
    cr_expect(handoff_on_reply(l, &f, slice_of(drop, 1)), "an unknown id is ignored");
    f.id--;
    cr_expect_not(handoff_on_reply(l, &f, slice_of(drop, 0)), "too few");
    cr_expect_not(handoff_on_reply(l, &f, slice_of(drop, 2)), "too many");
    cr_expect(handoff_on_reply(l, &f, SLICE("?")), "an unknown verdict counts as KEEP");
    cr_expect_eq(unverified(OTHER), 1);
}

/* -- floors ------------------------------------------------------------------------------------ */

/* The primary knows only roughly that it has removed something newer than second 150. */
static void
primary_doubts(void)
{
    for (unsigned part = 0; part < STORE_PARTS; part++) {
        struct removal_note floor = store_floor_note(part, version(160));

        store_resume_removal(m.node[PRIMARY].node->store, &floor, m.node[PRIMARY].worker->now);
    }
}

/* The replica copies from a primary that lost records of second 160, and takes over from it. */
static void
replica_learns_floors(void)
{
    unsigned floors = 0;

    primary_doubts();
    m.place[REPLICA] = RING_SYNCING;
    m.copies = 1;
    mesh_settle_and_sweep(&m);
    pass(SEC);
    cr_assert_eq(m.node[REPLICA].worker->copied, 1);
    for (unsigned part = 0; part < STORE_PARTS; part++) {
        floors += store_newest_removal(m.node[REPLICA].node->store, part) == version(160);
    }
    cr_expect_eq(floors, STORE_PARTS);
    m.place[REPLICA] = RING_UP;
    m.place[PRIMARY] = RING_SYNCING;
    mesh_settle_and_sweep(&m);
}

Test(handoff, learned_floors_outdate_offers_of_a_node_that_was_away)
{
    replica_learns_floors();
    m.was_away[OTHER] = true;
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect(settled_on(0));
    cr_expect_eq(drive_metric(&m.node[REPLICA], M_OFFERS_OUTDATED), 1);
}

Test(handoff, learned_floors_spare_offers_of_a_node_that_missed_no_write_up_to_them)
{
    replica_learns_floors();
    pass(30 * SEC);
    m.degraded_at = 0;
    m.was_away[OTHER] = true;
    mesh_settle_and_sweep(&m);
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect_eq(visible(REPLICA), version(150));
}

/* The floors may be the sender's own: it would have lost the record, had they been about it. */
Test(handoff, learned_floors_spare_offers_of_a_node_that_stayed)
{
    replica_learns_floors();
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect_eq(visible(REPLICA), version(150));
    cr_expect_eq(drive_metric(&m.node[REPLICA], M_OFFERS_OUTDATED), 0);
}

Test(handoff, primary_without_a_lease_refuses_only_a_quorum_value_that_it_has_had)
{
    static const struct { unsigned complete_until; bool has_moved, is_taken; const char *why; }
    row[] = {
        { 170, false, false, "it had all writes, so the key itself was removed" },
        { 170, true, true, "it did not own the key then" },
        { 151, false, true, "the write may have been acknowledged without it" },
        { 0, false, true, "it never had all writes" },
    };

    level = "write_level=quorum";
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        begin();
        m.quorum = (struct view_quorum){ .is_used = true, .has_leases = true, .lacks_lease = true };
        if (row[i].complete_until != 0) {
            m.complete_until[PRIMARY] = DRIVE_START + row[i].complete_until * SEC;
        }
        memset(m.quorum.changed, row[i].has_moved ? 0xff : 0, sizeof m.quorum.changed);
        m.was_away[OTHER] = true;
        mesh_settle_and_sweep(&m);
        primary_doubts();
        put_unverified(OTHER, 150, 9);
        pass(SEC);
        cr_expect(settled_on(row[i].is_taken ? 150 : 0), "%s", row[i].why);
    }
}

Test(handoff, doubt_spares_a_quorum_value_from_another_cluster)
{
    static const struct { const char *level; bool is_foreign, is_taken; const char *why; } row[] = {
        { "write_level=quorum", true, true, "the primary has had none of that cluster's writes" },
        { "write_level=quorum", false, false, "it has had the write, so the key was removed" },
        { "write_level=all", true, false, "below quorum, a value that may be outdated misses" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        level = row[i].level;
        begin();
        m.was_away[OTHER] = true;
        m.is_foreign[OTHER] = row[i].is_foreign;
        mesh_settle_and_sweep(&m);
        primary_doubts();
        put_unverified(OTHER, 150, 9);
        pass(SEC);
        cr_expect(settled_on(row[i].is_taken ? 150 : 0), "%s", row[i].why);
    }
}

Test(handoff, refused_offer_removes_an_older_value_from_the_replica)
{
    primary_doubts();
    put(REPLICA, 140, 5);
    m.was_away[OTHER] = true;
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    cr_expect(settled_on(0));
}

/* The sender would note the removal. Once that note is inexact, it covers the offered version too,
 * and a repair by the sender deletes that version from other nodes. */
Test(handoff, refused_offer_leaves_its_sender_no_doubt_about_the_offered_version)
{
    struct store_record offered = { .key = key, .version = version(150) };
    struct worker *sender = m.node[OTHER].worker;

    m.replicas = 3;
    m.was_away[OTHER] = true;
    mesh_settle_and_sweep(&m);
    primary_doubts();
    put(REPLICA, 140, 5);
    m.held[PRIMARY][OTHER] = true; /* the verdict comes first */
    put_unverified(OTHER, 150, 9);
    pass(SEC);
    m.held[PRIMARY][OTHER] = false;
    pass(SEC);
    cr_assert(settled_on(0));
    for (uint64_t n = 0; n < 60000; n++) { /* later removals push any note into a filter */
        struct removal_note other = { .kind = REMOVAL_NOTE_KEY, .version = version(160) + n,
                                      .hash = store_hash(slice_of((const char *)&n, sizeof n)) };

        store_resume_removal(sender->node->store, &other, sender->now);
    }
    cr_expect_eq(store_decide_handoff(sender->ctx, &offered), STORE_MISSING);
}

Test(handoff, replica_without_the_value_refuses_an_expiry_time_that_a_touch_has_replaced)
{
    struct store_record untouched = { .key = key, .version = version(150), .as_of = UINT64_MAX };
    char line[100];
    struct drive d;

    put(PRIMARY, 150, 2000);
    m.held[REPLICA][PRIMARY] = true; /* it cannot fetch the value */
    mesh_client(&m, PRIMARY, &d);
    mesh_say(&m, &d, line, (size_t)snprintf(line, sizeof line, "touch %s 99\r\n", name), DRIVE_ALL);
    pass(50 * MSEC);
    cr_assert_eq(visible(REPLICA), 0);
    cr_expect_eq(store_decide_handoff(m.node[REPLICA].worker->ctx, &untouched), STORE_PURGED);
    drive_fini(&d);
}

/* -- after an orderly stop --------------------------------------------------------------------- */

static void
begin_at(const char *setting)
{
    end();
    level = setting;
    begin();
}

Test(handoff, record_is_dropped_if_its_successor_may_have_lost_a_newer_one)
{
    static const struct {
        const char *level;
        bool has_served, has_restarted;
        unsigned wins;
        const char *why;
    } row[] = {
        { "write_level=all", true, true, 0, "the successor may have lost its files" },
        { "write_level=quorum", true, true, 0, "likewise" },
        { "write_level=all", true, false, 150, "it has run throughout, and knows of no write" },
        { "write_level=all", false, true, 150, "it had stopped earlier" },
        { "write_level=one", true, true, 150, "it may have done without that copy" },
    };

    for (size_t n = 0; n < 2 * sizeof row / sizeof *row; n++) {
        unsigned k = (unsigned)n / 2, returns = n % 2 ? REPLICA : PRIMARY;

        begin_at(row[k].level);
        struct view *left = view_copy(m.node[returns].worker->view, 0);

        for (struct view_node *was = left->node; was < left->node + left->count; was++) {
            was->serving = row[k].has_served && was->info.id != mesh_id(returns);
            was->info.nonce += row[k].has_restarted;
        }
        m.saved[returns] = left;
        m.has_handed_over = true;
        m.node[returns].node->restored_until = version(150);
        put_unverified(returns, 150, 9);
        cr_expect(row[k].wins != 0 || client_reads(OTHER) == 0, "%s", row[k].why);
        pass(SEC);
        cr_expect(settled_on(row[k].wins), "from node %u: %s", returns, row[k].why);
        begin_at("write_level=one");
        view_free(left);
    }
}

Test(handoff, record_is_dropped_if_a_lost_fallback_may_have_had_a_newer_one)
{
    static const struct {
        const char *level;
        bool has_successor;
        unsigned wins;
        const char *why;
    } row[] = {
        { "write_level=all", false, 0, "any node may have served the key" },
        { "write_level=all", true, 150, "a successor has run throughout" },
        { "write_level=quorum", false, 150, "no fallback serves such a key" },
        { "write_level=one", false, 150, "an old value is allowed" },
    };

    for (size_t n = 0; n < 2 * sizeof row / sizeof *row; n++) {
        unsigned k = (unsigned)n / 2, returns = n % 2 ? REPLICA : PRIMARY;

        begin_at(row[k].level);
        struct view *left = view_copy(m.node[returns].worker->view, 0);

        for (struct view_node *was = left->node; was < left->node + left->count; was++) {
            was->serving = row[k].has_successor && was->info.id != mesh_id(returns);
        }
        m.saved[returns] = left;
        m.lacks_later_writes = true;
        m.node[returns].node->restored_until = version(150);
        put_unverified(returns, 150, 9);
        cr_expect(row[k].wins != 0 || client_reads(OTHER) == 0, "%s", row[k].why);
        pass(SEC);
        cr_expect(settled_on(row[k].wins), "from node %u: %s", returns, row[k].why);
        begin_at("write_level=one");
        view_free(left);
    }
}

Test(handoff, write_that_arrived_after_the_return_is_not_judged_by_the_last_stop)
{
    for (unsigned n = 0; n < 4; n++) {
        unsigned returns = n % 2 ? REPLICA : PRIMARY;

        begin_at("write_level=all");
        struct view *left = view_copy(m.node[returns].worker->view, 0);

        for (struct view_node *was = left->node; was < left->node + left->count; was++) {
            was->serving = was->info.id != mesh_id(returns);
            was->info.nonce++; /* the successor has crashed, and has lost the write */
        }
        m.saved[returns] = left;
        m.has_handed_over = n < 2;
        m.lacks_later_writes = n >= 2;
        m.node[returns].node->restored_until = version(149);
        put_unverified(returns, 150, 9);
        pass(SEC);
        cr_expect(settled_on(150), "case %u", n);
        begin_at("write_level=one");
        view_free(left);
    }
}

Test(handoff, removals_from_before_a_proof_cast_no_doubt)
{
    static const struct {
        const char *level;
        unsigned delivered, had_all, wins;
        const char *why;
    } row[] = {
        { "write_level=one", 0, 0, 0, "writes may have been missed 20 s before that was noticed" },
        { "write_level=one", 159, 0, 0, "the removal came after the last proof" },
        { "write_level=one", 161, 0, 150, "all nodes had that write" },
        { "write_level=all", 0, 161, 150, "the sender had that write" },
        { "write_level=one", 0, 161, 0, "at this level, it may have missed that write" },
    };

    for (size_t k = 0; k < sizeof row / sizeof *row; k++) {
        begin_at(row[k].level);
        struct node *sender = m.node[OTHER].node;

        m.degraded_at = DRIVE_START + 170 * SEC;
        m.was_away[OTHER] = true;
        m.complete_ring = 1;
        sender->delivered_until = DRIVE_START + row[k].delivered * SEC;
        sender->had_all_until = store_time_of(version(row[k].had_all));
        primary_doubts();
        put_unverified(OTHER, 150, 9);
        pass(SEC);
        cr_expect(settled_on(row[k].wins), "%s", row[k].why);
    }
}

Test(handoff, malformed_floors_are_refused)
{
    static const struct { uint64_t part; size_t len; bool good; const char *why; } row[] = {
        { STORE_PARTS - 1, 16, true, "the last part" },
        { STORE_PARTS, 16, false, "no such part" },
        { 0, 15, false, "the floor is cut" },
        { 0, 17, false, "a byte follows" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct peer_frame f = { .type = PEER_FLOORS, .count = 1 };
        char body[17] = { 0 };

        peer_write_hash(row[i].part, body);
        cr_expect_eq(removal_sync_learn(m.node[OTHER].worker, &(struct replica_apply){ 0 }, &f,
                                        slice_of(body, row[i].len)),
                     row[i].good, "%s", row[i].why);
    }
}

static void
learn(unsigned i, struct removal_note note)
{
    struct peer_frame f = { .type = PEER_REMOVALS, .count = 1 };
    char body[BLOCK_NOTE];

    entry_write_removal(&note, body);
    cr_assert(removal_sync_learn(m.node[i].worker, &(struct replica_apply){ 0 }, &f,
                                 slice_of(body, sizeof body)));
}

Test(handoff, note_on_a_touch_casts_no_doubt_on_a_value_that_has_the_touch)
{
    struct store_ctx *ctx = m.node[PRIMARY].worker->ctx;
    struct store_record r = { .key = key, .value = SLICE("v"), .version = version(150),
                              .touches = 5, .expires = store_seconds(ctx) + 1000 };

    cr_assert_eq(store_merge(ctx, &r), STORE_MERGED);
    cr_assert(store_mark_unverified(ctx, key, hash, UINT64_MAX));
    learn(PRIMARY, (struct removal_note){ .kind = REMOVAL_NOTE_KEY, .hash = hash,
                                          .version = r.version, .touches = 3 });
    for (uint64_t n = 0; n < 60000; n++) { /* later removals push any note into a filter */
        struct removal_note other = { .kind = REMOVAL_NOTE_KEY, .version = version(160) + n,
                                      .hash = store_hash(slice_of((const char *)&n, sizeof n)) };

        store_resume_removal(m.node[PRIMARY].node->store, &other, m.node[PRIMARY].worker->now);
    }
    cr_expect(store_revive(ctx, key, hash, version(100)));
}

Test(handoff, offers_of_a_former_owner_do_not_age_the_items_of_the_primary)
{
    uint32_t epoch = store_epoch_of_writes(m.node[PRIMARY].node->store);
    unsigned n = 0;

    for (unsigned i = 0; i < 10; i++) {
        do {
            mesh_key(&m, PRIMARY, "offered", n++, name);
            key = slice_of(name, strlen(name));
            hash = store_hash(key);
        } while (view_holds(m.node[OTHER].worker->view, key, hash));
        put_unverified(OTHER, 150, LONG);
        pass(2 * SEC);
        cr_assert_eq(visible(PRIMARY), version(150), "value %u", i);
    }
    cr_expect_eq(store_epoch_of_writes(m.node[PRIMARY].node->store), epoch);
}

Test(handoff, new_level_drops_only_the_copies_that_the_primary_lacks)
{
    static const struct {
        const char *level;
        bool primary_has, stays;
    } row[] = {
        { "write_level=all", false, false },
        { "write_level=all", true, true },
        { "write_level=one", false, true },
    };
    struct store_hit hit;

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        end();
        level = row[i].level;
        begin();
        for (unsigned k = row[i].primary_has ? PRIMARY : REPLICA; k <= REPLICA; k++) {
            put(k, 150, 9);
        }
        struct worker *w = m.node[REPLICA].worker;
        struct view *v = (struct view *)(uintptr_t)w->view;

        v->fills = true;
        v->copies = 99;
        pass(3 * SEC);
        cr_expect(w->copied == 99, "row %zu", i);
        cr_expect((store_get(w->ctx, key, hash, STORE_PEEK, &hit) == STORE_HIT) == row[i].stays,
                  "row %zu", i);
    }
}

Test(handoff, first_part_of_a_resync_offers_only_the_keys_at_all_and_quorum)
{
    for (unsigned is_all = 0; is_all <= 1; is_all++) {
        end();
        level = is_all ? "write_level=all" : "write_level=one";
        begin();
        put_unverified(REPLICA, 150, 9);
        struct worker *w = m.node[REPLICA].worker;
        struct view *v = (struct view *)(uintptr_t)w->view;

        v->lacks = true;
        v->copies = 98;
        v->part = VIEW_PART_PRIORITY;
        pass(SEC);
        cr_expect(w->copied == 98);
        cr_expect_eq(visible(PRIMARY), is_all ? version(150) : 0);
        v->copies = 99;
        v->part = VIEW_PART_REST;
        pass(SEC);
        cr_expect(settled_on(150));
    }
}

Test(handoff, key_without_a_serving_owner_is_offered_before_the_resync)
{
    put_unverified(REPLICA, 150, 9);
    m.dead[PRIMARY] = true;
    m.place[PRIMARY] = RING_REPLACED;
    m.place[REPLICA] = RING_SYNCING;
    m.copies = 7;
    mesh_settle_and_sweep(&m);
    for (int turn = 0; turn < 200 && visible(OTHER) == 0; turn++) {
        cr_assert_eq(drive_metric(&m.node[REPLICA], M_PULLED_BYTES), 0);
        pass(5 * MSEC);
    }
    cr_expect_eq(visible(OTHER), version(150));
}

/* -- hidden records ---------------------------------------------------------------------------- */

static struct view *saved_ring;

static void
begin_hiding(void)
{
    level = "write_level=all";
    begin();
}

static void
end_hiding(void)
{
    end();
    view_free(saved_ring);
}

TestSuite(handoff_hidden, .init = begin_hiding, .fini = end_hiding);

/* Node i has restored a value of second 150, and the nodes of its last run have restarted. */
static void
restore(unsigned i)
{
    saved_ring = view_copy(m.node[i].worker->view, 0);
    for (struct view_node *was = saved_ring->node; was < saved_ring->node + NODES; was++) {
        was->info.nonce++;
    }
    m.saved[i] = saved_ring;
    m.node[i].node->restored_until = version(150);
}

static void
restore_hidden(unsigned i)
{
    restore(i);
    m.hides[i] = true;
    mesh_settle(&m);
    put_unverified(i, 150, 9);
}

static void
reveal(unsigned i)
{
    m.hides[i] = false;
    mesh_settle(&m);
    pass(2 * SEC);
}

/* Sends a command through node i. The format has one %s, for the key. */
#define EXPECT_REPLY(i, format, reply)                                                             \
    do {                                                                                           \
        char line[100];                                                                            \
                                                                                                   \
        snprintf(line, sizeof line, format, name);                                                 \
        cr_expect(client_gets(i, line, reply), "%s", line);                                        \
    } while (0)

static bool
client_gets(unsigned i, const char *line, const char *reply)
{
    struct drive d;

    mesh_client(&m, i, &d);
    mesh_say(&m, &d, line, strlen(line), DRIVE_ALL);
    pass(50 * MSEC);
    bool is_equal = d.got.len == strlen(reply) && memcmp(d.got.ptr, reply, d.got.len) == 0;

    drive_fini(&d);
    return is_equal;
}

Test(handoff_hidden, record_of_the_primary_misses_until_its_worth_changes)
{
    restore_hidden(PRIMARY);
    EXPECT_REPLY(PRIMARY, "get %s\r\n", "END\r\n");
    pass(5 * SEC);
    EXPECT_REPLY(OTHER, "get %s\r\n", "END\r\n");
    cr_expect(visible(REPLICA) == 0 && unverified(PRIMARY) == 1);
    cr_expect(m.node[PRIMARY].node->all_hidden, "a stop need not wait for its offer");
    reveal(PRIMARY);
    cr_expect(settled_on(150));
    cr_expect_eq(client_reads(OTHER), 9);
}

Test(handoff_hidden, record_of_a_replica_is_not_offered_until_its_worth_changes)
{
    restore_hidden(REPLICA);
    pass(5 * SEC);
    cr_expect_eq(drive_metric(&m.node[REPLICA], M_OFFERS_SENT), 0);
    cr_expect(visible(PRIMARY) == 0 && unverified(REPLICA) == 1);
    reveal(REPLICA);
    cr_expect(settled_on(150));
}

Test(handoff_hidden, record_is_dropped_once_the_later_node_is_given_up)
{
    restore_hidden(PRIMARY);
    pass(SEC);
    m.lacks_later_writes = true;
    reveal(PRIMARY);
    cr_expect(settled_on(0));
}

Test(handoff_hidden, write_replaces_the_record_for_good)
{
    restore_hidden(PRIMARY);
    EXPECT_REPLY(OTHER, "add %s 0 0 3\r\nvvv\r\n", "STORED\r\n");
    cr_expect_eq(client_reads(OTHER), 3);
    reveal(PRIMARY);
    cr_expect_eq(client_reads(OTHER), 3);
    cr_expect(visible(REPLICA) == visible(PRIMARY) && unverified(PRIMARY) == 0);
}

Test(handoff_hidden, delete_that_misses_ends_the_record)
{
    restore_hidden(PRIMARY);
    EXPECT_REPLY(OTHER, "delete %s\r\n", "NOT_FOUND\r\n");
    reveal(PRIMARY);
    cr_expect(settled_on(0));
}

Test(handoff_hidden, equal_offer_confirms_the_record)
{
    restore_hidden(PRIMARY);
    put_unverified(REPLICA, 150, 9);
    pass(SEC);
    cr_expect(settled_on(150));
    cr_expect_eq(drive_metric(&m.node[PRIMARY], M_OFFERS_TAKEN), 0, "the value is not sent");
}

Test(handoff_hidden, older_offer_neither_confirms_nor_replaces_the_record)
{
    restore_hidden(PRIMARY);
    put_unverified(REPLICA, 140, 5);
    pass(SEC);
    cr_expect_eq(client_reads(OTHER), 0);
    reveal(PRIMARY);
    cr_expect(settled_on(150));
}

static void
primary_fill(void)
{
    static char value[4000];
    struct store_ctx *ctx = m.node[PRIMARY].worker->ctx;
    char filler[32];

    for (unsigned n = 0; !store_has_been_full(m.node[PRIMARY].node->store); n++) {
        struct store_record r = {
            .key = slice_of(filler, (size_t)snprintf(filler, sizeof filler, "filler%u", n)),
            .value = slice_of(value, sizeof value),
            .version = version(10) + n,
        };

        cr_assert_lt(n, 100000);
        (void)store_merge(ctx, &r);
    }
    store_flush_below(ctx, 0, version(20));
}

/* Otherwise such a miss removes the copies of a key that the primary may have evicted. */
Test(handoff_hidden, record_survives_a_touch_that_misses_in_a_full_store)
{
    primary_fill();
    restore_hidden(REPLICA);
    EXPECT_REPLY(OTHER, "gat 100 %s\r\n", "END\r\n");
    reveal(REPLICA);
    cr_expect_eq(client_reads(OTHER), 9);
}

/* Makes the next sweep of the replica mark all its copies. */
static void
replica_compares(void)
{
    m.compares[REPLICA] = true;
    mesh_view(&m, REPLICA, all);
    m.compares[REPLICA] = false;
}

Test(handoff_hidden, confirmed_record_is_not_hidden_by_a_later_comparison)
{
    struct worker *w = m.node[REPLICA].worker;
    struct ownership_cursor walk = { 0 };
    struct store_record r = { .key = key, .version = version(150) };

    restore(REPLICA);
    m.hides[REPLICA] = true;
    put(REPLICA, 150, 9);
    for (unsigned round = 0; round < 2; round++) {
        replica_compares();
        while (ownership_cleanup(w->node, w->view, w->ctx, &walk, 1000)) {
        }
        cr_assert_eq(unverified(REPLICA), 1);
        cr_expect_eq(restored_worth(w->node, w->view, &r), round ? START_TO_VERIFY : START_HIDDEN);
        cr_assert(store_revive(w->ctx, key, hash, UINT64_MAX)); /* as after a verdict */
    }
}

/* -- a stop that keeps its place --------------------------------------------------------------- */

/* The replica is down, and the primary stops with the only copy. */
static void
primary_parts(void)
{
    m.dead[REPLICA] = m.stops[PRIMARY] = m.parts[PRIMARY] = true;
    m.place[REPLICA] = m.place[PRIMARY] = RING_SYNCING;
    mesh_settle(&m);
}

Test(handoff, parting_node_gives_the_fallback_only_keys_above_level_one)
{
    for (unsigned is_all = 0; is_all <= 1; is_all++) {
        begin_at(is_all ? "write_level=all" : "write_level=one");
        put(PRIMARY, 150, 9);
        primary_parts();
        pass(SEC);
        cr_expect_eq(visible(OTHER), is_all ? version(150) : 0);
        cr_expect_eq(visible(PRIMARY), version(150), "it keeps the record for its return");
        cr_expect_eq(m.node[PRIMARY].node->parted, m.node[PRIMARY].worker->view->ring_number);
    }
}

Test(handoff, parting_node_keeps_a_pool_that_does_not_fit)
{
    begin_at("write_level=all");
    put(PRIMARY, 150, 9);
    m.lacks_room = true;
    primary_parts();
    pass(SEC);
    cr_expect_eq(visible(OTHER), 0);
    cr_expect_eq(m.node[PRIMARY].node->parted, m.node[PRIMARY].worker->view->ring_number);
}

Test(handoff_hidden, parting_node_keeps_a_hidden_record_to_itself)
{
    restore_hidden(PRIMARY);
    primary_parts();
    pass(SEC);
    cr_expect(visible(OTHER) == 0 && unverified(PRIMARY) == 1);
}

Test(handoff, fallback_holds_a_read_until_the_parting_node_has_brought_the_key)
{
    char line[100];
    struct drive d;

    begin_at("write_level=all");
    put(PRIMARY, 150, 9);
    m.held[PRIMARY][OTHER] = true;
    primary_parts();
    mesh_client(&m, OTHER, &d);
    mesh_say(&m, &d, line, (size_t)snprintf(line, sizeof line, "mg %s\r\n", name), DRIVE_ALL);
    pass(100 * MSEC);
    cr_expect_eq(d.got.len, 0);
    m.held[PRIMARY][OTHER] = false;
    pass(SEC);
    cr_expect(d.got.len == 4 && memcmp(d.got.ptr, "HD\r\n", 4) == 0);
    drive_fini(&d);
}
