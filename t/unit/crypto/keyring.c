#include "crypto/keyring.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

static struct slice
text(const char *t)
{
    return slice_of(t, strlen(t));
}

/* Returns a keyring in which key n consists of the byte n: 1, 2, 3... */
static struct keyring
ring_of(unsigned count)
{
    struct keyring r = { 0 };
    uint8_t bytes[KEYRING_KEY];

    for (unsigned i = 1; i <= count; i++) {
        memset(bytes, (int)i, sizeof bytes);
        cr_assert(keyring_install(&r, bytes, 1000) == ERR_OK);
    }
    return r;
}

static bool
ring_same(const struct keyring *a, const struct keyring *b)
{
    bool same = a->stamp == b->stamp && a->count == b->count;

    for (unsigned i = 0; same && i < a->count; i++) {
        same = a->key[i].id == b->key[i].id &&
               memcmp(a->key[i].bytes, b->key[i].bytes, KEYRING_KEY) == 0;
    }
    return same;
}

Test(keyring, key_can_be_rotated)
{
    struct keyring r = ring_of(1);
    uint8_t new[KEYRING_KEY] = { 9 };
    uint64_t old = r.key[0].id;
    uint32_t before = keyring_digest(&r), installed;

    cr_expect(eq(int, keyring_install(&r, new, 5000), ERR_OK));
    cr_expect(eq(u64, r.key[0].id, old), "it does not send yet");
    cr_expect(eq(i64, r.stamp, 5000));
    installed = keyring_digest(&r);
    cr_expect(ne(u32, installed, before));
    cr_expect(eq(int, keyring_remove(&r, old, 5000), ERR_DENIED), "it is in use");
    cr_expect(eq(i64, r.stamp, 5000), "nothing changed");
    cr_expect(eq(int, keyring_use(&r, keyring_id(new), 4000), ERR_OK));
    cr_expect(eq(i64, r.stamp, 5001), "a clock that is behind changes it all the same");
    cr_expect(eq(u64, r.key[0].id, keyring_id(new)));
    cr_expect(ne(u32, keyring_digest(&r), installed), "the order counts");
    cr_expect(eq(int, keyring_remove(&r, old, 6000), ERR_OK));
    cr_expect(eq(uint, r.count, 1));
    cr_expect(keyring_find(&r, old) == NULL);
    cr_expect(memcmp(keyring_find(&r, keyring_id(new))->bytes, new, KEYRING_KEY) == 0);
    cr_expect(eq(int, keyring_use(&r, old, 0), ERR_UNKNOWN));
    cr_expect(eq(int, keyring_remove(&r, old, 0), ERR_UNKNOWN));
}

Test(keyring, used_key_moves_to_the_front)
{
    for (unsigned at = 0; at < KEYRING_MAX; at++) {
        struct keyring all = ring_of(KEYRING_MAX), r = all;

        cr_assert(keyring_use(&r, all.key[at].id, 2000) == ERR_OK);
        cr_expect(eq(u64, r.key[0].id, all.key[at].id));
        for (unsigned i = 0, to = 1; i < KEYRING_MAX; i++) {
            if (i != at) {
                cr_expect(eq(u64, r.key[to].id, all.key[i].id));
                to++;
            }
        }
    }
}

Test(keyring, key_count_is_limited)
{
    struct keyring r = ring_of(KEYRING_MAX), empty = { 0 };
    uint8_t one[KEYRING_KEY] = { 7 }, again[KEYRING_KEY];

    memset(again, 1, sizeof again);
    cr_expect(eq(int, keyring_install(&r, one, 0), ERR_RANGE));
    cr_expect(eq(int, keyring_install(&r, again, 0), ERR_INUSE));
    cr_expect(eq(u32, keyring_digest(&empty), 0));
    cr_expect(ne(u32, keyring_digest(&r), 0));
}

