/*
 * membership.c - a few nodes that are one cluster, wired in memory: who has a place in the ring,
 * who loses it, and that all agree.
 *
 * What swim alone decides is tested in t/unit/cluster/swim.c.
 */
#include "controls.h"

TestSuite(control, .init = setup, .fini = teardown);

/* -- coming ------------------------------------------------------------------------------------ */

/* A cluster begins with one, who waits for nobody. */
Test(control, the_first_is_up_at_once)
{
    set(0, "join", "");
    start(0);
    cr_expect(eq(int, membership_phase(world.node[0].control), PHASE_UP));
    agree(1, 1);
}

/* Who has seeds asks them first, so that it learns the placement before it proposes one. */
Test(control, others_wait_for_their_seeds)
{
    start(1);
    pass(900 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[1].control), PHASE_JOINING));
    cr_expect(eq(uint, places(1), 0));
    pass(200 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[1].control), PHASE_UP));
    agree(1, 1);
}

/* ... and does not wait longer than it must. */
Test(control, who_is_told_joins_at_once)
{
    set(0, "join", "");
    start(0);
    start(1);
    seeds(1, 0, 1);
    pass(50 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[1].control), PHASE_UP));
    pass(SEC);
    agree(2, 2);
}

Test(control, five_find_each_other)
{
    cluster(5);
    agree(5, 5);
    for (int i = 0; i < 5; i++) {
        cr_expect(eq(sz, membership_alive(world.node[i].control), 5));
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_MEMBERS), 5));
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_RING_NODES), 5));
        cr_expect(zero(uint, world.node[i].noted[MEMBERSHIP_MALFORMED_PACKET]));
        cr_expect(zero(uint, world.node[i].noted[MEMBERSHIP_FOREIGN_PACKET]));
    }
}

/* A whole cluster is switched on: nobody is there before the others. */
Test(control, all_at_once)
{
    for (int i = 0; i < 5; i++) {
        start(i);
        seeds(i, 0, 5);
    }
    pass(5 * SEC);
    agree(5, 5);
}

/* Two that were alone become one when the way between them opens. */
Test(control, two_singles_merge)
{
    world.cut[0][1] = world.cut[1][0] = true;
    for (int i = 0; i < 2; i++) {
        start(i);
        seeds(i, 0, 2);
    }
    pass(5 * SEC);
    cr_expect(eq(uint, places(0), 1));
    cr_expect(eq(uint, places(1), 1));
    world.cut[0][1] = world.cut[1][0] = false;
    pass(20 * SEC);
    agree(2, 2);
}

/* A node of weight 0 owns nothing, but clients may use it. */
Test(control, weight_and_zone_are_told)
{
    set(1, "weight", "0");
    set(1, "zone", "east");
    cluster(2);
    uint16_t k = view_find(world.node[0].view, id_of(1));

    cr_assert(k != VIEW_NOBODY);
    cr_expect(zero(uint, world.node[0].view->node[k].info.weight));
    cr_expect(eq(str, world.node[0].view->node[k].info.zone, (char *)"east"));
    cr_expect(ieee_ulp_eq(dbl, ring_share(world.node[0].view->ring, k), 0.0, 1));
    agree(2, 2);
}

/* -- placement --------------------------------------------------------------------------------- */

/* The cluster's word counts, and the operator hears of it. */
Test(control, placement_is_the_clusters)
{
    set(0, "placement", "ketama-weighted");
    cluster(3);
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(int, world.node[i].view->placement, RING_KETAMA_WEIGHTED), "node %d", i);
        cr_expect(eq(uint, world.node[i].noted[MEMBERSHIP_PLACEMENT], i > 0), "node %d", i);
    }
    agree(3, 3);
}

/* A late-comer that could not ask in time must not move every key of a running cluster. */
Test(control, the_older_placement_wins)
{
    cluster(3);
    set(3, "placement", "ketama-oat");
    for (int i = 0; i < 3; i++) {
        world.cut[i][3] = world.cut[3][i] = true;
    }
    start(3);
    seeds(3, 0, 3);
    pass(3 * SEC);
    cr_expect(eq(int, world.node[3].view->placement, RING_KETAMA_OAT));
    memset(world.cut, 0, sizeof world.cut);
    pass(20 * SEC);
    for (int i = 0; i < 4; i++) {
        cr_expect(eq(int, world.node[i].view->placement, RING_NATIVE), "node %d", i);
    }
    cr_expect(gt(uint, world.node[3].noted[MEMBERSHIP_PLACEMENT], 0));
    agree(4, 4);
}

/* Who joins learns of places that ended long ago, and does not tell of them as news. */
Test(control, old_ends_are_no_news)
{
    struct membership_out out;

    cluster(4);
    pass(2 * SEC);
    unsigned facts = world.node[0].noted[MEMBERSHIP_RING];

    membership_leave(world.node[3].control, true, world.now, &out);
    obey(3, &out);
    pass(SEC);
    stop(3);
    cr_expect(eq(uint, world.node[0].noted[MEMBERSHIP_RING], facts + 2), "it leaves, and has left");
    start(4);
    seeds(4, 0, 3);
    pass(10 * SEC);
    cr_expect(eq(sz, membership_alive(world.node[4].control), 4));
    cr_expect(eq(uint, membership_view(world.node[4].control)->ring_ops, 6));
    cr_expect(eq(uint, world.node[4].noted[MEMBERSHIP_RING], 7),
              "a placement, three places, and its own: it copies, has copied, acts");
}

/* -- going ------------------------------------------------------------------------------------- */

Test(control, who_leaves_gives_up_its_place)
{
    struct membership_out out;

    cluster(3);
    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    pass(500 * MSEC);
    agree(2, 2);
    stop(2);
    pass(20 * SEC);
    for (int i = 0; i < 2; i++) {
        cr_expect(eq(uint, world.node[i].changed[SWIM_LEFT], 1));
        cr_expect(zero(uint, world.node[i].changed[SWIM_DIED]));
        cr_expect(eq(uint, view_find(world.node[i].view, id_of(2)), VIEW_NOBODY));
    }
    agree(2, 2);
}

/* A dead node keeps its place: its keys come back with it, and the others' do not move. */
Test(control, the_dead_keep_their_place)
{
    uint64_t digest;

    cluster(3);
    digest = world.node[0].view->ring_digest;
    stop(2);
    pass(10 * SEC);
    agree(3, 2);
    cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD));
    cr_expect(eq(u64, world.node[0].view->ring_digest, digest));
    cr_expect(eq(uint, world.node[0].changed[SWIM_DIED], 1));
    cr_expect(eq(i64, metric_get(&world.node[0].metrics, M_CLUSTER_DEAD), 1));
}

