#include "membership/step/membership_packet.h"
#include "membership/agreement/membership_facts.h"
#include "membership/agreement/membership_majority.h"
#include "membership/agreement/membership_votes.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_enter.h"
#include "membership/decisions/membership_rights.h"
#include "membership/decisions/membership_unreachable.h"
#include "membership/gossip/membership_barrier.h"
#include "membership/gossip/membership_clock.h"
#include "membership/gossip/membership_keys.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_superseded.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_start.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/step/membership_sync.h"
#include "proto/gossip_codec.h"
#include <string.h>

void
membership_packet_follow_members(struct membership *c, usec_t now)
{
    struct swim_member m;

    if (c->out.has_lost_member) {
        membership_majority_poll(c, now);
    }
    if (c->out.was_dead && c->anti_entropy->was_away) {
        membership_anti_entropy_request(c, REASON_DECLARED_DEAD, now);
    }
    for (size_t i = 0; i < c->out.changed.count; i++) {
        if (swim_member_find(c->swim, ((node_id *)c->out.changed.items)[i], &m)) {
            membership_facts_on_member(c, &m);
        }
    }
    c->out.has_lost_member = c->out.was_dead = false;
    c->out.changed.count = 0;
}

static void
malformed_note(struct membership *c, const struct addr *from, usec_t now)
{
    metric_add(c->metrics, M_GOSSIP_BAD, 1);
    if (membership_may_note(&c->packet->bad_next, now)) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_MALFORMED_PACKET, .addr = *from);
    }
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

    metric_add(c->metrics, count[why], 1);
    if (membership_may_note(&c->packet->sealed_next, now)) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_UNREADABLE_PACKET, .addr = *from, .change = (int)why,
                        .key = key);
    }
}

/* Decrypts a datagram. Returns false if it is rejected. */
static bool
seal_open(struct membership *c, struct gossip_codec_reader *r, struct slice bytes,
          struct membership_source *from, usec_t now, struct slice *ret)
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
        seal_refuse(c, result, key, from->addr, now);
        return false;
    }
    from->key = key;
    return true;
}

/* Checks the header and decrypts. Returns false if the packet is rejected. A state has no
 * encryption of its own; that is left to its connection. */
static bool
packet_open(struct membership *c, struct membership_source *source, struct gossip_codec_reader *r,
            struct slice bytes, usec_t now)
{
    enum gossip_codec_result result = gossip_codec_open(r, bytes, c->label);
    const struct addr *from = source->addr;
    bool state = source->way != MEMBERSHIP_DATAGRAM;

    if (result == GOSSIP_CODEC_SEALED && !state) {
        struct slice messages;

        if (!seal_open(c, r, bytes, source, now, &messages)) {
            return false;
        }
        result = gossip_codec_unsealed(r, messages);
    } else if (result == GOSSIP_CODEC_OK && !state && c->crypto &&
               settings_refuse_plain(&c->settings->cluster)) {
        seal_refuse(c, GOSSIP_CRYPTO_OK, 0, from, now);
        return false;
    }
    if (result == GOSSIP_CODEC_LABEL || result == GOSSIP_CODEC_VERSION) {
        metric_add(c->metrics, M_GOSSIP_STRANGERS, 1);
        if (membership_may_note(&c->packet->foreign_next, now)) {
            MEMBERSHIP_NOTE(c, MEMBERSHIP_FOREIGN_PACKET, .addr = *from);
        }
    } else if (result != GOSSIP_CODEC_OK) {
        malformed_note(c, from, now);
    }
    if (result != GOSSIP_CODEC_OK ||
        (!state && !membership_identity_admits_datagram(c, &r->header))) {
        return false;
    }
    if (r->header.from != c->self.id && r->header.from != 0) {
        return true;
    }
    /* Packets of an earlier run may be in flight, so only the older process reports a conflict. */
    if (r->header.nonce > c->self.nonce && membership_may_note(&c->packet->conflict_next, now)) {
        metric_add(c->metrics, M_CLUSTER_CONFLICTS, 1);
        MEMBERSHIP_NOTE(c, MEMBERSHIP_MEMBER, .change = SWIM_CONFLICT, .info = c->self,
                        .addr = *from);
    }
    return false; /* this node may be one of its own seeds */
}

/* Parses all messages into c->packet->message before any is applied. Returns false if malformed. */
static bool
packet_read(struct membership *c, struct gossip_codec_reader *r, size_t max)
{
    enum gossip_codec_result result;
    struct gossip_message m;

    c->packet->message.count = c->packet->info.count = 0;
    while ((result = gossip_codec_next(r, &m)) == GOSSIP_CODEC_OK) {
        if (c->packet->message.count < max &&
            membership_added(c, array_append(&c->packet->message, &m, sizeof m)) && m.info &&
            !membership_added(c, array_append(&c->packet->info, m.info, sizeof *m.info))) {
            c->packet->message.count--;
        }
    }
    return result == GOSSIP_CODEC_END;
}

