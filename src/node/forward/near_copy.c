#include "node/forward/near_copy.h"
#include "node/peer/peers.h"
#include "store/store_replication.h"

#define HEAD_BYTES offsetof(struct near_copy, bytes)

/* -- the primary ------------------------------------------------------------------------------- */

/* Returns the milliseconds until that steady time, rounded down. */
static int64_t
ms_until(const struct worker *w, usec_t at)
{
    usec_t now = node_exact_time(w->node, w->now);

    return at > now ? (at - now) / USEC_PER_MSEC : 0;
}

/* A second lookup gets the expiry time, so that no other read pays for it. */
void
near_copy_describe(struct worker *w, const struct command *c, const struct reply *r,
                   struct peer_item *ret)
{
    struct store_hit h;

    *ret = (struct peer_item){ .ttl_ms = -1, .valid_ms = UINT32_MAX };
    usec_t flush_at = store_flush_due(w->ctx);
    enum store_found found = store_get(w->ctx, c->key, c->hash, STORE_PEEK | STORE_NO_VALUE, &h);

    if (found != STORE_HIT || !r->has_item || (r->code != RPL_DONE && r->version != h.version)) {
        ret->valid_ms = found != STORE_HIT && r->code == RPL_MISS ? UINT32_MAX : 0;
        return;
    }
    ret->cas = h.cas;
    ret->client_flags = h.client_flags;
    ret->value_len = h.value_len;
    ret->state = (uint8_t)(PEER_ITEM_EXISTS | (h.key_binary ? PEER_ITEM_KEY_BINARY : 0) |
                           (h.stale || h.win_sent ? PEER_ITEM_MARKED : 0));
    if (h.expires != 0) {
        int64_t second = w->now / USEC_PER_SEC + h.expires - store_seconds(w->ctx);

        ret->ttl_ms = ms_until(w, second * USEC_PER_SEC);
        ret->valid_ms = ret->ttl_ms < UINT32_MAX ? (uint32_t)ret->ttl_ms : UINT32_MAX;
    }
    int64_t flush_ms = flush_at != INT64_MAX ? ms_until(w, flush_at) : INT64_MAX;

    ret->valid_ms = flush_ms < ret->valid_ms ? (uint32_t)flush_ms : ret->valid_ms;
}

/* -- the gateway ------------------------------------------------------------------------------- */

/* The key's own hash names its long value. */
static uint64_t
copy_hash(const struct command *c)
{
    return c->hash ^ UINT64_C(0x6e65617220636f70);
}

void
near_copy_keep(const struct request *r, const struct command *c, const struct peer_entry *e,
               struct slice reply)
{
    struct store_ctx *ctx = r->peers->worker->ctx;
    struct kept_value v = { .hash = copy_hash(c), .len = (uint32_t)(HEAD_BYTES + c->key.len) };
    uint32_t len = e->item.value_len;
    struct near_copy copy;

    memset(&copy, 0, HEAD_BYTES);
    copy.ticket = c->ticket;
    copy.asked = r->asked;
    copy.item = e->item;
    copy.key_len = (uint8_t)c->key.len;
    memcpy(copy.bytes, c->key.ptr, c->key.len);
    if (e->has_tag || e->kind == PEER_ANSWER_SAME) {
        copy.tag = e->has_tag ? e->value.tag : c->tag;
    } else if (e->kind == PEER_ANSWER && peer_may_have_tag(c) && len < CONDITIONAL_READ_MIN &&
               len + e->tail <= reply.len) {
        memcpy(copy.bytes + c->key.len, reply.ptr + reply.len - e->tail - len, len);
        copy.has_value = true;
        v.len += len;
    }
    if (kept_values_admit(ctx, &v)) {
        (void)kept_values_write(ctx, &v, slice_of(&copy, v.len));
    }
}

bool
near_copy_find(struct worker *w, const struct command *c, struct near_copy *ret)
{
    struct kept_value v;

    /* Only these copies have no tag, so no client's value can pass for one. */
    return kept_values_find(w->ctx, copy_hash(c), &v) && v.tag == 0 && v.len <= sizeof *ret &&
           kept_values_peek(w->ctx, &v, (char *)ret) &&
           slice_eq(slice_of(ret->bytes, ret->key_len), c->key);
}
