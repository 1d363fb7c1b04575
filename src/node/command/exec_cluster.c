/*
 * exec_cluster.c - executes the "cluster" commands and ElastiCache auto discovery.
 *
 * The main thread carries out "cluster drain" (or leave), "cluster forget" and "cluster join". The
 * reply is immediate and based on this worker's view. Other subcommands are in exec_locate.c and
 * exec_cluster_keys.c.
 *
 * "config get cluster" returns "CONFIG cluster 0 <bytes>", a value and "END". The value has two
 * lines, each ending in "\n": a version, and the nodes as blank-separated "<host>|<ip>|<port>". The
 * older "get AmazonElastiCache:cluster" returns the same value, for up to about 700 nodes. Clients
 * accept only a greater version; some (xmemcached) parse it as a signed 32-bit number.
 *
 * A gateway with key_prefix or tenant lists only itself, so that no client bypasses it.
 *
 * Tested in t/unit/node/command/operator.c and t/unit/node/command/discovery.c.
 */
#include "node/command/exec_impl.h"

#include "cluster/view.h"
#include "encoding/tokenize.h"
#include "node/core/conn_table.h"
#include "node/core/gateway_table.h"
#include "proto/peer.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Versions are seconds since 2024-01-01, UTC: they fit into 31 bits until 2092. */
#define VERSION_EPOCH (INT64_C(1704067200) * USEC_PER_SEC)

/* -- auto discovery ---------------------------------------------------------------------------- */

/* Appends the IP address, or the host name if it is unknown. Returns false if out of memory. */
static bool
list_add_ip(struct buf *b, const struct member_info *info)
{
    const uint8_t *p = info->addr.ip;
    char ip[ADDR_TEXT_MAX];

    if (addr_is_any(&info->addr)) {
        return buf_printf(b, "%s", info->host);
    }
    if (addr_is_v4(&info->addr)) {
        return buf_printf(b, "%s", addr_print_ip(&info->addr, ip));
    }
    return buf_printf(b, "%x:%x:%x:%x:%x:%x:%x:%x", p[0] << 8 | p[1], p[2] << 8 | p[3],
                      p[4] << 8 | p[5], p[6] << 8 | p[7], p[8] << 8 | p[9], p[10] << 8 | p[11],
                      p[12] << 8 | p[13], p[14] << 8 | p[15]);
}

/* Names come from other nodes and must not inject separators. */
static bool
name_is_plain(const char *name)
{
    for (const char *p = name; *p != '\0'; p++) {
        if (*p <= ' ' || *p > '~' || *p == '|') {
            return false;
        }
    }
    return *name != '\0';
}

/* True if clients should use the node: it is in the ring, not declared dead, and no witness. */
static bool
list_has(const struct view_node *n)
{
    return n->in_ring && (n->state == MEMBER_ALIVE || n->state == MEMBER_SUSPECT) &&
           name_is_plain(n->info.host) && !cluster_member_is_witness(&n->info);
}

/* Returns the time of the last view change. Nodes agree once gossip converges, so a client may
 * ask any node. Two changes within a second may share a version. */
static int64_t
list_version(const struct view *v)
{
    usec_t last = v->ring_stamp;

    for (uint16_t i = 0; i < v->count; i++) {
        usec_t since = v->node[i].state < MEMBER_DEAD ? v->node[i].live_since : v->node[i].since;

        last = since > last ? since : last;
    }
    return last > VERSION_EPOCH ? (last - VERSION_EPOCH) / USEC_PER_SEC : 0;
}

/* Returns the address at which the client has reached this process, or NULL if it has none. */
static const struct addr *
own_address(const struct client *d)
{
    if (d->row == NULL) {
        return NULL;
    }
    const struct addr *a = &d->row->reached;

    return a->port != 0 && !addr_is_any(a) ? a : NULL;
}

/* A client of a Unix socket, for example, cannot be told the address of its gateway. */
static bool
list_exists(const struct client *d)
{
    return !settings_confines_clients(d->worker->node->settings) || own_address(d) != NULL;
}

