/*
 * MD5_Init() and its like are deprecated in favour of EVP, which takes half as long again for a
 * short key (its context comes from the heap, 169 ns beside 97) and can fail: where the provider
 * has no MD5, as in FIPS mode.  These cannot, and here nothing is kept safe by MD5.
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