/* The smaller side of a partition compares its copies afterwards; the larger one need not. */
Test(control, of_two_halves_the_larger_one_goes_on)
{
    for (unsigned run = 0; run < 40; run++) {
        const int small = run % 2 ? 0 : 3; /* the two of them begin here */

        teardown();
        setup();
        rng_init(&world.rng, run);
        for (int i = 0; i < 5; i++) {
            set(i, "replicas", "2");
        }
        cluster(5);
        agree(5, 5);
        for (int i = 0; i < 5; i++) {
            for (int k = 0; k < 5; k++) {
                world.cut[i][k] = (i >= small && i < small + 2) != (k >= small && k < small + 2);
            }
            world.node[i].compared = false;
        }
        pass((5 + run) * SEC + rng_below(&world.rng, SEC));
        memset(world.cut, 0, sizeof world.cut);
        pass(90 * SEC);
        agree(5, 5);
        for (int i = 0; i < 5; i++) {
            cr_expect(eq(int, world.node[i].compared, i >= small && i < small + 2),
                      "run %u, node %d", run, i);
        }
    }
}

/* A restart is not a change of the ring. */
Test(control, restarted_at_the_same_place)
{
    uint64_t digest;

    cluster(3);
    digest = world.node[0].view->ring_places;
    stop(2);
    pass(10 * SEC);
    start(2);
    seeds(2, 0, 2);
    pass(5 * SEC);
    agree(3, 3);
    cr_expect(eq(u64, world.node[0].view->ring_places, digest));
    cr_expect(eq(uint, world.node[0].changed[SWIM_RETURNED], 1));
}

/* ... nor is one that nobody had time to notice. */
Test(control, restarted_in_no_time)
{
    uint64_t digest;

    cluster(3);
    digest = world.node[0].view->ring_places;
    stop(2);
    start(2);
    seeds(2, 0, 2);
    pass(20 * SEC);
    agree(3, 3);
    cr_expect(eq(u64, world.node[0].view->ring_places, digest));
    cr_expect(eq(uint, world.node[0].view->node[view_find(world.node[0].view, id_of(2))].state,
                 MEMBER_ALIVE));
}

/* With another weight it is. */
Test(control, restarted_with_another_weight)
{
    cluster(3);
    stop(2);
    pass(10 * SEC);
    set(2, "weight", "3");
    start(2);
    seeds(2, 0, 2);
    pass(5 * SEC);
    agree(3, 3);
    uint16_t k = view_find(world.node[0].view, id_of(2));

    cr_expect(gt(dbl, ring_share(world.node[0].view->ring, k), 0.5));
}

/* -- being forgotten --------------------------------------------------------------------------- */

Test(control, the_long_dead_lose_their_place)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "60s");
    }
    cluster(3);
    stop(2);
    pass(55 * SEC);
    agree(3, 2);
    pass(20 * SEC);
    agree(2, 2);
    int64_t forgot = metric_get(&world.node[0].metrics, M_CLUSTER_FORGOTTEN) +
                     metric_get(&world.node[1].metrics, M_CLUSTER_FORGOTTEN);

    cr_expect(eq(i64, forgot, 1), "one says so, the others are told");
    /* It comes back, and has its place again. */
    start(2);
    seeds(2, 0, 2);
    pass(5 * SEC);
    agree(3, 3);
}

static void
expect_dead(int count, int dead)
{
    for (int i = 0; i < count; i++) {
        cr_expect(eq(i64, metric_get(&world.node[i].metrics, M_CLUSTER_DEAD), dead), "node %d", i);
    }
}

/* Node 2 of three has been dead for longer than auto_forget. */
static void
one_is_replaced(void)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "20s");
    }
    cluster(3);
    stop(2);
    pass(60 * SEC);
    agree(2, 2);
    expect_dead(2, 1);
}

Test(control, death_outlasts_a_rolling_restart_and_ends_by_a_call)
{
    const struct view *v;
    usec_t since;

    one_is_replaced();
    v = world.node[1].view;
    since = v->node[view_find(v, id_of(2))].since;
    for (int i = 0; i < 2; i++) {
        stop(i);
        start(i);
        seeds(i, 0, 2);
        pass(10 * SEC);
    }
    expect_dead(2, 1);
    v = world.node[1].view;
    cr_expect(lt(i64, llabs(v->node[view_find(v, id_of(2))].since - since), SEC));
    start(2); /* without seeds: the others have to call it */
    pass(120 * SEC);
    agree(3, 3);
    expect_dead(3, 0);
}

Test(control, forgotten_member_stays_so_after_a_restart)
{
    struct membership_out out;

    one_is_replaced();
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(2), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(SEC);
    expect_dead(2, 0);
    stop(0);
    start(0);
    seeds(0, 0, 2);
    pass(40 * SEC);
    expect_dead(2, 0);
}

/* Whoever was cut off for long finds that it was forgotten, and takes its place again. */
Test(control, forgotten_alive)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "20s");
    }
    cluster(3);
    for (int i = 0; i < 2; i++) {
        world.cut[i][2] = world.cut[2][i] = true;
    }
    pass(60 * SEC);
    cr_expect(eq(uint, places(0), 2));
    memset(world.cut, 0, sizeof world.cut);
    cr_expect(not(world.node[2].compared));
    pass(60 * SEC);
    agree(3, 3);
    /* The majority has served its keys meanwhile. */
    cr_expect(world.node[2].compared && world.node[2].rejoined);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined));
}

/* A node came and went while another was cut off: that one's keys may have been somebody else's. */
Test(control, rings_that_came_and_went)
{
    struct membership_out out;

    cluster(3);
    pass(10 * SEC);
    world.cut[0][2] = world.cut[2][0] = world.cut[1][2] = world.cut[2][1] = true;
    pass(30 * SEC);
    start(3);
    seeds(3, 0, 2);
    pass(10 * SEC);
    membership_leave(world.node[3].control, true, world.now, &out);
    obey(3, &out);
    pass(SEC);
    stop(3);
    cr_expect(not(world.node[2].compared));
    memset(world.cut, 0, sizeof world.cut);
    pass(30 * SEC);
    agree(3, 3);
    cr_expect(world.node[2].compared);
    cr_expect(not(world.node[0].rejoined));
}