/* The version is the gateway's start, so it exceeds that of a list from before a restart. */
static bool
list_add_self(struct buf *b, const struct client *d)
{
    const struct node *n = d->worker->node;
    const char *host = n->settings->net.host;
    usec_t since = n->facts.start > VERSION_EPOCH ? n->facts.start - VERSION_EPOCH : 0;
    struct member_info self = { .addr = *own_address(d) };
    char ip[ADDR_TEXT_MAX];

    if (d->row->is_remote && n->settings->chosen[SETTING_host] && name_is_plain(host)) {
        return buf_printf(b, "%lld\n%s|%s|%u\n", (long long)(since / USEC_PER_SEC), host, host,
                          self.addr.port);
    }
    return buf_printf(b, "%lld\n%s|", (long long)(since / USEC_PER_SEC),
                      addr_print_ip(&self.addr, ip)) &&
           list_add_ip(b, &self) && buf_printf(b, "|%u\n", self.addr.port);
}

/* Appends version and nodes. Returns false if out of memory. */
static bool
list_add(struct buf *b, const struct client *d)
{
    if (settings_confines_clients(d->worker->node->settings)) {
        return list_add_self(b, d);
    }
    const struct view *v = d->worker->view;
    const char *blank = "";
    bool ok = buf_printf(b, "%lld\n", (long long)list_version(v));

    for (uint16_t i = 0; ok && i < v->count; i++) {
        const struct member_info *info = &v->node[i].info;

        if (list_has(&v->node[i])) {
            ok = buf_printf(b, "%s%s|", blank, info->host) && list_add_ip(b, info) &&
                 buf_printf(b, "|%u", (unsigned)info->client_port);
            blank = " ";
        }
    }
    return ok && buf_add(b, "\n", 1);
}

/* -- the commands ------------------------------------------------------------------------------ */

void
exec_cluster_config(const struct client *d, struct reply *r)
{
    struct worker *w = d->worker;
    struct buf list = { 0 };

    assert(w->view);
    if (!list_exists(d)) {
        r->code = RPL_ERROR; /* as a standalone node replies */
        return;
    }
    if (!settings_confines_clients(w->node->settings)) {
        gateway_table_note_discovery(w->node->gateways);
    }
    w->blob.len = 0;
    if (list_add(&list, d) && buf_printf(&w->blob, "CONFIG cluster 0 %zu\r\n", list.len) &&
        buf_add(&w->blob, list.ptr, list.len) && buf_add(&w->blob, "\r\nEND\r\n", 7)) {
        r->code = RPL_BLOB;
        r->value = slice_of(w->blob.ptr, w->blob.len);
    } else {
        r->code = RPL_NO_MEMORY;
    }
    buf_free(&list);
}

void
exec_cluster_value(const struct client *d, struct reply *r)
{
    struct worker *w = d->worker;

    assert(w->view);
    if (!list_exists(d)) {
        r->code = RPL_MISS;
        return;
    }
    w->blob.len = 0;
    if (!list_add(&w->blob, d)) {
        r->code = RPL_NO_MEMORY;
        return;
    }
    if (w->blob.len > PEER_INLINE_MAX) {
        r->code = RPL_MISS; /* the command may be forwarded, and the reply exceeds a frame */
        return;
    }
    r->code = RPL_HIT;
    r->value = slice_of(w->blob.ptr, w->blob.len);
    r->value_len = (uint32_t)w->blob.len;
}

/* -- for operators ----------------------------------------------------------------------------- */

static bool
client_is_local(const struct client *client)
{
    return client->row && conn_is_local(client->row);
}

bool
exec_is_operator(const struct exec_ctx *x)
{
    switch ((enum settings_commands)x->worker->node->settings->admin.cluster_commands) {
    case SETTINGS_COMMANDS_LOCAL: /* a member or gateway that relays has checked its own client */
        return x->client->accepts == SESSION_TRUSTED || client_is_local(x->client);
    case SETTINGS_COMMANDS_YES:
        return true;
    case SETTINGS_COMMANDS_NO:
        break;
    }
    return false;
}

/* With cluster_commands=local, the cluster port accepts only what others pass on. While it
 * admits connections without a key, those must not change the keys. */
static bool
client_may_run(const struct exec_ctx *x, struct slice verb)
{
    const struct settings *s = x->worker->node->settings;

    if (!exec_is_operator(x)) {
        return false;
    }
    bool is_passed_on = slice_is(verb, "forget") || slice_is(verb, "join") ||
                        (slice_is(verb, "drain") && s->cluster.witness) ||
                        (slice_is(verb, "keys") && settings_refuse_plain(&s->cluster));

    return s->admin.cluster_commands == SETTINGS_COMMANDS_YES || client_is_local(x->client) ||
           is_passed_on;
}

