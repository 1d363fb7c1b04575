#define _GNU_SOURCE /* memmem() */
#include "proto/key_namespace.h"
#include "base/hash.h"
#include "crypto/hmac.h"
#include "encoding/base64.h"
#include "proto/binary.h"
#include "proto/meta.h"

#include <assert.h>

#define CHECK_TEXT   8U
#define DIGEST_TEXT  (KEY_MAX - KEY_NAMESPACE_KEPT - 1 - CHECK_TEXT)
#define AT_KEY_LEN   3U /* in a binary header; its low byte */
#define AT_EXTRA_LEN 4U
#define AT_BODY_LEN  8U

/* -- keys -------------------------------------------------------------------------------------- */

static void
text_write(const void *bytes, char *out, size_t len)
{
    size_t written = 0;

    (void)base64_encode(slice_of(bytes, BASE64_BYTES_MAX(len)), out, len, &written);
}

static void
check_write(struct slice name, char out[CHECK_TEXT])
{
    uint64_t hash = hash_bytes(name.ptr, name.len - CHECK_TEXT);

    text_write(&hash, out, CHECK_TEXT);
}

static bool
is_short_name(struct slice prefix, struct slice key)
{
    char check[CHECK_TEXT];

    if (prefix.len + key.len != KEY_MAX) {
        return false;
    }
    check_write(key, check);
    return memcmp(key.ptr + key.len - CHECK_TEXT, check, CHECK_TEXT) == 0;
}

bool
key_namespace_shortens(struct slice prefix, struct slice key)
{
    return prefix.len + key.len > KEY_MAX || is_short_name(prefix, key);
}

static struct slice
key_join(struct slice prefix, struct slice key, char room[KEY_MAX])
{
    memmove(room + prefix.len, key.ptr, key.len);
    memcpy(room, prefix.ptr, prefix.len);
    return slice_of(room, prefix.len + key.len);
}

struct slice
key_namespace_add(struct slice prefix, struct slice key, char room[KEY_MAX])
{
    uint8_t digest[HMAC_BYTES];

    assert(prefix.len <= KEY_NAMESPACE_MAX);
    if (!key_namespace_shortens(prefix, key)) {
        return key_join(prefix, key, room);
    }
    /* DEL in place of "#" makes a primary reply in base64 where the whole key would need that. */
    char mark = meta_key_plain(key) ? '#' : '\x7f';

    hmac_bytes(SLICE("magpie key_prefix"), key, digest);
    (void)key_join(prefix, slice_of(key.ptr, KEY_NAMESPACE_KEPT - prefix.len), room);
    room[KEY_NAMESPACE_KEPT] = mark;
    text_write(digest, room + KEY_NAMESPACE_KEPT + 1, DIGEST_TEXT);
    check_write(slice_of(room + prefix.len, KEY_MAX - prefix.len), room + KEY_MAX - CHECK_TEXT);
    return slice_of(room, KEY_MAX);
}

struct slice
key_namespace_add_listed(struct slice prefix, struct slice key, char room[KEY_MAX])
{
    return prefix.len + key.len <= KEY_MAX ? key_join(prefix, key, room)
                                           : key_namespace_add(prefix, key, room);
}

/* -- replies ----------------------------------------------------------------------------------- */

bool
key_namespace_is_echoed(const struct command *c)
{
    if (c->protocol == PROTO_META) {
        return c->op == OP_META_DEBUG || (c->meta.has & META_BIT('k')) != 0;
    }
    return c->protocol != PROTO_RESP && op_has(c->op, CMD_MULTIGET);
}

/* Replaces `old` if the reply has it at that offset. Returns by how much the start has moved. */
static size_t
key_replace(char *reply, size_t len, size_t at, struct slice old, struct slice sent)
{
    if (at + old.len > len || memcmp(reply + at, old.ptr, old.len) != 0) {
        return 0;
    }
    size_t shift = old.len - sent.len;

    memmove(reply + shift, reply, at);
    memcpy(reply + shift + at, sent.ptr, sent.len);
    return shift;
}

static size_t
binary_restore(struct slice key, struct slice sent, char *reply, size_t len)
{
    if (len < BINARY_HEADER || (uint8_t)reply[AT_KEY_LEN] != key.len) {
        return 0;
    }
    size_t shift = key_replace(reply, len, BINARY_HEADER + (uint8_t)reply[AT_EXTRA_LEN], key, sent);
    uint8_t *header = (uint8_t *)reply + shift;
    uint32_t body_len;

    memcpy(&body_len, header + AT_BODY_LEN, sizeof body_len);
    body_len = __builtin_bswap32(__builtin_bswap32(body_len) - (uint32_t)shift);
    memcpy(header + AT_BODY_LEN, &body_len, sizeof body_len);
    header[AT_KEY_LEN] = (uint8_t)(key.len - shift);
    return shift;
}

/* Without an item, the primary has already written the key as it was sent. */
static size_t
meta_restore(const struct command *c, struct slice sent, char *reply, size_t len)
{
    const char *end = memchr(reply, '\n', len);
    struct slice mark = c->op == OP_META_DEBUG ? SLICE("ME ") : SLICE(" k");
    const char *found = end ? memmem(reply, (size_t)(end - reply), mark.ptr, mark.len) : NULL;
    char room[2][BASE64_TEXT_LEN(KEY_MAX)];
    struct slice old = c->key;

    if (!found) {
        return 0;
    }
    size_t at = (size_t)(found - reply) + mark.len;
    const char *blank = memchr(reply + at, ' ', (size_t)(end - reply) - at);
    size_t word_len = (size_t)((blank ? blank : end - 1) - (reply + at));

    if (word_len != old.len && base64_encode(old, room[0], sizeof room[0], &old.len) &&
        base64_encode(sent, room[1], sizeof room[1], &sent.len)) {
        old.ptr = room[0];
        sent.ptr = room[1];
    }
    return word_len == old.len ? key_replace(reply, len, at, old, sent) : 0;
}

size_t
key_namespace_restore(const struct command *c, struct slice sent, char *reply, size_t len)
{
    const struct slice start = SLICE("VALUE ");

    assert(sent.len <= c->key.len);
    if (c->protocol == PROTO_BINARY) {
        return binary_restore(c->key, sent, reply, len);
    }
    if (c->protocol == PROTO_META) {
        return meta_restore(c, sent, reply, len);
    }
    return len > 0 && reply[0] == 'V' ? key_replace(reply, len, start.len, c->key, sent) : 0;
}
