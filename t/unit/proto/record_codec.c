#include "proto/record_codec.h"
#include "base/rng.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

#define VALUE_BYTES 40 /* of values that lie in the body, at most */

static char keys[KEY_MAX], values[VALUE_BYTES];

/* A copy of exactly these bytes, so that a look behind them is seen. */
static char *
exactly(const void *bytes, size_t len)
{
    char *copy = malloc(len > 0 ? len : 1);

    memcpy(copy, bytes, len);
    return copy;
}

static void
same_record(const struct record *a, const struct record *b, size_t seed)
{
    cr_expect(slice_eq(a->key, b->key), "seed %zu", seed);
    cr_expect(eq(sz, a->value.len, b->value.len), "seed %zu", seed);
    cr_expect(eq(int, a->value.ptr == NULL && a->value.len > 0, b->value.ptr == NULL));
    cr_expect(b->value.ptr == NULL || slice_eq(a->value, b->value), "seed %zu", seed);
    cr_expect(eq(i64, a->expires, b->expires), "seed %zu", seed);
    cr_expect(eq(u32, a->client_flags, b->client_flags), "seed %zu", seed);
    cr_expect(eq(u16, a->touches, b->touches), "seed %zu", seed);
    cr_expect(eq(u64, a->version, b->version), "seed %zu", seed);
    cr_expect(eq(u64, a->cas, b->cas), "seed %zu", seed);
    cr_expect(eq(u64, a->request, b->request), "seed %zu", seed);
    cr_expect(eq(u8, a->heat, b->heat), "seed %zu", seed);
    cr_expect(eq(int, a->tombstone, b->tombstone), "seed %zu", seed);
    cr_expect(eq(int, a->only_over, b->only_over), "seed %zu", seed);
    cr_expect(eq(int, a->stale, b->stale), "seed %zu", seed);
    cr_expect(eq(int, a->win_sent, b->win_sent), "seed %zu", seed);
    cr_expect(eq(int, a->key_binary, b->key_binary), "seed %zu", seed);
    cr_expect(eq(int, a->known, b->known), "seed %zu", seed);
}

/* Each field is there or not, independent of the others, and its bounds are not rare. */
static struct record
random_record(struct rng *rng)
{
    struct record r = {
        .key = slice_of(keys, 1 + rng_below(rng, KEY_MAX)),
        .value = slice_of(values, rng_below(rng, VALUE_BYTES + 1)),
        .version = rng_below(rng, 8) == 0 ? RECORD_VERSION_MAX : 1 + rng_next(rng) / 2,
        .heat = (uint8_t)rng_below(rng, RECORD_HEAT_MAX + 1),
        .stale = rng_below(rng, 2),
        .win_sent = rng_below(rng, 2),
        .key_binary = rng_below(rng, 2),
    };

    r.client_flags = rng_below(rng, 2) ? (uint32_t)rng_next(rng) : 0;
    r.expires = rng_below(rng, 2) ? (int64_t)rng_below(rng, RECORD_EXPIRES_MAX + 1) : 0;
    r.touches = rng_below(rng, 2) ? (uint16_t)rng_next(rng) : 0;
    r.cas = rng_below(rng, 2) ? rng_next(rng) : 0;
    r.request = rng_below(rng, 2) ? 1 + rng_next(rng) / 2 : 0;
    if (rng_below(rng, 4) == 0) {
        r.tombstone = true;
        r.only_over = rng_below(rng, 2);
        r.value = (struct slice){ 0 };
    } else if (rng_below(rng, 4) == 0) {
        r.value = slice_of(NULL, 1 + rng_below(rng, VALUE_MAX));
        r.known = rng_below(rng, 2);
    }
    return r;
}

/* The record and its value as they lie in a body; returns the bytes. */
static size_t
record_lay(const struct record *r, char *out)
{
    size_t n = record_codec_write(r, out);

    cr_assert(le(sz, n, RECORD_CODEC_HEAD_MAX));
    if (r->value.ptr) {
        memcpy(out + n, r->value.ptr, r->value.len);
        n += r->value.len;
    }
    return n;
}

