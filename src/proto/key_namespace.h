/*
 * key_namespace.h - converts between a client's key and the stored key behind a `key_prefix`.
 *
 * The stored key is the prefix and the client's key. If that exceeds KEY_MAX, the client's key is
 * replaced by its short name, which fills the rest of KEY_MAX:
 *
 *     the key's start . "#" . a digest of the key (32 bytes) . a check of all that (8 bytes)
 *
 * The check tells a short name from any other key. A client's key that is a short name itself is
 * shortened again, so two keys never share an item. The result is stored, and must never change.
 *
 * The prefix has 1 to KEY_NAMESPACE_MAX bytes. Pure functions. Tested in t/cluster/key_prefix.py
 * and t/fuzz/key_namespace.c.
 */
#pragma once
#include "types/command.h"

#define KEY_NAMESPACE_MAX  64U  /* bytes; so a key that can return in base64 is never too long */
#define KEY_NAMESPACE_KEPT 209U /* bytes of a stored key before the "#" */

/* Returns the stored key, in room. The key may be in room too. */
struct slice key_namespace_add(struct slice prefix, struct slice key, char room[KEY_MAX]);
/* The same for a key that may come from a listing: a short name stands for the key that has it.
 * Here the prefix may be empty. */
struct slice key_namespace_add_listed(struct slice prefix, struct slice key, char room[KEY_MAX]);
/* True if key_namespace_add() shortens the key. */
bool key_namespace_shortens(struct slice prefix, struct slice key);

/* Returns what follows the prefix, or an empty slice for a key outside it. The prefix may be
 * empty. */
static inline struct slice
key_namespace_strip(struct slice prefix, struct slice key)
{
    bool is_inside = key.len > prefix.len && slice_eq(slice_of(key.ptr, prefix.len), prefix);

    return is_inside ? slice_from(key, prefix.len) : SLICE("");
}

/* True if a reply to the command may contain its key. */
bool key_namespace_is_echoed(const struct command *c);
/* Replaces c->key by `sent`, which is no longer, in the start of a reply to c. Returns the bytes
 * by which the reply begins later now. Any bytes are safe. */
size_t key_namespace_restore(const struct command *c, struct slice sent, char *reply, size_t len);
