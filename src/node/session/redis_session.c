#include "node/session/redis_session.h"
#include "node/core/deferred.h"
#include "node/core/route.h"
#include "node/core/tenant.h"
#include "node/forward/admit.h"
#include "node/forward/forward.h"
#include "node/peer/peers.h"
#include "node/session/login.h"
#include "node/session/rights.h"
#include "proto/key_namespace.h"
#include "proto/resp_transaction.h"

#include <stdlib.h>

#define WORDS_BYTES (64u << 10) /* allowed in a command in addition to the largest value */

struct redis_session *
redis_session_new(struct worker *w)
{
    struct redis_session *r = calloc(1, sizeof *r);

    if (r) {
        r->id = ++w->redis_clients * STORE_CTX_MAX + w->index;
    }
    return r;
}

void
redis_session_free(struct redis_session *r)
{
    if (r) {
        buf_free(&r->room);
        free(r);
    }
}

/* -- multi-key commands ------------------------------------------------------------------------ */

/* Starts to hold back partial results. */
static bool
sum_open(struct client *d)
{
    struct deferred *parts = &d->redis->parts;

    parts->target.slot = NULL;
    if (reply_writer_flush(d->worker, &d->out)) {
        replyq_set_boundary(&d->out); /* earlier replies need not wait */
        parts->target.slot = deferred_reserve(d);
    }
    if (!parts->target.slot) {
        client_fail(d, M_RESP_BUF_OOM);
        return false;
    }
    deferred_attach(parts, d, DEFERRED_SUM);
    return true;
}

/* Sums the partial results. Returns false if remote ones are outstanding. */
static bool
sum_close(struct client *d)
{
    struct worker *w = d->worker;
    char part[BATCH_MAX * RESP_PART_MAX];
    size_t n;

    if (w->peers) {
        forward_batch_end(w);
    }
    if (client_find_deferred(d, ~(unsigned)(DEFERRED_SUM | DEFERRED_FSYNC))) {
        blocked_begin(d, BLOCKED_REPLIES);
        return false;
    }
    if (!reply_writer_flush(w, &d->out)) {
        client_fail(d, M_RESP_BUF_OOM);
        return false;
    }
    n = replyq_retract(&d->out, &w->replyq, d->redis->parts.target.slot, part, sizeof part);
    resp_sum_add(&d->redis->sum, n <= sizeof part ? slice_of(part, n) : SLICE("?"));
    deferred_release(&d->redis->parts);
    return true;
}

static void
sum_answer(struct client *d, enum redis_verb verb)
{
    static const struct command plain = { .protocol = PROTO_RESP };
    struct reply r = { .code = RPL_BLOB };
    char text[PROTO_HEAD_MAX];

    r.value = slice_of(text, resp_write_sum(&d->redis->sum, verb, text));
    client_reply(d, &plain, &r);
    d->redis->sum = (struct resp_sum){ 0 };
}

/* -- batches ----------------------------------------------------------------------------------- */

/* Routes the command and prefetches its bucket. */
static void
command_place(struct worker *w, struct command *c, struct worker_mark *mark)
{
    if (route_has_key(c)) {
        c->hash = store_hash(c->key);
        mark->target = route_command(w, c);
        if (mark->target == ROUTE_HERE) {
            store_prefetch_add(w->node->store, &w->prefetch, c->hash);
        }
    }
}

static inline bool
command_is_part(const struct command *c)
{
    return (c->opcode & RESP_SHAPES) == RESP_PART && c->op != OP_REDIS;
}

/* Returns true, after the reply, if a connection or server command is closed to the client. */
static bool
verb_refuse(struct client *d, enum redis_verb verb)
{
    struct reply r = { .code = d->tenant ? rights_check_verb(d, verb) : RPL_OK };

    if (r.code != RPL_OK) {
        client_reply(d, &(struct command){ .protocol = PROTO_RESP }, &r);
    }
    return r.code != RPL_OK;
}

/* Handles `used` bytes of input that are not a store command, at the start of a batch. Returns
 * false if the client must stop. */
static bool
input_take(struct client *d, enum resp_result what, const struct command *c,
           const struct resp_words *words, size_t used, uint64_t skip)
{
    if (what == RESP_ROOM) {
        d->redis->room.len = 0;
        if (!buf_reserve(&d->redis->room, used)) {
            client_fail(d, M_READ_BUF_OOM);
        }
        return !d->closing;
    }
    if (what == RESP_OWN && (c->opcode == REDIS_INFO || c->opcode == REDIS_DBSIZE) &&
        admit_waits_for_totals(d)) {
        d->parser = d->worker->marks[0].parser;
        return false;
    }
    d->in.rest = slice_from(d->in.rest, used);
    if (what == RESP_TOTAL) {
        sum_answer(d, (enum redis_verb)d->parser.resp.verb);
    } else if (what == RESP_OWN && !verb_refuse(d, (enum redis_verb)c->opcode) &&
               !redis_multi_command(d, (enum redis_verb)c->opcode)) {
        redis_server_command(d, c, words);
        return !d->closing && !login_defer(d, d->worker->marks[0].in, d->worker->marks[0].parser);
    } else if (what == RESP_SKIP) {
        d->discard = skip;
        return false;
    }
    return !d->closing;
}

enum step {
    STEP_ADDED, /* a command was added to the batch */
    STEP_TAKEN, /* other input was handled */
    STEP_MORE,  /* the input ends within a command */
    STEP_STOP,  /* the batch must run first, or the client must stop */
};

