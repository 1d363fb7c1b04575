/*
 * exec_config.c - executes the "config" commands, which show and change settings.
 *
 *     config sources               STAT NAME default|file|environment|command line|live|cluster
 *                                  and with cluster, on a member, STAT NAME:asks VALUE
 *     config set NAME=VALUE...     OK, or CLIENT_ERROR and the reason; all or nothing
 *     config spread NAME=VALUE...  the same, but STAT ticket N; the daemon tells all members
 *     config outcome N             STAT ID OK|REASON for each member so far, and STAT pending N
 *
 * Tested in t/unit/node/command/exec_config.c and t/cluster/cluster_settings.py.
 */
#include "node/command/exec_impl.h"

#include "base/num.h"
#include "cluster/agreement.h"
#include "encoding/tokenize.h"
#include "node/core/tenant.h"
#include "settings/login_names.h"
#include "settings/settings_cluster.h"
#include "settings/write_level.h"

#include <stdio.h>
#include <stdlib.h>

/* Replies with w->blob, unless filling it ran out of memory. */
static void
blob_reply(struct worker *w, bool is_whole, struct reply *r)
{
    r->code = is_whole ? RPL_BLOB : RPL_NO_MEMORY;
    r->value = slice_of(w->blob.ptr, is_whole ? w->blob.len : 0);
}

/* True if the cluster has another value in force than this node asks for. */
static bool
row_is_overruled(const struct worker *w, const struct settings *asked, const struct setting *row)
{
    return settings_cluster_has(row) && !settings_equal(asked, w->node->settings, row);
}

static void
config_sources(struct worker *w, struct reply *r)
{
    const struct settings *asked = node_config_begin(w->node);
    const struct view *v = w->view;
    bool ok = true, counts = v && v->self != VIEW_NO_NODE && v->node[v->self].info.weight > 0;
    char value[SETTINGS_TEXT_MAX];

    for (size_t i = 0; ok && i < setting_count; i++) {
        const struct setting *row = &setting_table[i];
        bool is_overruled = row_is_overruled(w, asked, row);

        ok = buf_printf(&w->blob, "STAT %s %s\r\n", row->name,
                        is_overruled ? "cluster" : settings_source_name(asked->given[i]));
        if (ok && is_overruled && counts) {
            settings_print(asked, row, value, sizeof value);
            ok = buf_printf(&w->blob, "STAT %s:asks %s\r\n", row->name, value);
        }
    }
    node_config_end(w->node);
    blob_reply(w, ok && buf_printf(&w->blob, "END\r\n"), r);
}

/* -- relaying ---------------------------------------------------------------------------------- */

/* True if the view may lack members, because this node has not joined yet. */
static bool
view_is_early(const struct view *v)
{
    return v && v->self != VIEW_NO_NODE && v->node[v->self].info.phase == PHASE_JOINING;
}

/* Returns why a member cannot be asked, or "".  A view has no drained or forgotten members. */
static const char *
member_absence(const struct view_node *n)
{
    return n->state == MEMBER_DEAD ? "it is dead" : n->state == MEMBER_LEFT ? "it is stopped" : "";
}

/* Returns a relay to the other members of v, which may be NULL.  Returns NULL if out of memory. */
static struct node_config_relay *
relay_new(const struct view *v, struct slice changes)
{
    uint16_t count = v ? v->count : 0;
    struct node_config_relay *relay = calloc(1, sizeof *relay + count * sizeof *relay->member);

    if (!relay) {
        return NULL;
    }
    snprintf(relay->line, sizeof relay->line, "config set%.*s\r\n", (int)changes.len, changes.ptr);
    for (uint16_t i = 0; i < count; i++) {
        if (i != v->self && !v->node[i].is_superseded) {
            struct node_config_member *m = &relay->member[relay->count++];

            m->id = v->node[i].info.id;
            m->addr = v->node[i].info.addr;
            err_set(&m->answer, ERR_OK, "%s", member_absence(&v->node[i]));
        }
    }
    return relay;
}

static unsigned
relay_pending(const struct node_config_relay *relay)
{
    return relay ? relay->count - atomic_load_explicit(&relay->done, memory_order_acquire) : 0;
}

/* Hands *relay to the daemon and returns its ticket.  *relay then is the one before, to free. */
static uint64_t
relay_start_locked(struct node_config *c, struct node_config_relay **relay)
{
    struct node_config_relay *before = c->relay;

    c->relay = *relay;
    c->relay->ticket = before ? before->ticket + 1 : 1;
    if (c->relay->count > 0) {
        atomic_store_explicit(&c->unsent, c->relay, memory_order_release);
    }
    *relay = before;
    return c->relay->ticket;
}

/* Starts a relay unless another one runs, and frees what is left.  Returns the ticket, or 0. */
static uint64_t
relay_try(struct node_config *c, struct node_config_relay *relay)
{
    spin_lock(&c->lock);
    uint64_t ticket = relay_pending(c->relay) == 0 ? relay_start_locked(c, &relay) : 0;

    spin_unlock(&c->lock);
    free(relay);
    return ticket;
}