/* Comparing costs a walk of the whole store. */
Test(control, join_makes_no_other_node_compare)
{
    cluster(2);
    pass(60 * SEC);
    start(2);
    seeds(2, 0, 1);
    pass(5 * SEC);
    agree(3, 3);
    cr_expect(not(world.node[0].compared || world.node[1].compared));
}

Test(control, zero_never_forgets)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "0");
    }
    cluster(3);
    stop(2);
    pass(3600 * SEC);
    agree(3, 2);
}

/* A node that is in the ring and that gossip has never heard of. */
Test(control, the_unknown_are_forgotten_too)
{
    for (int i = 0; i < 3; i++) {
        set(i, "auto_forget", "60s");
    }
    cluster(3);
    struct membership_out out;
    struct gossip_message m = { .kind = GOSSIP_RING };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(5),
                                     .nonce = 1,
                                     .sequence = 1 };
    struct cluster_addr from = addr_of(5);
    char packet[GOSSIP_PACKET_MAX];
    size_t n;

    m.op = (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .node = 77, .stamp = world.now,
                                .proposer = 77, .client_port = 1, .weight = 1, .host = "ghost" };
    n = gossip_codec_write_header(&h, packet, sizeof packet);
    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[0].control, &from, slice_of(packet, n), world.now, &out);
    obey(0, &out);
    pass(10 * SEC);
    agree(4, 3);
    pass(70 * SEC);
    agree(3, 3);
}

Test(control, an_operator_forgets)
{
    struct membership_out out;
    struct membership *c;

    cluster(3);
    c = world.node[0].control;
    cr_expect(eq(int, membership_remove_dead(c, 12345, world.now, &out), ERR_UNKNOWN));
    obey(0, &out);
    cr_expect(eq(int, membership_remove_dead(c, 0, world.now, &out), ERR_UNKNOWN));
    obey(0, &out);
    cr_expect(eq(int, membership_remove_dead(c, id_of(0), world.now, &out), ERR_DENIED));
    obey(0, &out);
    cr_expect(eq(int, membership_remove_dead(c, id_of(2), world.now, &out), ERR_DENIED));
    obey(0, &out);
    stop(2);
    pass(10 * SEC);
    cr_expect(eq(int, membership_remove_dead(c, id_of(2), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(3 * SEC);
    agree(2, 2);
}

/* Where keys have copies the others make those that it had before its place ends: a ring without it
 * would name nodes that hold nothing. */
Test(control, an_operator_forgets_who_had_copies)
{
    struct membership_out out;
    uint16_t k;

    cluster_with_copies(4);
    world.node[1].copies_late = true;
    stop(3);
    pass(10 * SEC);
    agree(4, 3);
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(3 * SEC);
    agree(4, 3);
    k = view_find(world.node[2].view, id_of(3));
    cr_assert(ne(uint, k, VIEW_NOBODY));
    cr_expect(eq(int, world.node[2].view->node[k].place, RING_REPLACED));
    world.node[1].copies_late = false;
    pass(2 * SEC);
    agree(3, 3);
}

/* It was only away: nothing comes of it. */
Test(control, the_forgotten_may_come_back)
{
    struct membership_out out;

    cluster_with_copies(4);
    world.node[1].copies_late = true;
    stop(3);
    pass(5 * SEC);
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    pass(SEC);
    start(3);
    seeds(3, 0, 3);
    pass(SEC);
    world.node[1].copies_late = false;
    pass(5 * SEC);
    agree(4, 4);
}

/* -- disagreement ------------------------------------------------------------------------------ */

/* Rumours are told for a while only; who missed one is asked when it says that its ring differs. */
Test(control, missed_news_are_caught_up)
{
    cluster(4);
    world.cut[0][3] = world.cut[3][0] = world.cut[1][3] = world.cut[3][1] = true;
    world.cut[2][3] = world.cut[3][2] = true;
    struct membership_out out;

    membership_leave(world.node[2].control, true, world.now, &out);
    obey(2, &out);
    pass(6 * SEC); /* it waits for the one who hears nothing */
    stop(2);
    memset(world.cut, 0, sizeof world.cut);
    pass(30 * SEC);
    agree(3, 3);
}

/* ... well before whole states are exchanged anyway. */
Test(control, another_digest_is_asked_about)
{
    cluster(4);
    pass(20 * SEC);
    stop(3);
    pass(10 * SEC);
    struct membership_out out;

    world.no_facts = true;
    cr_expect(
        eq(int, membership_remove_dead(world.node[0].control, id_of(3), world.now, &out), ERR_OK));
    obey(0, &out);
    cr_expect(eq(uint, places(0), 3));
    cr_expect(eq(uint, places(1), 4));
    pass(6 * SEC);
    agree(3, 3);
}

/* Node 0 hears a fact about the ring from node 1. */
static void
hears_fact(const struct ring_entry *op)
{
    struct gossip_message m = { .kind = GOSSIP_RING, .op = *op };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = id_of(1),
                                     .nonce = world.node[1].self.nonce,
                                     .sequence = 1 << 30 };
    struct cluster_addr from = addr_of(1);
    struct membership_out out;
    char packet[GOSSIP_PACKET_MAX];
    size_t n = gossip_codec_write_header(&h, packet, sizeof packet);

    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[0].control, &from, slice_of(packet, n), world.now, &out);
    obey(0, &out);
}

/* Its own place is nobody else's to give away. */
Test(control, the_own_place_is_defended)
{
    cluster(3);
    pass(10 * SEC);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_REMOVED,
                                     .node = id_of(2),
                                     .proposer = id_of(1),
                                     .stamp = world.now + 3600 * SEC });
    pass(10 * SEC);
    agree(3, 3);
}

/* A stamp that nobody could ever replace is refused. */
Test(control, impossible_stamps_are_refused)
{
    cluster(2);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_PLACEMENT, .stamp = RING_STAMP_MAX + 1,
                                     .proposer = 5, .placement = RING_KETAMA_OAT, .replicas = 1 });
    cr_expect(eq(int, world.node[0].view->placement, RING_NATIVE));
    cr_expect(eq(i64, metric_get(&world.node[0].metrics, M_CLUSTER_REFUSED), 1));
    pass(SEC);
    agree(2, 2);
}

