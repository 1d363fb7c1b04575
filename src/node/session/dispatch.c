#include "node/session/dispatch.h"
#include "node/command/exec_owned.h"
#include "node/command/execute.h"
#include "node/command/key_walk.h"
#include "node/core/deferred.h"
#include "node/core/key_rights.h"
#include "node/core/reply_writer.h"
#include "node/core/route.h"
#include "node/core/upload.h"
#include "node/flash/flash_admit.h"
#include "node/flash/flash_reply.h"
#include "node/forward/admit.h"
#include "node/forward/cluster_walk.h"
#include "node/forward/flush_all.h"
#include "node/forward/forward.h"
#include "node/forward/forward_stall.h"
#include "node/forward/near_read.h"
#include "node/forward/peer_server.h"
#include "node/forward/overload.h"
#include "node/forward/remote.h"
#include "node/session/batch.h"
#include "node/session/login.h"
#include "node/session/no_users.h"
#include "node/session/prefixed_batch.h"
#include "node/session/redis_session.h"
#include "node/session/request_limit.h"
#include "node/session/rights.h"
#include "node/session/upload_value.h"
#include "node/stats/client_load.h"
#include "node/stats/hotkeys.h"
#include "node/stats/metadump.h"
#include "node/stats/slow_commands.h"
#include "node/stats/watch.h"
#include "node/wal/wal_wait.h"
#include "proto/binary.h"
#include <assert.h>

void
dispatch_release(struct client *d)
{
    struct worker *w = d->worker;

    forward_cancel(d);
    deferred_cancel(d);
    blocked_cancel(d);
    if (d->protocol == CLIENT_BINARY_LOGIN) {
        login_sasl_end(d);
    }
    upload_free(w, d->pending);
    d->pending = NULL;
    key_walk_cancel(d);
    metadump_free(d->dump);
    d->dump = NULL;
    replyq_clear(&d->out, &w->replyq);
    recvbuf_clear(&d->in);
    d->discard = 0;
    d->aborted = false;
    d->work = false;
    d->begun = BEGUN_NOTHING;
}

void
dispatch_reset(struct client *d)
{
    dispatch_release(d);
    d->parser = (union parser){ 0 };
    d->protocol = CLIENT_UNKNOWN;
    d->waiting = false;
    d->closing = false;
    d->broken = false;
    d->lost = false;
    d->line_failed = false;
    d->line_reports_error = false;
    d->flush_failed = false;
    d->expect = 0;
    d->behind_since = 0;
    d->is_overdue = false;
}

/* Continues a key dump, or a walk over all keys. */
static void
dispatch_dump(struct client *d)
{
    static const struct command line = { .protocol = PROTO_TEXT };
    struct worker *w = d->worker;
    struct reply r = { .code = RPL_BLOB };
    bool done = false;

    d->active = w->now;
    if (!time_slice_admit(&w->time_slice,
                          d->begun == BEGUN_WALK ? OP_WALK_STEP : metadump_op(d->dump))) {
        return;
    }
    if (d->begun == BEGUN_WALK) {
        cluster_walk_step(d);
        return;
    }
    if (!metadump_step(d->dump, w, &done)) {
        client_fail(d, M_RESP_BUF_OOM);
        return;
    }
    r.value = slice_of(w->blob.ptr, w->blob.len);
    if (done) {
        metadump_free(d->dump);
        d->dump = NULL;
    }
    client_reply(d, &line, &r);
}

/* -- batches ---------------------------------------------------------------------------------- */

/* Samples the batch for the load by client and the slow log. */
static inline void
batch_note(const struct client *d, struct worker *w, unsigned n)
{
    client_load_batch(d, w, n);
    if (__builtin_expect(w->names, 0)) {
        slow_commands_name(w, &w->batch[n - 1]);
    }
}

/* Returns the commands from the i-th on to the input. */
static void
batch_put_back(struct client *d, unsigned i)
{
    d->in.rest = d->worker->marks[i].in;
    d->parser = d->worker->marks[i].parser;
}

