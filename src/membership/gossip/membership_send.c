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

static struct gossip_codec_header
header_next(struct membership *c, uint64_t run, bool is_sealed)
{
    return (struct gossip_codec_header){ .label = c->label,
                                         .version = GOSSIP_CODEC_FORMAT,
                                         .flags = is_sealed ? GOSSIP_CODEC_FLAG_SEALED : 0,
                                         .identity = membership_identity(c),
                                         .from = c->self.id,
                                         .nonce = run,
                                         .sequence = ++c->out.sequence };
}

/* Writes the header and, if stamped, the version of the key ring. Returns their length. */
static size_t
packet_begin(struct membership *c, char *out, bool is_sealed, bool stamped)
{
    struct gossip_codec_header h = header_next(c, c->self.nonce, is_sealed);
    size_t len = gossip_codec_write_header(&h, out, GOSSIP_PACKET_MAX);

    if (stamped) {
        struct gossip_message stamp = membership_send_keys_stamp(c);

        len += gossip_codec_write(&stamp, out + len, GOSSIP_PACKET_MAX - len);
    }
    return len;
}

/* Encrypts the packet unless key is 0, and queues it. */
static void
packet_end(struct membership *c, const struct addr *addr, size_t len, uint64_t key)
{
    char *packet = c->out.bytes.ptr + c->out.bytes.len;
    /* The buffer may still move; output_fill() sets the pointer. */
    struct membership_datagram d = { .addr = *addr };

    d.bytes.len = key != 0 ? gossip_crypto_seal(c->crypto, key, c->out.sequence, packet, len) : len;
    if (d.bytes.len > 0 && membership_added(c, array_append(&c->out.send, &d, sizeof d))) {
        c->out.bytes.len += d.bytes.len;
        metric_add(c->metrics, M_GOSSIP_OUT, 1);
        metric_add(c->metrics, M_GOSSIP_OUT_BYTES, (int64_t)d.bytes.len);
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
        if (!buf_reserve(&c->out.bytes, GOSSIP_PACKET_MAX)) {
            metric_add(c->metrics, M_MALLOC_FAILS, 1);
            return;
        }
        size_t head = packet_begin(c, c->out.bytes.ptr + c->out.bytes.len, key != 0, stamped);
        char *body = c->out.bytes.ptr + c->out.bytes.len + head;
        size_t used = 0, n;

        assert(head > 0 && head + (key != 0 ? GOSSIP_CODEC_SEAL : 0) <= GOSSIP_OVERHEAD);
        while (i < s->count && (n = gossip_codec_write(&s->message[i], body + used, room - used))) {
            used += n;
            i++;
        }
        assert(used > 0 || s->count == 0); /* every message fits a packet */
        if (c->node && used > 0 &&
            (s->message[0].kind == GOSSIP_PING || s->message[0].kind == GOSSIP_ACK)) {
            struct gossip_message time = membership_send_clock(c, c->swim_now);

            used += gossip_codec_write(&time, body + used, room - used);
        }
        if (used > 0 && s->message[0].kind == GOSSIP_PING && membership_is_voted(c)) {
            struct gossip_message ring = { .kind = GOSSIP_DIGEST,
                                           .digest = membership_ring_origin_digest(c) };

            used += gossip_codec_write(&ring, body + used, room - used);
        }
        packet_end(c, &s->addr, head + used, key);
    } while (i < s->count);
}

bool
membership_send_header(struct membership *c, uint64_t run, struct buf *out)
{
    struct gossip_codec_header h = header_next(c, run, false);

    return gossip_codec_append_header(&h, out);
}
