/*
 * Tests the keyring among a few in-memory nodes: how a change spreads, which nodes are refused, and
 * how encryption is enabled in a running cluster.
 */
#include "membership/gossip_crypto.h"
#include "membership/membership.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#define NODES   4
#define SEC     USEC_PER_SEC
#define START   (1750000000 * SEC)
#define FLIGHTS 4096
#define DELAY   USEC_PER_MSEC

struct one {
    struct settings    settings;
    struct metrics     metrics;
    struct membership *control; /* NULL: it does not run */
    struct view       *view;
    struct keyring     kept;    /* as its file would have it; count 0: it has none */
    usec_t             wake;
    usec_t             behind;  /* its clock */
    unsigned           refused[GOSSIP_CRYPTO_REPLAY + 1]; /* notes */
    unsigned           changes;
};

struct flight {
    usec_t at;
    int    from, to;
    size_t len;
    char   bytes[GOSSIP_PACKET_MAX];
};

static struct world {
    usec_t        now;
    struct one    node[NODES];
    bool          deaf[NODES]; /* nothing comes to it, nor from it */
    struct flight flight[FLIGHTS]; /* a ring */
    size_t        first, end;
} world;

static struct addr
addr_of(int i)
{
    return (struct addr){ .ip = { [10] = 0xff, [11] = 0xff, 10, 0, 0, (uint8_t)(i + 1) },
                                  .port = 21211 };
}

static int
node_at(const struct addr *a)
{
    return a->ip[15] - 1;
}

static usec_t
clock_of(int i)
{
    return world.now - world.node[i].behind;
}

static void obey(int i, const struct membership_out *out);

static bool
is_required(int i)
{
    return world.node[i].kept.count > 0 &&
           world.node[i].settings.cluster.cluster_encrypt == SETTINGS_ENCRYPT_REQUIRE;
}

/* Exchanges full states at once, as over a permanent connection. */
static void
sync_with(int from, int to)
{
    struct addr a = addr_of(from), b = addr_of(to);
    struct membership_out out;
    struct buf asked = { 0 }, answer = { 0 };
    bool secret;

    if (to < 0 || to >= NODES || !world.node[to].control || world.deaf[from] || world.deaf[to]) {
        return;
    }
    secret = is_required(from) && is_required(to);
    if (secret && !keyring_find(&world.node[to].kept, world.node[from].kept.key[0].id)) {
        return; /* the connection would break */
    }
    cr_assert(membership_write_state(world.node[from].control, true, secret, &b, &asked));
    membership_on_state(world.node[to].control, false, secret, &a, slice_of(asked.ptr, asked.len),
                        clock_of(to), &out);
    obey(to, &out);
    cr_assert(membership_write_state(world.node[to].control, false, secret, &a, &answer));
    membership_on_state(world.node[from].control, true, secret, &b,
                        slice_of(answer.ptr, answer.len), clock_of(from), &out);
    obey(from, &out);
    buf_free(&asked);
    buf_free(&answer);
}

static void
obey(int i, const struct membership_out *out)
{
    struct one *n = &world.node[i];
    struct addr sync[16];
    size_t syncs = out->sync_count < 16 ? out->sync_count : 16;

    for (size_t k = 0; k < out->send_count; k++) {
        struct flight *f = &world.flight[world.end++ % FLIGHTS];

        cr_assert(world.end - world.first < FLIGHTS);
        *f = (struct flight){ .at = world.now + DELAY, .from = i,
                              .to = node_at(&out->send[k].addr), .len = out->send[k].bytes.len };
        memcpy(f->bytes, out->send[k].bytes.ptr, f->len);
    }
    for (size_t k = 0; k < out->note_count; k++) {
        n->refused[out->note[k].kind == MEMBERSHIP_UNREADABLE_PACKET ? out->note[k].change : 0] +=
            out->note[k].kind == MEMBERSHIP_UNREADABLE_PACKET;
        n->changes += out->note[k].kind == MEMBERSHIP_KEYS;
    }
    if (out->view) {
        view_free(n->view);
        n->view = out->view;
    }
    if (out->keys) {
        n->kept = *out->keys;
    }
    n->wake = out->wake_at + n->behind;
    if (syncs > 0) {
        memcpy(sync, out->sync, syncs * sizeof *sync);
    }
    for (size_t k = 0; k < syncs; k++) {
        sync_with(i, node_at(&sync[k]));
    }
}

