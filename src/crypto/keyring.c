#include "crypto/keyring.h"
#include "base/hash.h"
#include "base/lines.h"
#include "base/num.h"
#include "crypto/hmac.h"
#include "encoding/base64.h"
#include "encoding/uri.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define ID_TEXT   "magpie key id" /* a key's id comes from its HMAC of this text */
#define STAMP_MAX (INT64_MAX / 2) /* in a file; leaves room for later stamps */

#define TENANT_TEXT "magpie tenant " /* key derivation label; the name follows */
#define ID_BYTES    8

static uint64_t
id_read(const uint8_t bytes[ID_BYTES])
{
    uint64_t id = 0;

    for (unsigned i = 0; i < ID_BYTES; i++) {
        id = id << 8 | bytes[i];
    }
    return id != 0 ? id : 1;
}

uint64_t
keyring_id(const uint8_t bytes[KEYRING_KEY])
{
    uint8_t digest[HMAC_BYTES];

    hmac_bytes(slice_of(bytes, KEYRING_KEY), SLICE(ID_TEXT), digest);
    return id_read(digest);
}

bool
keyring_derive(const struct keyring *r, const char *tenant, struct keyring *ret)
{
    char text[sizeof TENANT_TEXT + KEYRING_TENANT_MAX];
    size_t len = strlen(tenant);

    if (r->tenant[0] != '\0' || len == 0 || len > KEYRING_TENANT_MAX) {
        return false;
    }
    *ret = (struct keyring){ .stamp = r->stamp, .count = r->count };
    memcpy(ret->tenant, tenant, len + 1);
    len = (size_t)snprintf(text, sizeof text, TENANT_TEXT "%s", tenant);
    for (unsigned i = 0; i < r->count; i++) {
        struct keyring_key *key = &ret->key[i];

        key->id = r->key[i].id;
        hmac_bytes(slice_of(r->key[i].bytes, KEYRING_KEY), slice_of(text, len), key->bytes);
        for (unsigned k = 0; k < ID_BYTES; k++) {
            key->bytes[k] = (uint8_t)(key->id >> 8 * (ID_BYTES - 1 - k));
        }
    }
    return true;
}

const struct keyring_key *
keyring_find(const struct keyring *r, uint64_t id)
{
    assert(r->count <= KEYRING_MAX);
    for (unsigned i = 0; i < r->count; i++) {
        if (r->key[i].id == id) {
            return &r->key[i];
        }
    }
    return NULL;
}

uint32_t
keyring_digest(const struct keyring *r)
{
    uint64_t id[KEYRING_MAX] = { 0 };
    uint32_t digest;

    assert(r->count <= KEYRING_MAX);
    for (unsigned i = 0; i < r->count; i++) {
        id[i] = r->key[i].id;
    }
    digest = (uint32_t)hash_bytes(id, r->count * sizeof id[0]);
    return r->count == 0 ? 0 : digest != 0 ? digest : 1;
}

/* -- changes ----------------------------------------------------------------------------------- */

static void
ring_stamp(struct keyring *r, usec_t now)
{
    r->stamp = now > r->stamp ? now : r->stamp + 1;
}

/* Appends a key without changing the stamp. */
static err_t
ring_add(struct keyring *r, const uint8_t bytes[KEYRING_KEY])
{
    uint64_t id = r->tenant[0] != '\0' ? id_read(bytes) : keyring_id(bytes);

    if (keyring_find(r, id)) {
        return ERR_INUSE;
    }
    if (r->count == KEYRING_MAX) {
        return ERR_RANGE;
    }
    r->key[r->count].id = id;
    memcpy(r->key[r->count].bytes, bytes, KEYRING_KEY);
    r->count++;
    return ERR_OK;
}

err_t
keyring_install(struct keyring *r, const uint8_t bytes[KEYRING_KEY], usec_t now)
{
    err_t e = ring_add(r, bytes);

    if (!e) {
        ring_stamp(r, now);
    }
    return e;
}

err_t
keyring_use(struct keyring *r, uint64_t id, usec_t now)
{
    const struct keyring_key *found = keyring_find(r, id);
    struct keyring_key key;

    if (!found) {
        return ERR_UNKNOWN;
    }
    if (found == r->key) {
        return ERR_OK;
    }
    key = *found;
    memmove(&r->key[1], &r->key[0], (size_t)(found - r->key) * sizeof key);
    r->key[0] = key;
    ring_stamp(r, now);
    return ERR_OK;
}

err_t
keyring_remove(struct keyring *r, uint64_t id, usec_t now)
{
    const struct keyring_key *found = keyring_find(r, id);
    size_t at;

    if (!found) {
        return ERR_UNKNOWN;
    }
    at = (size_t)(found - r->key);
    if (at == 0) {
        return ERR_DENIED;
    }
    r->count--;
    memmove(&r->key[at], &r->key[at + 1], (r->count - at) * sizeof r->key[0]);
    r->key[r->count] = (struct keyring_key){ 0 };
    ring_stamp(r, now);
    return ERR_OK;
}

