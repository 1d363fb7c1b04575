/*
 * membership_sync.c - tests push/pull, foreign packets and duplicate node names.
 */
#include "effort.h"
#include "membership_net.h"

TestSuite(membership_sync, .init = setup, .fini = teardown);

/* -- push/pull --------------------------------------------------------------------------------- */

/* A node hears a state, and does nothing of what it wants; true if it wants to call the other. */
static bool
hears(int i, bool calls, int from, struct slice bytes)
{
    struct one *n = &world.node[i];
    struct addr addr = addr_of(from);
    struct membership_out out;
    bool again = false;

    membership_on_state(n->control, calls, false, &addr, bytes, world.now, &out);
    for (size_t k = 0; k < out.sync_count; k++) {
        again |= node_at(&out.sync[k]) == from;
    }
    if (out.view) {
        view_free(n->view);
        n->view = out.view;
    }
    return again;
}

/* Gives node i a ring entry that no other node receives. */
static void
whisper(int i, node_id about)
{
    struct one *n = &world.node[i];
    struct gossip_message m = { .kind = GOSSIP_RING };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(5),
                                     .nonce = 1,
                                     .sequence = 1 };
    struct addr from = addr_of(5);
    struct membership_out out;
    char packet[GOSSIP_PACKET_MAX];
    size_t len = gossip_codec_write_header(&h, packet, sizeof packet);

    m.op = (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .node = about, .stamp = world.now,
                                .state = RING_SYNCING,
                                .proposer = 77, .client_port = 1, .weight = 1, .host = "ghost" };
    len += gossip_codec_write(&m, packet + len, sizeof packet - len);
    membership_datagram(n->control, &from, slice_of(packet, len), world.now, &out);
    if (out.view) {
        view_free(n->view);
        n->view = out.view;
    }
}

/* A state that says of what its sender holds that it is so and so. */
static struct slice
claim(int from, uint64_t digest, char packet[DIGEST_LEN])
{
    struct gossip_message m = { .kind = GOSSIP_DIGEST, .digest = digest, .ring_digest = 1 };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(from),
                                     .nonce = 1,
                                     .sequence = 1 };
    size_t len = gossip_codec_write_header(&h, packet, DIGEST_LEN);

    len += gossip_codec_write(&m, packet + len, DIGEST_LEN - len);
    cr_assert(eq(sz, len, DIGEST_LEN));
    return slice_of(packet, len);
}

Test(membership_sync, equal_states_exchange_only_digests)
{
    struct buf b = { 0 };
    int64_t syncs;

    cluster(3);
    pass(20 * SEC);
    syncs = metric_get(&world.node[1].metrics, M_CLUSTER_SYNCS);
    cr_expect(eq(sz, said_by(0, true, 1, &b).len, DIGEST_LEN));
    cr_expect(zero(int, hears(1, false, 0, slice_of(b.ptr, b.len))));
    cr_expect(eq(i64, metric_get(&world.node[1].metrics, M_CLUSTER_SYNCS), syncs));
    cr_expect(eq(sz, said_by(1, false, 0, &b).len, DIGEST_LEN));
    cr_expect(zero(int, hears(0, true, 1, slice_of(b.ptr, b.len))));
    /* Only a reply to a digest is this short; an unsolicited state is complete. */
    cr_expect(lt(sz, 3 * DIGEST_LEN, said_by(1, false, 0, &b).len));
    buf_free(&b);
}

/* Once all nodes are in sync, no full state is sent for hours. */
Test(membership_sync, idle_cluster_sends_no_full_state, LONG_ONLY)
{
    unsigned states, whole;

    cluster(5);
    pass(60 * SEC);
    states = world.states;
    whole = world.whole_states;
    pass(3600 * SEC);
    cr_expect(eq(uint, world.whole_states, whole));
    cr_expect(ge(uint, world.states - states, 5 * 2 * 3600 / 15 - 10));
    agree(5, 5);
}

