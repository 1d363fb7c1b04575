#include "crypto/aead.h"

#include <assert.h>
#include <limits.h>
#include <openssl/evp.h>
#include <stdlib.h>

#define NONCE 12 /* bytes */

struct aead {
    EVP_CIPHER_CTX *ctx; /* keeps its cipher: fetching one costs more than a packet */
};

struct aead *
aead_new(void)
{
    EVP_CIPHER *cipher = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL);
    struct aead *a = calloc(1, sizeof *a);
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();

    if (!cipher || !a || !ctx || !EVP_CipherInit_ex2(ctx, cipher, NULL, NULL, 1, NULL)) {
        EVP_CIPHER_CTX_free(ctx);
        free(a);
        a = NULL;
    } else {
        a->ctx = ctx;
    }
    EVP_CIPHER_free(cipher); /* the context holds a reference */
    return a;
}

void
aead_free(struct aead *a)
{
    if (a) {
        EVP_CIPHER_CTX_free(a->ctx);
        free(a);
    }
}

/* Sets key, nonce and associated data. */
static bool
text_begin(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number, struct slice head,
           bool seals)
{
    uint8_t nonce[NONCE] = { 0 };
    int done;

    assert(head.len <= INT_MAX);
    for (unsigned i = 0; i < sizeof number; i++) {
        nonce[i] = (uint8_t)(number >> (8 * i));
    }
    return EVP_CipherInit_ex2(a->ctx, NULL, key, nonce, seals, NULL) &&
           EVP_CipherUpdate(a->ctx, NULL, &done, (const uint8_t *)head.ptr, (int)head.len);
}

bool
aead_seal(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number, struct slice head,
          char *text, size_t len, uint8_t tag[AEAD_TAG])
{
    uint8_t *p = (uint8_t *)text;
    int done = 0;

    assert(len <= INT_MAX);
    return text_begin(a, key, number, head, true) &&
           EVP_CipherUpdate(a->ctx, p, &done, p, (int)len) && done == (int)len &&
           EVP_CipherFinal_ex(a->ctx, p + len, &done) &&
           EVP_CIPHER_CTX_ctrl(a->ctx, EVP_CTRL_AEAD_GET_TAG, AEAD_TAG, tag);
}

bool
aead_open(struct aead *a, const uint8_t key[AEAD_KEY], uint64_t number, struct slice head,
          struct slice in, const uint8_t tag[AEAD_TAG], char *out)
{
    uint8_t wanted[AEAD_TAG], *p = (uint8_t *)out;
    int done = 0;

    assert(in.len <= INT_MAX);
    memcpy(wanted, tag, sizeof wanted); /* libcrypto needs a non-const pointer */
    return text_begin(a, key, number, head, false) &&
           EVP_CipherUpdate(a->ctx, p, &done, (const uint8_t *)in.ptr, (int)in.len) &&
           done == (int)in.len &&
           EVP_CIPHER_CTX_ctrl(a->ctx, EVP_CTRL_AEAD_SET_TAG, AEAD_TAG, wanted) &&
           EVP_CipherFinal_ex(a->ctx, p + in.len, &done);
}