static void
arrive(const struct flight *f)
{
    struct addr from = addr_of(f->from);
    struct membership_out out;

    if (f->to >= 0 && f->to < NODES && world.node[f->to].control && !world.deaf[f->to] &&
        !world.deaf[f->from]) {
        membership_datagram(world.node[f->to].control, &from, slice_of(f->bytes, f->len),
                            clock_of(f->to), &out);
        obey(f->to, &out);
    }
}

static void
pass(usec_t time)
{
    const usec_t end = world.now + time;

    while (world.now < end) {
        usec_t next = end;

        for (int i = 0; i < NODES; i++) {
            next = world.node[i].control && world.node[i].wake < next ? world.node[i].wake : next;
        }
        if (world.first < world.end && world.flight[world.first % FLIGHTS].at <= next) {
            struct flight f = world.flight[world.first++ % FLIGHTS];

            world.now = f.at;
            arrive(&f);
            continue;
        }
        world.now = next > world.now ? next : world.now + 1;
        for (int i = 0; i < NODES; i++) {
            struct one *n = &world.node[i];
            struct membership_out out;

            if (n->control && n->wake <= world.now) {
                struct membership_progress done = { .seen = n->view->number,
                                                    .adopted = n->view->number,
                                                    .swept = n->view->held_number,
                                                    .copied = n->view->copies };

                membership_report_progress(n->control, &done, clock_of(i), &out);
                obey(i, &out);
            }
        }
    }
}

static void
set(int i, const char *name, const char *value)
{
    cr_assert(settings_set(&world.node[i].settings, name, value, NULL) == ERR_OK);
}

static void
start(int i)
{
    struct one *n = &world.node[i];
    struct membership_config config = {
        .settings = &n->settings,
        .metrics = &n->metrics,
        .keys = n->kept.count > 0 ? &n->kept : NULL,
        .seed = (uint64_t)i + 1,
        .self = { .id = (node_id)(100 + i), .nonce = (uint64_t)clock_of(i),
                  .addr = addr_of(i), .client_port = 11211, .workers = 1 },
    };
    struct addr seed = addr_of(i == 0 ? 1 : 0);
    struct membership_out out;

    snprintf(config.self.host, sizeof config.self.host, "10.0.0.%d", i + 1);
    n->control = membership_new(&config, clock_of(i));
    cr_assert(n->control != NULL);
    membership_tick(n->control, clock_of(i), &out);
    obey(i, &out);
    membership_seeds(n->control, &seed, 1, clock_of(i), &out);
    obey(i, &out);
}

static void
stop(int i)
{
    struct one *n = &world.node[i];

    membership_free(n->control);
    view_free(n->view);
    n->control = NULL;
    n->view = NULL;
}

static uint64_t
key_bytes(int value, uint8_t out[KEYRING_KEY])
{
    memset(out, value, KEYRING_KEY);
    return keyring_id(out);
}

/* Starts all nodes, each with this one key (0: none), as from a handwritten file. */
static void
cluster(int key, const char *encrypt)
{
    uint8_t bytes[KEYRING_KEY];

    world.now = START;
    for (int i = 0; i < NODES; i++) {
        settings_defaults(&world.node[i].settings);
        set(i, "cluster_encrypt", encrypt);
        set(i, i == 0 ? "cluster" : "join", i == 0 ? "yes" : "somewhere");
        if (key != 0) {
            (void)key_bytes(key, bytes);
            cr_assert(keyring_install(&world.node[i].kept, bytes, 0) == ERR_OK);
            world.node[i].kept.stamp = 0;
        }
        start(i);
        pass(SEC);
    }
    pass(5 * SEC);
}