/* The called node has newer state, so its reply is all that is needed. */
Test(membership_sync, outdated_node_receives_missing_state)
{
    struct buf b = { 0 };

    cluster_of_old_nodes(3);
    pass(20 * SEC);
    whisper(1, 70);
    cr_expect(eq(sz, said_by(0, true, 1, &b).len, DIGEST_LEN));
    cr_expect(zero(int, hears(1, false, 0, slice_of(b.ptr, b.len))));
    cr_expect(lt(sz, 3 * DIGEST_LEN, said_by(1, false, 0, &b).len));
    cr_expect(zero(int, hears(0, true, 1, slice_of(b.ptr, b.len))));
    pass(SEC);
    cr_expect(eq(uint, places(0), 4));
    buf_free(&b);
}

/* The caller has newer state, or each has something newer. It calls again with its full state. */
Test(membership_sync, node_with_newer_state_syncs_again)
{
    for (int both = 0; both < 2; both++) {
        struct buf b = { 0 };

        cluster_of_old_nodes(3);
        pass(20 * SEC);
        whisper(0, 70);
        if (both) {
            whisper(1, 71);
        }
        cr_expect(eq(sz, said_by(0, true, 1, &b).len, DIGEST_LEN));
        cr_expect(zero(int, hears(1, false, 0, slice_of(b.ptr, b.len))));
        cr_expect(lt(sz, 3 * DIGEST_LEN, said_by(1, false, 0, &b).len));
        cr_expect(eq(int, hears(0, true, 1, slice_of(b.ptr, b.len)), 1));
        cr_expect(lt(sz, 3 * DIGEST_LEN, said_by(0, true, 1, &b).len));
        cr_expect(zero(int, hears(1, false, 0, slice_of(b.ptr, b.len))));
        cr_expect(eq(sz, said_by(1, false, 0, &b).len, DIGEST_LEN)); /* the same, by now */
        cr_expect(zero(int, hears(0, true, 1, slice_of(b.ptr, b.len))));
        pass(SEC);
        cr_expect(eq(uint, places(0), 4 + (unsigned)both));
        cr_expect(eq(uint, places(1), 4 + (unsigned)both));
        buf_free(&b);
        teardown();
        setup();
    }
}

/* Another that never holds the same, or says so, is called twice and not for ever. */
Test(membership_sync, syncs_do_not_loop)
{
    char packet[DIGEST_LEN];
    struct buf b = { 0 };

    cluster(3);
    pass(20 * SEC);
    for (int round = 0; round < 100; round++) {
        uint64_t digest = rng_next(&world.rng);

        cr_assert(zero(int, hears(0, false, 1, claim(1, digest, packet))));
        cr_assert(zero(int, hears(0, true, 1, claim(1, digest, packet))), "nothing was asked");
        cr_assert(eq(sz, said_by(0, true, 1, &b).len, DIGEST_LEN));
        cr_assert(eq(int, hears(0, true, 1, claim(1, digest, packet)), 1));
        cr_assert(lt(sz, 3 * DIGEST_LEN, said_by(0, true, 1, &b).len));
        cr_assert(zero(int, hears(0, true, 1, claim(1, digest, packet))), "round %d", round);
    }
    /* Calls that come to nothing are forgotten, however many. */
    for (int round = 0; round < 100; round++) {
        (void)said_by(0, true, 1 + round % 2, &b);
    }
    cr_expect(eq(int, hears(0, true, 1, claim(1, 5, packet)), 1));
    cr_expect(zero(int, hears(0, true, 1, claim(1, 5, packet))));
    buf_free(&b);
}

/* A node sends its full state at once to a peer that it does not see as alive. A new node does so
 * to every peer, and requests the full state too. */
