#include "node/replication/replica_wait.h"
#include "cluster/view.h"
#include "node/core/client.h"
#include "node/core/reply_writer.h"
#include "node/peer/peers.h"
#include "node/replication/quorum.h"
#include "node/replication/request_dedup.h"
#include "settings/write_level.h"

#include <assert.h>
#include <stdlib.h>

#define TEXT_ROOM     160u /* bytes; fits both replies of most commands */
#define UNAGREED_LOOK (5 * USEC_PER_MSEC) /* a renewed lease brings no new view */

/* A reply that waits for acknowledgements. */
struct held_reply {
    struct held_reply     *next;         /* in the client's list, or the worker's free list */
    struct client         *client_state; /* NULL: closed */
    struct replyq_segment *slot;         /* reserved reply; NULL for a forwarded command */
    uint64_t               id;           /* frame of the forwarded command */
    uint16_t               index;        /* its index in the frame */
    unsigned               missing;      /* frames that are not acknowledged */
    unsigned               have;         /* nodes that have it, this one included */
    unsigned               need;         /* minimum of have for success */
    bool                   failed;
    bool                   is_quorum;
    struct quorum_write    quorum;       /* if is_quorum */
    struct held_reply     *unagreed_next;
    struct held_wait {
        struct held_reply  *of;
        struct held_wait *next; /* among those that wait for one frame */
    } wait[VIEW_REPLICAS_MAX];
    struct item           *value;        /* pinned, sent on success; NULL: none */
    uint32_t               good_len, tail_len, bad_len, room;
    /* the success reply, of which tail_len bytes follow the value, then the error reply */
    char                   text[];
};

bool
replica_wait_begin(struct exec_ctx *x, const struct command *c)
{
    x->acks.level = write_level_of_key(x->worker->node->settings, c->key);
    return x->acks.level != WRITE_LEVEL_QUORUM || c->op == OP_FLUSH_ALL ||
           quorum_check(x->worker, c) == QUORUM_SERVE;
}

enum reply_code
replica_wait_no_quorum(const struct exec_ctx *x, const struct command *c)
{
    uint64_t version, number;

    return x->request != 0 && op_kind(c->op) != KIND_RETRIEVE &&
                   request_dedup_find(x->worker->node->requests, x->request, &version, &number)
               ? RPL_NOT_COPIED /* its first attempt was executed */
               : RPL_NO_QUORUM;
}

/* Returns a held reply with room bytes of text; NULL if out of memory. */
static struct held_reply *
held_new(struct worker *w, size_t room)
{
    struct held_reply *m = w->held_spare;

    if (room > TEXT_ROOM || !m) {
        room = room < TEXT_ROOM ? TEXT_ROOM : room;
        m = malloc(sizeof *m + room);
        if (m) {
            m->room = (uint32_t)room;
        }
        return m;
    }
    w->held_spare = m->next;
    return m;
}

static void
held_free(struct worker *w, struct held_reply *m)
{
    if (m->room > TEXT_ROOM) {
        free(m);
        return;
    }
    m->next = w->held_spare;
    w->held_spare = m;
}

static void
held_unlink(struct held_reply *m)
{
    struct held_reply **at = &m->client_state->held_replies;

    while (*at != m) {
        assert(*at);
        at = &(*at)->next;
    }
    *at = m->next;
    m->client_state = NULL;
}

/* Replies to a forwarded command in a separate frame. A pinned value uses the bulk queue. */
static bool
held_reply_send_node(struct held_reply *m, struct slice text)
{
    struct client *d = m->client_state;
    struct peer_frame f = { .type = PEER_ANSWERS, .id = m->id, .first = m->index, .count = 1,
                            .ring = d->worker->view->ring_digest,
                            .body_len = (uint32_t)(PEER_ENTRY + text.len) };
    struct peer_entry e = { .kind = m->value ? PEER_ANSWER_PARTS : PEER_ANSWER,
                            .tail = m->value ? (uint8_t)m->tail_len : 0,
                            .len = (uint32_t)text.len };
    char head[PEER_HEADER + PEER_ENTRY];
    struct item *value = m->value;

    m->value = NULL;
    peer_write_header(&f, head);
    peer_write_entry(&e, head + PEER_HEADER);
    return (!value || bulkq_add(d->bulk, d->worker->ctx, m->id, m->index, value)) &&
           replyq_push_copy(&d->out, &d->worker->replyq, head, sizeof head) &&
           replyq_push_copy(&d->out, &d->worker->replyq, text.ptr, text.len);
}

