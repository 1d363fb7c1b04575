#include "node/session/session.h"
#include "node/auth/auth.h"
#include "node/core/claim_wait.h"
#include "node/core/refill.h"
#include "node/core/conn_table.h"
#include "node/core/fair_queue.h"
#include "node/core/reply_writer.h"
#include "node/core/tenant.h"
#include "node/core/upload.h"
#include "node/flash/flash_admit.h"
#include "node/flash/flash_read.h"
#include "node/forward/forward_retry.h"
#include "node/forward/peer_server.h"
#include "node/forward/refill_read.h"
#include "node/peer/peers.h"
#include "node/session/dispatch.h"
#include "node/session/login.h"
#include "node/session/redis_session.h"
#include "node/session/session_impl.h"
#include "node/session/upload_value.h"
#include "node/session/worker_turn.h"
#include "node/stats/client_load.h"
#include "node/stats/stats.h"
#include "node/stats/watch.h"
#include "node/wal/wal_wait.h"
#include <assert.h>
#include <stddef.h>
#include <stdlib.h>

/* Of the first read after a large value. Most of a further one is then not copied twice. */
#define HEAD_BYTES 2048u
#define SHORT_READ 4096u /* bytes; batches and TLS never end a read sooner while more has arrived */
#define CALLS_NSEC 4000  /* about the time of a read and a short send */
#define CREDIT_MAX (512u << 10) /* bytes; also limits one read */

/* Bytes of a value that count as progress: a trickle of single bytes must not hold memory. */
#define PROGRESS_BYTES 4096u

struct session *
session_new(struct worker *w, enum session_accepts accepts, struct conn_row *row)
{
    struct session *s = calloc(1, sizeof *s);

    assert(w);
    if (s) {
        s->client_state.worker = w;
        s->client_state.accepts = accepts;
        if (accepts == SESSION_PEER) {
            s->client_state.protocol = CLIENT_PEER;
            s->client_state.serve = peer_server_new();
            if (!s->client_state.serve) {
                free(s);
                return NULL;
            }
            s->client_state.bulk = peer_server_bulkq(s->client_state.serve);
        }
        if (accepts == SESSION_RESP) {
            s->client_state.protocol =
                node_requires_login(w->node) ? CLIENT_RESP_LOGIN : CLIENT_RESP;
            s->client_state.redis = redis_session_new(w);
            if (!s->client_state.redis) {
                free(s);
                return NULL;
            }
        }
        s->client_state.active = w->now;
        s->client_state.row = row;
        if (accepts < SESSION_TRUSTED && !login_set_user(&s->client_state, SLICE(""))) {
            session_free(s);
            return NULL;
        }
    }
    return s;
}

bool
session_limit_to_key(struct session *s, const char *tenant)
{
    struct client *d = &s->client_state;

    if (tenant[0] == '\0') {
        return true;
    }
    assert(d->accepts >= SESSION_TRUSTED && !d->tenant);
    /* The binary protocol has logins, which would replace the tenant. */
    d->protocol = d->accepts == SESSION_PEER ? CLIENT_PEER : CLIENT_TEXT;
    d->key_tenant = strdup(tenant);
    d->tenant = tenant_new(d->worker->node, SLICE(""), slice_of(tenant, strlen(tenant)));
    return d->key_tenant && tenant_follow(d->tenant);
}

bool
session_lacks_pool(struct session *s)
{
    const struct tenant *t = tenant_follow(s->client_state.tenant);

    return t && (t->state == TENANT_EARLY || !pools_find_tenant(t->table->in_force, t->forced));
}

struct session *
session_new_datagram(struct worker *w, struct conn_row *row)
{
    struct session *s = session_new(w, SESSION_AUTO, row);

    if (s) {
        s->client_state.is_datagram = true;
    }
    return s;
}

bool
session_is_datagram(const struct session *s)
{
    return s->client_state.is_datagram;
}

bool
session_awaits(const struct session *s)
{
    return s->client_state.blocked != BLOCKED_NONE;
}

bool
session_is_begun(const struct session *s)
{
    return s->client_state.begun != BEGUN_NOTHING;
}

/* Gives the worker's buffers back, if this session holds them. */
static void
session_release(struct session *s)
{
    struct worker *w = s->client_state.worker;

    if (worker_session(w) == s) {
        worker_set_session(w, NULL);
        reply_writer_reset(w);
    }
}

struct session *
session_of(struct client *d)
{
    return (struct session *)((char *)d - offsetof(struct session, client_state));
}