Test(membership_sync, new_and_isolated_nodes_send_full_state)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    struct buf b = { 0 };

    cluster(3);
    pass(20 * SEC);
    cr_expect(lt(sz, 3 * DIGEST_LEN, said_by(0, true, 5, &b).len));
    stop(2);
    pass(10 * SEC);
    cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD));
    cr_expect(lt(sz, 3 * DIGEST_LEN, said_by(0, true, 2, &b).len));
    cr_assert(eq(int, gossip_codec_open(&r, slice_of(b.ptr, b.len), gossip_codec_label("magpie")),
                 GOSSIP_CODEC_OK));
    cr_assert(eq(int, gossip_codec_next(&r, &m), GOSSIP_CODEC_OK));
    cr_expect(eq(int, m.kind, GOSSIP_DIGEST));
    start(4);
    cr_expect(eq(int, membership_phase(world.node[4].control), PHASE_JOINING));
    (void)said_by(4, true, 0, &b);
    cr_assert(eq(int, gossip_codec_open(&r, slice_of(b.ptr, b.len), gossip_codec_label("magpie")),
                 GOSSIP_CODEC_OK));
    cr_assert(eq(int, gossip_codec_next(&r, &m), GOSSIP_CODEC_OK));
    cr_expect(eq(int, m.kind, GOSSIP_ALIVE));
    buf_free(&b);
}

/* -- foreign packets and duplicate names ------------------------------------------------------- */

/* A node of another cluster at a seed's address stays out; a flood makes one line of the log. */
Test(membership_sync, another_cluster_is_no_member)
{
    set(1, "cluster_name", "other");
    set(0, "join", "");
    start(0);
    start(1);
    seeds(1, 0, 1);
    pass(25 * SEC);
    cr_expect(eq(sz, membership_alive(world.node[0].control), 1));
    cr_expect(eq(sz, membership_alive(world.node[1].control), 1));
    cr_expect(lt(i64, 0, metric_get(&world.node[0].metrics, M_GOSSIP_STRANGERS)));
    cr_expect(le(uint, world.node[0].noted[MEMBERSHIP_FOREIGN_PACKET], 3));
}

/* Whatever comes from a socket is an outcome. */
Test(membership_sync, malformed_packets_are_counted)
{
    struct addr from = addr_of(4);
    struct membership_out out;
    struct rng rng;

    cluster(3);
    rng_init(&rng, 3);
    for (int round = 0; round < (int)effort(4000, 20000); round++) {
        struct buf b = { 0 };
        int victim = round % 3;

        if (round % 4 == 0) {
            size_t len = (size_t)rng_below(&rng, 200);

            cr_assert(buf_reserve(&b, 200));
            for (size_t i = 0; i < len; i++) {
                b.ptr[b.len++] = (char)rng_next(&rng);
            }
        } else {
            state_of((victim + 1) % 3, &b);
            for (int k = 0; k < 3; k++) {
                b.ptr[rng_below(&rng, b.len)] = (char)rng_next(&rng);
            }
            b.len -= (size_t)rng_below(&rng, 3) * (size_t)rng_below(&rng, b.len / 2);
        }
        if (round % 2 == 0) {
            membership_datagram(world.node[victim].control, &from, slice_of(b.ptr, b.len),
                                world.now, &out);
        } else {
            membership_on_state(world.node[victim].control, round % 8 < 4, round % 3 == 0, &from,
                                slice_of(b.ptr, b.len), world.now, &out);
        }
        obey(victim, &out);
        buf_free(&b);
    }
    cr_expect(lt(i64, 1000, metric_get(&world.node[0].metrics, M_GOSSIP_BAD)));
    cr_expect(le(uint, world.node[0].noted[MEMBERSHIP_MALFORMED_PACKET], 1));
}

/* Repeated accusations are refuted and counted, but do not fill the log. */
Test(membership_sync, refutation_log_lines_are_limited)
{
    struct addr from = addr_of(4);
    struct gossip_message m = { .kind = GOSSIP_SUSPECT, .id = id_of(0), .from = id_of(1) };
    char packet[GOSSIP_PACKET_MAX];

    cluster(2);
    for (int i = 0; i < 200; i++) {
        struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                         .version = GOSSIP_CODEC_FORMAT,
                                         .from = id_of(1),
                                         .nonce = world.node[1].self.nonce,
                                         .sequence = (uint64_t)i };
        size_t n = gossip_codec_write_header(&h, packet, sizeof packet);
        struct membership_out out;

        m.incarnation = (uint64_t)(world.now / SEC + 1000 * (i + 1)) * 16;
        n += gossip_codec_write(&m, packet + n, sizeof packet - n);
        membership_datagram(world.node[0].control, &from, slice_of(packet, n), world.now, &out);
        obey(0, &out);
    }
    cr_expect(eq(i64, metric_get(&world.node[0].metrics, M_CLUSTER_ACCUSED), 200));
    cr_expect(eq(uint, world.node[0].changed[SWIM_SELF_REFUTED], 1));
    pass(5 * SEC);
    agree(2, 2);
}

