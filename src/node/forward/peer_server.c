#include "node/forward/peer_server.h"
#include "cluster/view.h"
#include "node/command/exec_owned.h"
#include "node/command/tenant_link.h"
#include "node/core/refill.h"
#include "node/core/reply_writer.h"
#include "node/core/upload.h"
#include "node/flash/flash_reply.h"
#include "node/forward/admit.h"
#include "node/forward/gateway_server.h"
#include "node/forward/overload.h"
#include "node/forward/peer_answers.h"
#include "node/forward/peer_parked.h"
#include "node/forward/peer_uploads.h"
#include "node/forward/ping_server.h"
#include "node/forward/retry_order.h"
#include "node/peer/link_ping.h"
#include "node/peer/peers.h"
#include "node/replication/copies/copy_fetch.h"
#include "node/replication/copies/key_lookup.h"
#include "node/replication/replica_apply.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/handoff_server.h"
#include "node/replication/resync/page_server.h"
#include "node/replication/resync/removal_sync.h"
#include "node/wal/wal_wait.h"
#include "proto/peer_control.h"

#include <assert.h>
#include <stdlib.h>

#define BULK_MAX      (8u << 20)  /* unsent bytes of large values at which execution pauses */
#define LATE_LASTS    (20 * USEC_PER_MSEC) /* to read what has piled up during a silence */

enum serve_end {
    SERVE_GO,   /* call again */
    SERVE_MORE, /* the frame is incomplete */
    SERVE_FULL, /* no room for replies, the time slice is over, or it waits for flash */
};

struct peer_server {
    struct bulkq         bulk;
    struct flash_held    on_flash;
    struct peer_parked   parked;
    struct replica_apply applier;   /* applies the peer's records */
    struct gateway_server gateway;
    struct peer_uploads  uploads;
    struct retry_order_refusals *refusals;
    unsigned             executed;  /* commands of the frame at the front of the input */
    size_t               allowance; /* bytes of long values that its replies may still have */
    usec_t               heard;  /* time of the last read; all input is at least that old */
    usec_t               late_until; /* input up to then may have been held up on its way */
};

struct peer_server *
peer_server_new(void)
{
    return calloc(1, sizeof(struct peer_server));
}

void
peer_server_free(struct worker *w, struct peer_server *s)
{
    if (!s) {
        return;
    }
    peer_uploads_drop(w, &s->uploads);
    bulkq_drop(&s->bulk, w->ctx);
    flash_reply_drop_held(w, &s->on_flash);
    peer_parked_drop(w, &s->parked);
    gateway_server_fini(w, &s->gateway);
    replica_apply_cancel(w, &s->applier);
    free(s->refusals);
    free(s);
}

void
peer_server_received(struct client *d, usec_t now)
{
    const struct worker *w = d->worker;
    struct peer_server *s = d->serve;

    /* A node that is in touch with all others knows of its own failover. One that hears none of
     * them suspects no member, so its view does not tell. */
    if (w->view && s->heard != 0 && now - s->heard > link_ping_silence_max(w->peers) &&
        (w->view->degraded_at != 0 || network_pause_lasts(w->peers))) {
        s->late_until = now + LATE_LASTS;
    }
    s->heard = now;
    d->is_held_up = now < s->late_until;
}

size_t
peer_server_unsent(const struct peer_server *s)
{
    return s->bulk.bytes;
}

const struct upload *
peer_server_slowest_upload(const struct peer_server *s)
{
    const struct upload *slowest = s->parked.bytes == 0 ? s->uploads.first : NULL;

    for (const struct upload *p = slowest; p; p = p->next) {
        slowest = p->since < slowest->since ? p : slowest;
    }
    return slowest;
}

bool
peer_server_has_parked(const struct peer_server *s)
{
    return s->parked.bytes > 0;
}

struct bulkq *
peer_server_bulkq(struct peer_server *s)
{
    return &s->bulk;
}

/* -- commands ---------------------------------------------------------------------------------- */

/* A first attempt needs an id too: its retry may have overtaken it on a new connection. */
static uint64_t
serve_request_id(const struct peer_frame *f, unsigned i, const struct command *c)
{
    return c->request != 0 ? c->request : request_dedup_id(f->origin, f->id, i);
}

