/*
 * Uses the deprecated MD5 functions.  EVP allocates (169 ns instead of 97 ns for a short key) and
 * fails if the provider lacks MD5, as in FIPS mode.  MD5 has no security role here.
 */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "crypto/md5.h"

#include <assert.h>
#include <openssl/md5.h>

_Static_assert(MD5_BYTES == MD5_DIGEST_LENGTH, "MD5 has 128 bits");

void
md5_bytes(struct slice in, uint8_t ret[MD5_BYTES])
{
    MD5_CTX md5;
    int     ok = MD5_Init(&md5);

    ok &= MD5_Update(&md5, in.ptr, in.len);
    ok &= MD5_Final(ret, &md5);
    assert(ok);
}