static void
teardown(void)
{
    for (int i = 0; i < NODES; i++) {
        stop(i);
    }
}

TestSuite(membership_keys, .fini = teardown);

static int64_t
count_of(int i, enum metric m)
{
    return metric_get(&world.node[i].metrics, m);
}

static int64_t
count_all(enum metric m)
{
    int64_t sum = 0;

    for (int i = 0; i < NODES; i++) {
        sum += count_of(i, m);
    }
    return sum;
}

static void
check_members(size_t wanted)
{
    for (int i = 0; i < NODES; i++) {
        cr_expect(eq(sz, membership_alive(world.node[i].control), wanted), "as node %d sees it", i);
    }
}

static err_t
change(int i, enum keyring_change what, int key)
{
    struct membership_out out;
    uint8_t bytes[KEYRING_KEY];
    uint64_t id = key_bytes(key, bytes);
    err_t e = membership_key(world.node[i].control, what, id, bytes, world.now, &out);

    obey(i, &out);
    return e;
}

static void
check_rings(unsigned count, int first)
{
    uint8_t bytes[KEYRING_KEY];
    uint64_t id = key_bytes(first, bytes);

    for (int i = 0; i < NODES; i++) {
        cr_expect(eq(uint, world.node[i].kept.count, count), "of node %d", i);
        cr_expect(eq(u64, world.node[i].kept.key[0].id, id), "of node %d", i);
        cr_expect(eq(i64, count_of(i, M_CLUSTER_KEYS_BEHIND), 0), "as node %d sees it", i);
    }
}

Test(membership_keys, key_is_rotated_in_a_running_cluster)
{
    cluster(1, "require");
    check_members(NODES);
    cr_assert(eq(int, change(0, KEYRING_INSTALL, 2), ERR_OK));
    cr_expect(eq(int, change(0, KEYRING_USE, 2), ERR_DENIED), "no other node has it yet");
    pass(3 * SEC);
    check_rings(2, 1);
    cr_assert(eq(int, change(3, KEYRING_USE, 2), ERR_OK), "any node may be told");
    cr_expect(eq(int, change(3, KEYRING_REMOVE, 1), ERR_DENIED), "the others still use it");
    pass(3 * SEC);
    check_rings(2, 2);
    cr_expect(eq(int, change(1, KEYRING_REMOVE, 2), ERR_DENIED), "it is in use");
    cr_expect(eq(int, change(1, KEYRING_REMOVE, 3), ERR_UNKNOWN));
    cr_assert(eq(int, change(1, KEYRING_REMOVE, 1), ERR_OK));
    pass(3 * SEC);
    check_rings(1, 2);
    check_members(NODES);
    cr_expect(eq(i64, count_all(M_CLUSTER_SUSPECTED), 0), "no node was suspected");
    cr_expect(eq(i64, count_all(M_GOSSIP_REPLAYED) + count_all(M_GOSSIP_FORGED), 0));
    cr_expect(eq(uint, world.node[2].changes, 3), "each change is noted once");
}

/* An operator is to know of it before that node ends. */
Test(membership_keys, failure_to_save_keys_reaches_all_nodes)
{
    cluster(1, "require");
    for (int saved = 0; saved < 2; saved++) {
        membership_keys_saved(world.node[2].control, saved == 1);
        pass(3 * SEC);
        for (int i = 0; i < NODES; i++) {
            const struct view *v = membership_view(world.node[i].control);

            cr_assert(eq(uint, v->count, NODES));
            for (uint16_t m = 0; m < v->count; m++) {
                const struct member_info *info = &v->node[m].info;

                cr_expect(eq(int, (info->features & CLUSTER_KEYS_UNSAVED) != 0,
                             saved == 0 && info->id == 102), "as node %d sees it", i);
            }
        }
    }
}

