#include "node/forward/conditional_read.h"
#include "base/hash.h"
#include "node/core/claim_wait.h"
#include "node/core/near_table.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "store/replica/kept_values.h"

#define EARNS_IN_ZONE  1024u /* bytes; within a zone, shorter replies are not worth lookups */
#define BYTES_PER_READ 64u   /* of a reply earn one conditional read */
#define CREDIT_MAX     16384u
#define BUDGET_SHARE   8u /* of all buffers, for one copy while they are mostly unused */

/* The tag also covers the value's start, because two primaries may have used the same version. */
uint64_t
conditional_read_tag(const struct store *store, uint64_t hash, uint64_t version, struct slice value,
                     struct item *pinned)
{
    char start[CONDITIONAL_READ_MIN];
    uint64_t parts[4] = { hash, version, value.len };

    if (pinned) {
        struct value_cursor v;

        value_cursor_init(&v, store, pinned);
        parts[2] = v.left;
        for (value = slice_of(start, 0); value.len < sizeof start && v.left > 0;) {
            size_t n;
            const void *span = value_cursor_span(&v, store, &n);

            n = n < sizeof start - value.len ? n : sizeof start - value.len;
            memcpy(start + value.len, span, n);
            value_cursor_advance(&v, store, n);
            value.len += n;
        }
    }
    parts[3] = hash_bytes(value.ptr, value.len < sizeof start ? value.len : sizeof start);
    return hash_bytes(parts, sizeof parts) | 2 * PEER_TAG_WANTED;
}

/* -- sending ----------------------------------------------------------------------------------- */

/* Lets the copy count as the expected reply, which paces the client's further commands. */
static void
expect_at_least(struct client *d, size_t len)
{
    len = len < WORKER_OWES_MAX ? len : WORKER_OWES_MAX;
    d->expect =
        len > d->expect && (d->expect > 0 || len > CLIENT_EXPECT) ? (uint32_t)len : d->expect;
}

char *
conditional_read_room(struct client *d, struct replyq_segment *slot, size_t len)
{
    struct worker *w = d->worker;
    bool fits =
        len <= w->owes_max ||
        (!w->buffers.is_large && len <= settings_buffer_total(w->node->settings) / BUDGET_SHARE);

    /* Blocks are up to twice as large as their content. */
    if (!fits || d->out.heap_bytes > 2 * w->owes_max) {
        return NULL;
    }
    expect_at_least(d, len);
    return replyq_add_standby(&d->out, &w->replyq, slot, len);
}

/* These two put a copy behind slot and return its tag, or 0 if that fails. */
static uint64_t
standby_replica(struct client *d, struct replyq_segment *slot, uint64_t hash,
                const struct store_hit *h)
{
    struct worker *w = d->worker;
    uint64_t tag = conditional_read_tag(w->node->store, hash, h->version, h->value, h->pinned);
    char *room;

    if (h->pinned) {
        if (value_is_compressed(h->pinned)) {
            time_slice_look(&w->time_slice);
        }
        expect_at_least(d, h->value_len);
        return replyq_add_standby_item(&d->out, &w->replyq, slot, h->pinned) ? tag : 0;
    }
    room = conditional_read_room(d, slot, h->value_len);
    if (!room) {
        return 0;
    }
    memcpy(room, h->value.ptr, h->value_len);
    return tag;
}

static uint64_t
standby_kept(struct client *d, struct replyq_segment *slot, const struct kept_value *v)
{
    char *room = conditional_read_room(d, slot, v->len);

    if (room && !kept_values_read(d->worker->ctx, v, room)) {
        replyq_drop_standby(&d->out, &d->worker->replyq, slot);
        return 0;
    }
    return room ? v->tag : 0;
}

const struct command *
conditional_read_begin(struct client *d, struct link *l, const struct command *c,
                       struct replyq_segment *slot)
{
    struct command *room = &l->peers->conditional;
    struct store_ctx *ctx = d->worker->ctx;
    uint64_t tag = PEER_TAG_WANTED;
    struct kept_value kept;
    struct store_hit h;

    if (!peer_may_have_tag(c)) {
        return c;
    }
    l->read_credit--;
    if (store_get(ctx, c->key, c->hash, STORE_PEEK, &h) == STORE_HIT) {
        tag = h.value_len >= CONDITIONAL_READ_MIN ? standby_replica(d, slot, c->hash, &h) : 0;
    } else if (kept_values_find(ctx, c->hash, &kept)) {
        tag = standby_kept(d, slot, &kept);
    }
    memcpy(room, c, c->protocol == PROTO_META ? sizeof *c : offsetof(struct command, meta));
    room->tag = tag;
    return room;
}