/* Shows the command's line to watchers, once. */
static inline void
dispatch_watch(struct exec_ctx *x, const struct command *c, const struct worker_mark *mark)
{
    if (__builtin_expect(x->worker->observed & WATCH_RAWCMDS, 0) && c->protocol < PROTO_BINARY &&
        !mark->parser.text.in_keys && x->client->begun == BEGUN_NOTHING) {
        exec_watch_line(x, mark->in);
    }
}

/* Executes a command that needs no replica: it has no key, or the node is standalone. */
static inline __attribute__((always_inline)) void
dispatch_local(struct client *client, struct exec_ctx *x, const struct command *c,
               const bool has_flash)
{
    struct reply r = { 0 };

    if (c->has_value && !c->value.ptr && c->op != OP_ERROR) {
        execute_bad_chunk(client->worker, c, &r);
    } else {
        execute(x, c, NULL, &r);
        hotkeys_command(x->worker, c, &r, r.value_len);
    }
    if (has_flash) {
        flash_reply_send(client, c, &r);
    } else {
        client_reply(client, c, &r);
    }
}

/* Executes a command as the primary of its key. */
static void
dispatch_primary(struct client *client, const struct command *c)
{
    struct reply r = { 0 };

    if (c->has_value && !c->value.ptr) {
        execute_bad_chunk(client->worker, c, &r);
    } else if (!exec_owned(&(struct exec_origin){ .client = client }, c, &r)) {
        return;
    } else if (exec_owned_is_failed_get(c, &r)) {
        remote_fail(client, c, r.code);
        return;
    }
    flash_reply_send(client, c, &r);
}

/* Executes, forwards or refuses an admitted command with a key. Returns false if it must wait. */
static inline bool
dispatch_keyed(struct client *client, struct command *c, uint16_t target)
{
    enum near_read_result near =
        target != ROUTE_HERE ? near_read(client, c, target) : NEAR_READ_FORWARD;

    if (near != NEAR_READ_FORWARD) {
        return near == NEAR_READ_ANSWERED;
    }
    enum overload_verdict verdict = overload_admit(client, c, target);

    client->begun = verdict == OVERLOAD_WAIT ? BEGUN_TURN : BEGUN_NOTHING;
    if ((verdict == OVERLOAD_WAIT || verdict == OVERLOAD_SKIP) && client->worker->peers->has_near) {
        near_track_unsent(client->worker->peers, c);
    } else if (verdict == OVERLOAD_REFUSE) {
        remote_fail(client, c, RPL_OVERLOADED);
    } else if (verdict == OVERLOAD_RUN && target != ROUTE_HERE) {
        remote_command(client, c, target);
    } else if (verdict == OVERLOAD_RUN) {
        dispatch_primary(client, c);
    }
    return verdict != OVERLOAD_WAIT;
}

/* True for the read of auto discovery at a gateway that lists itself. */
static inline bool
dispatch_lists_self(const struct client *client, const struct command *c)
{
    return __builtin_expect(key_rights_is_discovery(c), 0) &&
           settings_confines_clients(client->worker->node->settings);
}

/* Executes or forwards an admitted command in a cluster. Returns false if it is not finished. */
static __attribute__((noinline)) bool
dispatch_cluster(struct client *client, struct command *c, const struct worker_mark *mark)
{
    bool reports_error = remote_reports_error(client->worker, c, mark), is_last = c->last;

    if (__builtin_expect(reports_error, 0)) {
        client->line_failed = client->line_failed && mark->parser.text.in_keys;
        client->line_reports_error = true;
        c->last = false;
    }
    if (route_has_key(c) && !dispatch_lists_self(client, c)) {
        if (!dispatch_keyed(client, c, mark->target)) {
            return false;
        }
    } else if (c->op == OP_FLUSH_ALL) {
        return flush_all_run(client, c);
    } else {
        struct exec_ctx x;

        exec_ctx_init(&x, client);
        dispatch_local(client, &x, c, false);
    }
    return !reports_error || !is_last || client->blocked == BLOCKED_REFILL ||
           remote_end_multiget(client, c);
}

