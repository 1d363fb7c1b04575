#include "node/forward/peer_answers.h"
#include "node/core/bulkq.h"
#include "node/core/refill.h"
#include "node/core/reply_writer.h"
#include "node/core/route.h"
#include "node/flash/flash_reply.h"
#include "node/forward/conditional_read.h"
#include "node/forward/near_copy.h"

#define PINNED_MIN    4096u /* bytes; a shorter value in memory is copied, and needs no allowance */
#define ANSWERS_BYTES (40u << 10) /* a reply frame ends at this size */

/* Returns the unsent bytes, including those not queued yet. */
static size_t
answer_made(const struct client *d)
{
    return d->out.bytes + (d->worker->tx_used - d->worker->tx_queued);
}

static void
answers_begin(struct peer_answers *a, unsigned first)
{
    struct worker *w = a->d->worker;

    a->head = w->tx + w->tx_used;
    w->tx_used += PEER_HEADER;
    a->start = answer_made(a->d);
    a->first = (uint16_t)first;
    a->count = 0;
}

void
peer_answers_end(struct peer_answers *a)
{
    struct peer_frame f = {
        .type = PEER_ANSWERS,
        .id = a->asked->id,
        .count = a->count,
        .first = a->first,
    };
    const struct view *v = a->d->worker->view;

    if (!a->head) {
        return;
    }
    f.ring = v ? v->ring_digest : 0;
    f.body_len = (uint32_t)(answer_made(a->d) - a->start);
    peer_write_header(&f, a->head);
    a->head = NULL;
}

/* Writes the text around a value. */
static void
answers_put_around(struct worker *w, const struct command *c, const struct reply *r,
                   struct peer_entry *e)
{
    w->tx_used += reply_writer_head(c, r, w->tx + w->tx_used);
    e->tail = (uint8_t)reply_writer_tail(c, r, w->tx + w->tx_used);
    w->tx_used += e->tail;
}

/* Writes the text around a long value, and queues or holds the value. */
static void
answers_put_long(struct peer_answers *a, unsigned i, const struct command *c, const struct reply *r,
                 struct peer_entry *e)
{
    struct client *d = a->d;
    struct worker *w = d->worker;
    bool ok;

    e->kib = peer_entry_kib(r->value_len);
    answers_put_around(w, c, r, e);
    ok = (e->kind == PEER_ANSWER_HELD ? bulkq_hold : bulkq_add)(d->bulk, w->ctx, a->asked->id,
                                                                (uint16_t)i, r->pinned);
    d->lost = !ok || d->lost;
}

/* Decides how a pinned value travels, and charges it to the frame's allowance. */
static enum peer_entry_kind
answers_admit(struct peer_answers *a, size_t len)
{
    if (len > 0) {
        if (len > a->allowance) {
            return PEER_ANSWER_HELD;
        }
        a->allowance -= len;
    }
    return len > PEER_INLINE_MAX ? PEER_ANSWER_PARTS : PEER_ANSWER;
}

/* A compressed value takes long to read. */
static inline void
answers_watch_time(struct worker *w, const struct reply *r)
{
    if (r->code == RPL_HIT && r->pinned && value_is_compressed(r->pinned)) {
        time_slice_look(&w->time_slice);
    }
}

/* Makes e a PEER_ANSWER_SAME and releases the value if the sender has it. Else adds its tag. */
static __attribute__((noinline)) void
answers_compare(struct worker *w, const struct command *c, struct reply *r, struct peer_entry *e)
{
    char tail[PROTO_TAIL_MAX];

    answers_watch_time(w, r);
    e->has_item = peer_has_ticket(c);
    if (e->has_item && r->code == RPL_HIT) {
        e->tail = (uint8_t)reply_writer_tail(c, r, tail);
    }
    if (r->code != RPL_HIT || !peer_may_have_tag(c) || r->value_len < CONDITIONAL_READ_MIN ||
        r->version == 0) {
        return;
    }
    e->value = (struct peer_tagged){
        .tag = conditional_read_tag(w->node->store, c->hash, r->version, r->value, r->pinned),
        .hash = c->hash,
        .len = r->value_len,
    };
    if (e->value.tag != c->tag) {
        e->has_tag = true;
        e->tail = (uint8_t)reply_writer_tail(c, r, tail);
        return;
    }
    e->kind = PEER_ANSWER_SAME;
    if (r->pinned) {
        store_unpin(w->ctx, r->pinned);
        r->pinned = NULL;
    }
}