/* -- replies ----------------------------------------------------------------------------------- */

void
conditional_read_earn(struct link *l, size_t bytes)
{
    if (bytes >= EARNS_IN_ZONE || l->crosses_zones) {
        size_t credit = l->read_credit + bytes / BYTES_PER_READ;

        l->read_credit = credit < CREDIT_MAX ? (uint32_t)credit : CREDIT_MAX;
    }
}

size_t
conditional_read_confirm(struct request *r, unsigned i, const struct peer_entry *e,
                         struct slice text)
{
    struct client *d = r->deferred.client;
    struct worker *w = d->worker;
    size_t len = replyq_standby_bytes(r->slot[i]);

    if (len == 0) {
        return 0;
    }
    if (!replyq_fill_standby(&d->out, &w->replyq, r->slot[i],
                             slice_of(text.ptr, text.len - e->tail),
                             slice_from(text, text.len - e->tail))) {
        d->lost = true; /* the slot stays reserved, so no later reply takes its place */
    }
    metric_add(&w->metrics, M_SAME_READS, 1);
    metric_add(&w->metrics, M_SAME_BYTES, (int64_t)len);
    return len;
}

/* True if further chunks of its value can arrive. */
static bool
capture_is_open(const struct peers *p, const struct peers_capture *capture)
{
    const struct request *r = capture->is_used ? peers_request(p, capture->id) : NULL;

    return r && r->slot[capture->index];
}

/* Returns an unused capture, or NULL if there is none or another one receives the same value. */
static struct peers_capture *
capture_find_unused(struct peers *p, uint64_t tag)
{
    struct peers_capture *unused = NULL;

    for (struct peers_capture *at = p->capture; at < p->capture + PEERS_CAPTURES; at++) {
        at->is_used = capture_is_open(p, at);
        if (!at->is_used) {
            unused = at;
        } else if (at->value.tag == tag) {
            return NULL;
        }
    }
    return unused;
}

/* The key has another value, or none. An offer replaces the kept copy if the reply has a tag. */
static void
copy_drop(const struct request *r, unsigned i, const struct peer_entry *e)
{
    struct worker *w = r->peers->worker;
    struct frame_iter_walk k;

    replyq_drop_standby(&r->deferred.client->out, &w->replyq, r->slot[i]);
    if (!e->has_tag) {
        frame_iter_find(&k, r, i);
        kept_values_drop(w->ctx, store_hash(k.c.key));
    }
}

bool
conditional_read_keep(struct request *r, unsigned i, const struct peer_entry *e, struct slice bytes,
                      bool is_near)
{
    bool (*offer)(struct store_ctx *, struct kept_value *) =
        is_near ? kept_values_admit : kept_values_offer;
    struct peers *p = r->peers;
    struct store_ctx *ctx = p->worker->ctx;
    struct peers_capture *capture;

    if (r->deferred.client && (e->has_tag || e->kind == PEER_ANSWER) &&
        replyq_standby_bytes(r->slot[i]) > 0) {
        copy_drop(r, i, e);
    }
    if (!e->has_tag || (e->kind == PEER_ANSWER_HELD && !r->deferred.client)) {
        return false;
    }
    struct kept_value v = { .hash = e->value.hash, .tag = e->value.tag, .len = e->value.len };
    if (e->kind == PEER_ANSWER) {
        if (offer(ctx, &v)) {
            (void)kept_values_write(ctx, &v,
                                    slice_of(bytes.ptr + bytes.len - e->tail - v.len, v.len));
        }
        return false;
    }
    capture = capture_find_unused(p, v.tag);
    if (!capture || !offer(ctx, &v)) {
        return false;
    }
    *capture = (struct peers_capture){
        .is_used = true, .is_near = is_near, .index = i, .id = r->id, .value = v
    };
    return true;
}

void
conditional_read_keep_chunk(const struct request *r, unsigned i, struct slice chunk)
{
    struct peers *p = r->peers;

    for (struct peers_capture *at = p->capture; at < p->capture + PEERS_CAPTURES; at++) {
        if (at->is_used && at->id == r->id && at->index == i) {
            at->is_used = kept_values_write(p->worker->ctx, &at->value, chunk);
            if (!at->is_used && at->is_near &&
                near_table_release(p->worker->node->near, near_table_stripe(at->value.hash))) {
                claim_wait_wake(p->worker);
            }
        }
    }
}
