#include "proto/gossip_codec.h"
#include "types/member_level.h"
#include "base/rng.h"
#include "crypto/keyring.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KINDS 25 /* messages that messages_make() makes */

static const struct member_info full = {
    .id = UINT64_C(0x1122334455667788),
    .incarnation = UINT64_C(0xfffffffffffffffe),
    .nonce = UINT64_C(0x8877665544332211),
    .addr = { { 0x20, 1, 0xd, 0xb8, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12 }, 65535 },
    .client_port = 11211,
    .weight = 65534,
    .workers = 64,
    .phase = PHASE_LEFT,
    .version_min = 1,
    .version_max = 255,
    .features = UINT64_C(0xaaaaaaaaaaaaaaaa),
    .ring_ops = 0xdeadbeef,
    .ring_digest = UINT64_C(0x0123456789abcdef),
    .ready = UINT64_C(0xfedcba9876543210),
    .host = "a-name-that-is-as-long-as-the-name-of-a-node-can-be-in-clusters",
    .zone = "fifteen-letters",
    .keys = 0xfffffffe,
};

static struct member_info
info_plain(void)
{
    struct member_info info = { .id = 1,
                                .addr = { { [10] = 0xff, [11] = 0xff, 127, 0, 0, 1 }, 1 } };

    return info;
}

static const char keys[KEYRING_PACKED_MAX] = { 1, [KEYRING_PACKED_MAX - 1] = 2 };

static const struct vote_message vote_plain = { .kind = VOTE_ASK, .number = 1 };
static const struct vote_message vote_full = {
    .kind = VOTE_PROMISE,
    .flags = 0xff,
    .number = VOTE_NUMBER_MAX - 1,
    .digest = UINT64_MAX - 1,
    .accepted = 17,
    .version = UINT64_MAX - 2,
    .ring = { 6, 7, 1, 2, 3, 4, 5, { { 1, 9 }, { 2, 8 }, { 3, 7 }, { 4, 6 }, { UINT64_MAX, 5 } } },
    .value = { CLUSTER_MEMBERS_MAX, UINT64_MAX, VOTE_NUMBER_MAX - 1, UINT64_MAX,
               VOTE_NUMBER_MAX - 1, 0, 1, { { 7, 0 } } },
};

/* One of every kind, with all that it can hold, and some with as little. */
static void
messages_make(struct gossip_message m[KINDS], struct member_info *plain,
              struct member_info *long_one)
{
    size_t n = 0;

    *plain = info_plain();
    *long_one = full;
    long_one->host[CLUSTER_HOST_MAX] = '\0';
    m[n++] = (struct gossip_message){ .kind = GOSSIP_PING, .seq = 0xfffffffe, .id = 7 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_ACK, .seq = 1 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_NACK, .seq = 0x01020304 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_PING_REQ, .seq = 9, .id = 8,
                                      .addr = plain->addr };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_PING_REQ, .seq = 9, .id = 8,
                                      .addr = full.addr };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_ALIVE, .info = plain, .id = plain->id };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_ALIVE, .info = long_one, .id = full.id,
                                      .incarnation = full.incarnation, .state = MEMBER_LEFT };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_SUSPECT, .id = 3, .from = UINT64_MAX,
                                      .incarnation = 5 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_SUSPECT, .id = 3, .from = 4, .refused = true };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_DEAD, .id = 3, .from = 3,
                                      .incarnation = UINT64_MAX };
    m[n++] = (struct gossip_message){
        .kind = GOSSIP_RING,
        .op = { .kind = RING_ENTRY_MEMBER,
                .node = 4,
                .stamp = INT64_MAX,
                .proposer = 5,
                .client_port = 6,
                .weight = 7,
                .state = RING_REPLACED_DISPUTED,
                .run = UINT64_MAX - 2,
                .host = "10.0.0.1",
                .zone = "z" },
    };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_VOTED,
                                      .op = { .kind = RING_ENTRY_REMOVED, .node = 4 } };
    m[n++] = (struct gossip_message){
        .kind = GOSSIP_RING,
        .op = { .kind = RING_ENTRY_PLACEMENT, .placement = RING_KETAMA_OAT,
                .replicas = CLUSTER_OWNERS_MAX },
    };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_DIGEST, .digest = UINT64_MAX - 1,
                                      .ring_digest = 0x0102030405060708 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_AGREE, .seq = 0xfffffffd,
                                      .ring_digest = UINT64_MAX - 3 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_AGREED, .seq = 2, .ring_digest = 1 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_KEYS, .stamp = INT64_MAX - 5,
                                      .digest = 0xfffffffd };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_KEYS, .stamp = 1,
                                      .keys = slice_of(keys, sizeof keys) };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_FORMER_SIZE, .id = UINT64_MAX - 5,
                                      .incarnation = UINT64_MAX - 6, .seq = UINT32_MAX - 7 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_LINK, .id = 9, .digest = 8, .refused = true };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_RELAYED, .from = UINT64_MAX, .id = 9,
                                      .ring_digest = UINT64_MAX - 8, .seq = GOSSIP_AGREED };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_ORIGIN, .digest = UINT64_MAX - 4,
                                      .seq = 0xfffffffc, .refused = true };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_ORIGIN, .id = UINT64_MAX - 5, .stamp = 7 };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_VOTE, .vote = &vote_plain };
    m[n++] = (struct gossip_message){ .kind = GOSSIP_VOTE, .vote = &vote_full };
    cr_assert(n == KINDS);
}

