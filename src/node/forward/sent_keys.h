/*
 * sent_keys.h - gives the replies of a gateway with `key_prefix` the keys that its client has sent.
 *
 * A command travels with its stored key (proto/key_namespace.h), which the primary writes into the
 * reply. Mostly it is enough to take the prefix out. A client remembers its keys that were
 * shortened until it has all replies, so retries and shared replies need not carry them.
 *
 * All calls: the worker's thread. Tested in t/cluster/key_prefix.py.
 */
#pragma once
#include "node/core/client.h"
#include "node/forward/outcomes.h"

enum sent_keys_result { SENT_KEYS_ADDED, SENT_KEYS_FULL, SENT_KEYS_NO_MEMORY };

/* Remembers the key that was shortened to `stored`. The session frees d->sent_keys with free(). */
enum sent_keys_result sent_keys_add(struct client *d, struct slice stored, struct slice sent);
/* Forgets the keys, unless a reply is outstanding. Call only between batches. */
void sent_keys_trim(struct client *d);
/* Returns a copy of c in *room, with the key that the client has sent. */
const struct command *sent_keys_copy(const struct client *d, const struct command *c,
                                     struct command *room);
/* Rewrites the start of the i-th reply in place, for all clients that share it. Returns the
 * shorter reply. i rises from call to call. */
struct slice sent_keys_restore(struct outcomes_cursor *k, const struct request *r, unsigned i,
                               struct slice reply);

/* Returns the command for a reply that this process writes itself: c, or *room. */
static inline const struct command *
sent_keys_command(const struct client *d, const struct command *c, struct command *room)
{
    return __builtin_expect(d->worker->key_prefix.len > 0, 0) ? sent_keys_copy(d, c, room) : c;
}
