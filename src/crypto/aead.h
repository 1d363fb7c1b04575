/*
 * aead.h - encrypts and authenticates messages with AES-256-GCM (libcrypto).
 *
 * number is the nonce.  Reusing it with the same key exposes both messages.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stdint.h>

#define AEAD_KEY 32 /* bytes */
#define AEAD_TAG 16 /* bytes of the authentication tag */

/* Cipher context; one thread at a time. */
struct aead;

/* Returns NULL if out of memory or if libcrypto lacks the cipher.  Free with aead_free(). */
struct aead *aead_new(void);
void aead_free(struct aead *a);

/* Encrypts len bytes in place.  head is associated data: authenticated, not encrypted.  False if
 * libcrypto fails; text is then undefined. */
MUST_CHECK bool aead_seal(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number,
                          struct slice head, char *text, size_t len, uint8_t tag[AEAD_TAG]);
/* Decrypts into out, which has in.len bytes.  False if authentication fails; out must not be
 * used then. */
MUST_CHECK bool aead_open(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number,
                          struct slice head, struct slice in, const uint8_t tag[AEAD_TAG],
                          char *out);
