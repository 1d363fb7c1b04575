/*
 * Uses the deprecated SHA-256 functions: unlike HMAC(), they neither allocate nor fail.
 */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "crypto/hmac.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>

#define BLOCK SHA256_CBLOCK /* bytes */

_Static_assert(HMAC_BYTES == SHA256_DIGEST_LENGTH, "SHA-256 has 256 bits");

/* Computes SHA-256((key XOR pattern) || in). */
static void
keyed_digest(const uint8_t key[BLOCK], uint8_t pattern, struct slice in, uint8_t ret[HMAC_BYTES])
{
    uint8_t pad[BLOCK];
    SHA256_CTX sha;
    int ok = SHA256_Init(&sha);

    for (unsigned i = 0; i < BLOCK; i++) {
        pad[i] = key[i] ^ pattern;
    }
    ok &= SHA256_Update(&sha, pad, sizeof pad);
    ok &= SHA256_Update(&sha, in.ptr, in.len);
    ok &= SHA256_Final(ret, &sha);
    assert(ok);
    OPENSSL_cleanse(pad, sizeof pad);
    OPENSSL_cleanse(&sha, sizeof sha);
}

void
hmac_bytes(struct slice key, struct slice in, uint8_t ret[HMAC_BYTES])
{
    uint8_t block[BLOCK] = { 0 }, inner[HMAC_BYTES];

    if (key.len > sizeof block) {
        (void)SHA256((const uint8_t *)key.ptr, key.len, block);
    } else if (key.len > 0) {
        memcpy(block, key.ptr, key.len);
    }
    keyed_digest(block, 0x36, in, inner);
    keyed_digest(block, 0x5c, slice_of(inner, sizeof inner), ret);
    OPENSSL_cleanse(block, sizeof block);
    OPENSSL_cleanse(inner, sizeof inner);
}

bool
hmac_same(const uint8_t a[HMAC_BYTES], const uint8_t b[HMAC_BYTES])
{
    return CRYPTO_memcmp(a, b, HMAC_BYTES) == 0;
}