static bool
member_is_here(const struct view_node *n)
{
    return n->state == MEMBER_ALIVE || n->state == MEMBER_SUSPECT;
}

/* Makes this node hand off its data, leave the ring and exit. */
static enum reply_code
cluster_drain(struct worker *w)
{
    const struct view *v = w->view;
    int none = NODE_REQUEST_NONE;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];

        if (i != v->self && n->serving && n->info.weight > 0 && member_is_here(n)) {
            /* An earlier stop request takes precedence. */
            (void)atomic_compare_exchange_strong_explicit(&w->node->request, &none,
                                                          NODE_REQUEST_DRAIN, memory_order_relaxed,
                                                          memory_order_relaxed);
            return RPL_OK;
        }
    }
    return RPL_CLUSTER_LAST;
}

/* True if name is the node's name, id or client address. */
static bool
member_is_named(const struct view_node *n, struct slice name)
{
    char id[17], client[CLUSTER_NAME_MAX];

    snprintf(id, sizeof id, "%016llx", (unsigned long long)n->info.id);
    return slice_is(name, id) || (n->info.name[0] != '\0' && slice_is(name, n->info.name)) ||
           slice_is(name, cluster_name_print(n->info.host, n->info.client_port, client));
}

/* Asks a witness to leave, because it may refuse all clients. It applies cluster_commands too. */
static void
cluster_drain_witness(struct worker *w, struct slice name, struct reply *r)
{
    const struct view *v = w->view;

    r->code = RPL_CLUSTER_UNKNOWN;
    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];
        bool is_live_witness = member_is_here(n) && cluster_member_is_witness(&n->info);

        if (i != v->self && is_live_witness && member_is_named(n, name)) {
            exec_relay_drain(w, n, r);
            return;
        }
    }
}

/* Removes a dead node from the ring and from the count of dead members. */
static enum reply_code
cluster_forget(struct worker *w, struct slice name, struct slice args)
{
    const struct view *v = w->view;
    enum reply_code code = RPL_CLUSTER_UNKNOWN;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];
        node_id id = n->info.id, none = 0;

        if (!member_is_named(n, name)) {
            continue;
        }
        if (member_is_here(n)) {
            code = RPL_CLUSTER_ALIVE; /* but a dead one may have had the same address */
        } else if (v->is_gateway) {
            return exec_relay_to_member(w, args);
        } else if (n->in_ring || n->in_next || n->state == MEMBER_DEAD) {
            return atomic_compare_exchange_strong_explicit(&w->node->forget, &none, id,
                                                           memory_order_relaxed,
                                                           memory_order_relaxed) ||
                           none == id
                       ? RPL_OK
                       : RPL_CLUSTER_BUSY;
        }
    }
    return code;
}

/* Adds a seed address. */
static enum reply_code
cluster_join(struct worker *w, struct slice place)
{
    char *none = NULL, *text = strndup(place.ptr, place.len);

    if (!text) {
        return RPL_NO_MEMORY;
    }
    if (!atomic_compare_exchange_strong_explicit(&w->node->join, &none, text, memory_order_release,
                                                 memory_order_relaxed)) {
        free(text);
        return RPL_CLUSTER_BUSY;
    }
    return RPL_OK;
}

void
exec_cluster(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct words words;

    words_split(c->args, &words);
    if (!w->view) {
        r->code = RPL_ERROR; /* as memcached replies */
    } else if (exec_where(w, &words, r)) {
        return;
    } else if (!client_may_run(x, words.word[0])) {
        r->code = RPL_CLUSTER_REFUSED;
    } else if (words.count == 1 &&
               (slice_is(words.word[0], "drain") || slice_is(words.word[0], "leave"))) {
        r->code = cluster_drain(w);
    } else if (words.count == 2 && slice_is(words.word[0], "drain-witness")) {
        cluster_drain_witness(w, words.word[1], r);
    } else if (words.count == 2 && slice_is(words.word[0], "forget")) {
        r->code = cluster_forget(w, words.word[1], c->args);
    } else if (words.count == 2 && slice_is(words.word[0], "join")) {
        r->code =
            w->view->is_gateway ? exec_relay_to_member(w, c->args) : cluster_join(w, words.word[1]);
    } else if (words.count > 1 && slice_is(words.word[0], "keys")) {
        exec_keys_run(w, c->args, r);
    } else {
        r->code = RPL_CLUSTER_USAGE;
    }
}