static void
check_info(const struct member_info *a, const struct member_info *b)
{
    cr_expect(eq(u64, a->id, b->id));
    cr_expect(eq(u64, a->incarnation, b->incarnation));
    cr_expect(eq(u64, a->nonce, b->nonce));
    cr_expect(memcmp(&a->addr, &b->addr, sizeof a->addr) == 0);
    cr_expect(eq(u16, a->client_port, b->client_port));
    cr_expect(eq(u16, a->weight, b->weight));
    cr_expect(eq(u16, a->workers, b->workers));
    cr_expect(eq(int, a->phase, b->phase));
    cr_expect(eq(int, a->version_min, b->version_min));
    cr_expect(eq(int, a->version_max, b->version_max));
    cr_expect(eq(u64, a->features, b->features));
    cr_expect(eq(u32, a->ring_ops, b->ring_ops));
    cr_expect(eq(u64, a->ring_digest, b->ring_digest));
    cr_expect(eq(u64, a->ready, b->ready));
    cr_expect(eq(u32, a->keys, b->keys));
    cr_expect(memcmp(a->host, b->host, sizeof a->host) == 0);
    cr_expect(memcmp(a->zone, b->zone, sizeof a->zone) == 0);
    cr_expect(memcmp(a->name, b->name, sizeof a->name) == 0);
    cr_expect(memcmp(a->release, b->release, sizeof a->release) == 0);
}

static bool
vote_ring_is_same(const struct vote_ring *a, const struct vote_ring *b)
{
    return a->generation == b->generation && a->founded == b->founded && a->epoch == b->epoch &&
           a->digest == b->digest && a->voter_count == b->voter_count &&
           memcmp(a->voter, b->voter, sizeof a->voter) == 0;
}

static void
check_vote(const struct vote_message *a, const struct vote_message *b)
{
    cr_expect(a->kind == b->kind && a->flags == b->flags && a->number == b->number);
    cr_expect(a->digest == b->digest && a->accepted == b->accepted && a->version == b->version);
    cr_expect(vote_ring_is_same(&a->ring, &b->ring) && vote_ring_is_same(&a->value, &b->value));
}

static void
check_op(const struct ring_entry *a, const struct ring_entry *b)
{
    cr_expect(eq(int, a->kind, b->kind));
    cr_expect(eq(u64, a->node, b->node));
    cr_expect(eq(i64, a->stamp, b->stamp));
    cr_expect(eq(u64, a->proposer, b->proposer));
    cr_expect(eq(u16, a->client_port, b->client_port));
    cr_expect(eq(u16, a->weight, b->weight));
    cr_expect(eq(int, a->placement, b->placement));
    cr_expect(eq(int, a->replicas, b->replicas));
    cr_expect(eq(int, a->state, b->state));
    cr_expect(eq(u64, a->run, b->run));
    cr_expect(memcmp(a->host, b->host, sizeof a->host) == 0);
    cr_expect(memcmp(a->zone, b->zone, sizeof a->zone) == 0);
}

