/*
 * membership_packet.c - builds gossip datagrams, and dispatches received datagrams and states.
 */
#include "membership/membership_impl.h"
#include "proto/gossip_codec.h"
#include <assert.h>
#include <string.h>

/* -- writing ----------------------------------------------------------------------------------- */

/* Writes the header and, if stamped, the version of the key ring. */
static size_t
packet_begin(struct membership *c, size_t at, bool sealed, bool stamped)
{
    struct gossip_codec_header h = {
        .label = c->label,
        .version = GOSSIP_CODEC_FORMAT,
        .flags = sealed ? GOSSIP_CODEC_FLAG_SEALED : 0,
        .identity = membership_identity(c),
        .from = c->self.id,
        .nonce = c->self.nonce,
        .sequence = ++c->out.sequence,
    };
    size_t len = gossip_codec_write_header(&h, c->out.bytes.ptr + at, c->out.bytes.cap - at);

    if (stamped) {
        struct gossip_message stamp = membership_keys_stamp(c);

        len += gossip_codec_write(&stamp, c->out.bytes.ptr + at + len, c->out.bytes.cap - at - len);
    }
    return len;
}

/* Encrypts the packet unless key is 0, and queues it. */
static void
packet_end(struct membership *c, const struct addr *addr, size_t len, uint64_t key)
{
    struct membership_datagram *d;

    if (key != 0) {
        len = gossip_crypto_seal(c->crypto, key, c->out.sequence,
                                 c->out.bytes.ptr + c->out.bytes.len, len);
    }
    d = len > 0 ? membership_list_add(c, &c->out.send, sizeof *d) : NULL;
    if (d) {
        /* The buffer may still move; membership_finish() sets the pointer. */
        *d = (struct membership_datagram){ .addr = *addr, .bytes = { NULL, len } };
        c->out.bytes.len += len;
        metric_add(c->metrics, M_GOSSIP_OUT, 1);
        metric_add(c->metrics, M_GOSSIP_OUT_BYTES, (int64_t)len);
    }
}

void
membership_send(struct membership *c, const struct addr *to,
                const struct gossip_message *message, size_t count)
{
    struct swim_send s = { .addr = *to, .message = message, .count = count };

    membership_packet_seal(c, &s, membership_keys_first(c));
}

void
membership_packet_seal(struct membership *c, const struct swim_send *s, uint64_t key)
{
    const size_t room = GOSSIP_PACKET_MAX - GOSSIP_OVERHEAD;
    bool stamped = key != 0 && !(s->count > 0 && s->message[0].kind == GOSSIP_KEYS);
    size_t i = 0;

    do {
        size_t head, used = 0;

        if (!buf_reserve(&c->out.bytes, GOSSIP_PACKET_MAX)) {
            metric_add(c->metrics, M_MALLOC_FAILS, 1);
            return;
        }
        head = packet_begin(c, c->out.bytes.len, key != 0, stamped);
        assert(head > 0 && head + (key != 0 ? GOSSIP_CODEC_SEAL : 0) <= GOSSIP_OVERHEAD);
        for (; i < s->count; i++) {
            size_t n = gossip_codec_write(
                &s->message[i], c->out.bytes.ptr + c->out.bytes.len + head + used, room - used);

            if (n == 0) {
                break;
            }
            used += n;
        }
        assert(used > 0 || s->count == 0); /* every message fits a packet */
        if (c->node && used > 0 &&
            (s->message[0].kind == GOSSIP_PING || s->message[0].kind == GOSSIP_ACK)) {
            struct gossip_message time = membership_clock_message(c, c->swim_now);

            used += gossip_codec_write(&time, c->out.bytes.ptr + c->out.bytes.len + head + used,
                                       room - used);
        }
        if (used > 0 && s->message[0].kind == GOSSIP_PING && membership_is_voted(c)) {
            struct gossip_message ring = { .kind = GOSSIP_DIGEST,
                                           .digest = membership_ring_origin_digest(c) };

            used += gossip_codec_write(&ring, c->out.bytes.ptr + c->out.bytes.len + head + used,
                                       room - used);
        }
        packet_end(c, &s->addr, head + used, key);
    } while (i < s->count);
}

/* -- rings ------------------------------------------------------------------------------------- */

bool
membership_rings_init(struct membership_rings *r)
{
    *r = (struct membership_rings){ .used = ring_entries_new(), .voted = ring_entries_new() };
    return r->used && r->voted;
}

void
membership_rings_fini(struct membership_rings *r)
{
    ring_entries_free(r->used);
    ring_entries_free(r->voted);
}

