#define _GNU_SOURCE /* memmem() */
#include "membership/gossip_crypto.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#define LABEL 77
#define RUN   UINT64_C(1700000000000000)

struct packet {
    char   bytes[GOSSIP_PACKET_MAX];
    size_t len;
};

/* n keys, the first of which has bytes of this value, the next one more... */
static struct keyring
ring_of(int first, unsigned count)
{
    struct keyring r = { 0 };
    uint8_t bytes[KEYRING_KEY];

    for (unsigned i = 0; i < count; i++) {
        memset(bytes, first + (int)i, sizeof bytes);
        cr_assert(keyring_install(&r, bytes, 1) == ERR_OK);
    }
    return r;
}

static struct gossip_crypto *
node_of(int first, unsigned keys, const char *cluster, node_id self)
{
    struct keyring ring = ring_of(first, keys);
    struct gossip_crypto *e = gossip_crypto_new(&ring, cluster, self, RUN);

    cr_assert(e != NULL);
    return e;
}

/* A packet with one message, sealed by the first key. */
static struct packet
packet_of(struct gossip_crypto *e, node_id self, uint64_t number)
{
    struct gossip_codec_header h = { .label = LABEL, .version = GOSSIP_CODEC_FORMAT,
                                     .flags = GOSSIP_CODEC_FLAG_SEALED, .from = self, .nonce = RUN,
                                     .sequence = number };
    struct gossip_message ping = { .kind = GOSSIP_PING, .seq = (uint32_t)number, .id = 9 };
    struct packet p;

    p.len = gossip_codec_write_header(&h, p.bytes, sizeof p.bytes);
    p.len += gossip_codec_write(&ping, p.bytes + p.len, sizeof p.bytes - p.len);
    p.len = gossip_crypto_seal(e, gossip_crypto_keyring(e)->key[0].id, number, p.bytes, p.len);
    cr_assert(p.len > 0);
    return p;
}

/* What comes of a packet; an answer other than GOSSIP_CRYPTO_OK to one that is none at all, as
 * well. */
static enum gossip_crypto_result
open_bytes(struct gossip_crypto *e, const char *bytes, size_t len, uint32_t *seq)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    struct slice messages;
    uint64_t key;
    enum gossip_crypto_result result;

    if (gossip_codec_open(&r, slice_of(bytes, len), LABEL) != GOSSIP_CODEC_SEALED) {
        return GOSSIP_CRYPTO_BAD_TAG;
    }
    result = gossip_crypto_open(e, &r.header, slice_of(bytes, len), 1, &messages, &key);
    if (result == GOSSIP_CRYPTO_OK) {
        cr_assert(gossip_codec_unsealed(&r, messages) == GOSSIP_CODEC_OK &&
                  gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK);
        *seq = m.seq;
    }
    return result;
}

Test(gossip_crypto, peers_decrypt_an_encrypted_packet)
{
    struct gossip_crypto *a = node_of(1, 1, "magpie", 5), *b = node_of(1, 1, "magpie", 6);
    struct packet p = packet_of(a, 5, 3), q = packet_of(a, 5, 4);
    uint32_t seq = 0;

    cr_expect(memmem(p.bytes, p.len, "\x03\0\0\0\x09", 5) == NULL, "the plaintext is not visible");
    cr_expect(eq(int, open_bytes(b, p.bytes, p.len, &seq), GOSSIP_CRYPTO_OK));
    cr_expect(eq(u32, seq, 3));
    cr_expect(eq(int, open_bytes(b, p.bytes, p.len, &seq), GOSSIP_CRYPTO_REPLAY));
    cr_expect(eq(int, open_bytes(b, q.bytes, q.len, &seq), GOSSIP_CRYPTO_OK));
    gossip_crypto_free(a);
    gossip_crypto_free(b);
}

