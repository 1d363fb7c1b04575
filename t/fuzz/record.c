/*
 * record.c - fuzzes records as they come from other nodes: what is read lies within its bounds, and
 * is written as something that reads the same.
 *
 * parser: src/proto/record_codec.c
 */
#include "proto/record_codec.h"
#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
check_bounds(const struct record *r, struct slice taken)
{
    bool here = r->value.ptr != NULL;

    assert(r->key.len >= 1 && r->key.len <= KEY_MAX && r->value.len <= VALUE_MAX);
    assert(r->version >= 1 && r->version <= RECORD_VERSION_MAX);
    assert(r->expires >= 0 && r->expires <= RECORD_EXPIRES_MAX);
    assert(r->heat <= RECORD_HEAT_MAX);
    assert(!r->tombstone || r->value.len == 0);
    assert(r->tombstone || !r->only_over);
    assert(r->key.ptr >= taken.ptr);
    assert(r->key.ptr + r->key.len + (here ? r->value.len : 0) == taken.ptr + taken.len);
    assert(!here || r->value.ptr == r->key.ptr + r->key.len);
}

/* Written, it reads and is written the same. */
static void
check_round(const struct record *r)
{
    char one[RECORD_CODEC_HEAD_MAX], two[RECORD_CODEC_HEAD_MAX], *whole;
    size_t n = record_codec_write(r, one), tail = r->value.ptr ? r->value.len : 0;
    struct record again;
    struct slice body;

    assert(n <= RECORD_CODEC_HEAD_MAX);
    whole = malloc(n + tail);
    assert(whole);
    memcpy(whole, one, n);
    if (tail > 0) {
        memcpy(whole + n, r->value.ptr, tail);
    }
    if (n == RECORD_CODEC_HEAD + r->key.len && r->value.ptr) {
        record_codec_write_plain(r->key.len, r->value.len, r->version, r->heat, two);
        assert(memcmp(one, two, 2) != 0 || memcmp(one, two, RECORD_CODEC_HEAD) == 0);
    }
    body = slice_of(whole, n + tail);
    assert(record_codec_read(&body, &again) == PEER_OK && body.len == 0);
    assert(slice_eq(again.key, r->key) && again.value.len == r->value.len);
    assert(record_codec_write(&again, two) == n && memcmp(one, two, n) == 0);
    body = slice_of(whole, n + tail - 1);
    assert(record_codec_read(&body, &again) == PEER_MALFORMED && body.len == n + tail - 1);
    free(whole);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct slice body = slice_of(bytes, len), before = body;
    struct record r;

    while (record_codec_read(&body, &r) == PEER_OK) {
        check_bounds(&r, slice_of(before.ptr, before.len - body.len));
        check_round(&r);
        before = body;
    }
    assert(body.ptr == before.ptr && body.len == before.len);
    return 0;
}