static void
check_message(const struct gossip_message *a, const struct gossip_message *b)
{
    cr_assert(eq(int, a->kind, b->kind));
    cr_expect(eq(u32, a->seq, b->seq));
    cr_expect(eq(u64, a->id, b->id));
    cr_expect(eq(u64, a->from, b->from));
    cr_expect(eq(u64, a->incarnation, b->incarnation));
    cr_expect(eq(int, a->refused, b->refused));
    cr_expect(memcmp(&a->addr, &b->addr, sizeof a->addr) == 0);
    cr_expect(eq(int, a->state, b->state));
    if (a->kind == GOSSIP_ALIVE) {
        check_info(a->info, b->info);
    } else {
        cr_expect(a->info == NULL && b->info == NULL);
    }
    if (a->kind == GOSSIP_VOTE) {
        check_vote(a->vote, b->vote);
    }
    check_op(&a->op, &b->op);
    cr_expect(eq(u64, a->digest, b->digest));
    cr_expect(eq(u64, a->ring_digest, b->ring_digest));
    cr_expect(eq(i64, a->stamp, b->stamp));
    cr_expect(slice_eq(a->keys, b->keys));
}

/* -- packets ----------------------------------------------------------------------------------- */

struct packet {
    char   bytes[4096];
    size_t len;
};

static const struct gossip_codec_header header = {
    .label = 0x1234, .version = GOSSIP_CODEC_FORMAT, .from = UINT64_C(0x99aabbccddeeff00),
    .nonce = 2, .sequence = UINT64_MAX, .identity = 0xfedcba,
};

static void
packet_begin(struct packet *p)
{
    p->len = gossip_codec_write_header(&header, p->bytes, sizeof p->bytes);
    cr_assert(eq(sz, p->len, GOSSIP_CODEC_HEADER));
}

static void
packet_add(struct packet *p, const struct gossip_message *m)
{
    size_t n = gossip_codec_write(m, p->bytes + p->len, sizeof p->bytes - p->len);

    cr_assert(n > 0);
    p->len += n;
}

static void
packet_tlv(struct packet *p, int type, const void *bytes, size_t len)
{
    p->bytes[p->len++] = (char)type;
    p->bytes[p->len++] = (char)(len & 255);
    p->bytes[p->len++] = (char)(len >> 8);
    memcpy(p->bytes + p->len, bytes, len);
    p->len += len;
}

/* Reads all of it, from memory that ends where it ends; returns what it ended with. */
static enum gossip_codec_result
packet_read(const struct packet *p, size_t len, size_t *ret_count)
{
    struct gossip_codec_reader r;
    struct gossip_message      m;
    enum gossip_codec_result   result;
    char                      *copy = malloc(len ? len : 1);

    *ret_count = 0;
    memcpy(copy, p->bytes, len);
    result = gossip_codec_open(&r, slice_of(copy, len), header.label);
    while (result == GOSSIP_CODEC_OK) {
        result = gossip_codec_next(&r, &m);
        *ret_count += result == GOSSIP_CODEC_OK;
    }
    free(copy);
    return result;
}

Test(gossip_codec, every_message_comes_back_as_it_was)
{
    struct member_info plain, long_one;
    struct gossip_message m[KINDS], read;
    struct gossip_codec_reader r;
    struct packet p;

    messages_make(m, &plain, &long_one);
    packet_begin(&p);
    for (size_t i = 0; i < KINDS; i++) {
        size_t before = p.len;

        packet_add(&p, &m[i]);
        cr_expect(eq(sz, p.len - before, gossip_size(&m[i])), "message %zu", i);
    }
    cr_assert(
        eq(int, gossip_codec_open(&r, slice_of(p.bytes, p.len), header.label), GOSSIP_CODEC_OK));
    cr_expect(eq(u16, r.header.label, header.label));
    cr_expect(eq(int, r.header.version, header.version));
    cr_expect(eq(u64, r.header.from, header.from));
    cr_expect(eq(u32, r.header.identity, header.identity));
    cr_expect(eq(u64, r.header.nonce, header.nonce));
    cr_expect(eq(u64, r.header.sequence, header.sequence));
    for (size_t i = 0; i < KINDS; i++) {
        cr_assert(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_OK), "message %zu", i);
        check_message(&m[i], &read);
    }
    cr_expect(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_END));
    cr_expect(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_END));
}