static void
serve_command(struct peer_answers *a, unsigned i, struct command *c, enum peer_value value,
              usec_t heard)
{
    struct worker *w = a->d->worker;
    struct reply r = { 0 };
    struct exec_origin from = {
        .client = a->d,
        .target = { .is_peer = true, .frame = a->asked->id, .index = (uint16_t)i },
        .value = value,
    };
    bool is_ready;

    from.request = serve_request_id(a->asked, i, c);
    if (__builtin_expect(a->asked->first != 0, 0) && c->request != 0) {
        from.tried_at = heard - (usec_t)a->asked->first * USEC_PER_MSEC;
    }
    is_ready = exec_owned(&from, c, &r);
    if (from.admitted) {
        metric_add(&w->metrics, M_SERVED, 1);
    }
    if (exec_owned_is_failed_get(c, &r)) {
        peer_answers_refuse(a, i, PEER_EXPIRED, 0);
    } else if (__builtin_expect(r.code == RPL_ON_FLASH, 0)) {
        peer_answers_put_on_flash(a, &from.target, &a->d->serve->on_flash, c, &r);
    } else if (__builtin_expect(r.code == RPL_CLAIMED, 0)) {
        peer_answers_put_claim(a, i, c, &r);
    } else if (from.item ? !peer_uploads_begin(&a->d->serve->uploads, &from, c, &r) : is_ready) {
        peer_answers_put(a, i, c, &r);
    }
}

/* What a frame says of a command beside that. */
struct served {
    enum peer_value value;
    struct slice entry;
};

/* Parses the commands into the batch and prefetches their buckets. Returns false if malformed. */
static inline __attribute__((always_inline)) bool
serve_parse(struct worker *w, const struct peer_frame *f, struct slice body,
            struct served ret[BATCH_MAX])
{
    if (f->count == 0 || f->count > BATCH_MAX) {
        return false;
    }
    for (unsigned i = 0; i < f->count; i++) {
        struct command *c = &w->batch[i];

        ret[i].entry = body;
        if (peer_read_command(&body, c, &ret[i].value) != PEER_OK ||
            (ret[i].value == PEER_VALUE_PARTS && (f->count > 1 || c->value_len == 0))) {
            return false;
        }
        ret[i].entry.len -= body.len;
        c->hash = store_hash(c->key);
        store_prefetch_add(w->node->store, &w->prefetch, c->hash);
        if (!op_has(c->op, CMD_READ)) {
            request_dedup_prefetch(w->node->requests, serve_request_id(f, i, c));
        }
    }
    return body.len == 0;
}

/* The sender keeps a command that must take effect, unless this node has been suspended. */
static inline bool
command_has_expired(const struct worker *w, const struct command *c, const struct peer_frame *f,
                    usec_t heard)
{
    return w->now - heard > (usec_t)f->deadline_ms * USEC_PER_MSEC &&
           (overload_may_refuse(c) || !w->peers || peers_awake_since(w->peers, w->now) > heard);
}

/* Redirects the i-th command and returns true, unless it may run. */
static __attribute__((cold, noinline)) bool
serve_redirect(struct peer_answers *a, unsigned i, const struct command *c,
               struct admission admission)
{
    struct retry_order_refusals **refusals = &a->d->serve->refusals;
    bool is_refused = admission.verdict == ADMIT_REFUSE;

    if (!is_refused && !retry_order_follows_refusal(refusals, a->asked, c, a->d->worker->now)) {
        return false;
    }
    node_id named = is_refused ? peer_answers_owner(a, admission.node) : 0;

    a->d->lost |= !retry_order_refuse(refusals, a->asked, c, &named, a->d->worker->now);
    peer_answers_refuse(a, i, PEER_NOT_OWNER, named);
    return true;
}

static inline bool
serve_is_redirected(struct peer_answers *a, unsigned i, const struct command *c,
                    struct admission admission)
{
    return (admission.verdict == ADMIT_REFUSE || a->d->serve->refusals != NULL) &&
           serve_redirect(a, i, c, admission);
}

/* Answers or parks the next command of the frame. Returns false if the link has to wait. */
static inline __attribute__((always_inline)) bool
serve_admitted(struct peer_answers *a, struct command *c, const struct served *e,
               struct admission admission)
{
    struct client *d = a->d;
    struct peer_server *s = d->serve;

