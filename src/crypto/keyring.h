/*
 * keyring.h - holds the pre-shared keys that authenticate the nodes of a cluster.
 *
 * A keyring is a plain value.  The first key encrypts; all keys decrypt.  This allows key rotation
 * in a running cluster: install the new key everywhere, use it, remove the old one.  Of two
 * keyrings, the one with the greater stamp wins.
 *
 * Text format (the cluster_keys file): one key per line, 32 bytes in base64; "stamp" and a number;
 * blank lines; comments from "#".  A key's id is derived from its bytes and is not secret.
 *
 * A tenant's keyring is derived from the cluster's, and its text has "tenant" and the
 * percent-encoded name before the keys.  Each key is the id of the cluster's key, followed by 24
 * bytes of that key's HMAC of the name.  So both rings have the same ids and the same digest.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

#define KEYRING_MAX 8  /* keys */
#define KEYRING_KEY 32 /* bytes per key */

#define KEYRING_TENANT_MAX 250 /* bytes of a name */

struct keyring_key {
    uint64_t id;
    uint8_t  bytes[KEYRING_KEY];
};

/* Zeroed: empty, which disables encryption. */
struct keyring {
    usec_t             stamp; /* time of the last change; 0: the file was written by hand */
    unsigned           count;
    struct keyring_key key[KEYRING_MAX];
    char               tenant[KEYRING_TENANT_MAX + 1]; /* empty: these are the cluster's keys */
};

enum keyring_change { KEYRING_NOTHING, KEYRING_INSTALL, KEYRING_USE, KEYRING_REMOVE };

/* The id of a key with these bytes; never 0. */
uint64_t keyring_id(const uint8_t bytes[KEYRING_KEY]);

/* Returns NULL if the id is unknown.  Valid until the keyring changes. */
const struct keyring_key *keyring_find(const struct keyring *r, uint64_t id);
/* Returns a digest of the keys and their order, without the stamp; 0 if empty. */
uint32_t keyring_digest(const struct keyring *r);

/* Derives a tenant's keyring.  False if r is a tenant's, or if the name is empty or too long. */
MUST_CHECK bool keyring_derive(const struct keyring *r, const char *tenant, struct keyring *ret);

/* Each change sets the stamp to max(now, stamp + 1). */
/* Appends a key.  ERR_INUSE: duplicate; ERR_RANGE: the keyring is full. */
err_t keyring_install(struct keyring *r, const uint8_t bytes[KEYRING_KEY], usec_t now);
/* Moves a key to the front.  ERR_UNKNOWN: no such key. */
err_t keyring_use(struct keyring *r, uint64_t id, usec_t now);
/* ERR_UNKNOWN: no such key; ERR_DENIED: it is the first key. */
err_t keyring_remove(struct keyring *r, uint64_t id, usec_t now);

/* Does the next step of a rotation from r to goal: installs the missing keys, or else uses the
 * first, or else removes the others.  Nodes that are one step apart understand each other.  Keeps
 * the stamp.  False if the keys of both exceed KEYRING_MAX. */
bool keyring_step(struct keyring *r, const struct keyring *goal);

/* ERR_INVALID: no keys, or a bad line, which d names; *ret is unchanged. */
MUST_CHECK err_t keyring_parse(struct slice text, struct keyring *ret, struct err_detail *d);
/* Appends the text format.  False if out of memory. */
MUST_CHECK bool keyring_print(const struct keyring *r, struct buf *out);

#define KEYRING_PACKED_MAX (KEYRING_MAX * KEYRING_KEY) /* bytes */
/* Writes the wire format, the concatenated keys.  Returns the length. */
size_t keyring_pack(const struct keyring *r, char out[KEYRING_PACKED_MAX]);
/* False if there are no keys, too many, or duplicates; *ret is unchanged. */
MUST_CHECK bool keyring_unpack(struct slice bytes, usec_t stamp, struct keyring *ret);
/* The same for keys of the kind that own has: the cluster's, or those of its tenant. */
MUST_CHECK bool keyring_unpack_like(const struct keyring *own, struct slice bytes, usec_t stamp,
                                    struct keyring *ret);
