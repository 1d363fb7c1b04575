#include "node/session/upload_value.h"
#include "node/command/exec_owned.h"
#include "node/command/execute.h"
#include "node/core/route.h"
#include "node/core/upload.h"
#include "node/forward/admit.h"
#include "node/forward/overload.h"
#include "node/forward/remote.h"
#include "node/session/rights.h"
#include "node/stats/client_load.h"
#include "node/stats/slow_commands.h"

#include <assert.h>

/* Bytes: reads go straight into the item while more than this is missing. */
#define DIRECT_MIN 8192u
/* They stop so many bytes short, so that the value's end and the next command arrive together. */
#define TAIL_BYTES 64u

bool
upload_value_discard(struct client *d)
{
    size_t n = d->discard < d->in.rest.len ? (size_t)d->discard : d->in.rest.len;

    if (n > 0) {
        d->in.rest = slice_from(d->in.rest, n);
        d->discard -= n;
        d->active = d->worker->now;
    }
    return d->discard == 0;
}

/* Keeps the command until its data has arrived.  Takes item; without one the data is discarded. */
static void
upload_keep(struct client *d, const struct command *c, struct item *item, enum reply_code refusal)
{
    d->pending = upload_new(d->worker, c, item);
    if (!d->pending) {
        store_drop(d->worker->ctx, item);
        client_fail(d, M_READ_BUF_OOM);
        return;
    }
    d->pending->refusal = refusal;
    d->discard = item ? 0 : upload_value_bytes(c);
}

void
upload_value_refuse(struct client *d, const struct command *c, enum reply_code code)
{
    /* Only what the reply needs: the key and flags of a malformed command have any length. */
    struct command error = { .op = OP_ERROR, .protocol = c->protocol, .quiet = c->quiet,
                             .opcode = c->opcode, .opaque = c->opaque, .value_len = c->value_len };

    if (c->close_after) { /* the announced length cannot be trusted */
        client_reply(d, c, &(struct reply){ .code = code });
    } else {
        upload_keep(d, &error, NULL, code);
    }
}

void
upload_value_begin(struct client *d, const struct command *c, const struct admission *admission)
{
    struct worker *w = d->worker;
    struct reply r = { .code = RPL_NOTHING };
    struct item *item = NULL;

    if (c->op == OP_ERROR) {
        execute_keyless(d, c, &r);
        upload_value_refuse(d, c, r.code);
        return;
    }
    if (admission->verdict == ADMIT_FORWARD) {
        item = execute_hold(w, c);
    } else if (admission->verdict == ADMIT_REFUSE) {
        r.code = admission->error;
    } else {
        struct exec_ctx x;

        exec_ctx_init(&x, d);
        item = execute_reserve(&x, c, &r);
    }
    client_load_bytes(d, w, c->value_len);
    upload_keep(d, c, item, item ? RPL_NOTHING : r.code);
}

/* Frees the item of an upload, and discards the rest of its value. */
static void
upload_drop(struct client *d)
{
    struct upload *p = d->pending;

    if (p->item) {
        d->discard = upload_value_bytes(&p->command) - (p->command.value_len - p->cursor.left);
        store_drop(d->worker->ctx, p->item);
        p->item = NULL;
        p->cursor.left = 0;
    }
}

/* Turns an upload that ran out of memory into a refused one. */
static void
upload_abort(struct client *d)
{
    struct worker *w = d->worker;
    struct upload *p = d->pending;
    const struct command *c = &p->command;
    struct reply r = { .code = RPL_NOTHING };

    upload_drop(d); /* the removal of the old value may need this memory */
    if (route_command(w, c) == ROUTE_HERE) {
        struct exec_ctx x;

        exec_ctx_init(&x, d);
        execute_starved(&x, c, &r);
    }
    p->refusal = r.code;
}

/* Answers a refused command after its data has been discarded. */
static void
upload_end_refused(struct client *d)
{
    struct worker *w = d->worker;
    struct upload *p = d->pending;
    const struct command *c = &p->command;
    struct reply r = { .code = p->refusal };
    struct exec_origin from = { .client = d, .value = PEER_VALUE_REFUSED };

    d->pending = NULL;
    if (r.code == RPL_NOTHING && route_command(w, c) != ROUTE_HERE) {
        remote_send(d, c, route_command(w, c), PEER_VALUE_REFUSED, NULL);
    } else if (r.code != RPL_NOTHING || exec_owned(&from, c, &r)) {
        client_reply(d, c, &r);
    }
    upload_free(w, p);
}

