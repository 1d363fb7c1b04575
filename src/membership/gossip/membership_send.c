#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_identity.h"
#include "membership/knowledge/membership_ring.h"
#include "node/core/node.h"
#include "proto/gossip_codec.h"
#include "store/store_replication.h"

#include <assert.h>

uint64_t
membership_send_key(const struct membership *c)
{
    if (!c->crypto ||
        SETTINGS_LIVE(c->settings->cluster.cluster_encrypt) == SETTINGS_ENCRYPT_ACCEPT) {
        return 0;
    }
    return gossip_crypto_keyring(c->crypto)->key[0].id;
}

struct gossip_message
membership_send_keys_stamp(const struct membership *c)
{
    return (struct gossip_message){ .kind = GOSSIP_KEYS,
                                    .stamp = gossip_crypto_keyring(c->crypto)->stamp,
                                    .digest = c->self.keys };
}

struct gossip_message
membership_send_clock(const struct membership *c, usec_t now)
{
    usec_t time = node_time(c->node, now);

    return (struct gossip_message){
        .kind = GOSSIP_CLOCK,
        .stamp = membership_clock_wall(c, time),
        .digest = store_lead(c->node->store, time),
        .refused = atomic_load(&c->node->skew.refused_at) != 0,
    };
}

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
        struct gossip_message stamp = membership_send_keys_stamp(c);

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
membership_send(struct membership *c, const struct addr *to, const struct gossip_message *message,
                size_t count)
{
    struct swim_send s = { .addr = *to, .message = message, .count = count };

    membership_send_sealed(c, &s, membership_send_key(c));
}

void
membership_send_sealed(struct membership *c, const struct swim_send *s, uint64_t key)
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
            struct gossip_message time = membership_send_clock(c, c->swim_now);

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

bool
membership_send_header(struct membership *c, uint64_t run, struct buf *out)
{
    struct gossip_codec_header h = {
        .label = c->label,
        .version = GOSSIP_CODEC_FORMAT,
        .identity = membership_identity(c),
        .from = c->self.id,
        .nonce = run,
        .sequence = ++c->out.sequence,
    };

    return gossip_codec_append_header(&h, out);
}