/* Reads one command, the n-th of the batch. */
static enum step
batch_add(struct client *d, const struct resp_env *env, unsigned n)
{
    struct worker *w = d->worker;
    struct command *c = &w->batch[n];
    enum resp_result what;
    struct resp_words words;
    uint64_t skip = 0;
    size_t used = 0;

    w->marks[n] = (struct worker_mark){ .in = d->in.rest, .parser = d->parser,
                                        .target = ROUTE_HERE };
    what = resp_parse(&d->parser.resp, env, d->in.rest, &words, c, &used, &skip);
    if (what == RESP_MORE) {
        return STEP_MORE;
    }
    /* Run the batch first, to keep replies in order. This includes a fatal error within a
     * multi-key command. */
    if (n > 0 && (what == RESP_CMD ? command_is_part(c) != command_is_part(&w->batch[0])
                                   : what != RESP_EMPTY)) {
        d->parser = w->marks[n].parser;
        return STEP_STOP;
    }
    if (what != RESP_CMD) {
        return input_take(d, what, c, &words, used, skip) ? STEP_TAKEN : STEP_STOP;
    }
    if (n == 0 && command_is_part(c) && !sum_open(d)) {
        return STEP_STOP;
    }
    if (__builtin_expect(c->opaque & RESP_COMPOUND, 0)) {
        resp_transaction_wrap(c, slice_of(d->in.rest.ptr, used));
    }
    d->in.rest = slice_from(d->in.rest, used);
    command_place(w, c, &w->marks[n]);
    return STEP_ADDED;
}

/* Reads on between MULTI and EXEC. */
static enum step
multi_read(struct client *d, const struct resp_env *env)
{
    size_t room = 0;
    enum resp_result what = redis_multi_read(d, env, &room);

    if (what == RESP_MORE) {
        return STEP_MORE;
    }
    if (what == RESP_ROOM) {
        (void)input_take(d, what, NULL, NULL, room, 0);
    }
    return what == RESP_SKIP || d->closing ? STEP_STOP : STEP_TAKEN;
}

/* Adds the first command of an EXEC, as the first of the batch. */
static enum step
queue_add(struct client *d, const struct resp_env *env)
{
    struct worker *w = d->worker;

    w->marks[0] = (struct worker_mark){ .in = d->in.rest, .parser = d->parser,
                                        .target = ROUTE_HERE };
    d->in.rest = slice_from(d->in.rest, redis_multi_begin(d, env, &w->batch[0]));
    command_place(w, &w->batch[0], &w->marks[0]);
    return STEP_ADDED;
}

/* Precedes batch_add() from MULTI to the end of its batch. *ret_parses: that is to be called. */
static __attribute__((noinline)) enum step
multi_add(struct client *d, struct resp_env *env, unsigned n, bool *ret_parses)
{
    struct redis_multi *m = &d->redis->multi;

    *ret_parses = false;
    if (redis_multi_is_open(m)) {
        m->word_max = env->word_max > m->word_max ? env->word_max : m->word_max;
        return multi_read(d, env);
    }
    /* The queue must parse as it did before, even if item_size_max has been lowered since. */
    env->word_max = m->word_max;
    env->fits = NULL;
    env->allows = NULL;
    if (d->parser.resp.at_queue) {
        return admit_waits_for_replies(d) ? STEP_STOP : queue_add(d, env);
    }
    /* The next command may have another primary, and must not overtake the earlier ones. */
    *ret_parses =
        !d->worker->view || d->parser.resp.in_keys || (n == 0 && !admit_waits_for_replies(d));
    return STEP_STOP;
}

static bool
item_fits(const void *worker, size_t key_len, size_t value_len)
{
    const struct worker *w = worker;
    size_t len = w->key_prefix.len + key_len;
    struct store_spec spec = { .key.len = len < KEY_MAX ? len : KEY_MAX,
                               .value_len = (uint32_t)value_len };

    return node_item_fits(w->node, &spec);
}

static bool
prefixed_key_is_allowed(void *client, enum redis_verb verb, struct slice key)
{
    const struct client *d = client;
    char room[KEY_MAX];

    key = key.len > 0 ? key_namespace_add(d->worker->key_prefix, key, room) : key;
    return rights_allow_redis_key(client, verb, key);
}

unsigned
redis_session_batch(struct client *d, unsigned most, bool *ret_more)
{
    struct worker *w = d->worker;
    struct redis_session *r = d->redis;
    enum step step = STEP_TAKEN;
    unsigned n = 0;

    *ret_more = false;
    d->waiting = false;
    if (r->parts.client && !sum_close(d)) {
        return 0;
    }
    while (n < most && d->in.rest.len > 0 && step <= STEP_TAKEN &&
           reply_writer_has_room(w, &d->out)) {
        struct resp_env env = {
            .now_ms = worker_wall_ms(w),
            .word_max = SETTINGS_LIVE(w->node->settings->store.item_size_max) + WORDS_BYTES,
            .room = n == 0 ? r->room.ptr : NULL, /* its content must last until the batch has run */
            .room_size = n == 0 ? r->room.cap : 0,
            .fits = item_fits,
            .arg = w,
        };
        bool parses = true;

        if (__builtin_expect(d->tenant != NULL, 0) && tenant_follow(d->tenant)) {
            env.allows = w->key_prefix.len > 0 ? prefixed_key_is_allowed : rights_allow_redis_key;
            env.client = d;
        }
        if (__builtin_expect(r->multi.state != REDIS_MULTI_OFF, 0)) {
            step = multi_add(d, &env, n, &parses);
        }
        step = parses ? batch_add(d, &env, n) : step;
        n += step == STEP_ADDED;
        if (step == STEP_TAKEN && n == 0 &&
            (d->protocol != CLIENT_RESP || !time_slice_admit(&w->time_slice, OP_REDIS))) {
            break;
        }
    }
    d->waiting = step == STEP_MORE;
    *ret_more = step == STEP_MORE && !r->parts.client; /* else the next call sums the parts */
    return n;
}
