/*
 * membership_keys.h - distributes the key ring among the nodes.
 *
 * Each encrypted datagram carries the version of its sender's key ring. A receiver with a newer one
 * replies with its version; a receiver with an older one fetches the key ring by push/pull. So a
 * change spreads at gossip speed, and reaches a returning node after its first packet.
 *
 * Datagrams never carry the keys, because they lack forward secrecy: a leaked old key would reveal
 * the next one from recorded traffic.
 */
#pragma once
#include "membership/knowledge/membership_identity.h"

/* Counts the members, alive or in the ring, that have a different key ring. */
size_t membership_keys_behind(const struct membership *c);
/* Appends the key ring to an encrypted state; needs c->crypto. Returns false if out of memory. */
bool membership_keys_state(const struct membership *c, struct buf *out);
/* Handles GOSSIP_KEYS. Accepts a key ring only by MEMBERSHIP_SECRET. */
void membership_keys_heard(struct membership *c, struct membership_source from,
                           const struct gossip_message *m, usec_t now);
/* See membership_key() and membership_keys(). */
err_t membership_keys_change(struct membership *c, enum keyring_change what, uint64_t id,
                             const uint8_t fresh[KEYRING_KEY], usec_t now);
void membership_keys_written(struct membership *c, const struct keyring *ring, usec_t now);