/* Replies to a client of this node. */
static bool
held_reply_send(struct held_reply *m, struct slice text)
{
    struct client *d = m->client_state;
    struct buf all = { 0 };
    struct item *value = m->value;
    bool ok;

    if (!value) {
        return replyq_fill_copy(&d->out, m->slot, text.ptr, text.len);
    }
    m->value = NULL;
    ok = buf_add(&all, text.ptr, text.len - m->tail_len);
    ok = reply_writer_copy_value(d->worker, &all, value) && ok &&
         buf_add(&all, text.ptr + text.len - m->tail_len, m->tail_len) &&
         replyq_fill_copy(&d->out, m->slot, all.ptr, all.len);
    buf_free(&all);
    return ok;
}

/* Sends the reply and frees the commit. */
static void
held_end(struct worker *w, struct held_reply *m)
{
    struct client *d = m->client_state;
    struct slice text = m->failed ? slice_of(m->text + m->good_len, m->bad_len)
                                  : slice_of(m->text, m->good_len);

    if (m->value && (m->failed || !d)) {
        store_unpin(w->ctx, m->value);
        m->value = NULL;
    }
    if (d) {
        if (m->slot ? !held_reply_send(m, text) : !held_reply_send_node(m, text)) {
            d->lost = true;
        }
        blocked_wake(d);
        held_unlink(m);
    }
    held_free(w, m);
}

/* Ends the wait of a reply that has all its answers, unless it needs a lease or an epoch. */
static void
held_conclude(struct worker *w, struct held_reply *m)
{
    enum quorum_verdict verdict = m->is_quorum && !m->failed && m->client_state
                                      ? quorum_write_check(w, &m->quorum)
                                      : QUORUM_SERVE;
    usec_t next = w->now + UNAGREED_LOOK;

    if (verdict == QUORUM_WAIT) {
        m->unagreed_next = w->held_unagreed;
        w->held_unagreed = m;
        w->peers->due = next < w->peers->due ? next : w->peers->due;
        return;
    }
    m->failed = m->failed || verdict == QUORUM_REFUSE;
    held_end(w, m);
}

void
replica_wait_step(struct worker *w)
{
    struct held_reply *m = w->held_unagreed, *next;

    for (w->held_unagreed = NULL; m; m = next) {
        next = m->unagreed_next;
        held_conclude(w, m);
    }
}

/* True if the last command's reply has to wait for replicas. */
static bool
answer_waits(const struct exec_acks *t, const struct command *c, const struct reply *r)
{
    /* A read that changed an expiry or took a token waits only at quorum. */
    return t->level != WRITE_LEVEL_ONE && (t->count > 0 || t->missed) &&
           (r->code != RPL_HIT || op_kind(c->op) == KIND_STORE || t->level == WRITE_LEVEL_QUORUM);
}

/* An error would break the reply to a gat of several keys. */
static struct reply
answer_failed(const struct command *c)
{
    return (struct reply){ .code = op_kind(c->op) == KIND_RETRIEVE ? RPL_MISS : RPL_NOT_COPIED };
}

/* Builds the success and error replies, and takes over r->pinned. Returns NULL if out of memory. */
static struct held_reply *
held_make(struct client *d, const struct command *c, const struct reply *r)
{
    struct reply bad = answer_failed(c);
    char head[PROTO_HEAD_MAX], tail[PROTO_TAIL_MAX], bad_text[PROTO_HEAD_MAX];
    size_t head_len = reply_writer_head(c, r, head),
           not_good = reply_writer_head(c, &bad, bad_text);
    size_t tail_len = r->code == RPL_HIT ? reply_writer_tail(c, r, tail) : 0;
    size_t value_len = r->code == RPL_HIT && !r->pinned ? r->value.len : 0;
    struct held_reply *m = held_new(d->worker, head_len + value_len + tail_len + not_good);
    char *at = m ? m->text : NULL;

    if (m) {
        memcpy(at, head, head_len);
        at += head_len;
        if (value_len > 0) {
            memcpy(at, r->value.ptr, value_len);
            at += value_len;
        }
        memcpy(at, tail, tail_len);
        memcpy(at + tail_len, bad_text, not_good);
        m->good_len = (uint32_t)(head_len + value_len + tail_len);
        m->tail_len = (uint32_t)tail_len;
        m->bad_len = (uint32_t)not_good;
        m->value = r->code == RPL_HIT ? r->pinned : NULL;
        m->client_state = d;
        m->slot = NULL;
        m->id = m->index = 0;
    }
    return m;
}