void
exec_relay_drain(struct worker *w, const struct view_node *to, struct reply *r)
{
    struct node_config_relay *relay = calloc(1, sizeof *relay + sizeof *relay->member);

    if (!relay) {
        r->code = RPL_NO_MEMORY;
        return;
    }
    snprintf(relay->line, sizeof relay->line, "cluster drain\r\n");
    relay->member[0].id = to->info.id;
    relay->member[0].addr = to->info.addr;
    relay->count = 1;
    unsigned long long ticket = relay_try(&w->node->config, relay);

    w->blob.len = 0;
    r->code = RPL_CLUSTER_BUSY;
    if (ticket != 0) {
        blob_reply(w, buf_printf(&w->blob, "STAT ticket %llu\r\nEND\r\n", ticket), r);
    }
}

enum reply_code
exec_relay_to_member(struct worker *w, struct slice args)
{
    struct node_config_relay *relay = relay_new(w->view, SLICE(""));
    enum reply_code code = gateway_inbox_explain(&w->node->inbox, RPL_GATEWAY_LOST);

    if (!relay) {
        return RPL_NO_MEMORY;
    }
    snprintf(relay->line, sizeof relay->line, "cluster %.*s\r\n", (int)args.len, args.ptr);
    for (unsigned i = 0; i < relay->count && code != RPL_OK; i++) {
        if (w->view->node[view_find(w->view, relay->member[i].id)].state == MEMBER_ALIVE) {
            relay->member[0] = relay->member[i];
            code = args.len < sizeof relay->line - sizeof "cluster \r\n" ? RPL_OK : RPL_BAD_FORMAT;
        }
    }
    relay->count = 1;
    relay->is_logged = true;
    if (code != RPL_OK) {
        free(relay);
        return code;
    }
    return relay_try(&w->node->config, relay) != 0 ? RPL_OK : RPL_CLUSTER_BUSY;
}

static void
config_outcome(struct worker *w, struct slice word, struct reply *r)
{
    struct node_config *c = &w->node->config;
    uint64_t ticket;

    spin_lock(&c->lock);
    if (!num_parse_u64(word, &ticket) || !c->relay || c->relay->ticket != ticket) {
        r->code = RPL_CONFIG_TICKET;
    } else {
        unsigned pending = relay_pending(c->relay);
        bool ok = true;

        for (unsigned i = 0; ok && i < c->relay->count - pending; i++) {
            ok = buf_printf(&w->blob, "STAT %016llx %s\r\n",
                            (unsigned long long)c->relay->member[i].id,
                            c->relay->member[i].answer.text);
        }
        blob_reply(w, ok && buf_printf(&w->blob, "STAT pending %u\r\nEND\r\n", pending), r);
    }
    spin_unlock(&c->lock);
}

/* -- changing ---------------------------------------------------------------------------------- */

/* Applies "NAME=VALUE" words to the draft. */
static err_t
changes_parse(struct settings *draft, struct slice changes, struct err_detail *d)
{
    err_t e = ERR_OK;

    for (struct slice word; !e && (word = token_next(&changes)).len > 0;) {
        char text[NODE_CONFIG_LINE], *sign;

        snprintf(text, sizeof text, "%.*s", (int)word.len, word.ptr);
        sign = strchr(text, '=');
        if (!sign) {
            return err_set(d, ERR_INVALID, "expected NAME=VALUE");
        }
        *sign = '\0';
        e = settings_set_live(draft, text, sign + 1, d);
    }
    return e;
}

/* Refuses a request that would make the cluster refuse all its quorum keys, or would reach only
 * some nodes. A witness has no say, so it drops the request. */
static err_t
request_check(const struct worker *w, struct settings *draft, bool spreads, struct err_detail *d)
{
    const struct cluster_config *asked = &w->node->config.asked;
    unsigned replicas = (unsigned)draft->cluster.replicas;
    char name[CLUSTER_NAME_MAX];

    if (!w->view) {
        return ERR_OK;
    }
    struct agreement a = agreement_of(w->view);
    bool grows = replicas > w->view->replicas && replicas != asked->values.of[CLUSTER_SET_REPLICAS];

    if (spreads && a.state == AGREEMENT_OLDER &&
        draft->cluster.write_level != asked->values.of[CLUSTER_SET_WRITE_LEVEL]) {
        return err_set(d, ERR_DENIED, "write_level stays while %s runs an older release",
                       cluster_member_name(&w->view->node[a.cause].info, name));
    }
    if (grows && (a.uses_quorum || write_level_uses_quorum(draft)) &&
        !agreement_can_hold(&a, replicas)) {
        return err_set(d, ERR_RANGE, "replicas: quorum keys with %u replicas need %u nodes, and "
                       "the cluster has %u", replicas, replicas / 2 + 1, a.members);
    }
    if (draft->cluster.witness) {
        settings_cluster_put(draft, asked);
    }
    return ERR_OK;
}

/* The changes are echoed in errors and relayed as a line, so control characters are refused. */
static bool
changes_are_plain(struct slice changes)
{
    for (size_t i = 0; i < changes.len; i++) {
        if (changes.ptr[i] < ' ' || changes.ptr[i] > '~') {
            return false;
        }
    }
    return changes.len < NODE_CONFIG_LINE - sizeof "config set\r\n";
}

