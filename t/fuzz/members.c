/*
 * members.c - fuzzes membership. Whatever other nodes send about members, the ring and the keys, a
 * node keeps running, does not spin, and does not amplify traffic.
 *
 * The input is a script, see step_run(): datagrams and full states, with well-formed but possibly
 * false messages or any bytes; time; and other evidence about peers. The first byte selects whether
 * the node joins, has keys, and has a disk. The attackers have those keys too. A node with a disk
 * can restart, with its saved ring and votes damaged.
 */
#include "membership/gossip_crypto.h"
#include "membership/step/membership_whole.h"
#include "proto/gossip_codec.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define START     (INT64_C(1750000000) * USEC_PER_SEC)
#define SELF      100
#define OTHERS    7 /* with the ids behind it */
#define STEPS_MAX 200
#define SENDS_MAX 64 /* datagrams at once: more would be a weapon */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

struct script {
    struct slice in;
    struct settings settings;
    struct metrics metrics;
    struct membership *control;
    struct view *view; /* the newest */
    usec_t now, wake;
    unsigned spins;
    struct keyring ring;                  /* empty: nothing is sealed */
    struct gossip_crypto *crypto[OTHERS + 1]; /* of each other node, made when it speaks */
    uint64_t sequence;
    uint64_t question; /* number of the last vote that the node has sent */
    bool has_disk;
    bool names_clusters; /* packets may be those of strangers */
    struct buf saved_ring, votes;
    uint64_t votes_saved;
};

/* -- what the input says ----------------------------------------------------------------------- */

static uint8_t
byte_take(struct script *s)
{
    uint8_t byte = s->in.len > 0 ? (uint8_t)*s->in.ptr : 0;

    s->in = slice_from(s->in, s->in.len > 0);
    return byte;
}

/* Numbers that matter: small ones, and those where something could overflow. */
static uint64_t
number_take(struct script *s)
{
    uint8_t byte = byte_take(s);

    return byte < 0xf0 ? byte : byte < 0xf8 ? UINT64_MAX - (byte & 7) : INT64_MAX - (byte & 7u);
}

/* About now, or such a number. */
static usec_t
time_take(struct script *s)
{
    uint64_t number = number_take(s);

    return number < 0xf0 ? s->now + ((int64_t)number - 0x78) * USEC_PER_SEC / 8 : (usec_t)number;
}

static node_id
id_take(struct script *s)
{
    return SELF + byte_take(s) % (OTHERS + 1);
}

static struct addr
addr_of(node_id id)
{
    return (struct addr){ .ip = { [10] = 0xff, [11] = 0xff, 10, 0, 0, (uint8_t)id },
                                  .port = 21211 };
}

static struct member_info
info_take(struct script *s)
{
    node_id id = id_take(s);
    uint8_t bits = byte_take(s);
    struct member_info info = {
        .id = id,
        .incarnation = number_take(s),
        .nonce = bits & 1 ? number_take(s) : (uint64_t)START + id,
        .addr = addr_of(bits & 2 ? SELF : id),
        .client_port = 11211,
        .weight = bits & 4 ? (uint16_t)number_take(s) : 100,
        .workers = 2,
        .phase = (uint8_t)(bits >> 3 & 3),
        .version_min = CLUSTER_VERSION,
        .version_max = bits & 128 ? CLUSTER_VERSION : MEMBER_LEVEL,
        .features = (bits & 128 ? 0 : CLUSTER_VOTES | CLUSTER_NAMED) |
                    (id % 4 == 3 ? CLUSTER_QUORUM : 0),
        .ring_ops = membership_view(s->control)->count,
        .ring_digest = bits & 32 ? number_take(s) : membership_view(s->control)->ring_digest,
        .voter_run = id % 2 == 0 ? (uint64_t)START + id : 0,
        .ready = bits & 64 ? membership_view(s->control)->next_ring_id : 0,
    };

    snprintf(info.host, sizeof info.host, "10.0.0.%u", (unsigned)id);
    return info;
}