/* Prepares a woken session for the driver. */
static __attribute__((noinline)) void
session_answered(struct session *s)
{
    struct worker *w = s->client_state.worker;
    size_t n = 0;

    client_peer_replied(&s->client_state);
    dispatch_reap(&s->client_state);
    if (!worker_session(w)) {
        /* One piece costs the kernel less than many. */
        n = replyq_coalesce(&s->client_state.out, &w->replyq, w->tx,
                            WORKER_TX_BYTES - REPLY_WRITER_ROOM);
    }
    if (n > 0) {
        worker_set_session(w, s);
        w->tx_used = n;
        w->tx_queued = n;
    }
}

void
session_poll(struct worker *w)
{
    if (w->node->wal) {
        wal_wait_poll(w);
    }
    if (w->flash) {
        flash_read_poll(w);
        flash_admit_poll(w);
    }
    if (worker_first_blocked(w, BLOCKED_LOGIN)) {
        login_poll(w);
    }
    if (worker_first_blocked(w, BLOCKED_BUFFER)) {
        session_memory_poll(w);
    }
    if (w->claims.first && claim_wait_due(w) <= w->now) {
        claim_wait_poll(w);
    }
    if (w->member_waits) {
        stats_member_poll(w);
    }
    if (w->fair.worker.flight > 0) {
        fair_queue_share_reset(w);
    }
}

bool
session_any_is_behind(const struct worker *w)
{
    return w->peers && peers_are_behind(w->peers);
}

bool
session_tx_precedes_links(const struct session *s)
{
    const struct peers *p = s->client_state.worker->peers;

    return p && p->dirty && session_tx_bytes(s) > 0;
}

struct session *
session_next_woken(struct worker *w)
{
    struct session *s;

    if (!w->queues.woken.first && !(w->fair.first && fair_queue_wake_next(w))) {
        return NULL;
    }
    s = session_of(blocked_take_woken(w));
    session_answered(s);
    return s;
}

void
session_set_driver(struct session *s, void *driver)
{
    s->driver = driver;
}

void *
session_driver(const struct session *s)
{
    return s->driver;
}

static void
session_unwatch(struct session *s)
{
    struct session **at = &s->client_state.worker->watching;

    while (*at != s) {
        assert(*at);
        at = &(*at)->watching_next;
    }
    *at = s->watching_next;
    watcher_free(s->client_state.watcher);
    s->client_state.watcher = NULL;
}

void
session_free(struct session *s)
{
    if (!s) {
        return;
    }
    if (s->client_state.watcher) {
        session_unwatch(s);
    }
    dispatch_release(&s->client_state);
    peer_server_free(s->client_state.worker, s->client_state.serve);
    free(s->client_state.sent_keys);
    refill_read_close(&s->client_state);
    redis_session_free(s->client_state.redis);
    free(s->client_state.tenant);
    free(s->client_state.key_tenant);
    session_account(s);
    session_release(s);
    free(s);
}

void
session_reset(struct session *s)
{
    dispatch_reset(&s->client_state);
    session_account(s);
    session_release(s);
    s->ended = false;
}

/* Returns the state of a parked session for "stats conns". */
static enum conn_state
session_state(const struct session *s)
{
    const struct client *d = &s->client_state;

    if (d->closing) {
        return CONN_CLOSING;
    }
    if (d->watcher) {
        return CONN_WATCH;
    }
    if (d->out.bytes > 0) {
        return CONN_MWRITE;
    }
    if (d->discard > 0) {
        return CONN_SWALLOW;
    }
    if (d->pending || d->waiting) {
        return CONN_NREAD;
    }
    return d->in.rest.len > 0 ? CONN_WAITING : CONN_READ;
}

/* Applies the buffer budget to what the session keeps. Returns false if it must close. */
static __attribute__((noinline)) bool
session_settle(struct session *s)
{
    struct client *d = &s->client_state;
    bool fits = !session_is_over_budget(s, d->out.heap_bytes, s->out_counted);

    if (!fits) {
        client_fail(d, M_RESP_BUF_OOM);
        dispatch_reap(d);
    }
    session_account(s);
    if (session_must_wait(s) && session_takes_commands(s)) {
        blocked_begin(d, BLOCKED_BUFFER);
        d->worker->buffers.needs_driver = true;
    }
    return fits;
}