/* Answers a refused command. That also ends a flush_all or a multiget that has begun. */
static __attribute__((cold, noinline)) void
dispatch_refuse(struct client *client, const struct command *c, enum reply_code error)
{
    client->begun = BEGUN_NOTHING;
    client->line_reports_error = client->line_reports_error && !c->last;
    client->line_failed = true; /* the end of a multiget reports it */
    client_reply(client, c, &(struct reply){ .code = error });
}

/* Runs a command on a standalone node with flash and no log. Returns false if it must wait. */
static inline bool
dispatch_with_flash(struct client *client, struct exec_ctx *x, const struct command *c,
                    const struct worker_mark *mark)
{
    struct reply refusal;

    if (c->op != OP_GET && admit_waits_for_flash(client, c, ADMIT_CLIENT)) {
        return false;
    }
    dispatch_watch(x, c, mark);
    if (c->op != OP_GET && flash_admit_refuses(client->worker, c, &refusal)) {
        dispatch_refuse(client, c, refusal.code);
    } else {
        dispatch_local(client, x, c, true);
    }
    return true;
}

/* Runs, forwards or refuses a complete command. Returns false if it must wait. */
static inline bool
dispatch_command(struct client *client, struct exec_ctx *x, struct command *c,
                 const struct worker_mark *mark)
{
    const struct worker *w = client->worker;

    if (__builtin_expect(w->admits, 0)) {
        struct admission admission;

        if (!w->replicates) {
            return dispatch_with_flash(client, x, c, mark);
        }
        if (client->begun == BEGUN_LINE) { /* all keys have run; peer_error may have changed */
            return remote_end_multiget(client, c);
        }
        admission = admit_command(client, c, ADMIT_CLIENT, mark->target);
        if (admission.verdict == ADMIT_BLOCK) {
            return false;
        }
        if (admission.verdict == ADMIT_REFUSE) {
            dispatch_watch(x, c, mark);
            dispatch_refuse(client, c, admission.error);
            return true;
        }
        if (w->view) {
            dispatch_watch(x, c, mark);
            return dispatch_cluster(client, c, mark);
        }
        if (w->flash && route_has_key(c)) {
            dispatch_watch(x, c, mark);
            dispatch_primary(client, c);
            return true;
        }
    }
    dispatch_watch(x, c, mark);
    dispatch_local(client, x, c, false);
    return true;
}

/* Starts to stream the value of a command. Returns false if it must wait. */
static __attribute__((noinline)) bool
dispatch_upload(struct exec_ctx *x, const struct command *c, const struct worker_mark *mark)
{
    struct admission admission = admit_command(x->client, c, ADMIT_UPLOAD_BEGIN, mark->target);

    if (admission.verdict == ADMIT_BLOCK) {
        return false;
    }
    dispatch_watch(x, c, mark);
    upload_value_begin(x->client, c, &admission);
    return true;
}

/* Reads the values of the batch's commands from that one on. */
static __attribute__((cold, noinline)) void
batch_read_ahead(struct client *client, unsigned from, unsigned n)
{
    const struct worker *w = client->worker;

    for (unsigned i = from; i < n; i++) {
        if (w->marks[i].target == ROUTE_HERE && !flash_admit_read_ahead(client, &w->batch[i])) {
            return;
        }
    }
}

/* Ends a batch before its i-th command. Returns the commands that are done. */
static __attribute__((noinline)) unsigned
batch_stop(struct client *client, unsigned i, unsigned n)
{
    if (client->blocked == BLOCKED_REFILL) {
        i--; /* that read has run without a reply, so that no hit pays for a check */
    } else if (client->blocked == BLOCKED_FLASH_VALUE) {
        batch_read_ahead(client, i + 1, n);
    }
    batch_put_back(client, i);
    return i;
}

