/*
 * peer_entry.c - encodes and decodes the entries of an ANSWERS frame:
 *
 *     kind u8 . tail u8 . kib u16 . len u32 . with BIT_TAGGED: (tag u64 . hash u64 . len u32) .
 *     with BIT_ITEM: (cas u64 . ttl_ms i64 . valid_ms u32 . flags u32 . value_len u32 . state u8)
 */
#include "proto/peer.h"
#include "types/pools.h"

#include <string.h>

#define BIT_TAGGED 128u /* with the kind */
#define BIT_ITEM   64u
#define TTL_MS_MAX ((int64_t)UINT32_MAX * 1000)

static_assert(offsetof(struct peer_item, state) + 1 == PEER_ITEM, "it travels as it is");

void
peer_write_entry(const struct peer_entry *e, char *out)
{
    out[0] = (char)(e->kind | (e->has_tag ? BIT_TAGGED : 0u));
    out[1] = (char)e->tail;
    memcpy(out + 2, &e->kib, 2);
    memcpy(out + 4, &e->len, 4);
    if (e->has_tag) {
        memcpy(out + PEER_ENTRY, &e->value.tag, 8);
        memcpy(out + PEER_ENTRY + 8, &e->value.hash, 8);
        memcpy(out + PEER_ENTRY + 16, &e->value.len, 4);
    }
    if (e->has_item) {
        out[0] = (char)((uint8_t)out[0] | BIT_ITEM);
        memcpy(out + PEER_ENTRY + (e->has_tag ? PEER_TAGGED : 0), &e->item, PEER_ITEM);
    }
}

/* Takes the tag off the front of *bytes. Returns false if it does not fit the entry. */
static bool
tag_take(struct slice *bytes, unsigned kind, struct peer_entry *e)
{
    size_t rest = bytes->len - peer_entry_extra(e) - e->tail;

    memcpy(&e->value.tag, bytes->ptr, 8);
    memcpy(&e->value.hash, bytes->ptr + 8, 8);
    memcpy(&e->value.len, bytes->ptr + 16, 4);
    *bytes = slice_from(*bytes, PEER_TAGGED);
    if (e->value.tag <= PEER_TAG_WANTED) {
        return false;
    }
    return kind == PEER_ANSWER ? e->value.len <= rest
                               : kind == PEER_ANSWER_PARTS || kind == PEER_ANSWER_HELD;
}

static bool
item_take(struct slice *bytes, struct peer_entry *e)
{
    memset(&e->item, 0, sizeof e->item);
    memcpy(&e->item, bytes->ptr, PEER_ITEM);
    *bytes = slice_from(*bytes, PEER_ITEM);
    return e->item.ttl_ms >= -1 && e->item.ttl_ms <= TTL_MS_MAX;
}

static bool
claim_is_good(struct slice bytes)
{
    struct reply_claim claim;

    if (bytes.len != sizeof claim) {
        return false;
    }
    memcpy(&claim, bytes.ptr, sizeof claim);
    return claim.refill_usec > 0 && claim.refill_usec <= POOLS_REFILL_MAX;
}

/* Sets the kind from the entry's first byte. Returns false if the entry does not fit it. */
static bool
kind_take(unsigned byte, struct peer_entry *e, struct slice *bytes)
{
    unsigned kind = byte & ~(BIT_TAGGED | BIT_ITEM);

    if (kind > PEER_CLAIMED || (kind == PEER_CLAIMED && (byte != kind || !claim_is_good(*bytes))) ||
        (kind == PEER_NOT_OWNER && e->len != sizeof(node_id)) ||
        (kind == PEER_EXPIRED && e->len != 0)) {
        return false;
    }
    e->kind = (enum peer_entry_kind)kind;
    e->has_tag = (byte & BIT_TAGGED) != 0;
    e->has_item = (byte & BIT_ITEM) != 0;
    return bytes->len >= peer_entry_extra(e) + e->tail &&
           (!e->has_tag || tag_take(bytes, kind, e)) && (!e->has_item || item_take(bytes, e));
}

enum peer_result
peer_read_entry(struct slice *body, struct peer_entry *ret, struct slice *bytes)
{
    struct slice in = *body;

    if (in.len < PEER_ENTRY) {
        return PEER_MALFORMED;
    }
    ret->tail = (uint8_t)in.ptr[1];
    memcpy(&ret->kib, in.ptr + 2, 2);
    memcpy(&ret->len, in.ptr + 4, 4);
    if (ret->len > in.len - PEER_ENTRY || ret->tail > ret->len) {
        return PEER_MALFORMED;
    }
    *bytes = slice_of(in.ptr + PEER_ENTRY, ret->len);
    ret->kind = PEER_ANSWER;
    ret->has_tag = ret->has_item = false;
    if (__builtin_expect(in.ptr[0] != PEER_ANSWER, 0) &&
        !kind_take((uint8_t)in.ptr[0], ret, bytes)) {
        return PEER_MALFORMED;
    }
    *body = slice_from(in, PEER_ENTRY + (size_t)ret->len);
    return PEER_OK;
}
