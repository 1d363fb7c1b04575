/*
 * conditional_read.h - lets the primary confirm a local copy of a value instead of sending it.
 *
 * It works like HTTP's If-None-Match. A forwarded read carries the tag of this process's copy, or
 * asks for the tag. The primary executes the read as always. If its value has that tag, it sends
 * only the text around the value, so flags, cas and TTL always come from the primary.
 *
 * The copy is the local replica, or else one from an earlier reply (store/replica/kept_values.h).
 * It is taken when the command is sent, and waits in the client's queue (replyq_add_standby()). A
 * second attempt for a copy that is gone could overtake the client's next write.
 *
 * Small values cost no lookup: a link's reads are conditional only while it has a credit, which its
 * long replies earn.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/conditional_read.c.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/link.h"

#define CONDITIONAL_READ_MIN 256u /* bytes; shorter values are always sent */

/* -- the primary ------------------------------------------------------------------------------- */

/* Identifies one version of a key's value. It is never 0 or PEER_TAG_WANTED. The value is pinned,
 * unless that is NULL. */
uint64_t conditional_read_tag(const struct store *store, uint64_t hash, uint64_t version,
                              struct slice value, struct item *pinned);

/* -- the forwarding node ----------------------------------------------------------------------- */

/* Returns the command to send: c, or its conditional form, which is valid until the next call.
 * slot is its reserved reply, which must be the last one. Requires l->read_credit > 0. */
const struct command *conditional_read_begin(struct client *d, struct link *l,
                                             const struct command *c, struct replyq_segment *slot);
/* Returns room for a copy of len bytes behind slot, or NULL if the client may not have that. */
char *conditional_read_room(struct client *d, struct replyq_segment *slot, size_t len);
/* Earns credit for a reply of so many bytes, at least CONDITIONAL_READ_MIN. */
void conditional_read_earn(struct link *l, size_t bytes);
/* Fills the i-th reply from the text of a PEER_ANSWER_SAME and the copy. Returns the length of the
 * value, or 0 without a change if the command had no copy. Requires a client. */
size_t conditional_read_confirm(struct request *r, unsigned i, const struct peer_entry *e,
                                struct slice text);
/* Drops a copy that the i-th reply has not confirmed, and keeps its value if that pays. Call before
 * the reply is delivered, if it has a tag or the link has credit. is_near: it always pays.
 * Returns true if the value will be kept as its chunks arrive. */
bool conditional_read_keep(struct request *r, unsigned i, const struct peer_entry *e,
                           struct slice bytes, bool is_near);
/* The same for each chunk of a value. */
void conditional_read_keep_chunk(const struct request *r, unsigned i, struct slice chunk);