/* Executes in order and returns the count. The rest goes back to the input. */
static unsigned
batch_execute(struct client *client, unsigned n, enum batch_end end)
{
    struct worker *w = client->worker;
    unsigned streamed = end == BATCH_STREAM ? n - 1 : n;
    struct exec_ctx x;

    exec_ctx_init(&x, client);
    w->wal_waits.passed = false;
    for (unsigned i = 0; i < n; i++) {
        struct command *c = &w->batch[i];

        if (!client_has_room(client) || client->dump || client->blocked != BLOCKED_NONE ||
            !time_slice_admit(&w->time_slice, c->op) ||
            !(i == streamed ? dispatch_upload(&x, c, &w->marks[i])
                            : dispatch_command(client, &x, c, &w->marks[i]))) {
            return batch_stop(client, i, n);
        }
        if (client->closing || client->watcher) {
            return i + 1;
        }
    }
    if (__builtin_expect(client->blocked == BLOCKED_REFILL, 0)) {
        return batch_stop(client, n, n);
    }
    if (end == BATCH_CLOSE && !client->dump) {
        client->closing = true;
        client->broken = true;
    }
    return n;
}

/* Detects the protocol from the first byte. */
static void
dispatch_negotiate(struct client *d)
{
    bool binary = (unsigned char)d->in.rest.ptr[0] == BINARY_REQUEST;

    /* An optional login can be any binary command, but only the first text command. */
    if (d->accepts != SESSION_TRUSTED &&
        ((d->worker->node->auth && !binary) || node_requires_login(d->worker->node))) {
        d->protocol = binary ? CLIENT_BINARY_LOGIN : CLIENT_TEXT_LOGIN;
    } else {
        d->protocol = binary ? CLIENT_BINARY : CLIENT_TEXT;
    }
    if (d->accepts == (binary ? SESSION_TEXT : SESSION_BINARY)) {
        d->closing = true;
        d->broken = true;
    }
}

/* True if a reply is written or reserved. UDP pauses then, to number each reply separately. */
static bool
dispatch_has_answered(struct client *d, enum batch_end end)
{
    struct worker *w = d->worker;

    if (d->out.reserved > 0) {
        if (d->blocked == BLOCKED_NONE) {
            blocked_begin(d, BLOCKED_REPLIES);
        }
        return true;
    }
    if (d->out.bytes + (w->tx_used - w->tx_queued) == 0) {
        return false;
    }
    d->work = end != BATCH_MORE && d->in.rest.len > 0;
    return true;
}

/* A client that authenticates again loses its access until it succeeds, as in memcached. */
static void
dispatch_relogin(struct client *d)
{
    if (d->redis) { /* RESET has logged it out already */
        d->work = d->in.rest.len > 0;
    } else if (!admit_waits_for_replies(d)) {
        d->protocol = CLIENT_BINARY_LOGIN;
        d->active = d->worker->now;
        d->work = true;
    }
}

/* Applies the limits on requests, and key_prefix. Returns the commands that stay in the batch. */
static __attribute__((noinline)) unsigned
batch_edit(struct client *d, unsigned n, unsigned done)
{
    const struct worker *w = d->worker;
    unsigned allowed = w->limits_requests ? request_limit_admit(d, n, done) : n;
    unsigned kept = w->key_prefix.len > 0 ? prefixed_batch_admit(d, allowed) : allowed;

    if (kept < n) {
        batch_put_back(d, kept);
        if (allowed == 0) {
            request_limit_refuse(d);
        }
    }
    return kept;
}

