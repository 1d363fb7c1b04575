/*
 * aead.h - AES-256-GCM by libcrypto: bytes that nobody can read or change who has not got the key.
 *
 * With one key no two texts may have the same number, or both lie open.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

#define AEAD_KEY 32 /* bytes */
#define AEAD_TAG 16 /* bytes that prove it */

/* Room to work in; of one thread at a time. */
struct aead;

/* NULL without memory, or if libcrypto has no such cipher.  Gives. */
struct aead *aead_new(void);
void aead_free(struct aead *a);

/* Encrypts len bytes in place.  head stays open, but the tag is for it as well.  False: libcrypto
 * failed, and text is not to be used. */
MUST_CHECK bool aead_seal(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number,
                          struct slice head, char *text, size_t len, uint8_t tag[AEAD_TAG]);
/* Decrypts in into out, which has room for as many bytes.  False: it was not sealed with this key,
 * number and head, or changed since; out is not to be used. */
MUST_CHECK bool aead_open(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number,
                          struct slice head, struct slice in, const uint8_t tag[AEAD_TAG],
                          char *out);
