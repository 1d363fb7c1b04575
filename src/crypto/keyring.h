/*
 * keyring.h - the keys by which the nodes of a cluster know each other.
 *
 * A value.  The first key seals what this node sends; all of them open what it receives, so that a
 * key can be exchanged while the cluster runs: install the new one everywhere, use it, remove the
 * old one.  Of two rings the one with the greater stamp counts.
 *
 * As text, which is also the format of the file (cluster_keys): one key a line, 32 bytes in base64;
 * "stamp" and a number; blank lines, and comments from "#" on.  The id of a key is made from its
 * bytes and is no secret; the bytes are, wherever a ring is.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

#define KEYRING_MAX 8  /* keys */
#define KEYRING_KEY 32 /* bytes of one */

struct keyring_key {
    uint64_t id;
    uint8_t  bytes[KEYRING_KEY];
};

/* Zeroed it is empty: nothing is encrypted. */
struct keyring {
    usec_t             stamp; /* when it was changed last; 0: as somebody wrote the file */
    unsigned           count;
    struct keyring_key key[KEYRING_MAX];
};

/* What can be done to a ring. */
enum keyring_change { KEYRING_NOTHING, KEYRING_INSTALL, KEYRING_USE, KEYRING_REMOVE };

/* The id of a key with these bytes; never 0. */
uint64_t keyring_id(const uint8_t bytes[KEYRING_KEY]);

/* NULL: there is none with that id.  Lent until the ring changes. */
const struct keyring_key *keyring_find(const struct keyring *r, uint64_t id);
/* What the ring is, in short: its keys and their order, not its stamp.  0: it is empty. */
uint32_t keyring_digest(const struct keyring *r);

/* What changes the ring sets the stamp to now, or above what it was. */
/* Behind the others.  ERR_INUSE: it is there; ERR_RANGE: there are KEYRING_MAX. */
err_t keyring_install(struct keyring *r, const uint8_t bytes[KEYRING_KEY], usec_t now);
/* It becomes the first.  ERR_UNKNOWN. */
err_t keyring_use(struct keyring *r, uint64_t id, usec_t now);
/* ERR_UNKNOWN; ERR_DENIED: it is the first. */
err_t keyring_remove(struct keyring *r, uint64_t id, usec_t now);

/* ERR_INVALID, and d says which line; *ret is unchanged then.  A ring without keys is none. */
MUST_CHECK err_t keyring_parse(struct slice text, struct keyring *ret, struct err_detail *d);
/* Appends the text; false: no memory. */
MUST_CHECK bool keyring_print(const struct keyring *r, struct buf *out);

#define KEYRING_PACKED_MAX (KEYRING_MAX * KEYRING_KEY) /* bytes */
/* The bytes of the keys, one behind the other, as nodes tell each other; returns how many. */
size_t keyring_pack(const struct keyring *r, char out[KEYRING_PACKED_MAX]);
/* False: there is none, too many, or one twice; *ret is unchanged then. */
MUST_CHECK bool keyring_unpack(struct slice bytes, usec_t stamp, struct keyring *ret);