/* It comes from another cluster or an outage, and lacks the keys that it takes. */
Test(control, node_that_acts_without_having_copied_makes_the_others_compare)
{
    cluster(2);
    pass(10 * SEC);
    hears_fact(&(struct ring_entry){ .kind = RING_ENTRY_MEMBER,
                                     .node = id_of(2),
                                     .proposer = id_of(2),
                                     .stamp = world.now - 5 * SEC,
                                     .weight = 1,
                                     .state = RING_UP,
                                     .client_port = 11211,
                                     .host = "10.0.0.3" });
    pass(100 * MSEC);
    cr_expect(world.node[0].compared && !world.node[0].rejoined);
}

/* A clock that is wrong is no reason to fall. */
Test(control, a_clock_of_another_century)
{
    world.now = 5000000000 * SEC;
    cluster(2);
    agree(2, 2);
    cr_expect(eq(int, world.node[1].view->placement, RING_NATIVE));
}

/* -- push/pull --------------------------------------------------------------------------------- */

/* A node hears a state, and does nothing of what it wants; true if it wants to call the other. */
static bool
hears(int i, bool calls, int from, struct slice bytes)
{
    struct one *n = &world.node[i];
    struct cluster_addr addr = addr_of(from);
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

/* A fact that nobody else hears of. */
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
    struct cluster_addr from = addr_of(5);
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

Test(control, who_holds_the_same_says_little)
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
    /* Only what was asked is answered so; whoever asked nothing hears all. */
    cr_expect(gt(sz, said_by(1, false, 0, &b).len, 3 * DIGEST_LEN));
    buf_free(&b);
}

/* So it is for hours: once all have told all, no whole state is sent any more. */
Test(control, no_whole_states_when_idle)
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

/* Who is called holds more: what it answers is all that is needed. */
Test(control, who_lacks_something_hears_it)
{
    struct buf b = { 0 };

    cluster(3);
    pass(20 * SEC);
    whisper(1, 70);
    cr_expect(eq(sz, said_by(0, true, 1, &b).len, DIGEST_LEN));
    cr_expect(zero(int, hears(1, false, 0, slice_of(b.ptr, b.len))));
    cr_expect(gt(sz, said_by(1, false, 0, &b).len, 3 * DIGEST_LEN));
    cr_expect(zero(int, hears(0, true, 1, slice_of(b.ptr, b.len))));
    pass(SEC);
    cr_expect(eq(uint, places(0), 4));
    buf_free(&b);
}

/* Who calls holds more, or both hold what the other lacks: it calls again and says all. */
Test(control, who_holds_more_calls_again)
{
    for (int both = 0; both < 2; both++) {
        struct buf b = { 0 };

        cluster(3);
        pass(20 * SEC);
        whisper(0, 70);
        if (both) {
            whisper(1, 71);
        }
        cr_expect(eq(sz, said_by(0, true, 1, &b).len, DIGEST_LEN));
        cr_expect(zero(int, hears(1, false, 0, slice_of(b.ptr, b.len))));
        cr_expect(gt(sz, said_by(1, false, 0, &b).len, 3 * DIGEST_LEN));
        cr_expect(eq(int, hears(0, true, 1, slice_of(b.ptr, b.len)), 1));
        cr_expect(gt(sz, said_by(0, true, 1, &b).len, 3 * DIGEST_LEN));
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
Test(control, no_loop_of_calls)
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
        cr_assert(gt(sz, said_by(0, true, 1, &b).len, 3 * DIGEST_LEN));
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

/* Whoever it does not hold for alive is told all at once, and so is anybody by a newcomer, who
 * wants to hear all as well. */
Test(control, newcomers_and_the_lost_say_all)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    struct buf b = { 0 };

    cluster(3);
    pass(20 * SEC);
    cr_expect(gt(sz, said_by(0, true, 5, &b).len, 3 * DIGEST_LEN));
    stop(2);
    pass(10 * SEC);
    cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD));
    cr_expect(gt(sz, said_by(0, true, 2, &b).len, 3 * DIGEST_LEN));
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

/* -- strangers --------------------------------------------------------------------------------- */

/* A node of another cluster at a seed's address stays out; a flood makes one line of the log. */
Test(control, another_cluster_is_no_member)
{
    set(1, "cluster_name", "other");
    set(0, "join", "");
    start(0);
    start(1);
    seeds(1, 0, 1);
    pass(25 * SEC);
    cr_expect(eq(sz, membership_alive(world.node[0].control), 1));
    cr_expect(eq(sz, membership_alive(world.node[1].control), 1));
    cr_expect(gt(i64, metric_get(&world.node[0].metrics, M_GOSSIP_STRANGERS), 0));
    cr_expect(le(uint, world.node[0].noted[MEMBERSHIP_FOREIGN_PACKET], 3));
}

