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
        assert(r->tenant[0] != '\0' || r->key[i].id == keyring_id(r->key[i].bytes));
        assert(keyring_find(r, r->key[i].id) == &r->key[i]); /* no key is there twice */
    }
    assert(keyring_digest(r) != 0 && memchr(r->tenant, '\0', sizeof r->tenant) != NULL);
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
    assert(strcmp(again.tenant, r->tenant) == 0);
    buf_free(&text);
    again = (struct keyring){ 0 };
    assert(keyring_unpack_like(r, slice_of(packed, keyring_pack(r, packed)), r->stamp, &again));
    assert(again.stamp == r->stamp && again.count == r->count);
    assert(memcmp(again.key, r->key, r->count * sizeof r->key[0]) == 0);
}

/* Any name that a handshake may claim gives a ring with the same ids and other keys. */
static void
derived_check(const struct keyring *r, const uint8_t *bytes, size_t len)
{
    char name[KEYRING_TENANT_MAX + 2] = "";
    struct keyring derived;

    memcpy(name, bytes, len < sizeof name ? len : sizeof name - 1);
    if (!keyring_derive(r, name, &derived)) {
        assert(r->tenant[0] != '\0' || name[0] == '\0' || strlen(name) > KEYRING_TENANT_MAX);
        return;
    }
    assert(keyring_digest(&derived) == keyring_digest(r) && strcmp(derived.tenant, name) == 0);
    assert(memcmp(derived.key[0].bytes, r->key[0].bytes, KEYRING_KEY) != 0);
    ring_check(&derived);
    round_check(&derived);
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
    derived_check(&r, bytes, len);
    changes_check(r, key);
    return 0;
}
