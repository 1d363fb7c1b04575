#include "node/replication/replica_wait.h"
#include "cluster/view_quorum.h"
#include "node/core/deferred.h"
#include "node/core/delay_cause.h"
#include "node/core/own_wait.h"
#include "node/core/pool_counts.h"
#include "node/flash/flash_reply.h"
#include "node/peer/peers.h"
#include "node/replication/quorum.h"
#include "node/replication/request_dedup.h"

#define UNAGREED_LOOK (5 * USEC_PER_MSEC) /* a renewed lease brings no new view */

/* A reply that waits for acknowledgements. */
struct held_reply {
    struct deferred        deferred;
    unsigned               missing;      /* frames that are not acknowledged */
    unsigned               have;         /* nodes that have it, this one included */
    unsigned               need;         /* minimum of have for success */
    bool                   failed;
    bool                   is_quorum;
    bool                   is_paced;     /* at level one: it succeeds whatever the replicas do */
    struct flow_window_charge charge;    /* of the worker's own window, unless asked is 0 */
    usec_t                 asked;        /* 0: the client is a peer, which times the command */
    struct quorum_write    quorum;       /* if is_quorum */
    struct held_reply     *unagreed_next;
    struct held_wait {
        struct held_reply  *of;
        struct held_wait *next; /* among those that wait for one frame */
    } wait[VIEW_REPLICAS_MAX];
    struct item           *value;        /* pinned, sent on success; NULL: none */
    struct flash_reply    *on_flash;     /* the success reply, or NULL */
    uint32_t               good_len, tail_len, bad_len;
    /* the success reply, of which tail_len bytes follow a pinned value, then the error reply */
    char                   text[];
};

_Static_assert(sizeof(struct held_reply) + 160 <= DEFERRED_POOLED_BYTES,
               "both replies of most commands need no allocation");

bool
replica_wait_begin(struct exec_ctx *x, const struct command *c)
{
    x->acks.level = worker_level_of(x->worker, c->key);
    if (atomic_load_explicit(&x->worker->node->failover_is_near, memory_order_relaxed) &&
        x->acks.level == WRITE_LEVEL_ONE) {
        x->acks.level = WRITE_LEVEL_ALL; /* the failover would undo what no replica has */
    }
    if (x->acks.level != WRITE_LEVEL_QUORUM || c->key.len == 0) {
        return true;
    }
    const struct pools *p = settings_pools(x->worker->node->settings);

    if (p != NULL) {
        pool_counts_add(x->worker->pool_counts, pools_id_of(p, c->key), POOL_QUORUM_COMMANDS);
    }
    return quorum_check(x->worker, c) == QUORUM_SERVE;
}

enum reply_code
replica_wait_no_quorum(const struct exec_ctx *x, const struct command *c)
{
    uint64_t version, number;

    if (c->quiet && !op_has(c->op, CMD_READ) && network_pause_is_overdue(x->worker->peers)) {
        metric_add(&x->worker->metrics, M_FORWARD_DROPPED, 1);
    }
    return x->request != 0 && op_kind(c->op) != KIND_RETRIEVE &&
                   request_dedup_find(x->worker->node->requests, x->request, &version, &number)
               ? RPL_NOT_COPIED /* its first attempt was executed */
               : RPL_NO_QUORUM;
}

/* Sends the reply, unless the client has closed, and frees the state. */
static void
held_end(struct worker *w, struct held_reply *held)
{
    struct deferred_text text = { .head = slice_of(held->text + held->good_len, held->bad_len) };

    if (held->asked != 0) {
        own_wait_end(w, "(replicas)", w->now - held->asked, 1);
        flow_window_end(&w->peers->own[held->charge.kind], held->charge, w->now - held->asked);
    }
    if (held->failed) {
        w->deferred_errors++;
    }
    if (held->on_flash) {
        flash_reply_resume(w, held->on_flash, held->failed ? &text : NULL);
        deferred_free(w, &held->deferred);
        return;
    }
    if (held->deferred.client && !held->failed) {
        text.head = slice_of(held->text, held->good_len - held->tail_len);
        text.tail = slice_of(held->text + text.head.len, held->tail_len);
        text.pinned = held->value;
    } else if (held->value) {
        store_unpin(w->ctx, held->value);
    }
    if (held->deferred.client) {
        deferred_send(held->deferred.client, &held->deferred.target, &text);
    }
    deferred_free(w, &held->deferred);
}