/* Whatever comes from a socket is an outcome. */
Test(control, noise_is_counted)
{
    struct cluster_addr from = addr_of(4);
    struct membership_out out;
    struct rng rng;

    cluster(3);
    rng_init(&rng, 3);
    for (int round = 0; round < 20000; round++) {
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
    cr_expect(gt(i64, metric_get(&world.node[0].metrics, M_GOSSIP_BAD), 1000));
    cr_expect(le(uint, world.node[0].noted[MEMBERSHIP_MALFORMED_PACKET], 1));
}

/* Who accuses a node again and again makes it object, and count, but not fill the log. */
Test(control, accusations_make_few_lines)
{
    struct cluster_addr from = addr_of(4);
    struct gossip_message m = { .kind = GOSSIP_SUSPECT, .id = id_of(0), .from = id_of(1) };
    char packet[GOSSIP_PACKET_MAX];

    cluster(2);
    for (int i = 0; i < 200; i++) {
        struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                         .version = GOSSIP_CODEC_FORMAT,
                                         .from = id_of(1),
                                         .nonce = 1,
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
Test(control, the_own_voice_is_known)
{
    struct cluster_addr from = addr_of(5);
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
Test(control, a_double_is_told)
{
    struct cluster_addr from = addr_of(5);
    struct membership_out out;
    struct buf b = { 0 };

    cluster(2);
    /* What node 1 would say if it were another run of node 0. */
    state_of(1, &b);
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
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
Test(control, a_double_stays_out)
{
    struct cluster_addr seed = addr_of(1);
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
    cr_expect(gt(uint, n->changed[SWIM_CONFLICT], 0));
    cr_expect(eq(u64, world.node[0].view->ring_digest, digest));
    stop(2);
    pass(30 * SEC);
    cr_expect(eq(int, membership_phase(n->control), PHASE_UP));
    uint16_t k = view_find(world.node[0].view, id_of(2));

    cr_assert(k != VIEW_NOBODY);
    cr_expect(eq(int, world.node[0].view->node[k].state, MEMBER_ALIVE));
    cr_expect(eq(str, world.node[0].view->node[k].info.host, (char *)"10.0.0.6"));
}

/* -- cost -------------------------------------------------------------------------------------- */

/* Workers are left alone while nothing happens, and so is the wire. */
Test(control, quiet_when_idle)
{
    unsigned views, packets;
    int64_t bytes;

    cluster(5);
    pass(70 * SEC); /* deletions are kept for a minute after the last join */
    views = world.node[0].views;
    packets = world.node[0].packets;
    bytes = metric_get(&world.node[0].metrics, M_GOSSIP_OUT_BYTES);
    pass(60 * SEC);
    cr_expect(eq(uint, world.node[0].views, views));
    cr_expect(le(uint, world.node[0].packets - packets, 60 * 6));
    cr_expect(le(i64, metric_get(&world.node[0].metrics, M_GOSSIP_OUT_BYTES) - bytes, 60 * 1024));
}

/* What a node says of its ring is not worth a view, however many say it. */
Test(control, few_views_for_one_newcomer)
{
    unsigned views;

    cluster(5);
    pass(10 * SEC);
    views = world.node[0].views;
    start(5);
    seeds(5, 0, 1);
    pass(20 * SEC);
    agree(6, 6);
    cr_expect(le(uint, world.node[0].views - views, 9), "one says that the cluster is whole");
}

/* The profiles are what they say: a death is known sooner or later. */
Test(control, profiles)
{
    static const struct { const char *profile; usec_t alive, dead; } row[] = {
        { "lan", SEC, 8 * SEC },
        { "local", SEC / 3, 4 * SEC },
        { "wan", 5 * SEC, 40 * SEC },
    };

    for (size_t k = 0; k < sizeof row / sizeof row[0]; k++) {
        for (int i = 0; i < 3; i++) {
            set(i, "gossip_profile", row[k].profile);
        }
        cluster(3);
        pass(30 * SEC);
        stop(2);
        pass(row[k].alive);
        cr_expect(ne(int, state_at(0, 2), MEMBER_DEAD), "%s", row[k].profile);
        pass(row[k].dead);
        cr_expect(eq(int, state_at(0, 2), MEMBER_DEAD), "%s", row[k].profile);
        teardown();
        setup();
    }
}

/* A data link that is alive speaks for its node; one that is not makes swim ask at once. */
Test(control, evidence_of_links)
{
    struct membership_out out;

    cluster(3);
    membership_peer_alive(world.node[0].control, id_of(1), world.now, &out);
    obey(0, &out);
    stop(2);
    membership_peer_silent(world.node[0].control, id_of(2), world.now, &out);
    obey(0, &out);
    pass(1200 * MSEC);
    cr_expect(ne(int, state_at(0, 2), MEMBER_ALIVE));
    membership_peer_alive(world.node[0].control, 424242, world.now, &out);
    obey(0, &out);
    agree(3, 3);
}

/* The machine of a process that was killed refuses connections: soon all workers know. */
Test(control, refused_links)
{
    struct membership_out out;

    cluster(4);
    world.refuses = true;
    stop(2);
    membership_peer_refused(world.node[0].control, id_of(2), world.now, &out);
    obey(0, &out);
    pass(8 * MSEC);
    for (int i = 0; i < 4; i++) {
        if (i != 2) {
            cr_expect(eq(int, state_at(i, 2), MEMBER_DEAD), "node %d", i);
        }
    }
    start(2);
    seeds(2, 0, 1);
    pass(SEC);
    agree(4, 4);
}

Test(control, whoever_takes_over_from_a_node_that_rests_waits_for_its_word)
{
    struct membership_out out;
    uint16_t place;

    cluster_with_copies(3);
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    pass(MSEC * 6 / 10); /* the fact has come; the threads of who rests do not live by it yet */
    place = view_find(world.node[1].view, id_of(0));
    cr_assert(eq(int, world.node[1].view->node[place].acts, false));
    cr_assert(world.node[1].view->waits);
    pass(50 * MSEC);
    cr_assert(eq(int, world.node[1].view->waits, false));
}

/* Nodes 1 and 2 cannot talk, but only node 0 can have served the keys that move. */
Test(control, takeover_waits_only_for_the_former_primary)
{
    struct membership_out out;

    cluster_with_copies(3);
    world.cut[1][2] = world.cut[2][1] = true;
    membership_leave(world.node[0].control, false, world.now, &out);
    obey(0, &out);
    pass(MSEC * 6 / 10);
    cr_expect(world.node[1].view->waits && world.node[1].view->before, "it serves its old keys");
    pass(50 * MSEC);
    cr_expect(acts(1) && acts(2) && acting(1) == 2);
    cr_expect(zero(i64, metric_get(&world.node[1].metrics, M_CLUSTER_DISAGREED)));
}

/* Whose copies others have made has no place any more: with one, whoever joined could take its keys
 * from the only one that has them. */
Test(control, who_is_replaced_has_no_place)
{
    for (int i = 0; i < 4; i++) {
        set(i, "replicas", "2");
        set(i, "replace_after", "10s");
    }
    cluster(4);
    stop(3);
    pass(8 * SEC);
    agree(4, 3);
    pass(10 * SEC);
    agree(3, 3);
    start(3);
    seeds(3, 0, 3);
    pass(5 * SEC);
    agree(4, 4);
}

/* The process that acted is gone, and cannot go on for a moment. */
Test(control, nobody_waits_for_the_word_of_who_was_started_again)
{
    uint16_t place;

    cluster_with_copies(3);
    stop(1);
    start(1);
    world.deaf[0] = true; /* so that it would take long to hear everybody's word */
    seeds(1, 0, 1);
    for (int i = 0; i < 100; i++) {
        pass(MSEC / 10);
        cr_assert(eq(int, world.node[2].view->waits, false));
    }
    place = view_find(world.node[2].view, id_of(1));
    cr_expect(eq(int, world.node[2].view->node[place].acts, false));
}

/* -- what a node was not told ------------------------------------------------------------------ */

static const struct view_node *
shown(int i, int whom)
{
    return &world.node[i].view->node[view_find(world.node[i].view, id_of(whom))];
}

/* If it stepped down, the only copies of what it could not tell others would go. */
Test(control, who_misses_something_goes_on_acting)
{
    struct membership_out out;
    struct membership_progress gap;
    uint64_t round;

    cluster_with_copies(3);
    pass(5 * SEC);
    round = world.node[0].view->copies;
    gap = (struct membership_progress){ .adopted = world.node[0].view->number, .gap = 1 };
    world.node[0].copies_late = true;
    membership_report_progress(world.node[0].control, &gap, world.now, &out);
    obey(0, &out);
    pass(MSEC / 20);
    cr_expect(world.node[0].view->past_lost, "it hides its replicas");
    pass(SEC);
    cr_expect(ne(u64, world.node[0].view->copies, round), "it copies that anew,");
    cr_expect(world.node[0].view->copies_all, "all of it,");
    cr_expect(shown(0, 0)->acts && shown(1, 0)->acts, "and acts all the while");
}

/* Its copies of the dead node's keys are the only ones. */
Test(control, node_that_missed_writes_takes_over_and_has_all_compare)
{
    struct membership_out out;
    struct membership_progress gap;

    cluster_with_copies(3);
    pass(5 * SEC);
    gap = (struct membership_progress){ .adopted = world.node[0].view->number, .gap = 1 };
    world.node[0].sweeps_late = true;
    membership_report_progress(world.node[0].control, &gap, world.now, &out);
    obey(0, &out);
    stop(1);
    pass(10 * SEC);
    cr_expect(shown(2, 2)->acts && shown(2, 0)->acts);
    cr_expect(gt(u64, world.node[0].view->compare_round, 0));
}

/* The only primary restarts empty, so the node that was joining has the only copies. */
Test(control, primary_that_restarts_empty_has_a_joining_node_compare)
{
    for (int i = 0; i < 2; i++) {
        set(i, "replicas", "2");
    }
    cluster(1);
    pass(5 * SEC);
    world.node[1].copies_late = true;
    start(1);
    seeds(1, 0, 1);
    pass(SEC);
    cr_assert(eq(int, membership_phase(world.node[1].control), PHASE_SYNCING));
    stop(0);
    start(0);
    seeds(0, 1, 2);
    pass(MSEC * 100);
    cr_expect(shown(1, 0)->acts && world.node[0].view->compare_round > 0);
    world.node[1].copies_late = false;
    pass(5 * SEC);
    cr_expect(shown(0, 0)->acts && shown(0, 1)->acts);
}

/* Of some keys: for how many nobody acts. */
static unsigned
keys_alone(const struct view *v)
{
    unsigned alone = 0;
    char text[16];

    for (int k = 0; k < 200; k++) {
        struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "key%d", k));

        alone += view_acting(v, key, hash_bytes(key.ptr, key.len)) == VIEW_NOBODY;
    }
    return alone;
}

/* Two of so many end, and come back together. */
static void
owners_come_back(int count)
{
    unsigned alone = 0;

    cluster_with_copies(count);
    stop(1);
    stop(2);
    pass(20 * SEC);
    cr_assert(zero(uint, keys_alone(world.node[0].view)));
    world.node[1].copies_late = world.node[2].copies_late = true;
    start(1);
    start(2);
    seeds(1, 0, 1);
    seeds(2, 0, 1);
    for (int i = 0; i < 1000; i++) {
        pass(MSEC);
        alone += keys_alone(world.node[0].view);
    }
    cr_expect(zero(uint, alone));
    world.node[1].copies_late = world.node[2].copies_late = false;
    pass(5 * SEC);
    cr_expect(shown(0, 1)->acts && shown(0, 2)->acts);
}

/* Others act for the keys whose owners are all away, and go on until these have copied them: if
 * nobody did, what was written meanwhile would be nobody's. */
Test(control, owners_that_come_back_together_leave_no_key_alone)
{
    owners_come_back(4);
}

/* Who is left is in the minority, and only suspects that the others are lost. */
Test(control, nor_do_they_where_one_is_left)
{
    owners_come_back(3);
}

/* -- all nodes end at once --------------------------------------------------------------------- */

static void
outage(int count, usec_t apart)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", "2");
    }
    cluster(3);
    for (int i = 0; i < NODES; i++) {
        world.node[i].has_disk = true;
    }
    for (int i = 0; i < count; i++) {
        stop(i);
        pass(apart);
    }
    pass(SEC);
}

static void
start_again(int i)
{
    world.node[i].rejoined = false;
    start(i);
    seeds(i, 0, 3);
}

/* A power failure: whoever has what others lack shows it again, and nobody has to copy all. */
Test(control, all_that_are_back_go_on_with_what_they_had)
{
    outage(3, 0);
    for (int i = 0; i < 3; i++) {
        start_again(i);
        pass(SEC);
        cr_expect(eq(int, acts(i), i == 2), "node %d waits for the last one", i);
    }
    pass(SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(acts(i) && !world.node[i].rejoined, "node %d", i);
    }
}

/* They wait first, since the missing node may have later writes. */
Test(control, nodes_serve_their_copies_after_an_outage_with_a_missing_node)
{
    outage(3, 0);
    start_again(0);
    start_again(1);
    pass(25 * SEC);
    cr_expect(eq(int, acts(0) + acts(1), 0));
    pass(15 * SEC);
    cr_expect(acts(0) && acts(1));
    cr_expect(gt(uint, world.node[0].noted[MEMBERSHIP_OUTAGE], 0));
    cr_expect(world.node[0].compared && world.node[1].compared);
    cr_expect(not(world.node[0].rejoined || world.node[1].rejoined));
    agree(3, 2);
    start_again(2);
    pass(10 * SEC);
    agree(3, 3);
    cr_expect(world.node[2].rejoined);
}

static void
start_with_keys(int i, int keys)
{
    world.keys[i] = keys;
    start_again(i);
}

/* Each was given a new key of its own.  With a common one they go on with what they had, however
 * long it took to see that, and one after the other. */
Test(control, who_is_shut_out_keeps_what_it_has)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i + 1);
        pass(20 * SEC);
    }
    pass(600 * SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(membership_is_locked_out(world.node[i].control), "node %d", i);
    }
    for (int i = 0; i < 3; i++) {
        stop(i);
        pass(i < 2 ? 100 * SEC : 5 * SEC);
        cr_expect(i == 2 || !acts(2), "it does not forget that there were others");
        start_with_keys(i, 9);
        pass(i == 0 ? 100 * SEC : 20 * SEC);
    }
    for (int i = 0; i < 3; i++) {
        cr_expect(acts(i) && !world.node[i].rejoined, "node %d", i);
        cr_expect(eq(int, membership_is_locked_out(world.node[i].control), false));
    }
}

