#include "node/session/login.h"
#include "base/num.h"
#include "encoding/tokenize.h"
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include "node/command/execute.h"
#include "node/core/reply_writer.h"
#include "node/session/redis_session.h"
#include "node/session/upload_value.h"
#include "proto/binary.h"

#include <assert.h>

/* Limits for unauthenticated clients, as in memcached and Redis. Longer input is not buffered. */
#define TOKEN_MAX 16384u
#define BULK_MAX  16384u
#define BULKS_MAX 10

/* Each step function handles one command, and returns false if it is incomplete. A successful
 * login sets d->protocol to CLIENT_TEXT, CLIENT_BINARY or CLIENT_RESP. */

/* -- text -------------------------------------------------------------------------------------- */

/* Sends a reply without a parsed command. */
static void
say(struct client *d, enum protocol protocol, enum reply_code code)
{
    struct command plain = { .protocol = protocol };
    struct reply r = { .code = code };

    client_reply(d, &plain, &r);
}

/* Checks the "name password" value of a "set". */
static enum reply_code
token_check(struct client *d, struct slice token)
{
    const char *gap = memchr(token.ptr, ' ', token.len);
    size_t name_len = gap ? (size_t)(gap - token.ptr) : 0;
    enum reply_code code;

    if (!gap) {
        return RPL_TOKEN_FORMAT;
    }
    code = login_check(d, slice_of(token.ptr, name_len), slice_from(token, name_len + 1));
    return code == RPL_OK ? RPL_STORED : code;
}

/* Lets the client in if logins are optional. Its command stays in the input. */
static bool
text_skip_login(struct client *d)
{
    if (!node_requires_login(d->worker->node)) {
        d->protocol = CLIENT_TEXT;
    }
    return d->protocol == CLIENT_TEXT;
}

/* Refuses a line that is no login, unless logins are optional. rest follows the line. */
static void
text_refuse(struct client *d, struct slice rest, enum reply_code code)
{
    if (!text_skip_login(d)) {
        d->in.rest = rest;
        say(d, PROTO_TEXT, code);
    }
}

static bool
token_has_user(const struct client *d, struct slice token)
{
    const char *gap = memchr(token.ptr, ' ', token.len);

    return gap &&
           auth_has_user(d->worker->node->auth, slice_of(token.ptr, (size_t)(gap - token.ptr)));
}

static bool
text_step(struct client *d)
{
    struct slice in = d->in.rest, line, value;
    const char *end = memchr(in.ptr, '\n', in.len);
    enum reply_code code = RPL_TOKEN_END;
    struct words words;
    uint32_t len;

    if (!end) {
        d->closing = d->broken = in.len > LINE_MAX_BYTES && !text_skip_login(d);
        return false;
    }
    line = slice_of(in.ptr, (size_t)(end - in.ptr));
    value = slice_from(in, line.len + 1);
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
    words_split(line, &words);
    if (words.count < 5 || !slice_is(words.word[0], "set") ||
        !num_token_u32(words.word[4], &len)) {
        text_refuse(d, value, RPL_STRANGER);
        return true;
    }
    if (len > TOKEN_MAX) { /* as in memcached, the next line is a command again */
        text_refuse(d, value, RPL_TOKEN_LONG);
        return true;
    }
    if (value.len < len + 2) {
        return false;
    }
    /* With a mistyped user, the usual key must not store the password for others to read. */
    if (!node_requires_login(d->worker->node) && !slice_is(words.word[1], "auth") &&
        !token_has_user(d, slice_of(value.ptr, len))) {
        d->protocol = CLIENT_TEXT;
        return true;
    }
    if (value.ptr[len] == '\r' && value.ptr[len + 1] == '\n') {
        code = token_check(d, slice_of(value.ptr, len));
    }
    d->in.rest = slice_from(value, len + 2);
    say(d, PROTO_TEXT, code);
    if (code == RPL_STORED) {
        d->protocol = CLIENT_TEXT;
    }
    return true;
}

/* -- binary ------------------------------------------------------------------------------------ */

/* True if the command is allowed before login. */
static bool
binary_is_allowed(const struct command *c)
{
    return login_is_sasl(c) || c->op == OP_SASL_LIST || c->op == OP_VERSION ||
           (c->op == OP_ERROR && c->error == RPL_BIN_INVALID);
}

static bool
binary_step(struct client *d)
{
    struct command *c = &d->worker->batch[0];
    struct reply r = { .code = RPL_LOGIN_WRONG };
    struct slice rest;
    size_t used;

    switch (binary_parse(d->in.rest, c, &used)) {
    case BINARY_CMD:
        break;
    case BINARY_MORE:
        return false;
    case BINARY_CLOSE:
        d->closing = d->broken = true;
        return false;
    }
    rest = slice_from(d->in.rest, used);
    if (!binary_is_allowed(c)) {
        c->quiet = false;
        c->close_after = true;
        client_reply(d, c, &r);
        return true;
    }
    if (c->value_len > SASL_EXCHANGE_DATA_MAX && !c->close_after) {
        d->in.rest = rest;
        upload_value_refuse(d, c, login_conclude(d, AUTH_UNKNOWN_USER, SLICE("")));
        return true;
    }
    if (rest.len < c->value_len && !c->close_after) {
        return false;
    }
    c->value = slice_of(rest.ptr, c->close_after ? 0 : c->value_len);
    d->in.rest = slice_from(rest, c->value.len);
    if (login_is_sasl(c)) {
        login_sasl_step(d, c, &r);
    } else {
        execute_keyless(d, c, &r);
    }
    client_reply(d, c, &r);
    if (r.code == RPL_OK && login_is_sasl(c)) {
        d->protocol = CLIENT_BINARY;
    }
    return true;
}

