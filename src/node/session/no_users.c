#include "node/session/no_users.h"
#include "node/command/execute.h"
#include "proto/text.h"

static bool
is_diagnosis(const struct command *c)
{
    return c->op == OP_VERSION ||
           (c->op == OP_STATS &&
            (c->args.len == 0 || slice_is(c->args, "cluster") || slice_is(c->args, "findings") ||
             slice_is(c->args, "node") || slice_is(c->args, "peers")));
}

bool
no_users_run(struct client *d)
{
    const struct node *n = d->worker->node;
    bool is_witness = n->settings->cluster.witness;
    bool is_text = d->protocol == CLIENT_TEXT_LOGIN;

    if (!node_requires_login(n)) {
        d->protocol = is_text ? CLIENT_TEXT : d->redis ? CLIENT_RESP : CLIENT_BINARY;
        return true;
    }
    while (!d->closing && d->in.rest.len > 0 && !(d->work = !client_has_room(d))) {
        struct command c = { .protocol = d->redis ? PROTO_RESP : PROTO_BINARY };
        struct reply r = { .code = is_witness ? RPL_WITNESS_SHUT : RPL_NO_AUTH_FILE };
        size_t used = 0;

        if (is_text && text_parse(&(struct text_parser){ 0 }, d->in.rest, &c, &used) == TEXT_MORE &&
            d->in.rest.len <= LINE_MAX_BYTES) {
            break;
        }
        bool tells = used > 0 && is_witness && (n->cluster_guards & GUARD_KNOWN) == 0;
        bool is_login =
            tells && c.op == OP_SET && slice_is(c.key, "auth") && c.value_len <= LINE_MAX_BYTES;

        if (is_login && (used += c.value_len + 2) > d->in.rest.len) {
            break;
        }
        d->in.rest = slice_from(d->in.rest, used);
        if (is_login) { /* it is dropped, and grants nothing */
            c = (struct command){ .protocol = PROTO_TEXT };
            r.code = RPL_STORED;
        } else if (tells && is_diagnosis(&c)) {
            execute_keyless(d, &c, &r);
        } else { /* only "stats" is sure to have no value that follows */
            c = (struct command){ .protocol = is_text ? PROTO_TEXT : c.protocol,
                                  .close_after = used == 0 || c.op != OP_STATS };
        }
        client_reply(d, &c, &r);
    }
    return false;
}