    if (command_has_expired(d->worker, c, a->asked, s->heard) ||
        (__builtin_expect(a->asked->first != 0, 0) && c->request != 0 &&
         admission.verdict == ADMIT_RUN &&
         retry_order_is_overtaken(d->worker, c, d->in.rest, s->executed))) {
        peer_answers_refuse(a, s->executed, PEER_EXPIRED, 0);
        return true;
    }
    if (admission.verdict == ADMIT_RUN &&
        __builtin_expect(d->worker->now - d->worker->peers->crowded_at < USEC_PER_SEC, 0) &&
        overload_blocks_peer(d, c)) {
        return false;
    }
    if (__builtin_expect(d->worker->flash != NULL, 0) && route_has_key(c)) {
        struct peer_parked_origin from = { *a->asked, s->heard, d->is_held_up,
                                           (uint16_t)s->executed };
        bool may_run = admission.verdict == ADMIT_RUN;
        enum peer_parked_result parked =
            e->value == PEER_VALUE_PARTS
                ? peer_parked_offer_unkeyed(d, &s->parked, may_run ? flash_admit_bytes(c) : 0,
                                            &from, e->entry)
                : peer_parked_offer(d, &s->parked, c, may_run, &from, e->entry);

        if (parked != PEER_PARKED_NOT) {
            return parked == PEER_PARKED_TAKEN;
        }
    }
    if (!serve_is_redirected(a, s->executed, c, admission)) {
        serve_command(a, s->executed, c, e->value, s->heard);
    }
    return true;
}

/* Answers the i-th command of a tenant's gateway, and returns true, if it has no right to it. */
static __attribute__((noinline)) bool
serve_refused(struct peer_answers *a, unsigned i, struct command *c)
{
    struct reply r = { .code = tenant_link_admit(a->d, c) };

    if (r.code == RPL_OK) {
        return false;
    }
    if (exec_owned_is_failed_get(c, &r)) {
        peer_answers_refuse(a, i, PEER_EXPIRED, 0);
    } else {
        peer_answers_put(a, i, c, &r);
    }
    return true;
}

/* Executes the next parked command. Returns SERVE_FULL if it has to wait. */
static enum serve_end
serve_parked_command(struct client *d, const struct peer_parked_input *p)
{
    struct peer_parked *list = &d->serve->parked;
    const struct peer_parked_origin *from = &p->from;
    struct peer_answers a = { .d = d, .asked = &from->frame, .allowance = SIZE_MAX };
    struct slice entry = slice_of(p->entry, p->len);
    enum peer_value value;
    struct command c;
    enum peer_result read = peer_read_command(&entry, &c, &value);

    assert(read == PEER_OK);
    c.hash = store_hash(c.key);
    struct admission admission = admit_command(d, &c, ADMIT_PEER, ROUTE_UNKNOWN);

    if (admission.verdict == ADMIT_BLOCK || !time_slice_admit(&d->worker->time_slice, c.op)) {
        return SERVE_FULL;
    }
    if (command_has_expired(d->worker, &c, &from->frame, from->heard)) {
        peer_answers_refuse(&a, from->index, PEER_EXPIRED, 0);
    } else if (!serve_is_redirected(&a, from->index, &c, admission)) {
        if (peer_parked_waits(d, list, &c)) {
            return SERVE_GO;
        }
        if (!d->tenant || !serve_refused(&a, from->index, &c)) {
            serve_command(&a, from->index, &c, value, from->heard);
        }
    }
    peer_answers_end(&a);
    peer_parked_end(d, list);
    return SERVE_GO;
}

/* Executes a frame of commands, or what is left of it. Inlined, so that only tenants pay for their
 * rights. */