bool
session_park(struct session *s)
{
    struct client *d = &s->client_state;
    bool ok = true, is_in_frame = d->serve && (d->waiting || d->in.rest.len == 0) &&
                                  d->worker->buffers.level == BUFFER_AMPLE;

    assert(!worker_session(d->worker) || worker_session(d->worker) == s);
    if (!recvbuf_detach(&d->in, is_in_frame ? &d->worker->frame_spare : NULL)) {
        client_fail(d, M_READ_BUF_OOM);
        dispatch_reap(d);
        ok = false;
    }
    if (d->out.lent_bytes > 0 && !replyq_detach(&d->out, &d->worker->replyq)) {
        client_fail(d, M_RESP_BUF_OOM);
        dispatch_reap(d);
        ok = false;
    }
    if (d->out.bytes > 0 && !s->tx_waits) {
        s->tx_waits = true;
        s->tx_since = store_seconds(d->worker->ctx);
    }
    session_release(s);
    if (session_has_changed(s)) {
        ok = session_settle(s) && ok;
    }
    if (s->client_state.row) {
        atomic_store_explicit(&s->client_state.row->state, session_state(s), memory_order_relaxed);
    }
    return ok;
}

/* True if the remaining input fits the budget, and the worker's share of read_buf_mem_limit. */
static inline bool
session_may_keep(const struct session *s)
{
    const struct worker *w = s->client_state.worker;
    size_t len = s->client_state.in.rest.len, others;

    if (len == 0) {
        return true;
    }
    others = (size_t)metric_get(&w->metrics, M_READ_BUF_BYTES) - WORKER_RX_BYTES - s->in_counted;
    return !session_is_over_budget(s, len, s->in_counted) &&
           (w->node->settings->net.read_buf_mem_limit == 0 ||
            others + len <= worker_buffer_share(w));
}

/* Drops input that may not be kept.  A pipeline that has only yielded runs on instead. */
static __attribute__((noinline)) void
session_keep_input(struct session *s)
{
    struct client *d = &s->client_state;
    size_t before = SIZE_MAX;

    if (s->rx_mark != (uint16_t)(d->in.rest.len / PROGRESS_BYTES)) {
        s->rx_mark = (uint16_t)(d->in.rest.len / PROGRESS_BYTES);
        s->rx_since = store_seconds(d->worker->ctx);
    }
    while (!session_may_keep(s)) {
        if (!d->work || d->is_datagram || d->in.rest.len == before) {
            client_out_of_memory(d);
            dispatch_reap(d);
            return;
        }
        before = d->in.rest.len;
        dispatch_run(d);
    }
}

/* Runs a time slice in the tenant's turn, and counts it together with its system calls. Input that
 * could not be kept runs at once, and so does all without a clock. */
static __attribute__((noinline)) void
session_run_shared(struct session *s)
{
    struct client *d = &s->client_state;
    nsec_t (*timer)(void) = d->worker->time_slice.clock;

    if (timer && session_may_keep(s) && !fair_queue_share_begin(d)) {
        d->work = false;
        return;
    }
    nsec_t began = timer ? timer() : 0;

    dispatch_run(d);
    fair_queue_share_end(d, (timer ? timer() - began : 0) + CALLS_NSEC + (nsec_t)d->out.bytes / 4);
}

/* Runs one time slice with the worker's buffers. */
static void
session_run(struct session *s, usec_t now)
{
    struct worker *w = s->client_state.worker;
    bool watched = s->client_state.watcher != NULL;

    if (now != w->now) {
        worker_turn(w, now);
    }
    if (s->client_state.row) {
        atomic_store_explicit(&s->client_state.row->state, CONN_PARSE_CMD, memory_order_relaxed);
        atomic_store_explicit(&s->client_state.row->last_cmd, now, memory_order_relaxed);
    }
    watch_refresh(w);
    if (__builtin_expect(s->client_state.tenant != NULL || w->fair.last_tenant != 0, 0)) {
        session_run_shared(s);
    } else {
        dispatch_run(&s->client_state);
    }
    if (s->client_state.in.rest.len > 0) {
        session_keep_input(s);
    }
    if (s->client_state.watcher && !watched) {
        s->watching_next = w->watching;
        w->watching = s;
        if (w->peers && settings_is_gateway(w->node->settings)) {
            w->peers->due = now; /* for eviction_relay_step() */
        }
    }
}

/* True if it accepts input that it cannot execute before the client has read replies. */
static bool
session_reads_ahead(const struct session *s)
{
    const struct client *d = &s->client_state;
    const struct worker *w = d->worker;
    struct iovec first;

    if (d->protocol != CLIENT_RESP || s->ended ||
        (!d->work && replyq_iov(&d->out, &w->replyq, &first, 1) == 0)) {
        return false;
    }
    /* A client that does read is rather slowed down. At the end, the driver closes one that does
     * not. */
    return d->closing ||
           (s->only_writes ? w->buffers.level < BUFFER_CRITICAL : !w->buffers.is_large);
}

