/*
 * membership_send.h - builds gossip datagrams, and the header of a state.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

/* Returns the id of the key that encrypts datagrams; 0: plaintext. */
uint64_t membership_send_key(const struct membership *c);
/* Returns the first message of an encrypted datagram: the version of the key ring. */
struct gossip_message membership_send_keys_stamp(const struct membership *c);
/* Makes a GOSSIP_CLOCK.  c->node must not be NULL. */
struct gossip_message membership_send_clock(const struct membership *c, usec_t now);
/* Sends the messages in one or more datagrams. */
void membership_send(struct membership *c, const struct addr *to,
                     const struct gossip_message *message, size_t count);
/* The same, encrypted with the key of that id; 0: plaintext. */
void membership_send_sealed(struct membership *c, const struct swim_send *s, uint64_t key);
/* Appends the header of a state from that run. Returns false if out of memory. */
bool membership_send_header(struct membership *c, uint64_t run, struct buf *out);