static inline __attribute__((always_inline)) enum serve_end
serve_batch(struct client *d, const struct peer_frame *f, struct slice body, const bool is_tenant)
{
    struct worker *w = d->worker;
    struct peer_server *s = d->serve;
    struct peer_answers a = { .d = d, .asked = f, .allowance = s->allowance };
    struct served served[BATCH_MAX];
    /* With the same ring, the sender has found the primary already. */
    uint16_t route = !is_tenant && w->view && f->ring == w->view->ring_digest &&
                             view_is_serving(w->view) && !worker_is_blocked(w) && !w->uses_quorum &&
                                    !w->view->orphans
                         ? ROUTE_HERE
                         : ROUTE_UNKNOWN;

    if (!serve_parse(w, f, body, served)) {
        d->closing = d->broken = true;
        return SERVE_GO;
    }
    if (s->executed == 0) {
        unsigned log = f->flags & ~(unsigned)PEER_STREAM;

        a.allowance = log > 0 && log < 32 ? (size_t)1 << log : SIZE_MAX;
    }
    if (f->count > 1) {
        store_prefetch_items(w->node->store, &w->prefetch);
    }
    w->prefetch.count = 0;
    for (; s->executed < f->count; s->executed++) {
        struct command *c = &w->batch[s->executed];
        struct admission admission = admit_command(d, c, ADMIT_PEER, route);

        if (!reply_writer_has_room(w, &d->out) || s->bulk.bytes > BULK_MAX ||
            admission.verdict == ADMIT_BLOCK || !time_slice_admit(&w->time_slice, c->op) ||
            !((is_tenant && serve_refused(&a, s->executed, c)) ||
              serve_admitted(&a, c, &served[s->executed], admission))) {
            peer_answers_end(&a);
            s->allowance = a.allowance;
            return SERVE_FULL;
        }
    }
    peer_answers_end(&a);
    s->executed = 0;
    return SERVE_GO;
}

static enum serve_end
serve_commands(struct client *d, const struct peer_frame *f, struct slice body)
{
    return serve_batch(d, f, body, false);
}

static __attribute__((noinline)) enum serve_end
serve_tenant_commands(struct client *d, const struct peer_frame *f, struct slice body)
{
    return serve_batch(d, f, body, true);
}

/* -- chunks and records ------------------------------------------------------------------------ */

/* Acknowledges a frame of records. */
static void
serve_merged(struct client *d, uint64_t id, bool refused)
{
    struct worker *w = d->worker;
    struct peer_frame merged = { .type = PEER_MERGED, .flags = refused ? PEER_REFUSED : 0,
                                 .id = id, .flushed = d->serve->applier.floor };

    merged.flags |= store_is_full(w->node->store) ? PEER_FULL : 0;
    merged.flags |= d->serve->applier.lacking == id + 1 ? PEER_LACKS : 0;
    d->serve->applier.floor = 0;
    peer_write_header(&merged, w->tx + w->tx_used);
    w->tx_used += PEER_HEADER;
}

/* Applies a frame of replicated records. */
static enum serve_end
serve_records(struct client *d, const struct peer_frame *f, struct slice body)
{
    struct worker *w = d->worker;
    struct replica_apply *in = &d->serve->applier;
    bool refused = false;

    if (f->flags & PEER_GAP) {
        atomic_fetch_or(&w->node->gap, f->flags & PEER_COMPARE ? GAP_COMPARE : GAP_MISSED);
        request_dedup_miss_all(w->node->requests, w->now);
    }
    switch (replica_apply_records(w, in, f, body, ARRIVAL_WRITE, &refused)) {
    case REPLICA_APPLY_DONE:
        serve_merged(d, f->id, refused);
        break;
    case REPLICA_APPLY_MORE:
        if (refused) { /* report it without waiting for the remaining chunks */
            serve_merged(d, f->id, true);
        }
        break;
    case REPLICA_APPLY_BAD:
        d->closing = d->broken = true;
        break;
    }
    while (in->wanted_count > 0) { /* values that the primary has left out */
        copy_fetch_want(peers_at(w->peers, in->wanted_from), in->wanted[--in->wanted_count]);
    }
    return SERVE_GO;
}

/* Handles a chunk of a record or of a command. */
static enum serve_end
serve_part(struct client *d, const struct peer_frame *f, struct slice body)
{
    bool known;

    switch (replica_apply_part(d->worker, &d->serve->applier, f, body, &known)) {
    case REPLICA_APPLY_DONE:
        serve_merged(d, f->id, d->serve->applier.spoiled == f->id + 1);
        break;
    case REPLICA_APPLY_MORE:
        break;
    case REPLICA_APPLY_BAD:
        d->closing = d->broken = true;
        break;
    }
    if (!known && !peer_uploads_on_part(d, &d->serve->uploads, f, body)) {
        d->closing = d->broken = true;
    }
    return SERVE_GO;
}

