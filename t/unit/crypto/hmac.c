#include "crypto/hmac.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

/* Test cases 1, 2, 6 and 7 of RFC 4231, and one of nothing. */
Test(hmac, rfc_4231)
{
    static char high[20], long_key[131];
    const struct {
        struct slice key, in;
        const char *digest;
    } row[] = {
        { slice_of(high, sizeof high), SLICE("Hi There"),
          "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7" },
        { SLICE("Jefe"), SLICE("what do ya want for nothing?"),
          "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843" },
        { slice_of(long_key, sizeof long_key),
          SLICE("Test Using Larger Than Block-Size Key - Hash Key First"),
          "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54" },
        { slice_of(long_key, sizeof long_key),
          SLICE("This is a test using a larger than block-size key and a larger than block-size "
                "data. The key needs to be hashed before being used by the HMAC algorithm."),
          "9b09ffa71b942fcb27635fbcd5b0e944bfdc63644f0713938a7f51535c3a35e2" },
        { { 0 }, { 0 }, "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad" },
    };

    memset(high, 0x0b, sizeof high);
    memset(long_key, 0xaa, sizeof long_key);
    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        uint8_t digest[HMAC_BYTES];
        char    hex[2 * HMAC_BYTES + 1];

        hmac_bytes(row[i].key, row[i].in, digest);
        for (size_t j = 0; j < HMAC_BYTES; j++) {
            snprintf(hex + 2 * j, 3, "%02x", digest[j]);
        }
        cr_expect(eq(str, hex, (char *)(uintptr_t)row[i].digest), "row %zu", i);
    }
}

Test(hmac, one_changed_bit_changes_the_mac)
{
    uint8_t a[HMAC_BYTES] = { 0 }, b[HMAC_BYTES] = { 0 };

    cr_expect(hmac_same(a, b));
    for (size_t i = 0; i < HMAC_BYTES; i++) {
        b[i] = 0x80;
        cr_expect(not(hmac_same(a, b)), "byte %zu", i);
        b[i] = 0;
    }
}