/* The smallest datagrams are most of the traffic. */
Test(gossip_codec, messages_are_small)
{
    struct member_info info = info_plain();
    struct gossip_message ping = { .kind = GOSSIP_PING }, ack = { .kind = GOSSIP_ACK };
    struct gossip_message dead = { .kind = GOSSIP_DEAD }, keys_stamp = { .kind = GOSSIP_KEYS };
    struct gossip_message alive = { .kind = GOSSIP_ALIVE, .info = &info };

    strcpy(info.host, "192.168.100.10");
    cr_expect(eq(sz, gossip_size(&ping), 15));
    cr_expect(eq(sz, gossip_size(&ack), 7));
    cr_expect(eq(sz, gossip_size(&dead), 27));
    cr_expect(gossip_size(&alive) * 12 <= GOSSIP_PACKET_MAX - GOSSIP_OVERHEAD);
    cr_expect(GOSSIP_CODEC_HEADER + gossip_size(&keys_stamp) + GOSSIP_CODEC_SEAL <=
              GOSSIP_OVERHEAD);
}

/* Nothing is written that does not fit, and nothing behind the end. */
Test(gossip_codec, oversized_message_is_not_written)
{
    struct member_info plain, long_one;
    struct gossip_message m[KINDS];
    char room[512];

    messages_make(m, &plain, &long_one);
    for (size_t i = 0; i < KINDS; i++) {
        size_t n = gossip_size(&m[i]);

        memset(room, 0x55, sizeof room);
        cr_expect(zero(sz, gossip_codec_write(&m[i], room, n - 1)), "message %zu", i);
        cr_expect(room[0] == 0x55);
        cr_expect(eq(sz, gossip_codec_write(&m[i], room, n), n));
        cr_expect(room[n] == 0x55);
    }
    cr_expect(zero(sz, gossip_codec_write_header(&header, room, GOSSIP_CODEC_HEADER - 1)));
}

/* A packet that is cut is malformed, or a shorter packet if the cut is between two messages. */
Test(gossip_codec, a_cut_anywhere_is_seen)
{
    struct member_info plain, long_one;
    struct gossip_message m[KINDS];
    size_t end[KINDS + 1], whole = 0, count;
    struct packet p;

    messages_make(m, &plain, &long_one);
    packet_begin(&p);
    end[0] = p.len;
    for (size_t i = 0; i < KINDS; i++) {
        packet_add(&p, &m[i]);
        end[i + 1] = p.len;
    }
    for (size_t cut = 0; cut < p.len; cut++) {
        enum gossip_codec_result result = packet_read(&p, cut, &count);

        whole += cut > GOSSIP_CODEC_HEADER && cut == end[whole + 1];
        if (cut == end[whole]) {
            cr_expect(eq(int, result, GOSSIP_CODEC_END), "cut after %zu", cut);
            cr_expect(eq(sz, count, whole), "cut after %zu", cut);
        } else {
            cr_expect(eq(int, result, GOSSIP_CODEC_MALFORMED), "cut after %zu", cut);
            cr_expect(zero(sz, count), "nothing of it is believed");
        }
    }
}

/* A body that is too short for its fields is malformed, however long the packet is. */
Test(gossip_codec, a_short_body_is_malformed)
{
    struct member_info plain, long_one;
    struct gossip_message m[KINDS];
    struct packet p;
    size_t count;

    messages_make(m, &plain, &long_one);
    for (size_t i = 0; i < KINDS; i++) {
        char   body[512];
        size_t n = gossip_codec_write(&m[i], body, sizeof body) - 3;

        n -= m[i].kind == GOSSIP_ORIGIN && m[i].id != 0 ? 8 + 8 : 0; /* older releases end there */
        for (size_t cut = 0; cut < n; cut++) {
            packet_begin(&p);
            packet_tlv(&p, (int)m[i].kind, body + 3, cut);
            packet_add(&p, &m[0]);
            cr_expect(eq(int, packet_read(&p, p.len, &count), GOSSIP_CODEC_MALFORMED),
                      "message %zu, %zu bytes of %zu", i, cut, n);
        }
    }
}