void
peer_answers_put(struct peer_answers *a, unsigned i, const struct command *c, struct reply *r)
{
    struct client *d = a->d;
    struct worker *w = d->worker;
    struct peer_entry e = { .kind = PEER_ANSWER };
    size_t before;
    char *entry;

    if (__builtin_expect(c->tag != 0, 0)) {
        answers_compare(w, c, r, &e);
    }
    if (a->head &&
        (i != (unsigned)a->first + a->count || answer_made(d) - a->start > ANSWERS_BYTES ||
         (r->code == RPL_HIT && answer_made(d) - a->start + r->value_len > ANSWERS_BYTES))) {
        peer_answers_end(a);
    }
    if (!a->head) {
        answers_begin(a, i);
    }
    entry = w->tx + w->tx_used;
    w->tx_used += PEER_ENTRY;
    before = answer_made(d);
    if (__builtin_expect(c->tag != 0, 0)) {
        w->tx_used += peer_entry_extra(&e);
    }
    if (r->code == RPL_HIT && r->pinned) {
        answers_watch_time(w, r);
        e.kind = answers_admit(a, r->value_len);
    } else if (r->code != RPL_HIT && c->quiet) {
        e.kib = peer_entry_result(r->code);
    }
    if (e.kind == PEER_ANSWER) {
        d->lost = !reply_writer_write(w, &d->out, c, r) || d->lost;
    } else if (e.kind == PEER_ANSWER_SAME) {
        answers_put_around(w, c, r, &e);
    } else {
        answers_put_long(a, i, c, r, &e);
    }
    e.len = (uint32_t)(answer_made(d) - before);
    if (__builtin_expect(e.has_item, 0)) {
        near_copy_describe(w, c, r, &e.item);
    }
    peer_write_entry(&e, entry);
    a->count++;
}

/* The value is not read yet, so its place stands for its start in the tag. */
static void
answers_describe_on_flash(struct worker *w, const struct command *c, const struct reply *r,
                          struct peer_entry *e)
{
    struct slice place = slice_of(&r->place, sizeof r->place);

    e->has_item = true;
    near_copy_describe(w, c, r, &e->item);
    e->has_tag = r->value_len >= CONDITIONAL_READ_MIN;
    e->value = (struct peer_tagged){
        .tag = conditional_read_tag(w->node->store, c->hash, r->version, place, NULL),
        .hash = c->hash,
        .len = r->value_len,
    };
}

void
peer_answers_put_on_flash(struct peer_answers *a, const struct deferred_target *target,
                          struct flash_held *held, const struct command *c, struct reply *r)
{
    struct worker *w = a->d->worker;
    struct peer_entry e = { .kind = PEER_ANSWER_HELD, .kib = peer_entry_kib(r->value_len) };
    bool is_held = r->value_len >= PINNED_MIN && answers_admit(a, r->value_len) == PEER_ANSWER_HELD;

    if (peer_has_ticket(c)) {
        answers_describe_on_flash(w, c, r, &e);
    }
    if (is_held ? !flash_reply_hold(a->d, held, target, c, r)
                : !flash_reply_defer(a->d, target, c, r, e.has_item ? &e : NULL)) {
        peer_answers_put(a, target->index, c, r);
    } else if (is_held) {
        if (a->head && (target->index != (unsigned)a->first + a->count ||
                        answer_made(a->d) - a->start > ANSWERS_BYTES)) {
            peer_answers_end(a);
        }
        if (!a->head) {
            answers_begin(a, target->index);
        }
        size_t entry = w->tx_used;
        w->tx_used += PEER_ENTRY + peer_entry_extra(&e);
        r->code = RPL_HIT;
        answers_put_around(w, c, r, &e);
        e.len = (uint32_t)(w->tx_used - entry - PEER_ENTRY);
        peer_write_entry(&e, w->tx + entry);
        a->count++;
    }
}

/* Writes an entry that is not for the client. */
static void
answers_put_bytes(struct peer_answers *a, unsigned i, enum peer_entry_kind kind, struct slice bytes)
{
    struct worker *w = a->d->worker;
    struct peer_entry e = { .kind = kind, .len = (uint32_t)bytes.len };

    if (a->head && i != (unsigned)a->first + a->count) {
        peer_answers_end(a);
    }
    if (!a->head) {
        answers_begin(a, i);
    }
    peer_write_entry(&e, w->tx + w->tx_used);
    memcpy(w->tx + w->tx_used + PEER_ENTRY, bytes.ptr, bytes.len);
    w->tx_used += PEER_ENTRY + e.len;
    a->count++;
}

void
peer_answers_refuse(struct peer_answers *a, unsigned i, enum peer_entry_kind why, node_id owner)
{
    answers_put_bytes(a, i, why, slice_of(&owner, why == PEER_NOT_OWNER ? sizeof owner : 0));
}

void
peer_answers_put_claim(struct peer_answers *a, unsigned i, const struct command *c, struct reply *r)
{
    if (a->asked->flags & PEER_STREAM) {
        answers_put_bytes(a, i, PEER_CLAIMED, slice_of(&r->claim, sizeof r->claim));
        return;
    }
    if (r->claim.left_usec > 0) {
        refill_count_miss(a->d->worker, c->key);
    }
    r->code = RPL_MISS;
    peer_answers_put(a, i, c, r);
}

node_id
peer_answers_owner(const struct peer_answers *a, uint16_t node)
{
    return node != ROUTE_NO_NODE ? a->d->worker->view->node[node].info.id : 0;
}