/* Ends the wait of a reply that has all its answers, unless it needs a lease or an epoch. */
static void
held_conclude(struct worker *w, struct held_reply *m)
{
    enum quorum_verdict verdict = m->is_quorum && !m->failed && m->deferred.client
                                      ? quorum_write_check(w, &m->quorum)
                                      : QUORUM_SERVE;
    usec_t next = w->now + UNAGREED_LOOK;

    if (verdict == QUORUM_WAIT) {
        m->unagreed_next = w->held_unagreed;
        w->held_unagreed = m;
        peers_wake_by(w->peers, next);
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

/* An error would break the reply to a gat of several keys. GETEX has only one key. */
static struct reply
answer_failed(const struct command *c)
{
    bool is_gat = op_kind(c->op) == KIND_RETRIEVE && c->protocol != PROTO_RESP;

    return (struct reply){ .code = is_gat ? RPL_MISS : RPL_NOT_COPIED };
}

/* Builds the success and error replies, and takes over r->pinned. Returns NULL if out of memory. */
static struct held_reply *
held_make(struct client *d, const struct deferred_target *target, const struct command *c,
          const struct reply *r)
{
    struct reply bad = answer_failed(c);
    char head[PROTO_HEAD_MAX], tail[PROTO_TAIL_MAX], bad_text[PROTO_HEAD_MAX];
    size_t head_len = reply_writer_head(c, r, head),
           not_good = reply_writer_head(c, &bad, bad_text);
    size_t tail_len = r->code == RPL_HIT ? reply_writer_tail(c, r, tail) : 0;
    size_t value_len = r->code == RPL_HIT && !r->pinned ? r->value.len : 0;
    struct held_reply *m = deferred_new(d, DEFERRED_REPLICAS, target,
                                        sizeof *m + head_len + value_len + tail_len + not_good);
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
        m->bad_len = (uint32_t)not_good;
        m->on_flash = NULL;
        m->value = r->code == RPL_HIT ? r->pinned : NULL;
        m->tail_len = m->value ? (uint32_t)tail_len : 0;
    }
    return m;
}

/* The same for a value that is read from flash afterwards. */
static struct held_reply *
held_make_on_flash(struct client *d, const struct deferred_target *target, const struct command *c,
                   struct reply *r)
{
    struct reply bad = answer_failed(c);
    char bad_text[PROTO_HEAD_MAX];
    size_t bad_len = reply_writer_head(c, &bad, bad_text);
    /* Like a peer's reply, it needs no reserved position. */
    struct held_reply *m = deferred_new(
        d, DEFERRED_REPLICAS, &(struct deferred_target){ .is_peer = true }, sizeof *m + bad_len);

    if (m && (m->on_flash = flash_reply_suspend(d, target, c, r)) == NULL) {
        deferred_free(d->worker, &m->deferred);
        return NULL;
    }
    if (m) {
        memcpy(m->text, bad_text, bad_len);
        m->good_len = 0;
        m->bad_len = (uint32_t)bad_len;
    }
    r->code = RPL_NOTHING;
    return m;
}

/* Makes the commit wait for all frames with the last command's records. */
static void
held_start(struct exec_ctx *x, struct held_reply *m)
{
    const struct exec_acks *t = &x->acks;

    m->is_paced = t->level == WRITE_LEVEL_ONE;
    m->failed = t->missed && !m->is_paced;
    m->missing = t->count;
    m->have = 1;
    m->is_quorum = t->level == WRITE_LEVEL_QUORUM;
    m->quorum = quorum_write_begin(x->worker);
    m->need = m->is_quorum ? view_quorum_replicas(x->worker->view) / 2 + 1 : 1;
    for (unsigned i = 0; i < t->count; i++) {
        m->wait[i] = (struct held_wait){ .of = m, .next = t->frame[i]->held_replies };
        t->frame[i]->held_replies = &m->wait[i];
    }
}

bool
replica_wait_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                  const struct deferred_target *target)
{
    bool is_paced = x->acks.level == WRITE_LEVEL_ONE;
    struct held_reply *held;

    if (is_paced ? x->acks.count == 0 || r->code == RPL_ON_FLASH
                 : x->acks.count == 0 && !x->acks.missed) {
        return false;
    }
    held = x->acks.count == 0        ? NULL
           : r->code == RPL_ON_FLASH ? held_make_on_flash(x->client, target, c, r)
                                     : held_make(x->client, target, c, r);
    if (held) {
        held_start(x, held);
        held->asked = target->is_peer ? 0 : x->worker->now;
        if (held->asked != 0) {
            held->charge = client_charge(x->client, c);
            x->worker->peers->own[held->charge.kind].flight += held->charge.bytes;
        }
        own_wait_begin(x->worker, !target->is_peer);
    }
    if (held || is_paced) {
        return held != NULL;
    }
    /* No replica was reachable, or there is no memory to wait. */
    if (r->code == RPL_HIT && r->pinned) {
        store_unpin(x->worker->ctx, r->pinned);
    }
    *r = answer_failed(c);
    return false;
}

void
replica_wait_move(struct request *from, struct request *to)
{
    while (from->held_replies) {
        struct held_wait *wait = from->held_replies;

        from->held_replies = wait->next;
        wait->next = to->held_replies;
        to->held_replies = wait;
    }
}

void
replica_wait_end_paced(struct link *l)
{
    for (struct request *r = l->has_paced ? l->oldest : NULL; r; r = r->newer) {
        for (struct held_wait **at = &r->held_replies; *at;) {
            struct held_reply *m = (*at)->of;

            if (!m->is_paced) {
                at = &(*at)->next;
                continue;
            }
            *at = (*at)->next;
            if (--m->missing == 0) {
                held_end(l->peers->worker, m);
            }
        }
    }
    l->has_paced = l->has_paced && l->copying;
}

void
replica_wait_acked(struct request *r, enum replica_wait_end end)
{
    struct worker *w = r->link->peers->worker;

    if (r->held_replies) {
        (void)delay_cause_note(w, r->link->node, APP_CAUSE_REPLICA, w->now - r->sent_at);
    }
    while (r->held_replies) {
        struct held_reply *m = r->held_replies->of;

        r->held_replies = r->held_replies->next;
        m->have += end == REPLICA_ACKED;
        m->failed = m->failed || (end == REPLICA_FAILED && !m->is_paced);
        m->quorum.is_skipped |= end == REPLICA_DEAD;
        if (--m->missing == 0) {
            m->failed = m->failed || m->have < m->need;
            held_conclude(w, m);
        }
    }
}