/* Parses and executes one batch, and adds its requests to *done.  Returns why parsing stopped. */
static inline enum batch_end
batch_run(struct client *d, unsigned *done)
{
    struct worker *w = d->worker;
    unsigned n, executed, most = d->is_datagram ? 1 : BATCH_MAX;
    enum batch_end end;

    if (__builtin_expect(w->limits_requests, 0) && most > w->time_slice.requests_max - *done) {
        most = w->time_slice.requests_max - *done;
    }
    n = batch_parse(d, most, &end);
    if (n == 0 && end == BATCH_LOGIN) {
        return end;
    }
    if (__builtin_expect(w->edits_batches, 0) && (most = batch_edit(d, n, *done)) < n) {
        n = most;
        end = BATCH_GO;
    }
    if (__builtin_expect(d->tenant != NULL, 0)) {
        bool is_cut = false;

        n = rights_admit(d, n, &is_cut);
        end = is_cut ? BATCH_GO : end;
    }
    executed = batch_execute(d, n, end);
    if (executed > 0 && !d->broken) { /* a failed client has freed the input, with the keys */
        d->active = w->now;
        batch_note(d, w, executed);
        *done += w->limits_requests ? request_limit_count(w, executed) : executed;
    }
    return executed < n || end != BATCH_MORE || d->dump ? BATCH_GO : BATCH_MORE;
}

/* Continues an upload, then runs one batch or a part of a key dump.  Returns false to stop. */
static inline bool
dispatch_step(struct client *d, unsigned *done)
{
    struct worker *w = d->worker;
    struct time_slice *q = &w->time_slice;
    enum batch_end end;

    if (!client_has_room(d)) {
        client_pause(d);
        return false;
    }
    if ((d->discard > 0 && !upload_value_discard(d)) || (d->pending && !upload_value_continue(d))) {
        return false;
    }
    if (*done >= q->requests_max || time_slice_is_spent(q)) {
        d->work = d->in.rest.len > 0 || d->dump;
        metric_add(&w->metrics, M_CONN_YIELDS,
                   d->work && (*done >= q->requests_max || !q->is_exact));
        return false;
    }
    if (d->dump) {
        dispatch_dump(d);
        *done += q->is_exact ? 0 : BATCH_MAX;
        return true;
    }
    end = batch_run(d, done);
    if (end == BATCH_LOGIN) {
        dispatch_relogin(d);
        return false;
    }
    return !(d->is_datagram && dispatch_has_answered(d, end)) && end != BATCH_MORE;
}

static inline bool
dispatch_is_ready(const struct client *d)
{
    return !d->closing && !d->watcher && d->blocked == BLOCKED_NONE &&
           (d->in.rest.len > 0 || d->dump || (d->pending && d->pending->cursor.left == 0));
}

/* Finishes the open frames and the fsync wait of this time slice. */
static void
dispatch_end_turn(struct client *d)
{
    if (d->worker->peers) {
        forward_batch_end(d->worker);
        forward_stall_end_turn(d);
    }
    if (d->worker->node->wal) {
        wal_wait_end_turn(d);
    }
}

void
dispatch_run(struct client *d)
{
    assert(worker_session(d->worker));
    d->work = false;
    if (d->worker->admits) {
        replyq_set_boundary(&d->out);
    }
    if (d->protocol == CLIENT_UNKNOWN && d->in.rest.len > 0) {
        dispatch_negotiate(d);
    }
    time_slice_begin(&d->worker->time_slice);
    if (d->protocol == CLIENT_PEER) {
        d->worker->indirect -= worker_key_commands(d->worker);
        peer_server_run(d);
        d->worker->indirect += worker_key_commands(d->worker);
    } else if (d->protocol >= CLIENT_TEXT ||
               (d->worker->node->auth ? login_run(d) : no_users_run(d))) {
        unsigned done = 0;

        while (dispatch_is_ready(d) && dispatch_step(d, &done)) {
        }
    }
    time_slice_end(&d->worker->time_slice);
    if (d->worker->replicates) {
        dispatch_end_turn(d);
    }
    if (d->lost) {
        client_fail(d, M_RESP_BUF_OOM);
    }
    if (!reply_writer_flush(d->worker, &d->out)) {
        client_fail(d, M_RESP_BUF_OOM);
    }
    if (d->closing || d->watcher) {
        dispatch_reap(d);
        recvbuf_clear(&d->in);
        d->work = false;
    }
}
