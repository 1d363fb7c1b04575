/*
 * login_sasl.c - runs the SASL logins of the binary protocol. PLAIN is decoded here; other
 * mechanisms go to Cyrus SASL (sasl_exchange.h). Tested in t/unit/node/session/login.c.
 */
#include "node/auth/auth_lookup.h"
#include "node/auth/login_check.h"

static enum reply_code
login_fail(struct client *d)
{
    return login_conclude(d, AUTH_UNKNOWN_USER, SLICE(""));
}

/* Checks "authzid NUL name NUL password" (RFC 4616).  authzid must be empty or the name. */
static enum reply_code
plain_check(struct client *d, struct slice message)
{
    struct slice password = message;
    struct slice identity = slice_take(&password, '\0'), name = slice_take(&password, '\0');
    bool has_both_nuls = identity.len + name.len + password.len + 2 == message.len;

    if (!has_both_nuls || memchr(password.ptr, '\0', password.len) ||
        (identity.len > 0 && !slice_eq(identity, name))) {
        return login_fail(d);
    }
    return login_check(d, name, password);
}

/* Returns NULL if the users are those of a file. */
static struct sasl_exchange_queue *
queue_of(const struct worker *w)
{
    struct auth_lookup *i = auth_get_lookup(w->node->auth);

    return i ? auth_lookup_exchanges(i) : NULL;
}

struct slice
login_sasl_mechanisms(const struct worker *w)
{
    const struct sasl_exchange_queue *q = queue_of(w);

    return q && q->mechanisms[0] != '\0' ? slice_of(q->mechanisms, strlen(q->mechanisms))
                                         : SLICE("PLAIN");
}

void
login_sasl_end(struct client *d)
{
    if (d->parser.sasl.exchange) {
        sasl_exchange_release(queue_of(d->worker), d->parser.sasl.exchange);
    }
    d->parser.sasl.exchange = NULL;
    d->parser.sasl.in_plain = false;
}

static void
mechanism_start(struct client *d, struct slice mechanism)
{
    login_sasl_end(d);
    if (resp_is(mechanism, "plain")) {
        d->parser.sasl.in_plain = true;
    } else if (queue_of(d->worker)) {
        d->parser.sasl.exchange = sasl_exchange_new(login_address(d), mechanism);
    }
}

/* Returns RPL_BLOB if there is a challenge. */
static enum reply_code
exchange_run(struct client *d, struct slice response, struct slice *ret_challenge)
{
    static const enum auth_verdict verdict[] = {
        [SASL_EXCHANGE_WAITING] = AUTH_PENDING, [SASL_EXCHANGE_OK] = AUTH_OK,
        [SASL_EXCHANGE_FAILED] = AUTH_UNKNOWN_USER, [SASL_EXCHANGE_LIMITED] = AUTH_THROTTLED,
    };
    struct worker *w = d->worker;
    struct slice data = SLICE("");
    enum sasl_exchange_result result =
        sasl_exchange_poll(queue_of(w), d->parser.sasl.exchange, response, &data);

    if (result == SASL_EXCHANGE_MORE) {
        *ret_challenge = data;
        return RPL_BLOB;
    }
    return login_conclude(d, verdict[result], data);
}

void
login_sasl_step(struct client *d, const struct command *c, struct reply *r)
{
    bool is_repeated = d->parser.sasl.exchange && sasl_exchange_is_waiting(d->parser.sasl.exchange);

    if (c->key.len > SASL_EXCHANGE_MECHANISM_MAX) {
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
