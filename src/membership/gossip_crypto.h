/*
 * gossip_crypto.h - gossip that only nodes of the cluster can read and write: datagrams are sealed
 * with a key of the key ring, and count once.
 *
 * A packet is encrypted with AES-256-GCM, its header proved with the rest.  The key is made of one
 * of the ring, the name of the cluster, the sender and its run, and within a run no number of a
 * packet comes again: so no two packets have the same key and nonce, and one cannot pass for
 * another's, nor for one to another cluster.
 *
 * Nothing is allocated for a packet, but for the first of a sender.
 */
#pragma once
#include "crypto/keyring.h"
#include "proto/gossip_codec.h"

struct gossip_crypto;

/* For packets of this node, in this run; copies ring.  NULL without memory.  Gives. */
struct gossip_crypto *gossip_crypto_new(const struct keyring *ring, const char *cluster,
                                        node_id self, uint64_t run);
void gossip_crypto_free(struct gossip_crypto *e);

/* Lent until gossip_crypto_set_keyring(). */
const struct keyring *gossip_crypto_keyring(const struct gossip_crypto *e);
/* Another ring counts from now on. */
void gossip_crypto_set_keyring(struct gossip_crypto *e, const struct keyring *ring);

/*
 * Seals a packet that was written, of len bytes, with GOSSIP_CODEC_FLAG_SEALED and number in its
 * header, with the key of that id.  There is room for GOSSIP_CODEC_SEAL bytes behind it.  Returns
 * how many there are now; 0: it cannot be sent.
 */
size_t gossip_crypto_seal(struct gossip_crypto *e, uint64_t key, uint64_t number, char *packet,
                          size_t len);

/* That is the present run of a node: its packets count, whatever came before. */
void gossip_crypto_set_run(struct gossip_crypto *e, node_id id, uint64_t run);

enum gossip_crypto_result {
    GOSSIP_CRYPTO_OK,
    GOSSIP_CRYPTO_UNKNOWN_KEY, /* sealed with a key that this node has not got */
    GOSSIP_CRYPTO_BAD_TAG,     /* nobody with that key wrote it as it is */
    GOSSIP_CRYPTO_REPLAY,      /* it came before, or is too old to tell */
};

/* Opens a packet whose header was read with GOSSIP_CODEC_SEALED.  *messages are lent until the next
 * call; *ret_key is the id of the key. */
enum gossip_crypto_result gossip_crypto_open(struct gossip_crypto *e,
                                             const struct gossip_codec_header *h,
                                             struct slice packet, usec_t now,
                                             struct slice *messages, uint64_t *ret_key);