/* An older node relays the info without them.  Any other cut is an error. */
Test(gossip_codec, name_and_release_are_optional)
{
    struct member_info info = info_plain();
    struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info, .id = info.id }, read;
    size_t bare = gossip_size(&m) - 3, n, count;
    struct gossip_codec_reader r;
    struct packet p;
    char body[512];

    info.features = CLUSTER_NAMED;
    memset(info.name, 'n', CLUSTER_NODE_MAX);
    memset(info.release, '1', CLUSTER_RELEASE_MAX);
    n = gossip_codec_write(&m, body, sizeof body) - 3;
    for (size_t cut = bare; cut <= n; cut++) {
        packet_begin(&p);
        packet_tlv(&p, GOSSIP_ALIVE, body + 3, cut);
        cr_expect(eq(int, packet_read(&p, p.len, &count),
                     cut == bare || cut == n ? GOSSIP_CODEC_END : GOSSIP_CODEC_MALFORMED),
                  "%zu bytes of %zu", cut, n);
    }
    cr_assert(
        eq(int, gossip_codec_open(&r, slice_of(p.bytes, p.len), header.label), GOSSIP_CODEC_OK));
    cr_assert(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_OK));
    check_message(&m, &read);
}

Test(gossip_codec, voter_run_follows_the_names)
{
    struct member_info info = info_plain();
    struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info, .id = info.id }, read;
    struct gossip_codec_reader r;
    struct packet p;
    char body[512];

    info.features = CLUSTER_NAMED;
    info.voter_run = UINT64_C(0x0102030405060708);
    packet_begin(&p);
    packet_tlv(&p, GOSSIP_ALIVE, body + 3, gossip_codec_write(&m, body, sizeof body) - 3);
    cr_assert(
        eq(int, gossip_codec_open(&r, slice_of(p.bytes, p.len), header.label), GOSSIP_CODEC_OK));
    cr_assert(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_OK));
    cr_expect(eq(u64, read.info->voter_run, info.voter_run));
}

Test(gossip_codec, guards_follow_the_digest_of_the_pools)
{
    for (uint32_t digest = 0; digest < 2; digest++) {
        for (size_t cut = 0; cut < 2; cut++) { /* an older release drops the last fields */
            struct member_info info = info_plain();
            struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info, .id = info.id }, read;
            struct gossip_codec_reader r;
            struct packet p;
            char body[512];

            member_level_set(&info, MEMBER_LEVEL);
            info.asks.of[CLUSTER_SET_REPLICAS] = 2;
            info.asks.of[CLUSTER_SET_ITEM_SIZE] = 1 << 20;
            info.asks.of[CLUSTER_SET_POOLS] = digest;
            info.guards = GUARD_KNOWN | GUARD_TLS;
            info.operators = 7;
            info.first_run = UINT64_C(0x0102030405060708);
            info.features &= ~(uint64_t)CLUSTER_NAMED;
            packet_begin(&p);
            packet_tlv(&p, GOSSIP_ALIVE, body + 3,
                       gossip_codec_write(&m, body, sizeof body) - 3 - 13 * cut);
            cr_assert(eq(int, gossip_codec_open(&r, slice_of(p.bytes, p.len), header.label),
                         GOSSIP_CODEC_OK));
            cr_assert(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_OK));
            cr_expect(eq(u64, read.info->asks.of[CLUSTER_SET_POOLS], digest));
            cr_expect(eq(int, read.info->guards, cut ? 0 : info.guards));
            cr_expect(eq(u32, read.info->operators, cut ? 0 : 7));
            cr_expect(eq(u64, read.info->first_run, cut ? 0 : info.first_run));
            cr_expect(eq(int, cluster_member_is_stripped(read.info), cut == 1));
        }
    }
}