static struct ring_entry
op_take(struct script *s)
{
    uint8_t bits = byte_take(s);
    struct ring_entry op = {
        .kind = (enum ring_entry_kind)(RING_ENTRY_MEMBER + bits % 3),
        .node = id_take(s),
        .stamp = time_take(s),
        .proposer = id_take(s),
        .client_port = 11211,
        .weight = bits & 32 ? (uint16_t)number_take(s) : 100,
        .placement = (uint8_t)(bits >> 6),
        .replicas = (uint8_t)(1 + (bits >> 6)),
        .state = (uint8_t)(bits / 3 % 8),
        .run = bits & 32 ? number_take(s) : 0,
    };

    op.run = op.run ? op.run : (uint64_t)START + op.node;
    op.node = op.kind == RING_ENTRY_PLACEMENT ? 0 : op.node;
    snprintf(op.host, sizeof op.host, "10.0.0.%u", (unsigned)op.node);
    return op;
}

/* -- what others say --------------------------------------------------------------------------- */

static size_t
message_put(struct script *s, char *out, size_t size)
{
    char packed[KEYRING_PACKED_MAX];
    struct member_info info;
    struct gossip_message m = { .kind = (enum gossip_kind)(GOSSIP_PING + byte_take(s) % 13) };

    switch (m.kind) {
    case GOSSIP_ALIVE:
        info = info_take(s);
        m.info = &info;
        m.state = (enum member_state)(byte_take(s) % (MEMBER_LEFT + 1));
        break;
    case GOSSIP_GONE:
        info = info_take(s);
        m.info = &info;
        m.state = byte_take(s) & 1 ? MEMBER_LEFT : MEMBER_DEAD;
        m.incarnation = info.incarnation + byte_take(s);
        m.stamp = (usec_t)(number_take(s) & INT64_MAX);
        break;
    case GOSSIP_RING:
        m.op = op_take(s);
        break;
    case GOSSIP_KEYS:
        m.stamp = time_take(s) & INT64_MAX;
        memset(packed, byte_take(s) % 4, KEYRING_KEY);
        memset(packed + KEYRING_KEY, byte_take(s) % 4, KEYRING_KEY);
        m.keys = slice_of(packed, byte_take(s) % 3 * KEYRING_KEY);
        break;
    default:
        m.id = id_take(s);
        m.seq = byte_take(s);
        m.incarnation = number_take(s);
        m.from = id_take(s);
        m.addr = addr_of(m.from);
        m.refused = m.seq % 2;
        m.digest = m.ring_digest = membership_view(s->control)->ring_digest;
        break;
    }
    return gossip_codec_write(&m, out, size);
}

/* Returns the node's ring or a neighbouring one, with the digest that the changes lead to. */
static struct vote_ring
ring_take(struct script *s, const struct ring_changes *changes)
{
    const struct consensus_status *own = consensus_status(s->control->consensus);
    struct ring_entries *entries = ring_entries_copy(own->entries, changes);
    struct vote_ring r = own->ring;
    uint8_t bits = byte_take(s), voters = bits & 4 || r.voter_count == 0 ? byte_take(s) : 0;

    assert(entries);
    r.epoch += bits & 1;
    r.digest = bits & 2 ? ring_entries_digest(entries) : r.digest;
    r.generation += bits & 8 ? number_take(s) : r.generation == 0;
    r.cluster += bits & 16 ? number_take(s) : 0;
    r.rank += bits & 32 ? byte_take(s) : 0;
    r.epoch += bits & 64 ? number_take(s) : 0;
    r.voter_count = voters != 0 ? 0 : r.voter_count;
    for (node_id id = SELF; id <= SELF + OTHERS && r.voter_count < VOTERS_MAX; id++) {
        if (voters >> (id - SELF) & 1) {
            r.voter[r.voter_count++] = (struct vote_voter){ id, (uint64_t)START + id };
        }
    }
    r.generation = r.voter_count > 0 ? r.generation : 0;
    ring_entries_free(entries);
    return r;
}