/* It learns the keys and which nodes have them in one step, so no later event triggers a
 * recount. */
Test(membership_keys, last_node_to_get_the_keyring_is_not_counted_as_behind)
{
    cluster(1, "require");
    world.deaf[3] = true;
    cr_assert(eq(int, change(0, KEYRING_INSTALL, 2), ERR_OK));
    pass(SEC / 2);
    world.deaf[3] = false;
    sync_with(3, 0);
    cr_expect(eq(uint, world.node[3].kept.count, 2));
    cr_expect(eq(i64, count_of(3, M_CLUSTER_KEYS_BEHIND), 0));
}

/* The file of a node is as it was written first. */
static void
file_is_old(int i)
{
    struct keyring *r = &world.node[i].kept;

    *r = (struct keyring){ .count = 1 };
    r->key[0].id = key_bytes(1, r->key[0].bytes);
}

Test(membership_keys, returning_node_with_one_valid_key_gets_the_keyring)
{
    cluster(1, "require");
    stop(3);
    pass(20 * SEC);
    cr_assert(eq(int, change(0, KEYRING_INSTALL, 2), ERR_OK));
    pass(3 * SEC);
    cr_expect(eq(int, change(0, KEYRING_USE, 2), ERR_DENIED), "a node in the ring will be back");
    start(3);
    pass(5 * SEC);
    check_rings(2, 1);
    cr_assert(eq(int, change(0, KEYRING_USE, 2), ERR_OK));
    pass(3 * SEC);

    stop(3);
    file_is_old(3);
    start(3);
    pass(5 * SEC);
    check_rings(2, 2);
    check_members(NODES);

    cr_assert(eq(int, change(0, KEYRING_REMOVE, 1), ERR_OK));
    pass(3 * SEC);
    stop(3);
    file_is_old(3);
    pass(20 * SEC);
    start(3);
    pass(10 * SEC);
    cr_expect(eq(uint, world.node[3].kept.count, 1), "no node sends it the new key");
    cr_expect(eq(uint, world.node[3].view->count, 1), "it stays alone");
}

Test(membership_keys, encryption_is_turned_on_by_restarts)
{
    static const char *const step[] = { "accept", "prefer", "require" };
    uint8_t bytes[KEYRING_KEY];

    cluster(0, "require");
    check_members(NODES);
    cr_expect(eq(int, change(0, KEYRING_INSTALL, 1), ERR_UNKNOWN), "it has no ring");
    (void)key_bytes(1, bytes);
    for (size_t s = 0; s < sizeof step / sizeof *step; s++) {
        for (int i = 0; i < NODES; i++) {
            stop(i);
            pass(SEC / 10);
            set(i, "cluster_encrypt", step[s]);
            if (s == 0) {
                cr_assert(keyring_install(&world.node[i].kept, bytes, 0) == ERR_OK);
                world.node[i].kept.stamp = 0;
            }
            start(i);
            pass(3 * SEC);
            check_members(NODES);
        }
    }
    cr_expect(eq(i64, count_all(M_GOSSIP_PLAIN), 0));
    cr_expect(eq(i64, count_all(M_GOSSIP_NO_KEY), 0));
    check_rings(1, 1);
}

/* Both sides of a split network change the ring, at the same time by a clock that is behind. */
Test(membership_keys, one_of_two_concurrent_changes_wins)
{
    cluster(1, "require");
    for (int i = 0; i < NODES; i++) {
        world.node[i].kept.stamp = world.now + 3600 * SEC;
        stop(i);
        start(i);
    }
    pass(10 * SEC);
    world.deaf[3] = true;
    cr_assert(change(0, KEYRING_INSTALL, 2) == ERR_OK && change(3, KEYRING_INSTALL, 3) == ERR_OK);
    cr_assert(eq(i64, world.node[0].kept.stamp, world.node[3].kept.stamp));
    pass(2 * SEC);
    world.deaf[3] = false;
    pass(5 * SEC);
    check_rings(2, 1);
    for (int i = 1; i < NODES; i++) {
        cr_expect(eq(u64, world.node[i].kept.key[1].id, world.node[0].kept.key[1].id));
    }
}