/* -- Redis ------------------------------------------------------------------------------------- */

/* True if the next command has more arguments than are allowed before login. */
static bool
redis_is_long(struct slice in)
{
    const char *end = in.len > 0 && *in.ptr == '*' ? memchr(in.ptr, '\r', in.len) : NULL;
    int64_t count;

    return end && resp_integer(slice_of(in.ptr + 1, (size_t)(end - in.ptr) - 1), &count) &&
           count > BULKS_MAX;
}

/* Replies to a complete command or a parse error. */
static void
redis_answer(struct client *d, struct command *c, const struct resp_words *words)
{
    struct reply r = { 0 };

    if (c->op == OP_REDIS && (c->opcode == REDIS_AUTH || c->opcode == REDIS_HELLO ||
                              c->opcode == REDIS_RESET || c->opcode == REDIS_VERBS)) {
        redis_server_command(d, c, words);
        return;
    }
    if (c->op == OP_ERROR && c->opaque == RESP_TOO_LONG) {
        resp_refuse(c, RESP_UNAUTH_BULK, SLICE(""));
        c->close_after = true;
    } else if (c->op != OP_ERROR && !c->close_after) { /* QUIT is allowed */
        resp_refuse(c, RESP_UNAUTH, SLICE(""));
    }
    execute_keyless(d, c, &r);
    client_reply(d, c, &r);
}

static bool
redis_step(struct client *d)
{
    struct worker *w = d->worker;
    struct redis_session *redis = d->redis;
    struct command *c = &w->batch[0];
    struct resp_env env = { .now_ms = worker_wall_ms(w), .word_max = BULK_MAX,
                                .room = redis->room.ptr, .room_size = redis->room.cap };
    bool in_keys = d->parser.resp.in_keys;
    struct resp_words words;
    enum resp_result what;
    uint64_t skip = 0;
    size_t used = 0;

    if (!in_keys && redis_is_long(d->in.rest)) {
        *c = (struct command){ .protocol = PROTO_RESP, .close_after = true };
        resp_refuse(c, RESP_UNAUTH_COUNT, SLICE(""));
        redis_answer(d, c, NULL);
        return true;
    }
    what = resp_parse(&d->parser.resp, &env, d->in.rest, &words, c, &used, &skip);
    if (what == RESP_MORE) {
        return false;
    }
    if (what == RESP_ROOM) {
        if (!buf_reserve(&redis->room, used)) {
            client_fail(d, M_READ_BUF_OOM);
        }
        return true;
    }
    d->in.rest = slice_from(d->in.rest, used);
    d->discard = skip;
    if (what == RESP_SUM) {
        resp_refuse(c, RESP_UNAUTH, SLICE(""));
    } else if (d->parser.resp.is_refused && d->parser.resp.refusal == RESP_TOO_LONG) {
        resp_refuse(c, RESP_TOO_LONG, SLICE("")); /* Redis closes at once, too */
        what = RESP_CMD;
    }
    /* The further keys of a multi-key command get no reply of their own. */
    if ((!in_keys || c->close_after) &&
        (what == RESP_CMD || what == RESP_OWN || what == RESP_SUM)) {
        redis_answer(d, c, &words);
    }
    return true;
}

/* all protocols */

/* Discards an oversized value. This is not activity: login_timeout counts from the connect. */
static void
value_skip(struct client *d)
{
    size_t n = d->discard < d->in.rest.len ? (size_t)d->discard : d->in.rest.len;

    d->in.rest = slice_from(d->in.rest, n);
    d->discard -= n;
}

bool
login_defer(struct client *d, struct slice in, union parser parser)
{
    struct login_state *s = d->worker->login_state;

    if (!s->put_off) {
        return false;
    }
    s->put_off = false;
    d->in.rest = in;
    if (d->protocol != CLIENT_BINARY_LOGIN) { /* a SASL exchange keeps its state */
        d->parser = parser;
    }
    blocked_begin(d, BLOCKED_LOGIN);
    return true;
}

/* Runs one step. A deferred command goes back to the input. */
static bool
pre_auth_receive(struct client *d)
{
    struct slice in = d->in.rest;
    union parser parser = d->parser;
    bool heard = d->protocol == CLIENT_TEXT_LOGIN     ? text_step(d)
                 : d->protocol == CLIENT_BINARY_LOGIN ? binary_step(d)
                                                    : redis_step(d);

    return !login_defer(d, in, parser) && heard;
}

void
login_poll(struct worker *w)
{
    uint64_t answers = auth_lookup_count(auth_get_lookup(w->node->auth));

    if (answers != w->login_state->answers) {
        w->login_state->answers = answers;
        blocked_end_all(w, BLOCKED_LOGIN);
    }
}

bool
login_run(struct client *d)
{
    bool heard = true;

    assert(d->protocol < CLIENT_TEXT);
    while (heard && d->protocol < CLIENT_TEXT && !d->closing &&
           (d->in.rest.len > 0 || (d->pending && d->discard == 0))) {
        if (d->discard > 0) {
            value_skip(d);
            continue;
        }
        if (!reply_writer_has_room(d->worker, &d->out)) {
            d->work = true;
            break;
        }
        heard = d->pending ? upload_value_continue(d) : pre_auth_receive(d);
    }
    if (d->protocol < CLIENT_TEXT) {
        return false;
    }
    d->active = d->worker->now;
    return true;
}