Test(gossip_crypto, any_flipped_bit_is_rejected)
{
    struct gossip_crypto *a = node_of(1, 1, "magpie", 5), *b = node_of(1, 1, "magpie", 6);
    struct packet p = packet_of(a, 5, 3);
    uint32_t seq = 0;

    for (size_t i = 0; i < 8 * p.len; i++) {
        struct packet changed = p;
        enum gossip_crypto_result result;

        changed.bytes[i / 8] = (char)(changed.bytes[i / 8] ^ 1 << i % 8);
        result = open_bytes(b, changed.bytes, changed.len, &seq);
        cr_expect(result == GOSSIP_CRYPTO_BAD_TAG || result == GOSSIP_CRYPTO_UNKNOWN_KEY, "bit %zu",
                  i);
    }
    for (size_t len = 0; len < p.len; len++) {
        cr_expect(open_bytes(b, p.bytes, len, &seq) != GOSSIP_CRYPTO_OK, "%zu bytes", len);
    }
    cr_expect(eq(int, open_bytes(b, p.bytes, p.len, &seq), GOSSIP_CRYPTO_OK),
              "none of them is noted");
    gossip_crypto_free(a);
    gossip_crypto_free(b);
}

Test(gossip_crypto, oversized_packet_is_rejected)
{
    struct gossip_crypto *a = node_of(1, 1, "magpie", 5);
    struct packet p = packet_of(a, 5, 3);
    char large[2 * GOSSIP_PACKET_MAX] = { 0 };
    uint32_t seq = 0;

    memcpy(large, p.bytes, GOSSIP_CODEC_HEADER);
    memcpy(large + sizeof large - GOSSIP_CODEC_SEAL, p.bytes + p.len - GOSSIP_CODEC_SEAL,
           GOSSIP_CODEC_SEAL);
    cr_expect(eq(int, open_bytes(a, large, sizeof large, &seq), GOSSIP_CRYPTO_BAD_TAG));
    gossip_crypto_free(a);
}

Test(gossip_crypto, other_keys_and_clusters)
{
    struct gossip_crypto *a = node_of(1, 1, "magpie", 5), *other = node_of(7, 2, "magpie", 6);
    struct gossip_crypto *named = node_of(1, 1, "raven", 6);
    struct packet p = packet_of(a, 5, 3);
    uint32_t seq = 0;

    cr_expect(eq(int, open_bytes(other, p.bytes, p.len, &seq), GOSSIP_CRYPTO_UNKNOWN_KEY));
    cr_expect(eq(int, open_bytes(named, p.bytes, p.len, &seq), GOSSIP_CRYPTO_BAD_TAG));
    gossip_crypto_free(a);
    gossip_crypto_free(other);
    gossip_crypto_free(named);
}

Test(gossip_crypto, key_can_be_rotated)
{
    struct gossip_crypto *a = node_of(1, 1, "magpie", 5), *b = node_of(1, 2, "magpie", 6);
    struct keyring ring = *gossip_crypto_keyring(b);
    struct packet p = packet_of(a, 5, 1), q;
    uint64_t old = ring.key[0].id;
    uint32_t seq = 0;

    cr_assert(keyring_use(&ring, ring.key[1].id, 2) == ERR_OK);
    gossip_crypto_set_keyring(b, &ring);
    cr_expect(eq(int, open_bytes(b, p.bytes, p.len, &seq), GOSSIP_CRYPTO_OK),
              "the old one still opens");
    gossip_crypto_set_keyring(a, &ring);
    p = packet_of(a, 5, 2);
    cr_expect(eq(int, open_bytes(b, p.bytes, p.len, &seq), GOSSIP_CRYPTO_OK));
    q = packet_of(a, 5, 3);
    cr_assert(keyring_remove(&ring, old, 3) == ERR_OK);
    gossip_crypto_set_keyring(b, &ring);
    cr_expect(eq(int, open_bytes(b, q.bytes, q.len, &seq), GOSSIP_CRYPTO_OK),
              "sealed by the new one");
    gossip_crypto_free(a);
    a = node_of(1, 1, "magpie", 5);
    p = packet_of(a, 5, 9);
    cr_expect(eq(int, open_bytes(b, p.bytes, p.len, &seq), GOSSIP_CRYPTO_UNKNOWN_KEY),
              "the old one is gone");
    gossip_crypto_free(a);
    gossip_crypto_free(b);
}