/* One of three was started with an old key. */
Test(control, who_is_shut_out_does_not_go_its_own_way)
{
    for (int disk = 0; disk < 2; disk++) {
        teardown();
        setup();
        outage(1, 0);
        set(0, "join", "somewhere");
        world.node[0].has_disk = disk != 0;
        start_with_keys(0, 1);
        pass(300 * SEC);
        cr_expect(eq(int, membership_phase(world.node[0].control), PHASE_JOINING));
        cr_expect(acts(1) && acts(2));
        stop(0);
        start_with_keys(0, 0);
        pass(10 * SEC);
        cr_expect(acts(0) && acts(1) && acts(2));
    }
}

/* Two of three are given the right keys, and the third a while later. */
Test(control, who_has_records_waits_for_who_shuts_it_out)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i + 1);
    }
    pass(60 * SEC);
    for (int i = 0; i < 3; i++) {
        stop(i);
        pass(2 * SEC);
        start_with_keys(i, 9);
        pass(i == 1 ? 300 * SEC : 20 * SEC);
    }
    for (int i = 0; i < 3; i++) {
        cr_expect(acts(i) && !world.node[i].rejoined, "node %d", i);
    }
}

/* ... but not for ever, if nobody looks after that one. */
Test(control, who_has_records_goes_on_without_who_shuts_it_out)
{
    outage(3, 0);
    set(0, "join", "somewhere");
    for (int i = 0; i < 3; i++) {
        start_with_keys(i, i < 2 ? 1 : 2);
    }
    pass(500 * SEC);
    cr_expect(eq(int, acts(0) + acts(1) + acts(2), 0));
    pass(200 * SEC);
    cr_expect(acts(0) && acts(1) && !acts(2));
}