/* A datagram comes from somewhere. */
static void
hear(int to, struct slice bytes)
{
    struct addr from = addr_of(77);
    struct membership_out out;

    membership_datagram(world.node[to].control, &from, bytes, world.now, &out);
    obey(to, &out);
}

/* Says that node 1 is dead, and brings a ring with one key. */
static size_t
lie(char packet[GOSSIP_PACKET_MAX], uint8_t flags, usec_t stamp)
{
    struct gossip_codec_header h = { .label = gossip_codec_label("magpie"),
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .flags = flags,
                                     .from = 102,
                                     .nonce = 1,
                                     .sequence = 1 };
    struct gossip_message dead = { .kind = GOSSIP_DEAD, .id = 101, .from = 102,
                                   .incarnation = UINT64_MAX / 2 };
    struct gossip_message keys = { .kind = GOSSIP_KEYS, .stamp = stamp };
    char bytes[KEYRING_KEY] = { 66 };
    size_t n = gossip_codec_write_header(&h, packet, GOSSIP_PACKET_MAX);

    keys.keys = slice_of(bytes, sizeof bytes);
    n += gossip_codec_write(&dead, packet + n, GOSSIP_PACKET_MAX - n);
    return n + gossip_codec_write(&keys, packet + n, GOSSIP_PACKET_MAX - n);
}

Test(membership_keys, unauthenticated_nodes_are_rejected)
{
    struct keyring other = { 0 };
    struct gossip_crypto *e;
    char packet[GOSSIP_PACKET_MAX];
    uint8_t bytes[KEYRING_KEY];
    size_t n;

    cluster(1, "require");
    hear(0, slice_of(packet, lie(packet, 0, START * 2)));
    cr_expect(eq(i64, count_of(0, M_GOSSIP_PLAIN), 1));
    cr_expect(eq(uint, world.node[0].refused[GOSSIP_CRYPTO_OK], 1));

    (void)key_bytes(9, bytes);
    cr_assert(keyring_install(&other, bytes, 1) == ERR_OK);
    e = gossip_crypto_new(&other, "magpie", 102, 1);
    n = gossip_crypto_seal(e, other.key[0].id, 1, packet,
                           lie(packet, GOSSIP_CODEC_FLAG_SEALED, START * 2));
    hear(0, slice_of(packet, n));
    cr_expect(eq(i64, count_of(0, M_GOSSIP_NO_KEY), 1));
    /* The id of the right key is no secret. */
    memcpy(packet + n - GOSSIP_CODEC_SEAL, &world.node[0].kept.key[0].id, 8);
    hear(0, slice_of(packet, n));
    cr_expect(eq(i64, count_of(0, M_GOSSIP_FORGED), 1));
    gossip_crypto_free(e);

    pass(5 * SEC);
    check_members(NODES);
    check_rings(1, 1);
}

/* What was recorded is sent again, to all, in another order. */
Test(membership_keys, replayed_packets_are_rejected)
{
    static struct flight recorded[FLIGHTS];
    int64_t in, replayed = 0;
    size_t first, count;

    cluster(1, "require");
    first = world.first;
    count = world.first < FLIGHTS ? world.first : FLIGHTS;
    memcpy(recorded, world.flight, sizeof recorded);
    in = count_all(M_GOSSIP_REPLAYED);
    cr_assert(eq(i64, in, 0));
    cr_assert(lt(sz, 100, count));
    for (size_t i = 0; i < count; i++) {
        struct flight *f = &recorded[(first - 1 - i) % FLIGHTS];

        if (f->to >= 0 && f->to < NODES) {
            hear(f->to, slice_of(f->bytes, f->len));
            replayed++;
        }
    }
    cr_expect(eq(i64, count_all(M_GOSSIP_REPLAYED), replayed));
    cr_expect(eq(i64, count_all(M_CLUSTER_SUSPECTED), 0));
    check_members(NODES);
}

