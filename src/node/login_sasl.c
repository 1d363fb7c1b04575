/*
 * login_sasl.c - runs the SASL logins of the binary protocol.  PLAIN is decoded here; other
 * mechanisms go to Cyrus SASL (exchange.h).
 */
#include "node/inquiry.h"
#include "node/login_check.h"

static enum reply_code
login_fail(struct dialog *d)
{
    return login_conclude(d, AUTH_NOBODY, SLICE(""));
}

/* Checks "authzid NUL name NUL password" (RFC 4616).  authzid must be empty or the name. */
static enum reply_code
plain_check(struct dialog *d, struct slice message)
{
    const char *first = memchr(message.ptr, '\0', message.len), *second;
    struct slice identity, name, password;

    if (!first) {
        return login_fail(d);
    }
    identity = slice_of(message.ptr, (size_t)(first - message.ptr));
    name = slice_from(message, identity.len + 1);
    second = memchr(name.ptr, '\0', name.len);
    if (!second) {
        return login_fail(d);
    }
    name.len = (size_t)(second - name.ptr);
    password = slice_from(message, identity.len + name.len + 2);
    if (memchr(password.ptr, '\0', password.len) ||
        (identity.len > 0 && !slice_eq(identity, name))) {
        return login_fail(d);
    }
    return login_check(d, name, password);
}

/* Returns NULL if the users are those of a file. */
static struct exchange_queue *
queue_of(const struct worker *w)
{
    struct inquiry *i = auth_inquiry(w->node->auth);

    return i ? inquiry_exchanges(i) : NULL;
}

struct slice
login_sasl_mechanisms(const struct worker *w)
{
    const struct exchange_queue *q = queue_of(w);

    return q && q->mechanisms[0] != '\0' ? slice_of(q->mechanisms, strlen(q->mechanisms))
                                         : SLICE("PLAIN");
}

void
login_sasl_end(struct dialog *d)
{
    if (d->parser.sasl.exchange) {
        exchange_release(queue_of(d->worker), d->parser.sasl.exchange);
    }
    d->parser.sasl.exchange = NULL;
    d->parser.sasl.in_plain = false;
}

static void
mechanism_start(struct dialog *d, struct slice mechanism)
{
    login_sasl_end(d);
    if (resp_is(mechanism, "plain")) {
        d->parser.sasl.in_plain = true;
    } else if (queue_of(d->worker)) {
        d->parser.sasl.exchange = exchange_new(login_address(d), mechanism);
    }
}

/* Returns RPL_BLOB if there is a challenge. */
static enum reply_code
exchange_run(struct dialog *d, struct slice response, struct slice *ret_challenge)
{
    static const enum auth_verdict verdict[] = {
        [EXCHANGE_WAITING] = AUTH_ASKED, [EXCHANGE_OK] = AUTH_RIGHT,
        [EXCHANGE_FAILED] = AUTH_NOBODY, [EXCHANGE_LIMITED] = AUTH_TOO_MANY,
    };
    struct worker *w = d->worker;
    enum exchange_result result =
        exchange_poll(queue_of(w), d->parser.sasl.exchange, response, ret_challenge);

    return result == EXCHANGE_MORE ? RPL_BLOB : login_conclude(d, verdict[result], SLICE(""));
}

void
login_sasl_step(struct dialog *d, const struct command *c, struct reply *r)
{
    bool is_repeated = d->parser.sasl.exchange && exchange_is_waiting(d->parser.sasl.exchange);

    if (c->key.len > EXCHANGE_MECHANISM_MAX) {
        r->code = RPL_BIN_INVALID;
        return;
    }
    if (c->op == OP_SASL_AUTH && !is_repeated) {
        mechanism_start(d, c->key);
    }
    if (d->parser.sasl.exchange) {
        r->code = exchange_run(d, c->value, &r->value);
    } else if (d->parser.sasl.in_plain) {
        r->code = c->value.len > 0 ? plain_check(d, c->value) : RPL_LOGIN_MORE;
    } else {
        r->code = login_fail(d);
    }
    if (r->code != RPL_NOTHING && r->code != RPL_LOGIN_MORE && r->code != RPL_BLOB) {
        login_sasl_end(d);
    }
}