/* One of three has a wrong key, and nobody has anything to lose. */
Test(control, who_has_a_wrong_key_holds_nobody_up)
{
    start_with_keys(2, 2);
    start_with_keys(0, 1);
    pass(5 * SEC);
    cr_expect(membership_is_locked_out(world.node[0].control));
    start_with_keys(1, 1);
    pass(20 * SEC);
    cr_expect(acts(0) && acts(1));
    cr_expect(eq(int, membership_is_locked_out(world.node[0].control), false));
    stop(2);
    start_with_keys(2, 1);
    pass(10 * SEC);
    cr_expect(acts(0) && acts(1) && acts(2));
}

/* The last one to end acted for the keys of the others. */
Test(control, who_ended_earlier_does_not_go_on)
{
    outage(3, 10 * SEC);
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(60 * SEC);
    for (int i = 0; i < 3; i++) {
        cr_expect(acts(i), "node %d", i);
    }
    cr_expect(world.node[0].rejoined && world.node[1].rejoined);
}

Test(control, who_was_started_again_alone_has_its_records_confirmed)
{
    outage(1, 0);
    start_again(0);
    pass(100 * MSEC);
    cr_expect(world.node[0].rejoined);
    pass(10 * SEC);
    cr_expect(acts(0) && acts(1) && acts(2));
    cr_expect(eq(int, world.node[1].rejoined + world.node[2].rejoined, 0));
}

/* A node hears that another one is there, and nothing of the ring. */
static void
hear_of(int i, int whom)
{
    struct member_info info = shown(whom, whom)->info;
    struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info };
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .from = info.id,
                                     .nonce = info.nonce,
                                     .sequence = 1 << 30 };
    struct membership_out out;
    char packet[GOSSIP_PACKET_MAX];
    size_t n = gossip_codec_write_header(&h, packet, sizeof packet);

    n += gossip_codec_write(&m, packet + n, sizeof packet - n);
    membership_datagram(world.node[i].control, &info.addr, slice_of(packet, n), world.now, &out);
    obey(i, &out);
}

/* That somebody lives on is known before his facts are: whoever took his place then would act for
 * keys that the other one has, with nothing. */
Test(control, who_is_back_waits_for_the_facts_of_one_that_lives)
{
    outage(2, 0);
    pass(10 * SEC);
    cr_assert(acts(2));
    world.cut[0][2] = world.cut[2][0] = world.cut[1][2] = world.cut[2][1] = true;
    start_again(0);
    start_again(1);
    pass(100 * MSEC);
    hear_of(0, 2);
    pass(100 * MSEC);
    cr_expect(eq(int, membership_phase(world.node[0].control), PHASE_JOINING));
    world.cut[0][2] = world.cut[2][0] = world.cut[1][2] = world.cut[2][1] = false;
    world.deaf[0] = world.deaf[1] = true;
    pass(SEC);
    cr_expect(shown(0, 2)->acts, "it asks for them");
    world.deaf[0] = world.deaf[1] = false;
    pass(20 * SEC);
    cr_expect(acts(0) && acts(1) && acts(2));
    cr_expect(not(world.node[2].rejoined));
}

/* -- all nodes are stopped at once ------------------------------------------------------------- */

static void
leave(int i)
{
    struct membership_out out;

    membership_leave(world.node[i].control, false, world.now, &out);
    obey(i, &out);
}

static bool
has_left(int i)
{
    return membership_has_left(world.node[i].control);
}

/* Nodes with data directories, and refused connections to those that have ended. */
static void
cluster_with_disks(int count, const char *replicas)
{
    for (int i = 0; i < NODES; i++) {
        set(i, "replicas", replicas);
        set(i, "data_dir", "somewhere");
        world.node[i].has_disk = true;
    }
    world.refuses = true;
    cluster(count);
    pass(5 * SEC);
}

/* Their processes end as soon as they may, as daemon/cluster/cluster_io does; returns how long that
 * took. */
static usec_t
end_all(int count)
{
    const usec_t began = world.now;
    usec_t left[NODES] = { 0 };
    int running;

    do {
        running = 0;
        pass(MSEC);
        cr_assert(lt(i64, world.now - began, 60 * SEC));
        for (int i = 0; i < count; i++) {
            if (world.node[i].control && has_left(i) && left[i] == 0) {
                left[i] = world.now;
            } else if (world.node[i].control && has_left(i) && world.now - left[i] > 300 * MSEC) {
                stop(i);
            }
            running += world.node[i].control != NULL;
        }
    } while (running > 0);
    return world.now - began;
}

static void
all_go_on(int count)
{
    for (int i = 0; i < count; i++) {
        start_again(i);
    }
    pass(3 * SEC);
    for (int i = 0; i < count; i++) {
        cr_expect(acts(i) && !world.node[i].rejoined, "node %d", i);
    }
}