Test(record_codec, any_record_is_read_as_it_was_written)
{
    for (size_t seed = 1; seed <= 3000; seed++) {
        char out[RECORD_CODEC_HEAD_MAX + VALUE_BYTES], *copy;
        struct record r, got;
        struct slice body;
        struct rng rng;
        size_t n;

        rng_init(&rng, seed);
        for (size_t i = 0; i < KEY_MAX; i++) {
            keys[i] = (char)rng_next(&rng);
            values[i % VALUE_BYTES] = (char)rng_next(&rng);
        }
        r = random_record(&rng);
        n = record_lay(&r, out);
        copy = exactly(out, n);
        body = slice_of(copy, n);
        memset(&got, 0xaa, sizeof got);
        cr_assert(eq(int, record_codec_read(&body, &got), PEER_OK), "seed %zu", seed);
        cr_expect(zero(sz, body.len), "seed %zu", seed);
        same_record(&r, &got, seed);
        free(copy);
        for (size_t cut = 0; seed <= 100 && cut < n; cut++) {
            copy = exactly(out, cut);
            body = slice_of(copy, cut);
            cr_expect(eq(int, record_codec_read(&body, &got), PEER_MALFORMED),
                      "seed %zu, %zu of %zu", seed, cut, n);
            cr_expect(body.ptr == copy && body.len == cut, "it is as it was");
            free(copy);
        }
    }
}

/* Every write costs these bytes once more for each copy. */
Test(record_codec, the_bytes_of_the_format)
{
    static const char plain[] = "\0\0\3\0" "\5\0\0\0" "\x88\x77\x66\x55\x44\x33\x22\x11" "key";
    static const char full[] = "\xbf\x1b\1\0" "\0\0\0\0" "\1\0\0\0\0\0\0\0" "\2\0\0\0"
                               "\3\0\0\0\0\0\0\0" "\4\0" "\5\0\0\0\0\0\0\0" "\6\0\0\0\0\0\0\0" "k";
    struct record r = { .key = SLICE("key"), .value = SLICE("value"),
                        .version = UINT64_C(0x1122334455667788) };
    char out[RECORD_CODEC_HEAD_MAX];

    cr_expect(eq(sz, record_codec_write(&r, out), 16 + 3));
    cr_expect(eq(int, memcmp(out, plain, 16 + 3), 0));
    record_codec_write_plain(3, 5, r.version, 0, out);
    cr_expect(eq(int, memcmp(out, plain, 16), 0));
    r.heat = 3;
    (void)record_codec_write(&r, out);
    record_codec_write_plain(3, 5, r.version, 3, out + 16);
    cr_expect(eq(int, memcmp(out, out + 16, 16), 0));
    r = (struct record){
        .key = SLICE("k"), .version = 1, .client_flags = 2, .expires = 3, .touches = 4, .cas = 5,
        .request = 6, .heat = 3, .tombstone = true, .stale = true, .win_sent = true,
        .key_binary = true,
    };
    cr_expect(eq(sz, record_codec_write(&r, out), sizeof full - 1));
    cr_expect(eq(int, memcmp(out, full, sizeof full - 1), 0));
}

/* Records lie behind each other, the values of some in PARTs. */
Test(record_codec, body_holds_several_records)
{
    struct record one = { .key = SLICE("one"), .value = SLICE("1"), .version = 1 };
    struct record two = { .key = SLICE("two"), .value = { NULL, VALUE_MAX }, .version = 2 };
    struct record three = { .key = SLICE("three"), .tombstone = true, .version = 3 }, got;
    char out[200];
    size_t n = record_lay(&one, out);
    struct slice body;

    n += record_lay(&two, out + n);
    n += record_lay(&three, out + n);
    body = slice_of(out, n);
    cr_assert(eq(int, record_codec_read(&body, &got), PEER_OK));
    cr_expect(slice_is(got.key, "one") && slice_is(got.value, "1"));
    cr_assert(eq(int, record_codec_read(&body, &got), PEER_OK));
    cr_expect(slice_is(got.key, "two") && got.value.ptr == NULL);
    cr_expect(eq(sz, got.value.len, VALUE_MAX));
    cr_assert(eq(int, record_codec_read(&body, &got), PEER_OK));
    cr_expect(slice_is(got.key, "three") && got.tombstone);
    cr_expect(zero(sz, body.len));
}

static enum peer_result
read_bytes(const char *bytes, size_t n)
{
    char *copy = exactly(bytes, n);
    struct slice body = slice_of(copy, n);
    struct record r;
    enum peer_result got = record_codec_read(&body, &r);

    free(copy);
    return got;
}
#define V1 "\1\0\0\0\0\0\0\0" /* version 1 */
#define READ(literal) read_bytes((literal), sizeof(literal) - 1)