/* Makes the commit wait for all frames with the last command's records. */
static void
held_start(struct exec_ctx *x, struct held_reply *m)
{
    const struct exec_acks *t = &x->acks;

    m->failed = t->missed;
    m->missing = t->count;
    m->have = 1;
    m->is_quorum = t->level == WRITE_LEVEL_QUORUM;
    m->quorum = quorum_write_begin(x->worker);
    m->need = m->is_quorum ? x->worker->view->replicas / 2 + 1 : 1;
    m->next = m->client_state->held_replies;
    m->client_state->held_replies = m;
    for (unsigned i = 0; i < t->count; i++) {
        m->wait[i] = (struct held_wait){ .of = m, .next = t->frame[i]->held_replies };
        t->frame[i]->held_replies = &m->wait[i];
    }
    if (m->missing == 0) {
        held_end(x->worker, m);
    }
}

/* Turns the reply into an error: no replica was reachable, or there is no memory to wait. */
static bool
answer_unsure(struct worker *w, const struct command *c, struct reply *r)
{
    if (r->code == RPL_HIT && r->pinned) {
        store_unpin(w->ctx, r->pinned);
    }
    *r = answer_failed(c);
    return false;
}

bool
replica_wait_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                  struct replyq_segment *slot)
{
    struct client *d = x->client;
    struct worker *w = x->worker;
    struct held_reply *m;

    if (!answer_waits(&x->acks, c, r)) {
        return false;
    }
    m = slot || reply_writer_flush(w, &d->out) ? held_make(d, c, r) : NULL;
    if (!m) {
        return answer_unsure(w, c, r);
    }
    m->slot = slot ? slot : replyq_reserve(&d->out, &w->replyq);
    if (!m->slot) {
        held_free(w, m);
        return answer_unsure(w, c, r);
    }
    held_start(x, m);
    return true;
}

bool
replica_wait_hold_peer(struct exec_ctx *x, const struct command *c, struct reply *r,
                      const struct peer_frame *asked, unsigned index)
{
    const struct exec_acks *t = &x->acks;
    struct held_reply *m;

    if (!answer_waits(t, c, r)) {
        return false;
    }
    /* With nothing to wait for, the reply's frame would start inside another frame. */
    m = t->count > 0 ? held_make(x->client, c, r) : NULL;
    if (!m) {
        return answer_unsure(x->worker, c, r);
    }
    m->id = asked->id;
    m->index = (uint16_t)index;
    held_start(x, m);
    return true;
}

void
replica_wait_acked(struct request *r, enum replica_wait_end end)
{
    struct worker *w = r->link->peers->worker;

    while (r->held_replies) {
        struct held_reply *m = r->held_replies->of;

        r->held_replies = r->held_replies->next;
        m->have += end == REPLICA_ACKED;
        m->failed = m->failed || end == REPLICA_FAILED;
        m->quorum.is_skipped |= end == REPLICA_DEAD;
        if (--m->missing == 0) {
            m->failed = m->failed || m->have < m->need;
            held_conclude(w, m);
        }
    }
}

void
replica_wait_cancel(struct client *d)
{
    while (d->held_replies) {
        held_unlink(d->held_replies);
    }
}

void
replica_wait_fini(struct worker *w)
{
    replica_wait_step(w); /* their clients are closed */
    while (w->held_spare) {
        struct held_reply *m = w->held_spare;

        w->held_spare = m->next;
        free(m);
    }
}