/* Writes a vote with its changes, or with the whole ring that they lead to. Returns the length. */
static size_t
vote_put(struct script *s, char *out, size_t size)
{
    const struct consensus *own = s->control->consensus;
    uint8_t bits = byte_take(s);
    struct ring_changes changes = { .count = 0 };
    struct vote_message vote = { .kind = (enum vote_kind)(byte_take(s) % VOTE_KINDS),
                                 .flags = bits >> 4 };
    struct ring_entries *whole;
    size_t len;

    for (unsigned i = 0; i < bits % 4u; i++) {
        struct ring_entry op = op_take(s);

        (void)ring_changes_add(&changes, &op);
    }
    vote.number = bits & 8 ? s->question : number_take(s);
    vote.accepted = number_take(s);
    vote.ring = ring_take(s, &changes);
    vote.value = ring_take(s, &changes);
    whole = ring_entries_copy(consensus_status(own)->entries, &changes);
    assert(whole);
    vote.digest = ring_entries_digest(whole);
    len = gossip_codec_write(&(struct gossip_message){ .kind = GOSSIP_VOTE, .vote = &vote }, out,
                             size);
    for (unsigned i = 0; i < (bits & 4 ? ring_entries_count(whole) : changes.count); i++) {
        struct gossip_message m = { .kind = bits & 4 ? GOSSIP_RING : GOSSIP_VOTED,
                                    .op = bits & 4 ? *ring_entries_at(whole, i) : changes.at[i] };

        len += gossip_codec_write(&m, out + len, size - len);
    }
    ring_entries_free(whole);
    return len;
}

static size_t
origin_put(struct script *s, char *out, size_t size)
{
    uint8_t bits = byte_take(s);
    struct gossip_message m;

    (void)membership_identity_origin(s->control, NULL, &m);
    m.seq = bits & 4 ? cluster_member_seeds(&s->control->self) : bits % 4;
    m.digest = bits & 8 ? number_take(s) : m.digest;
    m.refused = bits & 16;
    return bits & 32 ? 0 : gossip_codec_write(&m, out, size);
}

/* Encrypts a packet with the first key, as its sender would. Returns the length. */
static size_t
packet_seal(struct script *s, node_id from, char *out, size_t len)
{
    struct gossip_crypto **e = &s->crypto[from - SELF];

    if (!*e) {
        *e = gossip_crypto_new(&s->ring, s->settings.cluster.cluster_name, from,
                               (uint64_t)START + from);
        assert(*e);
    }
    return gossip_crypto_seal(*e, s->ring.key[0].id, s->sequence, out, len);
}

/* Messages, or any bytes, behind the header of this sender; returns the length. */
static size_t
packet_make(struct script *s, node_id from, bool sealed, char out[GOSSIP_PACKET_MAX])
{
    const size_t room = GOSSIP_PACKET_MAX - GOSSIP_CODEC_SEAL;
    uint8_t count = byte_take(s);
    struct gossip_codec_header h = { .version = GOSSIP_CODEC_FORMAT, .from = from,
                                     .sequence = ++s->sequence,
                                     .flags = sealed ? GOSSIP_CODEC_FLAG_SEALED : 0,
                                     .label = gossip_codec_label(s->settings.cluster.cluster_name),
                                     .nonce = (uint64_t)START + from };
    const uint32_t identity[] = { GOSSIP_CODEC_IDENTITY_OLD, membership_identity(s->control),
                                  GOSSIP_CODEC_IDENTITY_NONE, GOSSIP_CODEC_IDENTITY_END - 1 };
    size_t len, n;

    h.identity = identity[s->names_clusters ? byte_take(s) % 4 : 1];
    len = gossip_codec_write_header(&h, out, GOSSIP_PACKET_MAX);
    if (s->names_clusters) {
        len += origin_put(s, out + len, room - len);
    }
    if (count >= 0xe0) {
        n = s->in.len < count ? s->in.len : count;
        memcpy(out + len, s->in.ptr, n);
        s->in = slice_from(s->in, n);
        len += n;
    }
    if (count >= 0xa0 && count < 0xe0) {
        len += vote_put(s, out + len, room - len);
    }
    for (unsigned i = 0; count < 0xa0 && i <= count % 8; i++) {
        len += message_put(s, out + len, room - len);
    }
    return sealed ? packet_seal(s, from, out, len) : len;
}