bool
membership_rings_add(struct membership *c, struct membership_rings *r,
                     const struct gossip_message *m)
{
    struct ring_entries *to = m->kind == GOSSIP_RING ? r->used : r->voted;

    if (m->kind == GOSSIP_VOTE) {
        r->has_vote = true;
        r->vote = *m->vote;
    } else if (m->kind != GOSSIP_RING && m->kind != GOSSIP_VOTED) {
        return false;
    } else if (!ring_entries_merge(to, &m->op) && !ring_entries_find(to, m->op.node)) {
        metric_add(c->metrics, M_CLUSTER_REFUSED, 1); /* it is invalid, or one too many */
    }
    return true;
}

struct vote_message
membership_rings_vote(const struct membership_rings *r, struct ring_changes *room)
{
    struct vote_message vote = r->vote;

    room->count = 0;
    for (size_t i = 0; i < ring_entries_count(r->voted); i++) {
        (void)ring_changes_add(room, ring_entries_at(r->voted, i));
    }
    vote.changes = room;
    return vote;
}

void
membership_rings_learn(struct membership *c, const struct membership_rings *r, usec_t now)
{
    if (!membership_facts_heard(c, r, true, now)) {
        membership_votes_learn(c, r, now);
    }
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Appends a rate-limited event. Returns NULL if it is suppressed. */
static struct membership_event *
note_limited(struct membership *c, enum membership_event_kind kind, const struct addr *addr,
             usec_t *next, usec_t now)
{
    struct membership_event *n = now >= *next ? membership_note_add(c, kind) : NULL;

    if (n) {
        n->addr = *addr;
        *next = now + MEMBERSHIP_NOTE_EVERY;
    }
    return n;
}

/* Counts and reports a datagram that is rejected for missing or bad encryption. */
static void
seal_refuse(struct membership *c, enum gossip_crypto_result why, uint64_t key,
            const struct addr *from, usec_t now)
{
    static const enum metric count[] = {
        [GOSSIP_CRYPTO_OK] = M_GOSSIP_PLAIN,
        [GOSSIP_CRYPTO_UNKNOWN_KEY] = M_GOSSIP_NO_KEY,
        [GOSSIP_CRYPTO_BAD_TAG] = M_GOSSIP_FORGED,
        [GOSSIP_CRYPTO_REPLAY] = M_GOSSIP_REPLAYED,
    };
    struct membership_event *n =
        note_limited(c, MEMBERSHIP_UNREADABLE_PACKET, from, &c->sealed_next, now);

    metric_add(c->metrics, count[why], 1);
    if (n) {
        n->change = (int)why;
        n->key = key;
    }
}

/* Decrypts a datagram. Returns false if it is rejected. */
static bool
seal_open(struct membership *c, struct gossip_codec_reader *r, struct slice bytes,
          const struct addr *from, usec_t now, struct slice *ret)
{
    enum gossip_crypto_result result = GOSSIP_CRYPTO_UNKNOWN_KEY;
    uint64_t key = 0;

    if (r->header.from == c->self.id && r->header.nonce == c->self.nonce) {
        return false; /* this node is one of its own seeds */
    }
    if (c->crypto) {
        result = gossip_crypto_open(c->crypto, &r->header, bytes, now, ret, &key);
    }
    if (result != GOSSIP_CRYPTO_OK) {
        seal_refuse(c, result, key, from, now);
        return false;
    }
    c->opened_by = key;
    return true;
}

/* Checks the header and decrypts. Returns false if the packet is rejected. A state has no
 * encryption of its own; that is left to its connection. */
static bool
packet_open(struct membership *c, bool state, struct gossip_codec_reader *r, struct slice bytes,
            const struct addr *from, usec_t now)
{
    enum gossip_codec_result result = gossip_codec_open(r, bytes, c->label);

    c->opened_by = 0;
    if (result == GOSSIP_CODEC_SEALED && !state) {
        struct slice messages;

        if (!seal_open(c, r, bytes, from, now, &messages)) {
            return false;
        }
        result = gossip_codec_unsealed(r, messages);
    } else if (result == GOSSIP_CODEC_OK && !state && c->crypto &&
               settings_refuse_plain(&c->settings->cluster)) {
        seal_refuse(c, GOSSIP_CRYPTO_OK, 0, from, now);
        return false;
    }
    switch (result) {
    case GOSSIP_CODEC_OK:
        break;
    case GOSSIP_CODEC_LABEL:
    case GOSSIP_CODEC_VERSION:
        metric_add(c->metrics, M_GOSSIP_STRANGERS, 1);
        note_limited(c, MEMBERSHIP_FOREIGN_PACKET, from, &c->foreign_next, now);
        return false;
    case GOSSIP_CODEC_END:
    case GOSSIP_CODEC_SEALED:
    case GOSSIP_CODEC_MALFORMED:
        metric_add(c->metrics, M_GOSSIP_BAD, 1);
        note_limited(c, MEMBERSHIP_MALFORMED_PACKET, from, &c->bad_next, now);
        return false;
    }
    if (!state && !membership_identity_admits_datagram(c, &r->header)) {
        return false;
    }
    if (r->header.from != c->self.id && r->header.from != 0) {
        return true;
    }
    /* Packets of an earlier run may be in flight, so only the older process reports a conflict. */
    if (r->header.nonce > c->self.nonce && now >= c->conflict_next) {
        struct membership_event *n = membership_note_add(c, MEMBERSHIP_MEMBER);

        metric_add(c->metrics, M_CLUSTER_CONFLICTS, 1);
        c->conflict_next = now + MEMBERSHIP_NOTE_EVERY;
        if (n) {
            n->change = SWIM_CONFLICT;
            n->info = c->self;
            n->addr = *from;
        }
    }
    return false; /* this node may be one of its own seeds */
}

/* Parses all messages into c->message before any is applied. Returns false if malformed. */
static bool
packet_read(struct membership *c, struct gossip_codec_reader *r, size_t max)
{
    enum gossip_codec_result result;
    struct gossip_message m;

    c->message.count = c->info.count = 0;
    while ((result = gossip_codec_next(r, &m)) == GOSSIP_CODEC_OK) {
        struct gossip_message *copy = NULL;
        struct member_info *info = NULL;

        if (c->message.count < max) {
            copy = membership_list_add(c, &c->message, sizeof *copy);
        }
        if (copy) {
            *copy = m;
            info = m.info ? membership_list_add(c, &c->info, sizeof *info) : NULL;
        }
        if (info) {
            *info = *m.info;
        } else if (copy && m.info) {
            c->message.count--; /* no memory */
        }
    }
    return result == GOSSIP_CODEC_END;
}

/* True if the parsed state has more than a digest, an origin, rights and keys. */
static bool
state_is_whole(const struct membership *c)
{
    const struct gossip_message *m = c->message.items;
    size_t i = 0;

    while (i < c->message.count && (m[i].kind == GOSSIP_DIGEST || m[i].kind == GOSSIP_KEYS ||
                                    m[i].kind == GOSSIP_ORIGIN || m[i].kind == GOSSIP_RIGHTS)) {
        i++;
    }
    return i < c->message.count;
}

static bool
packet_is_vote(const struct membership *c)
{
    const struct gossip_message *m = c->message.items;
    size_t first = c->message.count > 1 && m[0].kind == GOSSIP_KEYS;

    return c->message.count > first && m[first].kind == GOSSIP_VOTE;
}

/* True if the message describes a live, older process with this node's id at another address. */
static bool
self_is_taken(const struct membership *c, const struct gossip_message *m)
{
    return m->info->id == c->self.id && m->info->nonce < c->self.nonce &&
           memcmp(&m->info->addr, &c->self.addr, sizeof c->self.addr) != 0 &&
           m->state < MEMBER_DEAD;
}

/* Dispatches the messages. Leaves those for swim in c->message, and the rings in c->rings. */
static void
packet_sort(struct membership *c, enum membership_way way, const struct gossip_codec_header *h,
            const struct addr *addr, usec_t now)
{
    bool state = way != MEMBERSHIP_DATAGRAM;
    node_id from = h->from;
    struct gossip_message *m = c->message.items;
    struct member_info *info = c->info.items;
    size_t kept = 0;
    bool may_relay = !state; /* once, so that a datagram causes no more than one */

    for (size_t i = 0; i < c->message.count; i++) {
        if (membership_rings_add(c, &c->rings, &m[i])) {
            continue;
        }
        if (state && m[i].kind == GOSSIP_DIGEST) {
            membership_sync_digest(c, &m[i]);
        } else if (m[i].kind == GOSSIP_DIGEST) {
            if (m[i].digest != membership_ring_origin_digest(c) && membership_facts_may_end(c)) {
                membership_fetch(c, from, now);
            }
        } else if (m[i].kind == GOSSIP_AGREED) {
            membership_barrier_heard(c, from, m[i].ring_digest);
        } else if (m[i].kind == GOSSIP_AGREE) {
            membership_barrier_asked(c, &m[i], addr);
        } else if (m[i].kind == GOSSIP_RELAYED && may_relay) {
            may_relay = false;
            membership_barrier_relayed(c, from, &m[i]);
        } else if (m[i].kind == GOSSIP_CLOCK) {
            membership_clock_received(c, from, &m[i], now);
        } else if (state && m[i].kind == GOSSIP_FORMER_SIZE) {
            membership_superseded_heard(c, &m[i]);
        } else if (state && m[i].kind == GOSSIP_CONFIG) {
            membership_config_heard(c, m[i].config);
        } else if (state && m[i].kind == GOSSIP_RIGHTS) {
            membership_rights_heard(c, m[i].rights);
        } else if (m[i].kind == GOSSIP_LINK) {
            membership_unreachable_received(c, from, &m[i], now);
        } else if (m[i].kind == GOSSIP_KEYS) {
            membership_keys_heard(c, way, &m[i], addr, now);
        } else if (m[i].kind == GOSSIP_ALIVE || m[i].kind == GOSSIP_GONE) {
            m[i].info = info++;
            if (self_is_taken(c, &m[i])) {
                membership_life_on_conflict(c, now);
            }
            m[kept++] = m[i];
        } else if (!state || m[i].kind == GOSSIP_SUSPECT || m[i].kind == GOSSIP_DEAD) {
            /* A state has SUSPECT and DEAD too, for incarnations without member info. */
            m[kept++] = m[i];
        }
    }
    c->message.count = kept;
}

/* Applies c->rings, and empties it. The members of the same packet have to be known by then. */
static void
packet_rings_take(struct membership *c, bool state, const struct gossip_codec_header *h, usec_t now)
{
    struct membership_rings *r = &c->rings;
    struct swim_member sender;

    if (state) {
        membership_rings_learn(c, r, now);
    } else if (membership_facts_heard(c, r, false, now)) {
        if (r->has_vote && membership_facts_may_end(c)) {
            membership_fetch(c, h->from, now);
        }
    } else if (swim_member_find(c->swim, h->from, &sender)) {
        membership_votes_received(c, (struct vote_voter){ h->from, h->nonce }, r, now);
        membership_barrier_on_vote(c, &r->vote.ring);
    }
    ring_entries_clear(r->used);
    ring_entries_clear(r->voted);
    *r = (struct membership_rings){ .used = r->used, .voted = r->voted };
}

enum membership_packet
membership_packet_take(struct membership *c, struct membership_source source, struct slice bytes,
                       usec_t now)
{
    const struct addr *from = source.addr;
    enum membership_way way = source.way;
    bool state = way != MEMBERSHIP_DATAGRAM;
    struct gossip_codec_reader r;
    struct swim_event ev = { .kind = state ? SWIM_STATE : SWIM_PACKET, .addr = *from };
    bool is_vote;

    if (!packet_open(c, state, &r, bytes, from, now)) {
        return MEMBERSHIP_PACKET_REJECTED;
    }
    if (!packet_read(c, &r, state ? 4 * CLUSTER_MEMBERS_MAX + 8 : GOSSIP_PACKET_MAX)) {
        metric_add(c->metrics, M_GOSSIP_BAD, 1);
        note_limited(c, MEMBERSHIP_MALFORMED_PACKET, from, &c->bad_next, now);
        return MEMBERSHIP_PACKET_REJECTED;
    }
    if (state && !membership_identity_admits_state(c, &r.header, source, now)) {
        return MEMBERSHIP_PACKET_STRANGER;
    }
    if (way == MEMBERSHIP_SECRET && c->crypto) {
        /* A connection proves that this run is current. Other nodes learn it by gossip. */
        gossip_crypto_set_run(c->crypto, r.header.from, r.header.nonce);
    }
    if (state && state_is_whole(c)) {
        metric_add(c->metrics, M_CLUSTER_SYNCS, 1);
        membership_life_on_state(c);
    }
    is_vote = packet_is_vote(c);
    packet_sort(c, way, &r.header, from, now);
    ev.from = r.header.from;
    ev.message = c->message.items;
    ev.count = c->message.count;
    membership_swim_step(c, &ev, now);
    membership_majority_received(c, r.header.from, now);
    packet_rings_take(c, state, &r.header, now);
    return is_vote ? MEMBERSHIP_PACKET_VOTE : MEMBERSHIP_PACKET_TAKEN;
}
