#include "membership/gossip_crypto.h"
#include "crypto/aead.h"
#include "crypto/hmac.h"
#include "crypto/secret.h"
#include "membership/replay_window.h"
#include "proto/gossip_bytes.h"

#include <assert.h>
#include <string.h>

#define PURPOSE   "magpie gossip" /* domain separation for derived keys */
#define KEY_ID    8u              /* bytes */
#define TEXT_MAX  (sizeof PURPOSE - 1 + 2 * 8 + CLUSTER_LABEL_MAX) /* input of the key derivation */

_Static_assert(GOSSIP_CODEC_SEAL == KEY_ID + AEAD_TAG, "a seal is what this file writes");
_Static_assert(AEAD_KEY == KEYRING_KEY && AEAD_KEY == HMAC_BYTES, "keys are made of keys");

struct gossip_crypto {
    struct aead   *aead;
    struct keyring ring;
    struct replay_window replay;
    char           cluster[CLUSTER_LABEL_MAX + 1];
    node_id        self;
    uint64_t       run;
    uint64_t       own_id; /* of the key below; 0: none */
    uint8_t        own[AEAD_KEY]; /* cached key for sending */
    char           opened[GOSSIP_PACKET_MAX];
};

/* Derives the key for one run of a sender. */
static void
key_make(const struct gossip_crypto *e, const struct keyring_key *from, node_id sender,
         uint64_t run, uint8_t ret[AEAD_KEY])
{
    char text[TEXT_MAX] = PURPOSE, *p = put(put(text + sizeof PURPOSE - 1, sender, 8), run, 8);
    size_t name = strlen(e->cluster);

    memcpy(p, e->cluster, name);
    hmac_bytes(slice_of(from->bytes, KEYRING_KEY), slice_of(text, (size_t)(p - text) + name), ret);
}

struct gossip_crypto *
gossip_crypto_new(const struct keyring *ring, const char *cluster, node_id self, uint64_t run)
{
    struct gossip_crypto *e = secret_new(sizeof *e);

    assert(ring->count > 0 && strlen(cluster) <= CLUSTER_LABEL_MAX);
    if (!e || (e->aead = aead_new()) == NULL) {
        gossip_crypto_free(e);
        return NULL;
    }
    e->ring = *ring;
    e->self = self;
    e->run = run;
    memcpy(e->cluster, cluster, strlen(cluster));
    return e;
}

void
gossip_crypto_free(struct gossip_crypto *e)
{
    if (e) {
        replay_window_free(&e->replay);
        aead_free(e->aead);
        secret_free(e, sizeof *e);
    }
}

const struct keyring *
gossip_crypto_keyring(const struct gossip_crypto *e)
{
    return &e->ring;
}

void
gossip_crypto_set_keyring(struct gossip_crypto *e, const struct keyring *ring)
{
    assert(ring->count > 0);
    e->ring = *ring;
}

size_t
gossip_crypto_seal(struct gossip_crypto *e, uint64_t key, uint64_t number, char *packet, size_t len)
{
    const struct keyring_key *from = keyring_find(&e->ring, key);

    assert(from && len >= GOSSIP_CODEC_HEADER);
    if (e->own_id != key) {
        key_make(e, from, e->self, e->run, e->own);
        e->own_id = key;
    }
    (void)put(packet + len, key, KEY_ID);
    if (!aead_seal(e->aead, e->own, number, slice_of(packet, GOSSIP_CODEC_HEADER),
                   packet + GOSSIP_CODEC_HEADER, len - GOSSIP_CODEC_HEADER,
                   (uint8_t *)packet + len + KEY_ID)) {
        return 0;
    }
    return len + GOSSIP_CODEC_SEAL;
}

void
gossip_crypto_set_run(struct gossip_crypto *e, node_id id, uint64_t run)
{
    replay_window_set_run(&e->replay, id, run);
}

enum gossip_crypto_result
gossip_crypto_open(struct gossip_crypto *e, const struct gossip_codec_header *h,
                   struct slice packet, usec_t now, struct slice *messages, uint64_t *ret_key)
{
    size_t size = packet.len - GOSSIP_CODEC_HEADER - GOSSIP_CODEC_SEAL;
    const char *seal = packet.ptr + packet.len - GOSSIP_CODEC_SEAL;
    const struct keyring_key *from;
    uint8_t key[AEAD_KEY];
    bool opened;

    assert(packet.len >= GOSSIP_CODEC_HEADER + GOSSIP_CODEC_SEAL);
    *ret_key = get(&(struct input){ .rest = slice_of(seal, KEY_ID) }, KEY_ID);
    from = keyring_find(&e->ring, *ret_key);
    if (!from) {
        return GOSSIP_CRYPTO_UNKNOWN_KEY;
    }
    if (size > sizeof e->opened) {
        return GOSSIP_CRYPTO_BAD_TAG; /* no node sends a packet this long */
    }
    key_make(e, from, h->from, h->nonce, key);
    opened = aead_open(e->aead, key, h->sequence, slice_of(packet.ptr, GOSSIP_CODEC_HEADER),
                       slice_of(packet.ptr + GOSSIP_CODEC_HEADER, size),
                       (const uint8_t *)seal + KEY_ID, e->opened);
    explicit_bzero(key, sizeof key);
    if (!opened) {
        return GOSSIP_CRYPTO_BAD_TAG;
    }
    /* REPLAY_NO_MEMORY is accepted: gossip tolerates duplicates. */
    if (replay_window_check(&e->replay, h->from, h->nonce, h->sequence, now) ==
        REPLAY_DUPLICATE) {
        return GOSSIP_CRYPTO_REPLAY;
    }
    *messages = slice_of(e->opened, size);
    return GOSSIP_CRYPTO_OK;
}