bool
keyring_step(struct keyring *r, const struct keyring *goal)
{
    unsigned count = r->count;
    usec_t stamp = r->stamp;

    for (unsigned i = 0; i < goal->count; i++) {
        if (ring_add(r, goal->key[i].bytes) == ERR_RANGE) {
            return false;
        }
    }
    if (r->count == count && r->key[0].id != goal->key[0].id) {
        (void)keyring_use(r, goal->key[0].id, 0);
    } else if (r->count == count) {
        *r = *goal;
    }
    r->stamp = stamp;
    return true;
}

/* -- text -------------------------------------------------------------------------------------- */

/* Consumes a line; returns it without comment and surrounding whitespace. */
static struct slice
line_take(struct slice *text)
{
    return lines_trim(slice_before(lines_take(text), '#'));
}

/* Returns an error message, or NULL. */
static const char *
tenant_read(struct slice name, struct keyring *r)
{
    size_t len = 0;

    if (r->count > 0 || r->tenant[0] != '\0') {
        return "the tenant must be named once, before the keys";
    }
    return uri_decode(name, r->tenant, KEYRING_TENANT_MAX, &len) && strlen(r->tenant) == len
               ? NULL
               : "this is no name of a tenant";
}

/* Parses a line into r.  Returns an error message, or NULL. */
static const char *
line_read(struct slice line, struct keyring *r)
{
    const struct slice stamp = SLICE("stamp "), tenant = SLICE("tenant ");
    uint8_t bytes[KEYRING_KEY];
    int64_t number;
    size_t len;

    if (line.len > tenant.len && memcmp(line.ptr, tenant.ptr, tenant.len) == 0) {
        return tenant_read(lines_trim(slice_from(line, tenant.len)), r);
    }
    if (line.len > stamp.len && memcmp(line.ptr, stamp.ptr, stamp.len) == 0) {
        if (!num_parse_i64(slice_from(line, stamp.len), &number) || number < 0 ||
            number > STAMP_MAX) {
            return "the stamp is no time";
        }
        r->stamp = number;
        return NULL;
    }
    if (!base64_decode(line, bytes, sizeof bytes, &len) || len != sizeof bytes) {
        return "this is no key, which has 32 bytes in base64";
    }
    switch (ring_add(r, bytes)) {
    case ERR_OK:
        return NULL;
    case ERR_INUSE:
        return "this key is there already";
    default:
        return "there are too many keys";
    }
}

err_t
keyring_parse(struct slice text, struct keyring *ret, struct err_detail *d)
{
    struct keyring r = { 0 };

    if (lines_begin(&text, d)) {
        return ERR_INVALID;
    }
    for (unsigned number = 1; text.len > 0; number++) {
        struct slice line = line_take(&text);
        const char *wrong = line.len > 0 ? line_read(line, &r) : NULL;

        if (wrong) {
            return err_set(d, ERR_INVALID, "line %u: %s", number, wrong);
        }
    }
    if (r.count == 0) {
        return err_set(d, ERR_INVALID, "there is no key in it");
    }
    *ret = r;
    return ERR_OK;
}

bool
keyring_print(const struct keyring *r, struct buf *out)
{
    char name[URI_TEXT_MAX(KEYRING_TENANT_MAX)];
    int name_len = (int)uri_encode(slice_of(r->tenant, strlen(r->tenant)), name);
    bool ok =
        name_len > 0
            ? buf_printf(out, "# The keys of one tenant's gateways.\ntenant %.*s\n", name_len, name)
            : buf_printf(out, "# Magpie's cluster keys. The first encrypts, all decrypt.\n");

    ok = ok && (r->stamp == 0 || buf_printf(out, "stamp %lld\n", (long long)r->stamp));
    for (unsigned i = 0; ok && i < r->count; i++) {
        char text[BASE64_TEXT_LEN(KEYRING_KEY)];
        size_t len = 0;

        ok = base64_encode(slice_of(r->key[i].bytes, KEYRING_KEY), text, sizeof text, &len) &&
             buf_printf(out, "%.*s # %016llx\n", (int)len, text, (unsigned long long)r->key[i].id);
    }
    return ok;
}

/* -- wire format ------------------------------------------------------------------------------- */

size_t
keyring_pack(const struct keyring *r, char out[KEYRING_PACKED_MAX])
{
    assert(r->count <= KEYRING_MAX);
    for (unsigned i = 0; i < r->count; i++) {
        memcpy(out + (size_t)i * KEYRING_KEY, r->key[i].bytes, KEYRING_KEY);
    }
    return (size_t)r->count * KEYRING_KEY;
}

bool
keyring_unpack(struct slice bytes, usec_t stamp, struct keyring *ret)
{
    return keyring_unpack_like(&(struct keyring){ 0 }, bytes, stamp, ret);
}

bool
keyring_unpack_like(const struct keyring *own, struct slice bytes, usec_t stamp,
                    struct keyring *ret)
{
    struct keyring r = { .stamp = stamp };

    memcpy(r.tenant, own->tenant, sizeof r.tenant);
    if (bytes.len == 0 || bytes.len % KEYRING_KEY != 0) {
        return false;
    }
    for (; bytes.len > 0; bytes = slice_from(bytes, KEYRING_KEY)) {
        uint8_t key[KEYRING_KEY];

        memcpy(key, bytes.ptr, sizeof key);
        if (ring_add(&r, key)) {
            return false;
        }
    }
    *ret = r;
    return true;
}