/* -- frames ------------------------------------------------------------------------------------ */

static enum serve_end
serve_ping(struct client *d, const struct peer_frame *f, struct slice body)
{
    if (!ping_server_answer(d, &d->serve->gateway, f, body)) {
        d->closing = d->broken = true;
    }
    return SERVE_GO;
}

static enum serve_end
serve_pull(struct client *d, const struct peer_frame *f, struct slice body)
{
    struct worker *w = d->worker;
    struct peer_pull pull = peer_control_read_pull(f);
    struct peer_frame gone = { .type = PEER_PART, .flags = PEER_LAST | PEER_REFUSED,
                               .id = pull.frame, .first = pull.index };

    (void)body;
    if (!(w->flash && flash_reply_pull(d, &d->serve->on_flash, &pull)) &&
        !bulkq_pull(d->bulk, w->ctx, &pull)) {
        peer_write_header(&gone, w->tx + w->tx_used);
        w->tx_used += PEER_HEADER;
    }
    return SERVE_GO;
}

static enum serve_end
serve_await(struct client *d, const struct peer_frame *f, struct slice body)
{
    if (!refill_serve(d, f, body)) {
        d->closing = d->broken = true;
    }
    return SERVE_GO;
}

static enum serve_end
serve_resync(struct client *d, const struct peer_frame *f, struct slice body)
{
    return page_server_run(d, f, body, d->serve->heard) ? SERVE_GO : SERVE_FULL;
}

static enum serve_end
serve_offer(struct client *d, const struct peer_frame *f, struct slice body)
{
    return handoff_server_run(d, &d->serve->applier, f, body) ? SERVE_GO : SERVE_FULL;
}

static enum serve_end
serve_removals(struct client *d, const struct peer_frame *f, struct slice body)
{
    removal_sync_serve(d, &d->serve->applier, f, body);
    return SERVE_GO;
}

static enum serve_end
serve_lookup(struct client *d, const struct peer_frame *f, struct slice body)
{
    return key_lookup_serve(d, f, body) ? SERVE_GO : SERVE_FULL;
}

/* Executes a whole frame. */
static inline __attribute__((always_inline)) enum serve_end
serve_dispatch(struct client *d, const struct peer_frame *f, struct slice body)
{
    static enum serve_end (*const handler[])(struct client *, const struct peer_frame *,
                                             struct slice) = {
#define FRAME(name, number, feature, tenants, serve, receive) [number] = (serve),
#include "proto/peer_frames.def"
    };
    static const enum { FRAME_CLOSED, FRAME_OPEN } to_tenants[] = {
#define FRAME(name, number, feature, tenants, serve, receive) [number] = FRAME_##tenants,
#include "proto/peer_frames.def"
    };

    if (__builtin_expect(d->tenant != NULL, 0) && f->type == PEER_COMMANDS) {
        return serve_tenant_commands(d, f, body);
    }
    if (handler[f->type] == NULL || (d->tenant && to_tenants[f->type] != FRAME_OPEN)) {
        d->closing = d->broken = true;
        return SERVE_GO;
    }
    return handler[f->type](d, f, body);
}

/* Executes the next parked command or frame, as of the time when it came. */
static enum serve_end
serve_parked(struct client *d, const struct peer_parked_input *p)
{
    bool is_held_up = d->is_held_up;
    enum serve_end end = SERVE_FULL;

    d->is_held_up = p->from.is_held_up;
    if (p->from.frame.type == PEER_COMMANDS) {
        end = serve_parked_command(d, p);
    } else if (time_slice_admit(&d->worker->time_slice, OP_CLUSTER) &&
               (end = serve_dispatch(d, &p->from.frame, slice_of(p->entry, p->len))) == SERVE_GO) {
        peer_parked_end(d, &d->serve->parked);
    }
    d->is_held_up = is_held_up;
    return end;
}