/* True if the parsed state has more than a digest, an origin, rights and keys. */
static bool
state_is_whole(const struct membership *c)
{
    const struct gossip_message *m = c->packet->message.items;
    size_t i = 0;

    while (i < c->packet->message.count &&
           (m[i].kind == GOSSIP_DIGEST || m[i].kind == GOSSIP_KEYS || m[i].kind == GOSSIP_ORIGIN ||
            m[i].kind == GOSSIP_RIGHTS)) {
        i++;
    }
    return i < c->packet->message.count;
}

static bool
packet_is_vote(const struct membership *c)
{
    const struct gossip_message *m = c->packet->message.items;
    size_t first = c->packet->message.count > 1 && m[0].kind == GOSSIP_KEYS;

    return c->packet->message.count > first && m[first].kind == GOSSIP_VOTE;
}

/* True if the message describes a live, older process with this node's id at another address. */
static bool
self_is_taken(const struct membership *c, const struct gossip_message *m)
{
    return m->info->id == c->self.id && m->info->nonce < c->self.nonce &&
           memcmp(&m->info->addr, &c->self.addr, sizeof c->self.addr) != 0 &&
           m->state < MEMBER_DEAD;
}

/* Dispatches the messages. Leaves those for swim in c->packet->message, and the rings in
 * c->packet->rings. */
static void
packet_sort(struct membership *c, struct membership_source source,
            const struct gossip_codec_header *h, usec_t now)
{
    bool state = source.way != MEMBERSHIP_DATAGRAM;
    node_id from = h->from;
    struct gossip_message *m = c->packet->message.items;
    struct member_info *info = c->packet->info.items;
    size_t kept = 0;
    bool may_relay = !state; /* once, so that a datagram causes no more than one */

    for (size_t i = 0; i < c->packet->message.count; i++) {
        if (membership_rings_add(c, &c->packet->rings, &m[i])) {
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
            membership_barrier_asked(c, &m[i], source.addr);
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
            membership_keys_heard(c, source, &m[i], now);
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
    c->packet->message.count = kept;
}

/* Applies c->packet->rings, and empties it. The members of the same packet have to be known by
 * then.
 */
static void
packet_rings_take(struct membership *c, bool state, const struct gossip_codec_header *h, usec_t now)
{
    struct membership_rings *r = &c->packet->rings;
    struct swim_member sender;

    if (membership_facts_heard(c, r, state, now)) {
        if (!state && r->has_vote && membership_facts_may_end(c)) {
            membership_fetch(c, h->from, now);
        }
    } else if (state) {
        membership_enter_on_ring(c, r, now);
        membership_votes_learn(c, r, now);
    } else if (swim_member_find(c->swim, h->from, &sender)) {
        membership_votes_received(c, (struct vote_voter){ h->from, h->nonce }, r, now);
        membership_barrier_on_vote(c, &r->vote.ring);
    }
    ring_entries_clear(r->used);
    ring_entries_clear(r->voted);
    *r = (struct membership_rings){ .used = r->used, .voted = r->voted };
}

static bool
state_is_admitted(struct membership *c, struct membership_source source,
                  const struct gossip_codec_header *h, usec_t now)
{
    struct membership_caller caller = { .source = source,
                                        .header = h,
                                        .message = c->packet->message,
                                        .info = c->packet->info,
                                        .is_pending = membership_sync_is_pending(c, source.addr),
                                        .is_awaited = c->start->files == FILES_PLACE };
    struct swim_event ended = { .kind = SWIM_CALL_REFUSED };

    if (membership_identity_admits_state(c, &caller, now)) {
        return true;
    }
    ended.id = source.is_reply ? membership_identity_displaced(c, source.addr, h->nonce) : 0;
    if (ended.id != 0) {
        membership_swim_step(c, &ended, now);
    }
    return false;
}

enum membership_packet_result
membership_packet_take(struct membership *c, struct membership_source source, struct slice bytes,
                       usec_t now)
{
    const struct addr *from = source.addr;
    enum membership_way way = source.way;
    bool state = way != MEMBERSHIP_DATAGRAM;
    struct gossip_codec_reader r;
    struct swim_event ev = { .kind = state ? SWIM_STATE : SWIM_PACKET, .addr = *from };
    bool is_vote;

    if (!packet_open(c, &source, &r, bytes, now)) {
        return MEMBERSHIP_PACKET_REJECTED;
    }
    if (!packet_read(c, &r, state ? 4 * CLUSTER_MEMBERS_MAX + 8 : GOSSIP_PACKET_MAX)) {
        malformed_note(c, from, now);
        return MEMBERSHIP_PACKET_REJECTED;
    }
    if (state && !state_is_admitted(c, source, &r.header, now)) {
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
    packet_sort(c, source, &r.header, now);
    ev.from = r.header.from;
    ev.message = c->packet->message.items;
    ev.count = c->packet->message.count;
    membership_swim_step(c, &ev, now);
    membership_packet_follow_members(c, now);
    membership_majority_received(c, r.header.from, now);
    if (!state) {
        membership_unreachable_on_datagram(c, r.header.from, from);
    }
    packet_rings_take(c, state, &r.header, now);
    return is_vote ? MEMBERSHIP_PACKET_VOTE : MEMBERSHIP_PACKET_TAKEN;
}