/* Returns false if a completed upload has to wait because of overload, or has been dropped. */
static bool
upload_has_turn(struct client *d, uint16_t target)
{
    struct upload *p = d->pending;
    enum overload_verdict verdict = overload_admit(d, &p->command, target);

    if (verdict == OVERLOAD_RUN || verdict == OVERLOAD_WAIT) {
        return verdict == OVERLOAD_RUN;
    }
    upload_drop(d);
    (void)upload_value_discard(d);
    d->pending = NULL;
    if (verdict == OVERLOAD_REFUSE) {
        remote_fail(d, &p->command, RPL_OVERLOADED);
    }
    upload_free(d->worker, p);
    return false;
}

/* Executes a completed upload. Takes ownership of item; NULL: the value had a bad terminator. */
static void
upload_execute(struct client *d, const struct command *c, uint16_t target, struct item *item)
{
    struct reply r = { 0 };

    if (__builtin_expect(d->worker->names, 0)) { /* its line came in an earlier iteration */
        slow_commands_name(d->worker, c);
    }
    if (item && target != ROUTE_HERE) {
        if (c->value_len > PEER_INLINE_MAX) {
            remote_send_chunked(d, c, target, item);
        } else {
            remote_send(d, c, target, PEER_VALUE_HERE, item);
        }
        return;
    }
    if (!item) {
        execute_bad_chunk(d->worker, c, &r);
    } else if (!exec_owned(&(struct exec_origin){ .client = d, .item = item }, c, &r)) {
        return;
    }
    client_reply(d, c, &r);
}

/* Refuses the rest of an upload if its client has lost the right to the key. */
static void
upload_check_right(struct client *d)
{
    struct upload *p = d->pending;
    enum reply_code code = rights_check_key(d, &p->command);

    if (code != RPL_OK) {
        upload_drop(d);
        p->refusal = code;
    }
}

bool
upload_value_continue(struct client *d)
{
    struct worker *w = d->worker;
    struct upload *p = d->pending;
    struct command *c = &p->command;
    struct item *item = p->item;
    struct admission admission;

    assert(d->discard == 0);
    if (d->tenant && p->refusal == RPL_NOTHING) {
        upload_check_right(d);
        if (!upload_value_discard(d)) {
            return false;
        }
    }
    if (p->refusal != RPL_NOTHING) {
        upload_end_refused(d);
        return true;
    }
    d->active = d->worker->now;
    if ((w->node->wal || w->flash) &&
        admit_command(d, c, ADMIT_UPLOAD_PART, ROUTE_UNKNOWN).verdict == ADMIT_BLOCK) {
        return false;
    }
    if (!upload_write(w, &p->cursor, &d->in.rest)) {
        upload_abort(d);
        item = NULL;
        if (!upload_value_discard(d)) {
            return false;
        }
    }
    if (p->cursor.left > 0) {
        return false;
    }
    admission = admit_command(d, c, ADMIT_UPLOAD_END, ROUTE_UNKNOWN);
    if (admission.verdict == ADMIT_BLOCK) {
        return false;
    }
    if (!item) {
        upload_end_refused(d);
        return true;
    }
    if (c->protocol != PROTO_BINARY && d->in.rest.len < 2) {
        return false;
    }
    if (w->view && !upload_has_turn(d, admission.node)) {
        return d->pending == NULL;
    }
    if (c->protocol != PROTO_BINARY) {
        if (d->in.rest.ptr[0] != '\r' || d->in.rest.ptr[1] != '\n') {
            item = NULL;
        }
        d->in.rest = slice_from(d->in.rest, 2);
    }
    d->pending = NULL;
    p->item = item ? NULL : p->item;
    upload_execute(d, c, admission.node, item);
    upload_free(w, p);
    return true;
}

int
upload_value_spans(struct client *d, size_t bytes, struct iovec *iov, int max)
{
    struct worker *w = d->worker;
    struct store *store = w->node->store;
    struct value_cursor *v = &d->pending->cursor, ahead;
    int count = 0;

    while (count < max && bytes > 0 && d->in.rest.len == 0 && v->left > DIRECT_MIN &&
           !(w->flash && (count > 0 || flash_admit_is_short(w, store_extend_bytes(store, v, 1)))) &&
           store_extend(w->ctx, v)) {
        size_t len, most = v->left - TAIL_BYTES;
        void *room = value_cursor_span(v, store, &len);

        len = len < most ? len : most;
        iov[count++] = (struct iovec){ room, len };
        bytes -= len < bytes ? len : bytes;
        ahead = *v;
        v = &ahead;
        value_cursor_advance(v, store, len);
    }
    return count;
}
