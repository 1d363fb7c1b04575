/*
 * gossip_crypto.h - encrypts and authenticates gossip datagrams, and rejects replays.
 *
 * Packet format, with sizes in bytes; integers are little-endian:
 * - header (32): magic, version, flags, zero (1 each), hash of the cluster name (2), zero (2),
 *   sender id, sender's run, sequence number (8 each)
 * - the messages, encrypted with AES-256-GCM; the header is the associated data
 * - key id (8)
 * - authentication tag (16)
 *
 * With K a key of the key ring, and || for concatenation:
 * - AES key = HMAC-SHA256(K, "magpie gossip" || sender id || run || cluster name)
 * - key id = the first 8 bytes of HMAC-SHA256(K, "magpie key id"), read as a big-endian integer
 * - nonce = sequence number || 4 zero bytes
 *
 * Sequence numbers are unique within a run, so no key and nonce are reused. A packet cannot pass
 * for one of another sender or cluster. replay_window.h detects duplicates.
 *
 * Only a sender's first packet allocates memory. t/lib/sealed.py is a second implementation.
 */
#pragma once
#include "crypto/keyring.h"
#include "proto/gossip_codec.h"

struct gossip_crypto;

/* Copies ring. Returns NULL if out of memory. Free with gossip_crypto_free(). */
struct gossip_crypto *gossip_crypto_new(const struct keyring *ring, const char *cluster,
                                        node_id self, uint64_t run);
void gossip_crypto_free(struct gossip_crypto *e);

/* Valid until gossip_crypto_set_keyring(). */
const struct keyring *gossip_crypto_keyring(const struct gossip_crypto *e);
void gossip_crypto_set_keyring(struct gossip_crypto *e, const struct keyring *ring);

/*
 * Encrypts a packet of len bytes in place, with the key of that id. Its header must contain
 * GOSSIP_CODEC_FLAG_SEALED and number. The buffer needs GOSSIP_CODEC_SEAL more bytes. Returns the
 * new length, or 0 on failure.
 */
size_t gossip_crypto_seal(struct gossip_crypto *e, uint64_t key, uint64_t number, char *packet,
                          size_t len);

/* Sets a node's current run. Its packets are accepted even if newer runs were seen. */
void gossip_crypto_set_run(struct gossip_crypto *e, node_id id, uint64_t run);

enum gossip_crypto_result {
    GOSSIP_CRYPTO_OK,
    GOSSIP_CRYPTO_UNKNOWN_KEY, /* not in this node's key ring */
    GOSSIP_CRYPTO_BAD_TAG,     /* forged or corrupted */
    GOSSIP_CRYPTO_REPLAY,      /* a duplicate, or older than the replay window */
};

/* Decrypts a packet for which gossip_codec_open() returned GOSSIP_CODEC_SEALED. *messages is
 * valid until the next call; *ret_key is the key id. */
enum gossip_crypto_result gossip_crypto_open(struct gossip_crypto *e,
                                             const struct gossip_codec_header *h,
                                             struct slice packet, usec_t now,
                                             struct slice *messages, uint64_t *ret_key);
