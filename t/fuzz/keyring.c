/*
 * keyring.c - fuzzes a cluster's keys, as a file and as nodes tell each other: what is read is
 * written as something that reads the same, and changes keep a ring sound.
 *
 * parser: src/crypto/keyring.c
 */
#include "crypto/keyring.h"
#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
ring_check(const struct keyring *r)
{
    assert(r->count >= 1 && r->count <= KEYRING_MAX && r->stamp >= 0);
    for (unsigned i = 0; i < r->count; i++) {
        assert(r->key[i].id == keyring_id(r->key[i].bytes));
        assert(keyring_find(r, r->key[i].id) == &r->key[i]); /* no key is there twice */
    }
    assert(keyring_digest(r) != 0);
}

static void
round_check(const struct keyring *r)
{
    struct err_detail d;
    struct buf text = { 0 };
    struct keyring again;
    char packed[KEYRING_PACKED_MAX];

    assert(keyring_print(r, &text));
    assert(keyring_parse(slice_of(text.ptr, text.len), &again, &d) == ERR_OK);
    assert(again.stamp == r->stamp && again.count == r->count);
    assert(memcmp(again.key, r->key, r->count * sizeof r->key[0]) == 0);
    buf_free(&text);
    again = (struct keyring){ 0 };
    assert(keyring_unpack(slice_of(packed, keyring_pack(r, packed)), r->stamp, &again));
    assert(again.stamp == r->stamp && again.count == r->count);
    assert(memcmp(again.key, r->key, r->count * sizeof r->key[0]) == 0);
}

/* Uses the last key, takes away the one that was first, and adds one that may be there. */
static void
changes_check(struct keyring r, const uint8_t key[KEYRING_KEY])
{
    uint64_t first = r.key[0].id, last = r.key[r.count - 1].id;
    usec_t stamp = r.stamp;
    err_t e;

    assert(keyring_use(&r, last, 0) == ERR_OK && r.key[0].id == last);
    assert(r.stamp > stamp || (r.stamp == stamp && first == last));
    ring_check(&r);
    assert(keyring_remove(&r, first, 0) == (first == last ? ERR_DENIED : ERR_OK));
    assert(!keyring_find(&r, first) || first == last);
    ring_check(&r);
    e = keyring_install(&r, key, 0);
    assert(e == ERR_OK || e == ERR_INUSE || (e == ERR_RANGE && r.count == KEYRING_MAX));
    ring_check(&r);
    assert(keyring_use(&r, 0, 0) == ERR_UNKNOWN && keyring_remove(&r, 0, 0) == ERR_UNKNOWN);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct keyring r, before;
    struct err_detail d = { "" };
    uint8_t key[KEYRING_KEY] = { 0 };

    memset(&r, 0x55, sizeof r);
    before = r;
    if (keyring_unpack(slice_of(bytes, len), 1, &r)) {
        ring_check(&r);
        round_check(&r);
    }
    r = before;
    if (keyring_parse(slice_of(bytes, len), &r, &d)) {
        assert(d.text[0] != '\0' && memcmp(&r, &before, sizeof r) == 0);
        return 0;
    }
    memcpy(key, bytes, len < sizeof key ? len : sizeof key);
    ring_check(&r);
    round_check(&r);
    changes_check(r, key);
    return 0;
}