/* A later version adds messages and fields. */
Test(gossip_codec, unknown_messages_are_skipped)
{
    struct member_info plain, long_one;
    struct gossip_message m[KINDS], read;
    struct gossip_codec_reader r;
    struct packet p;
    char body[512];

    messages_make(m, &plain, &long_one);
    packet_begin(&p);
    packet_tlv(&p, 0, "", 0);
    packet_tlv(&p, 0x7f, "anything", 8);
    for (size_t i = 0; i < KINDS; i++) {
        size_t n = gossip_codec_write(&m[i], body, sizeof body);

        packet_tlv(&p, (int)m[i].kind, body + 3, n - 3 + 5); /* five bytes more than we know */
        packet_tlv(&p, i % 2 ? GOSSIP_RIGHTS + 1 : GOSSIP_CLOCK + 1, body, 40);
    }
    cr_assert(
        eq(int, gossip_codec_open(&r, slice_of(p.bytes, p.len), header.label), GOSSIP_CODEC_OK));
    for (size_t i = 0; i < KINDS; i++) {
        cr_assert(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_OK), "message %zu", i);
        check_message(&m[i], &read);
    }
    cr_expect(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_END));
}

/* Only the header of an encrypted packet is readable before decryption. */
Test(gossip_codec, sealed_packets)
{
    struct gossip_message ack = { .kind = GOSSIP_ACK, .seq = 5 }, read;
    struct gossip_codec_reader r;
    struct packet p;
    char plain[16];
    size_t n = gossip_codec_write(&ack, plain, sizeof plain);

    packet_begin(&p);
    p.bytes[2] = GOSSIP_CODEC_FLAG_SEALED;
    memset(p.bytes + GOSSIP_CODEC_HEADER, 0xff, GOSSIP_CODEC_SEAL);
    cr_expect(
        eq(int,
           gossip_codec_open(&r, slice_of(p.bytes, GOSSIP_CODEC_HEADER + GOSSIP_CODEC_SEAL - 1),
                             header.label),
           GOSSIP_CODEC_MALFORMED));
    cr_assert(eq(int,
                 gossip_codec_open(&r, slice_of(p.bytes, GOSSIP_CODEC_HEADER + GOSSIP_CODEC_SEAL),
                                   header.label),
                 GOSSIP_CODEC_SEALED));
    cr_expect(eq(u64, r.header.from, header.from));
    cr_expect(eq(sz, r.rest.len, GOSSIP_CODEC_SEAL));
    cr_assert(eq(int, gossip_codec_unsealed(&r, slice_of(plain, n)), GOSSIP_CODEC_OK));
    cr_assert(eq(int, gossip_codec_next(&r, &read), GOSSIP_CODEC_OK));
    cr_expect(eq(u32, read.seq, 5));
    cr_expect(eq(int, gossip_codec_unsealed(&r, slice_of(plain, n - 1)), GOSSIP_CODEC_MALFORMED));
}

/* What must be understood and is not makes us read nothing of the packet. */
Test(gossip_codec, critical_messages_refuse_the_packet)
{
    struct gossip_message ack = { .kind = GOSSIP_ACK, .seq = 1 };
    struct packet p;
    size_t count;

    for (int type = 0x80; type <= 0xff; type++) {
        packet_begin(&p);
        packet_add(&p, &ack);
        packet_tlv(&p, type, "x", 1);
        cr_expect(eq(int, packet_read(&p, p.len, &count), GOSSIP_CODEC_VERSION));
        cr_expect(zero(sz, count));
    }
}