/* -- the node ---------------------------------------------------------------------------------- */

/* All others use this ring from now on. */
static void
ring_spread(struct script *s, const struct keyring *ring)
{
    s->ring = *ring;
    for (unsigned i = 0; i <= OTHERS; i++) {
        gossip_crypto_free(s->crypto[i]);
        s->crypto[i] = NULL;
    }
}

static void
obey(struct script *s, const struct membership_out *out)
{
    if (out->keys) {
        assert(s->ring.count > 0 && out->keys->count > 0);
        ring_spread(s, out->keys);
    }
    assert(out->send_count <= SENDS_MAX);
    for (size_t i = 0; i < out->send_count; i++) {
        struct gossip_codec_reader r;
        struct gossip_message m;

        assert(out->send[i].bytes.len <= GOSSIP_PACKET_MAX);
        if (gossip_codec_open(&r, out->send[i].bytes, s->control->label) == GOSSIP_CODEC_OK &&
            gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK && m.kind == GOSSIP_VOTE) {
            s->question = m.vote->number;
        }
    }
    if (out->votes.len > 0) {
        s->votes.len = 0;
        assert(s->has_disk && buf_add(&s->votes, out->votes.ptr, out->votes.len));
        s->votes_saved = out->votes_number;
    }
    if (out->view) {
        assert(!s->view || out->view->number > s->view->number);
        view_free(s->view);
        s->view = out->view;
    }
    assert(membership_view(s->control) == s->view && membership_alive(s->control) >= 1);
    s->wake = out->wake_at;
}

static void
time_pass(struct script *s, usec_t time)
{
    const usec_t end = s->now + time;
    struct membership_out out;

    for (unsigned turns = 0; s->wake <= end && turns < 100; turns++) {
        s->now = s->wake > s->now ? s->wake : s->now;
        membership_tick(s->control, s->now, &out);
        obey(s, &out);
        s->spins = s->wake > s->now ? 0 : s->spins + 1;
        assert(s->spins < 8);
    }
    s->now = end;
}

/* Delivers a full state, requested or not, and lets the node reply. */
static void
state_bring(struct script *s, node_id from, struct slice bytes, bool called,
            struct membership_out *out)
{
    struct addr addr = addr_of(from);
    struct buf answer = { 0 };

    membership_on_state(s->control, called, true, &addr, bytes, s->now, out);
    obey(s, out);
    assert(membership_write_state(s->control, !called, true, &addr, &answer));
    assert(answer.len >= GOSSIP_CODEC_HEADER && answer.len <= GOSSIP_STATE_MAX);
    buf_free(&answer);
}

/* What a node hears of another beside gossip, and what its own threads and operators tell it. */
static void
event_bring(struct script *s, uint8_t what, struct membership_out *out)
{
    const struct view *v = membership_view(s->control);
    struct membership_progress work = { .seen = v->number, .adopted = v->number,
                                        .swept = v->held_number, .copied = v->copies,
                                        .votes_saved = s->votes_saved };
    node_id id = id_take(s);

    switch (what % 8) {
    case 0:
        membership_probe_answered(s->control, id, (uint64_t)START + id + what / 8 % 2, s->now, out);
        break;
    case 1:
        membership_evidence(s->control, id, EVIDENCE_HEARD, s->now, out);
        break;
    case 2:
        membership_evidence(s->control, id, EVIDENCE_SILENT, s->now, out);
        break;
    case 3:
        membership_evidence(s->control, id, EVIDENCE_REFUSED, s->now, out);
        break;
    case 4:
        membership_evidence(s->control, id, EVIDENCE_DIFFERS, s->now, out);
        break;
    case 5:
        (void)membership_remove_dead(s->control, id, s->now, out);
        break;
    case 6:
        membership_report_progress(s->control, &work, s->now, out);
        break;
    default:
        membership_leave(s->control, id % 2, s->now, out);
        break;
    }
}