/* Fails if the other clients would fill a lowered limit, so that no operator could raise it. */
static err_t
connections_check(const struct exec_ctx *x, int64_t limit, struct err_detail *d)
{
    struct metrics_sum m;

    node_metrics(x->worker->node, &m);
    int64_t others = m.value[M_CURR_CONNS] - (x->client->accepts != SESSION_TRUSTED);

    if (limit < x->worker->node->settings->net.max_connections && limit <= others) {
        return err_set(d, ERR_DENIED,
                       "max_connections: %lld other connections are open, so you would be locked "
                       "out; choose a higher value",
                       (long long)others);
    }
    return ERR_OK;
}

/* Fails if the draft would lock out this client, a member or a gateway. */
static err_t
lockout_check(const struct exec_ctx *x, const struct settings *draft, struct err_detail *d)
{
    const struct node *n = x->worker->node;

    if (n->auth && draft->auth.require_login && !x->client->is_logged_in &&
        x->client->accepts != SESSION_TRUSTED) {
        return err_set(d, ERR_DENIED, "require_login: log in first, which proves that logins work");
    }
    if (x->client->is_logged_in && draft->auth.operators[0] != '\0' &&
        !settings_equal(draft, n->settings, &setting_table[SETTING_operators]) &&
        !login_names_list_has(draft->auth.operators, x->client->tenant->login)) {
        return err_set(d, ERR_DENIED, "operators: your own login must be among them");
    }
    err_t e = connections_check(x, draft->net.max_connections, d);

    return e ? e : config_guard_check_peers(x->worker->view, n->gateways, n->settings, draft, d);
}

/* Without operators, an isolated node gives all rights to a login that its cluster may know as a
 * tenant. That login must not make them last, also not by first making the node its own seed. */
static err_t
isolation_check(const struct exec_ctx *x, const struct settings *draft, struct err_detail *d)
{
    struct node *n = x->worker->node;

    if (!x->client->is_logged_in || n->settings->auth.operators[0] != '\0') {
        return ERR_OK;
    }
    if (draft->auth.operators[0] != '\0' && n->rights.is_isolated) {
        return err_set(d, ERR_DENIED,
                       "operators: this node has not met its cluster; change the configuration");
    }
    if (!settings_equal(draft, n->settings, &setting_table[SETTING_join])) {
        n->rights.is_repaired = true;
    }
    return ERR_OK;
}

static void
config_set(struct exec_ctx *x, struct slice changes, bool spreads, struct reply *r)
{
    struct worker *w = x->worker;
    struct node_config_relay *relay = spreads ? relay_new(w->view, changes) : NULL;
    bool is_own = !spreads || !settings_is_gateway(w->node->settings); /* it is no member */
    struct err_detail d = { "" };
    struct settings *draft;

    if (spreads && !relay) {
        r->code = RPL_NO_MEMORY;
        return;
    }
    draft = node_config_begin(w->node);
    if (spreads && relay_pending(w->node->config.relay) > 0) {
        r->code = RPL_CLUSTER_BUSY;
    } else if (changes_parse(draft, changes, &d) || request_check(w, draft, spreads, &d) ||
               lockout_check(x, draft, &d) || isolation_check(x, draft, &d) ||
               (is_own && node_config_commit(w->node, client_address(x->client), &d))) {
        blob_reply(w, buf_printf(&w->blob, "CLIENT_ERROR %s\r\n", d.text), r);
    } else if (spreads) {
        unsigned long long ticket = relay_start_locked(&w->node->config, &relay);

        blob_reply(w, buf_printf(&w->blob, "STAT ticket %llu\r\nEND\r\n", ticket), r);
    } else {
        r->code = RPL_OK;
    }
    node_config_end(w->node);
    free(relay);
    watch_refresh(w); /* other workers refresh in their next loop iteration */
}

void
exec_config(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct slice rest = c->args, verb = token_next(&rest);
    bool spreads = slice_is(verb, "spread");
    struct words words;

    words_split(rest, &words);
    w->blob.len = 0;
    r->code = RPL_ERROR; /* as memcached replies */
    if (slice_is(verb, "get") && words.count == 1 && slice_is(words.word[0], "cluster") &&
        w->view && (w->observed & WORKER_RECOVERING) == 0) {
        exec_cluster_config(x->client, r);
    } else if (slice_is(verb, "sources") && words.count == 0) {
        config_sources(w, r);
    } else if (slice_is(verb, "outcome") && words.count == 1) {
        config_outcome(w, words.word[0], r);
    } else if ((spreads || slice_is(verb, "set")) && words.count > 0 &&
               memchr(rest.ptr, '=', rest.len)) {
        if (x->client->is_datagram || !exec_is_operator(x)) {
            r->code = RPL_CONFIG_REFUSED;
        } else if (!changes_are_plain(rest)) {
            r->code = RPL_BAD_FORMAT;
        } else if (spreads && view_is_early(w->view)) {
            r->code = RPL_CONFIG_EARLY;
        } else {
            config_set(x, rest, spreads, r);
        }
    }
}