Test(gossip_codec, foreign_packets_are_recognized)
{
    struct gossip_codec_reader r;
    struct packet p;
    struct slice s;

    packet_begin(&p);
    s = slice_of(p.bytes, p.len);
    cr_expect(eq(int, gossip_codec_open(&r, s, header.label), GOSSIP_CODEC_OK));
    cr_expect(eq(int, gossip_codec_open(&r, s, (uint16_t)(header.label + 1)), GOSSIP_CODEC_LABEL));
    p.bytes[2] = 2;
    cr_expect(eq(int, gossip_codec_open(&r, s, header.label), GOSSIP_CODEC_VERSION),
              "a flag that is none");
    p.bytes[2] = 0;
    p.bytes[1]++;
    cr_expect(eq(int, gossip_codec_open(&r, s, header.label), GOSSIP_CODEC_VERSION));
    p.bytes[1]--;
    p.bytes[0]++;
    cr_expect(eq(int, gossip_codec_open(&r, s, header.label), GOSSIP_CODEC_MALFORMED));
    p.bytes[0]--;
    memset(p.bytes + 8, 0, 8);
    cr_expect(eq(int, gossip_codec_open(&r, s, header.label), GOSSIP_CODEC_MALFORMED),
              "without a sender");
    cr_expect(gossip_codec_label("magpie") == gossip_codec_label("magpie"));
    cr_expect(gossip_codec_label("magpie") != gossip_codec_label("raven"));
}

/* What is said must make sense: names are printed as they are, numbers index tables. */
Test(gossip_codec, invalid_fields_are_malformed)
{
    static const char bad[] = { ' ', '\n', '\0', '\x7f', '\x80', '|' };
    struct member_info plain, long_one;
    struct gossip_message m[KINDS];
    struct packet p;
    size_t count;

    messages_make(m, &plain, &long_one);
    for (size_t i = 0; i < sizeof bad; i++) {
        strcpy(plain.host, "?");
        packet_begin(&p);
        packet_add(&p, &m[5]);
        *(char *)memchr(p.bytes + GOSSIP_CODEC_HEADER + 60, '?', 20) = bad[i];
        cr_expect(eq(int, packet_read(&p, p.len, &count), GOSSIP_CODEC_MALFORMED), "0x%02x",
                  bad[i]);
    }
    for (int i = 0; i < 9; i++) {
        struct gossip_message x = m[i < 3 ? 6 : i < 5 ? 12 : i == 5 ? 0 : i == 8 ? 10 : 7];

        messages_make(m, &plain, &long_one);
        x.info = &long_one;
        switch (i) {
        case 0:
            long_one.phase = PHASE_LEFT + 1;
            break;
        case 1:
            long_one.version_min = 3;
            long_one.version_max = 2;
            break;
        case 2:
            x.state = (enum member_state)(MEMBER_LEFT + 1);
            break;
        case 3:
            x.op.node = 5;
            break;
        case 4:
            x.op.replicas = CLUSTER_OWNERS_MAX + 1;
            break;
        case 5:
            x.id = 0;
            break;
        case 6:
            x.from = 0;
            break;
        case 7:
            x.id = 0;
            break;
        case 8:
            x.op.state = RING_REPLACED_DISPUTED + 1;
            break;
        }
        packet_begin(&p);
        packet_add(&p, &x);
        cr_expect(eq(int, packet_read(&p, p.len, &count), GOSSIP_CODEC_MALFORMED), "case %d", i);
    }
}

Test(gossip_codec, invalid_votes_are_malformed)
{
    static const struct {
        struct vote_message vote;
        const char         *why;
    } row[] = {
        { { .number = VOTE_NUMBER_MAX }, "the next ballot would overflow" },
        { { .ring = { 1, 1, VOTE_NUMBER_MAX, 0, 0, 0, 1, { { 1, 1 } } } }, "and the generation" },
        { { .value = { 1, 1, 1, 0, VOTE_NUMBER_MAX, 0, 1, { { 1, 1 } } } }, "and the epoch" },
        { { .ring = { UINT32_MAX, 1, 1, 0, 1, 0, 1, { { 1, 1 } } } }, "no cluster is so large" },
        { { .ring = { 1, 1, 1, 0, 1, 0, 2, { { 1, 1 }, { 1, 2 } } } }, "a node would vote twice" },
        { { .ring = { 1, 1, 1, 0, 1, 0, 1, { { 0, 1 } } } }, "0 is no node" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct packet p;
        size_t        count;

        packet_begin(&p);
        packet_add(&p, &(struct gossip_message){ .kind = GOSSIP_VOTE, .vote = &row[i].vote });
        cr_expect(eq(int, packet_read(&p, p.len, &count), GOSSIP_CODEC_MALFORMED), "%s",
                  row[i].why);
    }
}