/* Each bound, from both of its sides. */
Test(record_codec, invalid_records_are_refused)
{
    cr_expect(eq(int, READ("\0\0\1\0\1\0\0\0" V1 "kv"), PEER_OK));
    cr_expect(eq(int, READ("\0\0\0\0\1\0\0\0" V1 "v"), PEER_MALFORMED), "no key");
    cr_expect(eq(int, READ("\0\0\1\0\1\0\0\0" "\0\0\0\0\0\0\0\0" "kv"), PEER_MALFORMED),
              "no version");
    cr_expect(eq(int, READ("\0\0\1\0\1\0\0\0" "\xff\xff\xff\xff\xff\xff\xff\x7f" "kv"), PEER_OK));
    cr_expect(eq(int, READ("\0\0\1\0\1\0\0\0" "\0\0\0\0\0\0\0\x80" "kv"), PEER_MALFORMED),
              "the version behind the last");
    cr_expect(eq(int, READ("\0\x40\1\0\1\0\0\0" V1 "kv"), PEER_OK), "the last flag");
    cr_expect(eq(int, READ("\0\x80\1\0\1\0\0\0" V1 "kv"), PEER_MALFORMED), "an unknown flag");
    cr_expect(eq(int, READ("\0\4\1\0\0\0\0\x40" V1 "k"), PEER_OK), "as long as a value may be");
    cr_expect(eq(int, READ("\0\4\1\0\1\0\0\x40" V1 "k"), PEER_MALFORMED), "and a byte more");
    cr_expect(eq(int, READ("\0\4\1\0\0\0\0\0" V1 "k"), PEER_MALFORMED), "PARTs of nothing");
    cr_expect(eq(int, READ("\0\x20\1\0\1\0\0\0" V1 "k"), PEER_OK), "a value that is known");
    cr_expect(eq(int, READ("\0\x20\1\0\0\0\0\0" V1 "k"), PEER_MALFORMED), "... but none");
    cr_expect(eq(int, READ("\0\x24\1\0\1\0\0\0" V1 "k"), PEER_MALFORMED), "... and in PARTs");
    cr_expect(eq(int, READ("\x20\x20\1\0\0\0\0\0" V1 "k"), PEER_MALFORMED), "... of a tombstone");
    cr_expect(eq(int, READ("\0\0\1\0\xff\xff\xff\xff" V1 "kv"), PEER_MALFORMED));
    cr_expect(eq(int, READ("\x20\0\1\0\0\0\0\0" V1 "k"), PEER_OK), "a tombstone");
    cr_expect(eq(int, READ("\x20\0\1\0\1\0\0\0" V1 "kv"), PEER_MALFORMED), "... with a value");
    cr_expect(eq(int, READ("\x20\4\1\0\1\0\0\0" V1 "k"), PEER_MALFORMED), "... in PARTs");
    cr_expect(eq(int, READ("\x60\0\1\0\0\0\0\0" V1 "k"), PEER_OK), "one only over older ones");
    cr_expect(eq(int, READ("\x40\0\1\0\0\0\0\0" V1 "k"), PEER_MALFORMED), "a value cannot be so");
    cr_expect(eq(int, READ("\x10\0\1\0\0\0\0\0" V1 "12345678" "k"), PEER_OK), "a request");
    cr_expect(eq(int, READ("\x10\0\1\0\0\0\0\0" V1 "1234567"), PEER_MALFORMED));
    cr_expect(eq(int, READ("\2\0\1\0\0\0\0\0" V1 "\0\0\0\0\0\1\0\0" "k"), PEER_OK));
    cr_expect(eq(int, READ("\2\0\1\0\0\0\0\0" V1 "\1\0\0\0\0\1\0\0" "k"), PEER_MALFORMED),
              "later than any clock could be moved from");
    cr_expect(eq(int, READ("\2\0\1\0\0\0\0\0" V1 "\xff\xff\xff\xff\xff\xff\xff\xff" "k"),
                 PEER_MALFORMED), "before all time");
}

/* Keys are 250 bytes at most, although their length has room for more. */
Test(record_codec, overlong_keys_are_refused)
{
    char bytes[16 + 300] = { [8] = 1 };

    for (unsigned n = 1; n <= 300; n++) {
        bytes[2] = (char)n;
        bytes[3] = (char)(n >> 8);
        cr_expect(eq(int, read_bytes(bytes, 16 + n), n <= KEY_MAX ? PEER_OK : PEER_MALFORMED));
    }
}