Test(keyring, text_round_trip)
{
    for (unsigned count = 1; count <= KEYRING_MAX; count++) {
        struct keyring r = ring_of(count), back = { 0 };
        struct err_detail d = { "" };
        struct buf b = { 0 };

        r.stamp = count == 1 ? 0 : INT64_MAX / 2 - count;
        cr_assert(keyring_print(&r, &b));
        cr_assert(eq(int, keyring_parse(slice_of(b.ptr, b.len), &back, &d), ERR_OK), "%s", d.text);
        cr_expect(ring_same(&r, &back), "%u keys", count);
        buf_free(&b);
    }
}

#define A "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="
#define B "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI="

Test(keyring, handwritten_text_is_parsed)
{
    struct keyring both = ring_of(2), r = { 0 };

    both.stamp = 0;
    cr_assert(keyring_parse(text("\n# ours\n\t " A "  \r\n\n" B "#the next"), &r, NULL) == ERR_OK);
    cr_expect(ring_same(&r, &both));
}

Test(keyring, invalid_text_is_refused)
{
    static const struct {
        const char *text, *says;
    } row[] = {
        { "", "there is no key in it" },
        { "# " A "\n", "there is no key in it" },
        { "stamp 5\n", "there is no key in it" },
        { A "\n" A "\n", "line 2: this key is there already" },
        { A "\n\nsecret\n", "line 3: this is no key, which has 32 bytes in base64" },
        { "AQEB\n", "line 1: this is no key, which has 32 bytes in base64" },
        { A "AAAA\n", "line 1: this is no key, which has 32 bytes in base64" },
        { "stamp -1\n" A, "line 1: the stamp is no time" },
        { "stamp 9223372036854775808\n" A, "line 1: the stamp is no time" },
        { "stamp 4611686018427387904\n" A, "line 1: the stamp is no time" },
        { "stamp\n" A, "line 1: this is no key, which has 32 bytes in base64" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct keyring r = { .stamp = 77 };
        struct err_detail d = { "" };

        cr_expect(eq(int, keyring_parse(text(row[i].text), &r, &d), ERR_INVALID));
        cr_expect(eq(str, d.text, (char *)(uintptr_t)row[i].says));
        cr_expect(r.stamp == 77 && r.count == 0, "it is unchanged");
    }
}

Test(keyring, ninth_key_is_refused)
{
    struct keyring r = ring_of(KEYRING_MAX), back;
    struct err_detail d;
    struct buf b = { 0 };

    cr_assert(keyring_print(&r, &b) &&
              buf_printf(&b, "CQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQk=\n"));
    cr_expect(eq(int, keyring_parse(slice_of(b.ptr, b.len), &back, &d), ERR_INVALID));
    cr_expect(eq(str, d.text, "line 11: there are too many keys"));
    buf_free(&b);
}

Test(keyring, binary_round_trip)
{
    char packed[KEYRING_PACKED_MAX + KEYRING_KEY] = { 0 };
    struct keyring back = { .stamp = 77 };

    for (unsigned count = 1; count <= KEYRING_MAX; count++) {
        struct keyring r = ring_of(count);
        size_t len = keyring_pack(&r, packed);

        cr_assert(keyring_unpack(slice_of(packed, len), r.stamp, &back));
        cr_expect(ring_same(&r, &back), "%u keys", count);
        cr_expect(not(keyring_unpack(slice_of(packed, len - 1), 0, &back)));
    }
    cr_expect(not(keyring_unpack(slice_of(packed, 0), 0, &back)), "none");
    cr_expect(not(keyring_unpack(slice_of(packed, sizeof packed), 0, &back)), "nine");
    memcpy(packed, packed + KEYRING_KEY, KEYRING_KEY);
    cr_expect(not(keyring_unpack(slice_of(packed, KEYRING_PACKED_MAX), 0, &back)), "one twice");
    cr_expect(eq(uint, back.count, KEYRING_MAX), "it is unchanged");
}
