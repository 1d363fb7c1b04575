#include "crypto/aead.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

static struct aead *aead;

static void
begin(void)
{
    aead = aead_new();
    cr_assert(aead != NULL);
}

static void
end(void)
{
    aead_free(aead);
}

TestSuite(aead, .init = begin, .fini = end);

/* Cases 13 and 14 of the paper that defines GCM (McGrew, Viega): key, nonce and text of zeroes. */
Test(aead, gcm_test_cases)
{
    static const uint8_t key[AEAD_KEY], none[AEAD_TAG] = {
        0x53, 0x0f, 0x8a, 0xfb, 0xc7, 0x45, 0x36, 0xb9,
        0xa9, 0x63, 0xb4, 0xf1, 0xc4, 0xcb, 0x73, 0x8b,
    }, sealed[16] = {
        0xce, 0xa7, 0x40, 0x3d, 0x4d, 0x60, 0x6b, 0x6e,
        0x07, 0x4e, 0xc5, 0xd3, 0xba, 0xf3, 0x9d, 0x18,
    }, one[AEAD_TAG] = {
        0xd0, 0xd1, 0xc8, 0xa7, 0x99, 0x99, 0x6b, 0xf0,
        0x26, 0x5b, 0x98, 0xb5, 0xd4, 0x8a, 0xb9, 0x19,
    };
    uint8_t tag[AEAD_TAG];
    char text[16] = { 0 };

    cr_assert(aead_seal(aead, key, 0, SLICE(""), text, 0, tag));
    cr_expect(memcmp(tag, none, sizeof tag) == 0);
    cr_assert(aead_seal(aead, key, 0, SLICE(""), text, sizeof text, tag));
    cr_expect(memcmp(text, sealed, sizeof text) == 0);
    cr_expect(memcmp(tag, one, sizeof tag) == 0);
}

Test(aead, tampered_ciphertext_is_rejected)
{
    const uint8_t key[AEAD_KEY] = { 1, 2, 3 }, other[AEAD_KEY] = { 1, 2, 4 };
    const struct slice head = SLICE("who"), wrong = SLICE("woh");
    char text[] = "nobody reads this", out[sizeof text];
    struct slice in = slice_of(text, sizeof text);
    uint8_t tag[AEAD_TAG];

    cr_assert(aead_seal(aead, key, 7, head, text, sizeof text, tag));
    cr_expect(strcmp(text, "nobody reads this") != 0);
    cr_expect(not(aead_open(aead, other, 7, head, in, tag, out)), "another key");
    cr_expect(not(aead_open(aead, key, 8, head, in, tag, out)), "another number");
    cr_expect(not(aead_open(aead, key, 7, wrong, in, tag, out)), "another head");
    in.len--;
    cr_expect(not(aead_open(aead, key, 7, head, in, tag, out)), "cut");
    in.len++;
    for (size_t i = 0; i < 8 * (sizeof text + sizeof tag); i++) {
        char *at = i < 8 * sizeof text ? &text[i / 8] : (char *)&tag[i / 8 - sizeof text];

        *at = (char)(*at ^ 1 << i % 8);
        cr_expect(not(aead_open(aead, key, 7, head, in, tag, out)), "bit %zu", i);
        *at = (char)(*at ^ 1 << i % 8);
    }
    cr_assert(aead_open(aead, key, 7, head, in, tag, out), "after all that it still does");
    cr_expect(eq(str, out, "nobody reads this"));
}