static enum peer_parked_result
serve_park_frame(struct client *d, const struct peer_frame *f, struct slice body)
{
    struct peer_parked_origin from = { *f, d->serve->heard, d->is_held_up, 0 };
    bool is_stored = f->type == PEER_RECORDS || f->type == PEER_PART || f->type == PEER_OFFER;

    if (f->type == PEER_COMMANDS || f->type == PEER_PULL || f->type == PEER_PING ||
        f->type == PEER_AWAIT) {
        return PEER_PARKED_NOT;
    }
    return peer_parked_offer_unkeyed(d, &d->serve->parked, is_stored ? body.len : 0, &from, body);
}

/* Executes or continues the frame at the front of the input. */
static enum serve_end
serve_frame(struct client *d)
{
    struct peer_frame f = { 0 };
    enum serve_end end;
    struct slice body;

    switch (peer_read_frame(d->in.rest, &f)) {
    case PEER_OK:
        break;
    case PEER_MORE:
        return SERVE_MORE;
    case PEER_MALFORMED:
        d->closing = d->broken = true;
        return SERVE_GO;
    }
    body = slice_of(d->in.rest.ptr + PEER_HEADER, f.body_len);
    if (f.type != PEER_COMMANDS && !time_slice_admit(&d->worker->time_slice, OP_CLUSTER)) {
        return SERVE_FULL;
    }
    enum peer_parked_result parked = __builtin_expect(d->worker->flash != NULL, 0)
                                         ? serve_park_frame(d, &f, body)
                                         : PEER_PARKED_NOT;

    end = parked == PEER_PARKED_NOT     ? serve_dispatch(d, &f, body)
          : parked == PEER_PARKED_TAKEN ? SERVE_GO
                                        : SERVE_FULL;
    if (end == SERVE_GO && !d->closing) {
        d->in.rest = slice_from(d->in.rest, PEER_HEADER + f.body_len);
    }
    return end;
}

void
peer_server_run(struct client *d)
{
    int64_t budget = d->worker->node->settings->net.reqs_per_event, done = 0;

    d->waiting = false;
    while (!d->closing) {
        const struct peer_parked_input *parked =
            d->serve->parked.bytes > 0 ? peer_parked_next(d, &d->serve->parked) : NULL;
        enum serve_end end;

        if (!parked && d->in.rest.len == 0) {
            break;
        }
        if (!reply_writer_has_room(d->worker, &d->out)) {
            client_pause(d);
            break;
        }
        if (done++ >= budget) {
            d->work = true;
            break;
        }
        if (d->worker->node->wal && !wal_wait_admit(d, NULL)) {
            break;
        }
        end = parked ? serve_parked(d, parked) : serve_frame(d);
        if (end == SERVE_FULL && d->blocked != BLOCKED_NONE) {
            break;
        }
        if (end == SERVE_FULL && time_slice_is_spent(&d->worker->time_slice)) {
            d->work = true;
        } else if (end == SERVE_FULL) {
            client_pause(d);
        }
        d->waiting = end == SERVE_MORE;
        if (end != SERVE_GO) {
            break;
        }
    }
    if (__builtin_expect(d->serve->gateway.owes_state, 0) && !d->closing) {
        gateway_server_send(d, &d->serve->gateway);
    }
    d->active = d->worker->now;
}

/* -- output ------------------------------------------------------------------------------------ */

int
peer_server_tx(struct client *d, struct iovec *iov, int max)
{
    struct worker *w = d->worker;
    struct bulkq *l = &d->serve->bulk;
    int count;

    d->part_first = l->begun;
    if (d->part_first) {
        count = bulkq_iov(l, w->node->store, iov, max);
        if (!bulkq_is_complete(l, iov, count) || count == max) {
            return count;
        }
        return count + replyq_iov(&d->out, &w->replyq, iov + count, max - count);
    }
    count = replyq_iov(&d->out, &w->replyq, iov, max);
    return bulkq_append_iov(l, w->node->store, iov, count, max, d->out.bytes);
}

void
peer_server_tx_done(struct client *d, size_t n)
{
    struct worker *w = d->worker;
    size_t answers;

    if (d->part_first) {
        n -= bulkq_done(&d->serve->bulk, w->ctx, n);
        replyq_sent(&d->out, &w->replyq, n);
        return;
    }
    answers = n < d->out.bytes ? n : d->out.bytes;
    replyq_sent(&d->out, &w->replyq, answers);
    if (n > answers) {
        answers += bulkq_done(&d->serve->bulk, w->ctx, n - answers);
    }
    assert(n == answers);
}