bool
session_note_stall(struct session *s)
{
    s->only_writes = s->client_state.protocol == CLIENT_RESP;
    return s->only_writes;
}

bool
session_only_writes(const struct session *s)
{
    return s->only_writes;
}

bool
session_wants_more(const struct session *s)
{
    const struct client *d = &s->client_state;

    return session_takes_commands(s) || (d->redis && session_reads_ahead(s));
}

bool
session_expects_value(const struct session *s)
{
    return s->expects_value;
}

int
session_rx_spans(struct session *s, struct iovec *iov, int max)
{
    struct client *d = &s->client_state;
    size_t bytes = 1 + (size_t)s->rx_credit;
    int count = d->pending && session_wants_more(s) ? upload_value_spans(d, bytes, iov, max) : 0;

    s->rx_target = RX_ITEM;
    s->rx_room = 0;
    for (int i = 0; i < count; i++) {
        s->rx_room += (uint32_t)iov[i].iov_len;
        s->expects_value = d->pending->command.value_len > 2 * WORKER_RX_BYTES;
    }
    return count;
}

struct iovec
session_rx_space(struct session *s)
{
    struct client *d = &s->client_state;
    struct worker *w = d->worker;
    struct iovec room = { 0 };

    assert(!worker_session(w) || worker_session(w) == s);
    s->rx_target = RX_NOWHERE;
    if (session_wants_more(s)) {
        if (!d->pending || session_rx_spans(s, &room, 1) == 0) {
            s->rx_target = RX_INPUT;
            room = recvbuf_space(&d->in, w->rx, WORKER_RX_BYTES);
            if (!room.iov_base) {
                client_fail(d, M_READ_BUF_OOM);
                dispatch_reap(d);
            } else if (__builtin_expect(session_is_rationed(s), 0) &&
                       d->in.rest.len < SESSION_KEEP_ALWAYS) {
                room.iov_len = SESSION_KEEP_ALWAYS - d->in.rest.len;
            } else if (s->expects_value && !d->pending) {
                s->expects_value = false;
                room.iov_len = room.iov_len < HEAD_BYTES ? room.iov_len : HEAD_BYTES;
            } else if (room.iov_len > w->read_max && !d->is_datagram) {
                room.iov_len = w->read_max;
            }
        }
    }
    s->rx_room = (uint32_t)room.iov_len;
    return room;
}

/* Ends the client's backlog if the read before this one, of n bytes, has emptied the socket, or all
 * of it is answered. */
static void
session_catch_up(struct session *s, size_t n)
{
    struct client *d = &s->client_state;

    if (d->blocked == BLOCKED_NONE) {
        if (d->has_read_all || (d->in.rest.len == n && !d->pending && !client_owes(d))) {
            d->behind_since = 0;
        }
        d->is_overdue = false;
        d->was_isolated &= d->in.rest.len != n; /* all earlier input is done */
    }
    d->has_read_all = n < s->rx_room && n < SHORT_READ;
}

void
session_rx(struct session *s, size_t n, usec_t now)
{
    struct client *d = &s->client_state;
    struct worker *w = d->worker;

    assert(n <= s->rx_room);
    if (n == 0) {
        return;
    }
    if (__builtin_expect(d->closing, 0)) { /* so that the client gets to read the last replies */
        return;
    }
    assert(!s->ended && (!worker_session(w) || worker_session(w) == s));
    worker_set_session(w, s);
    metric_add(&w->metrics, M_BYTES_READ, (int64_t)n);
    if (d->pending && n > d->pending->cursor.left % PROGRESS_BYTES) {
        d->pending->since = store_seconds(w->ctx);
    }
    if (s->rx_target == RX_ITEM) {
        assert(d->pending && n < d->pending->cursor.left);
        value_cursor_skip(&d->pending->cursor, w->node->store, n);
        s->rx_credit = s->rx_credit + n < CREDIT_MAX ? s->rx_credit + (uint32_t)n : CREDIT_MAX;
        d->active = now;
    } else {
        recvbuf_received(&d->in, w->rx, n);
        refill_on_input(d, n);
    }
    if (d->serve) {
        peer_server_received(d, now);
    } else if (w->view) {
        session_catch_up(s, n);
    }
    s->rx_room = 0;
    session_run(s, now);
}

void
session_rx_end(struct session *s)
{
    if (s->client_state.behind_since != 0 && !s->client_state.is_gone &&
        client_awaits_event(&s->client_state)) {
        fair_queue_note_close(&s->client_state, false);
    }
    s->ended = true;
    if (s->client_state.serve) {
        bulkq_pull_all(s->client_state.bulk);
    }
    forward_retry_abandon(&s->client_state);
}