static void
node_start(struct script *s)
{
    struct membership_config config = {
        .settings = &s->settings,
        .metrics = &s->metrics,
        .self = { .id = SELF, .nonce = (uint64_t)s->now + SELF, .addr = addr_of(SELF),
                  .client_port = 11211, .workers = 2, .host = "10.0.0.100" },
        .keys = s->ring.count > 0 ? &s->ring : NULL,
        .seed = 7,
    };
    struct membership_out out;

    s->control = membership_new(&config, s->now);
    assert(s->control);
    if (s->saved_ring.len > 0) {
        membership_has_data(s->control, s->now, slice_of(s->saved_ring.ptr, s->saved_ring.len),
                            s->now);
    }
    if (s->has_disk) {
        membership_has_disk(s->control, slice_of(s->votes.ptr, s->votes.len), s->now);
    }
    membership_tick(s->control, s->now, &out);
    obey(s, &out);
}

static void
file_damage(struct script *s, struct buf *file)
{
    for (unsigned changes = byte_take(s) % 4; changes > 0 && file->len > 0; changes--) {
        size_t at = byte_take(s);

        at = (at << 8 | byte_take(s)) % file->len;
        file->ptr[at] = (char)byte_take(s);
    }
}

static void
node_restart(struct script *s)
{
    s->saved_ring.len = 0;
    assert(membership_write_ring(s->control, &s->saved_ring));
    file_damage(s, &s->saved_ring);
    file_damage(s, &s->votes);
    membership_free(s->control);
    view_free(s->view);
    s->view = NULL;
    s->votes_saved = 0;
    s->now += USEC_PER_SEC;
    node_start(s);
}

static void
step_run(struct script *s)
{
    char bytes[GOSSIP_PACKET_MAX];
    uint8_t what = byte_take(s);
    node_id from = SELF + 1 + what / 8 % OTHERS;
    struct addr addr = addr_of(from);
    struct membership_out out;
    size_t len;

    if (s->has_disk && what % 64 == 6) {
        node_restart(s);
        return;
    }
    switch (what % 8) {
    case 0:
    case 1:
    case 2:
    case 3:
        len = packet_make(s, from, s->ring.count > 0, bytes);
        membership_datagram(s->control, &addr, slice_of(bytes, len), s->now, &out);
        break;
    case 4:
        len = packet_make(s, from, false, bytes);
        state_bring(s, from, slice_of(bytes, len), what & 64, &out);
        return;
    case 5:
    case 6:
        time_pass(s, (usec_t)1000 << byte_take(s) % 18);
        return;
    default:
        event_bring(s, what / 8, &out);
        break;
    }
    obey(s, &out);
}

static void
script_begin(struct script *s, struct slice in)
{
    static const uint8_t key[KEYRING_KEY] = { 1 };
    uint8_t what;

    *s = (struct script){ .in = in, .now = START };
    what = byte_take(s);
    settings_defaults(&s->settings);
    assert(!settings_set(&s->settings, what & 1 ? "join" : "cluster", "yes", NULL));
    assert(!(what & 2) || !keyring_install(&s->ring, key, START));
    s->has_disk = what & 4;
    s->names_clusters = what >> 4 == 0xa;
    assert(!(what & 8) || !settings_set(&s->settings, "installation", "fuzz", NULL));
    assert(!s->has_disk || !settings_set(&s->settings, "write_level", "quorum", NULL));
    node_start(s);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static struct script s;

    script_begin(&s, slice_of(bytes, len));
    for (unsigned i = 0; i < STEPS_MAX && s.in.len > 0; i++) {
        step_run(&s);
    }
    time_pass(&s, 10 * USEC_PER_SEC);
    membership_free(s.control);
    view_free(s.view);
    ring_spread(&s, &s.ring);
    buf_free(&s.saved_ring);
    buf_free(&s.votes);
    return 0;
}