/* A node is started for the third time, and its clock has been set right meanwhile. */
Test(membership_keys, a_run_that_seems_older_is_heard)
{
    cluster(1, "require");
    for (int run = 0; run < 2; run++) {
        stop(3);
        world.node[3].behind = run * 60 * SEC;
        start(3);
        pass(3 * SEC);
        check_members(NODES);
    }
    cr_expect(eq(i64, count_all(M_CLUSTER_SUSPECTED), 0));
}

/* A member has the keys, and may yet say what is not so. */
Test(membership_keys, unchangeable_keyring_is_refused)
{
    const struct addr from = addr_of(77);
    char packet[GOSSIP_PACKET_MAX];
    struct membership_out out;

    cluster(1, "require");
    membership_on_state(world.node[0].control, true, true, &from,
                        slice_of(packet, lie(packet, 0, INT64_MAX)), world.now, &out);
    obey(0, &out);
    check_rings(1, 1);
    cr_expect(eq(int, change(0, KEYRING_INSTALL, 2), ERR_OK));
}

/* The keys were changed at a node with a wrong clock, as after a boot without a battery. */
Test(membership_keys, keyring_from_the_future_can_be_changed)
{
    cluster(1, "require");
    stop(3);
    world.node[3].kept.stamp = world.now + 365 * 24 * 3600 * SEC * 80;
    start(3);
    pass(3 * SEC);
    for (int i = 0; i < 2; i++) {
        cr_expect(eq(int, change(3 * i, KEYRING_INSTALL, 2 + i), ERR_OK));
        pass(3 * SEC);
        check_rings(2 + (unsigned)i, 1);
    }
}

/* While encryption is being enabled, nodes accept both forms, and an attacker can send either. */
Test(membership_keys, keyring_in_plaintext_datagram_is_ignored)
{
    const struct addr from = addr_of(1);
    struct buf state = { 0 };
    char packet[GOSSIP_PACKET_MAX];
    struct membership_out out;

    cluster(1, "prefer");
    cr_assert(membership_write_state(world.node[1].control, true, true, &from, &state));
    membership_on_state(world.node[0].control, true, true, &from, slice_of(state.ptr, state.len),
                        world.now, &out);
    obey(0, &out);
    buf_free(&state);
    hear(0, slice_of(packet, lie(packet, 0, world.now + 3600 * SEC)));
    check_rings(1, 1);
}

/* Keys are sent and accepted only over encrypted connections. */
Test(membership_keys, exposed_keyring_is_ignored)
{
    const struct addr from = addr_of(1);
    struct buf plain = { 0 }, secret = { 0 };
    char packet[GOSSIP_PACKET_MAX];
    struct membership_out out;
    struct gossip_crypto *e;
    size_t n;

    cluster(1, "require");
    n = lie(packet, 0, world.now);
    membership_on_state(world.node[0].control, true, false, &from, slice_of(packet, n), world.now,
                        &out);
    obey(0, &out);
    e = gossip_crypto_new(&world.node[0].kept, "magpie", 102, 1);
    n = gossip_crypto_seal(e, world.node[0].kept.key[0].id, 1, packet,
                           lie(packet, GOSSIP_CODEC_FLAG_SEALED, world.now));
    hear(0, slice_of(packet, n));
    gossip_crypto_free(e);
    check_rings(1, 1);

    cr_assert(membership_write_state(world.node[0].control, true, false, &from, &plain) &&
              membership_write_state(world.node[0].control, true, true, &from, &secret));
    cr_expect(eq(sz, secret.len - plain.len, 3 + 8 + 4 + 1 + KEYRING_KEY));
    buf_free(&plain);
    buf_free(&secret);
}