/* A seed that is this node itself, by whatever address, is no other one. */
Test(membership_sync, node_recognizes_its_own_messages)
{
    struct addr from = addr_of(5);
    struct membership_out out;
    struct buf b = { 0 };

    cluster(2);
    membership_on_state(world.node[0].control, true, false, &from, state_of(0, &b), world.now,
                        &out);
    obey(0, &out);
    buf_free(&b);
    cr_expect(zero(uint, world.node[0].changed[SWIM_CONFLICT]));
    agree(2, 2);
}

/* Two machines with one name are told about, loudly, and the cluster goes on. */
Test(membership_sync, duplicate_name_is_reported)
{
    struct addr from = addr_of(5);
    struct membership_out out;
    struct buf b = { 0 };

    cluster(2);
    /* What node 1 would say if it were another run of node 0. */
    state_of(1, &b);
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .identity = membership_identity(world.node[0].control),
                                     .from = id_of(0),
                                     .nonce = world.node[0].self.nonce - 1,
                                     .sequence = 1 };

    cr_assert(eq(sz, gossip_codec_write_header(&h, b.ptr, b.len), GOSSIP_CODEC_HEADER));
    membership_datagram(world.node[0].control, &from, slice_of(b.ptr, b.len), world.now, &out);
    obey(0, &out);
    cr_expect(eq(uint, world.node[0].changed[SWIM_CONFLICT], 0), "an earlier run is over");
    h.nonce += 2;
    cr_assert(eq(sz, gossip_codec_write_header(&h, b.ptr, b.len), GOSSIP_CODEC_HEADER));
    membership_datagram(world.node[0].control, &from, slice_of(b.ptr, b.len), world.now, &out);
    obey(0, &out);
    membership_datagram(world.node[0].control, &from, slice_of(b.ptr, b.len), world.now, &out);
    obey(0, &out);
    buf_free(&b);
    cr_expect(eq(uint, world.node[0].changed[SWIM_CONFLICT], 1));
    pass(5 * SEC);
    agree(2, 2);
}

/* The one that came later does not take the place of the other; it gets it when that is gone. */
Test(membership_sync, duplicate_node_does_not_join)
{
    struct addr seed = addr_of(1);
    struct membership_config config = { .settings = &world.node[5].settings,
                                        .metrics = &world.node[5].metrics, .seed = 5 };
    struct membership_out out;
    uint64_t digest;
    struct one *n = &world.node[5];

    cluster(3);
    digest = world.node[0].view->ring_digest;
    config.self = world.node[2].self;
    config.self.nonce = (uint64_t)world.now;
    config.self.addr = addr_of(5);
    strcpy(config.self.host, "10.0.0.6");
    n->control = membership_new(&config, world.now);
    membership_seeds(n->control, &seed, 1, world.now, &out);
    obey(5, &out);
    pass(30 * SEC);
    cr_expect(eq(int, membership_phase(n->control), PHASE_JOINING));
    cr_expect(lt(uint, 0, n->changed[SWIM_CONFLICT]));
    cr_expect(eq(u64, world.node[0].view->ring_digest, digest));
    stop(2);
    pass(30 * SEC);
    cr_expect(eq(int, membership_phase(n->control), PHASE_UP));
    uint16_t k = view_find(world.node[0].view, id_of(2));

    cr_assert(k != VIEW_NO_NODE);
    cr_expect(eq(int, world.node[0].view->node[k].state, MEMBER_ALIVE));
    cr_expect(eq(str, world.node[0].view->node[k].info.host, (char *)"10.0.0.6"));
}
