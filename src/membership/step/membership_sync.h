/*
 * membership_sync.h - writes push/pull states.
 *
 * Push/pull with a live member starts with a digest. A node that is joining, or contacts a lost
 * member, sends its full state at once.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

#define MEMBERSHIP_ASKED_MAX 16 /* digest exchanges tracked; others get no follow-up */

struct membership_sync {
    struct addr asked[MEMBERSHIP_ASKED_MAX]; /* were sent only a digest; port 0: none */
    unsigned asked_next;                     /* to be overwritten */
    struct addr tell;                        /* gets the full state next time; port 0: none */
    bool has_digest;                         /* the last state had these, and awaits its reply: */
    uint64_t digest, ring_digest;
    bool is_refused;     /* its sender is a stranger */
    bool invites_former; /* membership_sync_invite_former() */
};

/* Lets calls to the members of the last run invite a process with this node's own seeds. Without
 * data directories, nothing else shows that the nodes belong together after all have restarted. */
void membership_sync_invite_former(struct membership *c);
/* Resets the exchange, before reading a state or after answering it. */
void membership_sync_begin(struct membership *c);
/* The sender of the state is a stranger, so the reply is a refusal. */
void membership_sync_refuse(struct membership *c);
/* Records the sender's digest. */
void membership_sync_digest(struct membership *c, const struct gossip_message *m);
/* True if that address was sent only a digest, so that the full state may follow. */
bool membership_sync_is_pending(const struct membership *c, const struct addr *addr);
/* After merging a reply: requests another exchange if the digests still differ. */
void membership_sync_answered(struct membership *c, const struct addr *from);
/* Appends the entries in use, and the agreed ring that they are, or are a draft of. Returns false
 * if out of memory. */
bool membership_sync_append_ring(const struct membership *c, const struct ring_entries *used,
                                 struct buf *out);
