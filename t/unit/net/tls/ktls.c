/* The keys that the kernel is given.  What it does with them: t/system/tls.py. */
#include "net/tls/ktls.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

/* RFC 8448 3, "Simple 1-RTT Handshake": the server's application traffic secret, and what is
 * derived of it. */
static const uint8_t secret[32] = {
    0xa1, 0x1a, 0xf9, 0xf0, 0x55, 0x31, 0xf8, 0x56, 0xad, 0x47, 0x11, 0x6b, 0x45, 0xa9, 0x50, 0x32,
    0x82, 0x04, 0xb4, 0xf4, 0x4b, 0xfb, 0x6b, 0x3a, 0x4b, 0x4f, 0x1f, 0x3f, 0xcb, 0x63, 0x16, 0x43,
};
static const uint8_t key[16] = {
    0x9f, 0x02, 0x28, 0x3b, 0x6c, 0x9c, 0x07, 0xef, 0xc2, 0x6b, 0xb9, 0xf2, 0xac, 0x92, 0xe3, 0x56,
};
static const uint8_t iv[12] = {
    0xcf, 0x78, 0x2b, 0x88, 0xdd, 0x83, 0x54, 0x9a, 0xad, 0xf1, 0xe9, 0x84,
};

Test(ktls, derives_the_keys_of_rfc_8448)
{
    struct ktls_keys keys;

    cr_assert(ktls_derive(0x1301, slice_of(secret, sizeof secret), &keys));
    cr_expect(eq(sz, keys.key_len, sizeof key));
    cr_expect(eq(int, memcmp(keys.key, key, sizeof key), 0));
    cr_expect(eq(int, memcmp(keys.iv, iv, sizeof iv), 0));
}

Test(ktls, leaves_other_ciphers_and_secrets_alone)
{
    static const uint8_t longer[48];
    struct ktls_keys keys;

    cr_expect(ktls_derive(0x1302, slice_of(longer, 48), &keys));
    cr_expect(not(ktls_derive(0x1302, slice_of(longer, 32), &keys)), "a secret of SHA-256");
    cr_expect(not(ktls_derive(0x1303, slice_of(longer, 32), &keys)), "ChaCha20");
    cr_expect(not(ktls_derive(0xc02f, slice_of(longer, 48), &keys)), "TLS 1.2");
}