bool
session_survives_reset(struct session *s)
{
    struct client *d = &s->client_state;
    bool is_held = d->worker->view && (d->work || d->blocked != BLOCKED_NONE ||
                                       client_find_deferred(d, DEFERRED_FORWARD));
    struct iovec next;

    if (d->serve || d->watcher || d->dump || !(d->is_gone || d->behind_since != 0 || is_held)) {
        return false;
    }
    if (!d->is_gone && !s->ended && d->behind_since != 0 && client_owes(d)) {
        fair_queue_note_close(d, true);
    }
    d->is_gone = true;
    forward_retry_abandon(d);
    while (session_tx(s, &next, 1) > 0) {
        session_tx_done(s, next.iov_len);
    }
    return !session_is_over(s);
}

bool
session_has_work(const struct session *s)
{
    return s->client_state.work;
}

void
session_resume(struct session *s, usec_t now)
{
    struct worker *w = s->client_state.worker;

    if (s->client_state.work) {
        assert(!worker_session(w) || worker_session(w) == s);
        worker_set_session(w, s);
        session_run(s, now);
    }
}

int
session_tx(struct session *s, struct iovec *iov, int max)
{
    struct client *d = &s->client_state;

    /* Earlier replies precede the first watch line. */
    if (d->watcher && d->out.bytes == 0) {
        return watcher_iov(d->watcher, iov, max);
    }
    if (d->serve) {
        return peer_server_tx(d, iov, max);
    }
    return d->out.first ? replyq_iov(&d->out, &d->worker->replyq, iov, max) : 0;
}

void
session_tx_done(struct session *s, size_t n)
{
    struct replyq *out = &s->client_state.out;
    struct worker *w = s->client_state.worker;

    if (s->client_state.watcher && out->bytes == 0) {
        watcher_done(s->client_state.watcher, n);
    } else if (s->client_state.serve) {
        peer_server_tx_done(&s->client_state, n);
    } else {
        replyq_sent(out, &w->replyq, n);
    }
    s->tx_waits = s->only_writes = false;
    metric_add(&w->metrics, M_BYTES_WRITTEN, (int64_t)n);
    client_load_bytes(&s->client_state, w, n);
    if (out->lent_bytes == 0 && worker_session(w) == s) {
        reply_writer_reset(w);
    }
}

size_t
session_tx_bytes(const struct session *s)
{
    return s->client_state.out.bytes;
}

void
session_tx_drop(struct session *s)
{
    struct worker *w = s->client_state.worker;

    replyq_clear(&s->client_state.out, &w->replyq);
    if (worker_session(w) == s) {
        reply_writer_reset(w);
    }
}

bool
session_is_over(const struct session *s)
{
    const struct client *d = &s->client_state;

    if (d->out.bytes > 0 || d->out.reserved > 0 || (d->serve && peer_server_unsent(d->serve) > 0)) {
        return false;
    }
    return d->closing || (s->ended && !d->work && d->blocked == BLOCKED_NONE &&
                          !(d->serve && peer_server_has_parked(d->serve)));
}

bool
session_is_broken(const struct session *s)
{
    return s->client_state.broken;
}

usec_t
session_last_active(const struct session *s)
{
    return s->client_state.active;
}

bool
session_is_busy(const struct session *s)
{
    const struct client *d = &s->client_state;

    return d->pending || d->waiting || d->discard > 0 || d->out.bytes > 0 || d->watcher ||
           d->serve ||
           client_find_deferred(d, DEFERRED_FORWARD | DEFERRED_MEMBER | DEFERRED_TURN |
                                       DEFERRED_CLAIM);
}

bool
session_is_unauthenticated(const struct session *s)
{
    const struct client *d = &s->client_state;

    return d->protocol < CLIENT_TEXT && node_requires_login(d->worker->node) &&
           d->accepts != SESSION_TRUSTED;
}

bool
session_has_skipped_login(const struct session *s)
{
    return s->client_state.protocol >= CLIENT_TEXT && !s->client_state.is_logged_in;
}

bool
session_has_lost_login(const struct session *s)
{
    const struct client *d = &s->client_state;

    return d->is_logged_in && auth_has_removed(d->worker->node->auth, d->tenant->login);
}

bool
session_is_streaming(const struct session *s)
{
    return s->client_state.watcher || s->client_state.dump;
}

struct session *
session_next_watcher(struct worker *w, struct session *after)
{
    struct session *s = after ? after->watching_next : w->watching;

    while (s && !watcher_is_fed(s->client_state.watcher)) {
        s = s->watching_next;
    }
    return s;
}