Test(control, all_that_are_stopped_go_on_with_what_they_had)
{
    static const usec_t apart[] = { 0, MSEC / 4, MSEC, 100 * MSEC, 900 * MSEC };

    for (size_t k = 0; k < sizeof apart / sizeof apart[0]; k++) {
        cluster_with_disks(3, "2");
        for (int i = 0; i < 3; i++) {
            leave(i);
            pass(i < 2 ? apart[k] : 0);
        }
        cr_expect(le(i64, end_all(3), 410 * MSEC));
        all_go_on(3);
        teardown();
        setup();
    }
}

/* News go by chance, and this one costs all records if it does not come. */
Test(control, who_has_not_heard_that_another_ends_asks_it)
{
    cluster_with_disks(3, "2");
    world.deaf[0] = true;
    for (int i = 0; i < 3; i++) {
        leave(i);
    }
    (void)end_all(3);
    world.deaf[0] = false;
    all_go_on(3);
}

Test(control, two_that_are_stopped_go_on_with_what_they_had)
{
    cluster_with_disks(2, "2");
    leave(0);
    leave(1);
    (void)end_all(2);
    all_go_on(2);
}

/* With one copy of each key who is stopped alone hands his over; not so if all are stopped. */
Test(control, single_copies_stay_where_they_are)
{
    cluster_with_disks(3, "1");
    for (int i = 0; i < 3; i++) {
        leave(i);
    }
    pass(50 * MSEC);
    agree(3, 3);
    (void)end_all(3);
    all_go_on(3);
    leave(0);
    pass(2 * SEC);
    cr_expect(has_left(0));
    cr_expect(eq(uint, places(1), 2));
}

/* A node without keys has nothing to take over, and says nothing of who has. */
Test(control, a_proxy_may_go_on)
{
    set(3, "weight", "0");
    cluster_with_disks(4, "2");
    for (int i = 0; i < 3; i++) {
        leave(i);
    }
    (void)end_all(3);
    pass(20 * SEC);
    all_go_on(3);
}

/* The first to end has gone before the last has heard of all: nobody takes over from it. */
Test(control, who_is_killed_while_all_end_loses_nothing)
{
    struct membership_out out;

    cluster_with_disks(3, "2");
    leave(0);
    leave(1);
    pass(MSEC);
    stop(0);
    membership_peer_refused(world.node[1].control, id_of(0), world.now, &out);
    obey(1, &out);
    pass(MSEC);
    leave(2);
    (void)end_all(3);
    all_go_on(3);
}

/* Who says that it ends serves until others do, and that is soon. */
Test(control, who_is_stopped_alone_is_replaced_soon)
{
    cluster_with_disks(3, "2");
    leave(0);
    pass(990 * MSEC);
    cr_expect(acts(0) && shown(1, 0)->acts && !has_left(0));
    pass(30 * MSEC);
    cr_expect(has_left(0));
    cr_expect(not(shown(1, 0)->acts));
    cr_expect(acts(1) && acts(2));
}

/* One goes on: it acts for the keys of the others, and they do not go on with what they had. */
Test(control, one_that_is_not_stopped_takes_over)
{
    cluster_with_disks(3, "2");
    leave(0);
    pass(100 * MSEC);
    leave(1);
    pass(1050 * MSEC);
    cr_expect(has_left(0) && has_left(1));
    cr_expect(acts(2) && acting(2) == 1);
    stop(0);
    stop(1);
    pass(SEC);
    leave(2);
    cr_expect(has_left(2), "nobody is there to wait for");
    pass(300 * MSEC);
    stop(2);
    for (int i = 0; i < 3; i++) {
        start_again(i);
    }
    pass(10 * SEC);
    cr_expect(acts(0) && acts(1) && acts(2));
    cr_expect(world.node[0].rejoined && world.node[1].rejoined && !world.node[2].rejoined);
}

/* The one that ended last comes last: the others have gone on without it meanwhile. */
Test(control, who_comes_late_does_not_go_on)
{
    cluster_with_disks(2, "2");
    leave(0);
    pass(SEC);
    stop(0);
    pass(SEC);
    stop(1);
    start_again(0);
    pass(40 * SEC);
    cr_expect(acts(0) && world.node[0].noted[MEMBERSHIP_OUTAGE] == 1);
    start_again(1);
    pass(10 * SEC);
    cr_expect(acts(0) && acts(1));
    cr_expect(world.node[1].rejoined, "it would show what the other one has changed");
}

/* Without a data directory there is nothing to go on with, and no reason to wait. */
Test(control, who_keeps_nothing_ends_at_once)
{
    cluster_with_copies(3);
    leave(0);
    pass(10 * MSEC);
    cr_expect(has_left(0));
}

/* All of so many are restarted one by one, and nobody waited until the first one had its copies
 * again. */
static void
restart_in_haste(int count)
{
    cluster_with_copies(count);
    leave(1);
    pass(400 * MSEC);
    stop(1);
    world.node[1].copies_late = true;
    start_again(1);
    pass(SEC);
    leave(0);
    pass(10 * SEC);
    cr_expect(view_acts(world.node[0].view) && !has_left(0), "it has what nobody else has");
    world.node[1].copies_late = false;
    pass(SEC);
    cr_expect(has_left(0));
    cr_expect(acts(1));
}

Test(control, who_has_what_others_still_copy_waits_for_them)
{
    restart_in_haste(2);
}

Test(control, so_it_does_where_others_act)
{
    restart_in_haste(3);
}

/* ... but not for ever. */
Test(control, who_copies_without_end_holds_up_nobody)
{
    for (int i = 0; i < 2; i++) {
        set(i, "replicas", "2");
        set(i, "drain_timeout", "3s");
    }
    cluster(2);
    leave(1);
    pass(400 * MSEC);
    stop(1);
    world.node[1].copies_late = true;
    start_again(1);
    pass(SEC);
    leave(0);
    pass(2900 * MSEC);
    cr_expect(not(has_left(0)));
    pass(200 * MSEC);
    cr_expect(has_left(0));
}

/* An operator who wants it off the ring for good gets that, also if it was just stopped. */
Test(control, for_good_goes_before)
{
    struct membership_out out;

    cluster_with_disks(3, "2");
    leave(0);
    pass(10 * MSEC);
    membership_leave(world.node[0].control, true, world.now, &out);
    obey(0, &out);
    pass(SEC);
    cr_expect(has_left(0));
    cr_expect(eq(uint, places(1), 2));
}
