/*
 * cluster_io_tcp.c - handles data links, full states and probe results from the cluster port.
 *
 * Tested in t/cluster/basics.py.
 */
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/client/client_conns.h"
#include "daemon/client/sockaddr_conv.h"
#include "daemon/client/worker_threads.h"
#include "daemon/cluster/cluster_io_impl.h"
#include "daemon/cluster/local_member.h"
#include "daemon/peer/keyring_file.h"
#include "daemon/peer/peer_auth.h"
#include "gateway/gateway_state.h"
#include "net/sockaddr.h"
#include "net/socket.h"
#include "node/core/gateway_table.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/stats/own_findings.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define GATEWAY_KEEP_ALIVE 60 /* seconds; its machine may vanish, and no gossip reports that */

static void
gateway_keep_alive(struct cluster_io *g, int fd)
{
    struct err_detail d;

    if (socket_keep_alive(fd, GATEWAY_KEEP_ALIVE, &d) && cluster_io_may_log(g, &g->gateways_next)) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster: %s; a gateway that vanishes may stay connected for hours", d.text);
    }
}

/* The setting join may name a gateway. A tenant's gateway is not trusted with that. */
static void
gateway_note(struct cluster_io *g, const struct addr *from, const struct peer_hello *h)
{
    struct addr addr = *from;

    addr.port = (uint16_t)(h->features >> CLUSTER_SEEDS_SHIFT);
    if (addr.port != 0 && h->tenant == NULL) {
        membership_gateway_linked(g->membership, &addr);
        cluster_io_hurry(g);
    }
}

static void
gossip_on_linked(void *arg, const struct channel *channel, const struct addr *from,
                 const struct peer_hello *h)
{
    struct cluster_io *g = arg;
    struct node *n = g->config.node;
    struct channel taken = *channel;
    struct sockaddr_storage sa;
    struct conn_addr peer, local;
    bool is_gateway = (h->features & CLUSTER_GATEWAY) != 0 || h->tenant != NULL;
    struct client_conn *c;

    if (h->purpose == PEER_RELAY) {
        channel_drop_tls(&taken);
        worker_threads_relay(g->workers, h->worker % n->worker_count, taken.fd, h->target,
                             h->tenant != NULL);
        return;
    }
    if (is_gateway) {
        gateway_keep_alive(g, taken.fd);
        gateway_note(g, from, h);
    }
    (void)sockaddr_of(from, &sa);
    peer = sockaddr_conv_of(&sa);
    local = sockaddr_conv_local(taken.fd);
    c = client_new(n, &taken, h->purpose == PEER_DATA ? SESSION_PEER : SESSION_TRUSTED, &peer,
                   &local, g->config.loop->now);
    if (c == NULL) {
        metric_add(&n->shared, M_MALLOC_FAILS, 1);
        channel_close(&taken);
        return;
    }
    client_hide(c);
    client_set_peer_auth(c, g->config.peer_auth);
    if (h->purpose == PEER_DATA && (h->features & CLUSTER_RELAYS) != 0) {
        client_set_source(c, h->from, h->nonce, h->worker);
    }
    if (is_gateway && (h->purpose == PEER_DATA || h->tenant != NULL)) {
        client_set_gateway(n, c);
    }
    if (!worker_threads_assign_to(g->workers, h->worker % n->worker_count, &c)) {
        client_free(n, c);
    }
}

static void
gossip_on_synced(void *arg, bool calls, bool secret, const struct addr *from,
                 struct slice bytes)
{
    struct cluster_io *g = arg;
    struct membership_out out;

    membership_on_state(g->membership, calls, secret, from, bytes, g->config.loop->now, &out);
    g->foreigner = calls && out.is_other_installation ? *from : (struct addr){ .port = 0 };
    cluster_io_apply(g, &out);
    if (secret) {
        secret_wipe_stack(); /* it held keys */
    }
}

static bool
gossip_on_state(void *arg, bool calls, bool secret, const struct addr *to, struct buf *out)
{
    return membership_write_state(((struct cluster_io *)arg)->membership, calls, secret, to, out);
}

/* Corrects a guessed address before the first member learns it. */
static void
address_check(struct cluster_io *g, const struct addr *peer)
{
    char guessed[ADDR_TEXT_MAX], found[ADDR_TEXT_MAX], other[ADDR_TEXT_MAX];
    struct membership_out out;

    (void)addr_print(&g->self.addr, guessed);
    if (membership_has_met(g->membership) ||
        !local_member_correct(g->settings, &g->places, peer, &g->self)) {
        return;
    }
    log_line(LOG_LEVEL_NOTICE,
             "cluster: advertising %s instead of %s, because the route to node %s uses it; set "
             "host to choose", addr_print(&g->self.addr, found), guessed,
             addr_print_ip(peer, other));
    membership_set_address(g->membership, &g->self, g->config.loop->now, &out);
    cluster_io_apply(g, &out);
}

/* True if a descriptor is left for another link of a gateway. */
static bool
gateway_has_room(struct cluster_io *g)
{
    unsigned most = g->config.gateway_links_max(g->config.node->settings);

    if (gateway_table_links(g->config.node->gateways, 0) < most) {
        return true;
    }
    if (cluster_io_may_log(g, &g->gateways_next)) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster: gateways have %u connections, which is the limit; further ones are "
                 "refused", most);
    }
    return false;
}

static bool
process_is_known(const struct cluster_io *g, const struct peer_hello *h)
{
    return membership_knows(g->membership, h->from, h->nonce) ||
           gateway_table_has(g->config.node->gateways, h->from, h->nonce);
}

/* A node with CLUSTER_IDENTITY checks which process its links and probes have reached, and
 * membership judges an incoming state.  The other connections are judged here. */
static bool
gossip_on_greeted(void *arg, bool calls, const struct addr *addr,
                  const struct peer_hello *h)
{
    const struct membership *c = ((struct cluster_io *)arg)->membership;

    if (h->purpose == PEER_SYNC) {
        address_check(arg, addr);
    }
    if (h->purpose == PEER_RELAY) {
        return process_is_known(arg, h);
    }
    if (!calls && h->purpose == PEER_DATA && (h->features & CLUSTER_GATEWAY) != 0) {
        return gateway_has_room(arg);
    }
    if ((h->features & CLUSTER_IDENTITY) != 0) {
        return h->purpose != PEER_TEXT || process_is_known(arg, h);
    }
    return (!calls && h->purpose == PEER_SYNC) ||
           membership_admits(c, h->from, h->nonce, calls ? addr : NULL);
}

/* -- gateways with a tenant's key -------------------------------------------------------------- */

/* Only the pools in force end a key.  While a member's file lacks the tenant, its commands are
 * refused, but its gateways must still follow rotations. */
static enum peer_verdict
tenant_judge(const struct cluster_io *g, const char *name)
{
    const struct node_rights_table *t = node_rights_table(g->config.node);

    if (!t->knows_pools) {
        return PEER_BUSY;
    }
    return pools_find_tenant(t->in_force, slice_of(name, strlen(name))) ? PEER_WELCOME
                                                                        : PEER_TENANT;
}

/* Any other purpose is closed to tenants.  The target of a relay checks the key again. */
static enum peer_verdict
gossip_on_tenant_greeted(void *arg, const struct peer_hello *h)
{
    struct cluster_io *g = arg;
    enum peer_verdict verdict = tenant_judge(g, h->tenant);

    if (verdict == PEER_TENANT) {
        own_findings_note_lockout(g->config.node, h->tenant, g->config.loop->now);
    }
    if (verdict != PEER_WELCOME) {
        return verdict;
    }
    bool is_open = h->purpose == PEER_SYNC || h->purpose == PEER_ECHO ||
                   (h->purpose == PEER_DATA && gateway_has_room(g)) ||
                   (h->purpose == PEER_TEXT && process_is_known(g, h) && gateway_has_room(g)) ||
                   (h->purpose == PEER_RELAY && process_is_known(g, h));

    return is_open ? PEER_WELCOME : PEER_BUSY;
}

/* Answers only the request of a gateway, which merges nothing.  The reply has the tenant's keys in
 * place of the cluster's. */
static bool
gossip_on_tenant_state(void *arg, const struct peer_hello *h, const struct addr *from,
                       struct slice request, struct buf *out)
{
    struct cluster_io *g = arg;
    struct keyring own = keyring_file_ring(peer_auth_keys(g->config.peer_auth)), derived;
    char packed[KEYRING_PACKED_MAX];
    bool ok = gateway_state_is_request(request, h->label) &&
              tenant_judge(g, h->tenant) == PEER_WELCOME &&
              keyring_derive(&own, h->tenant, &derived);

    if (ok) {
        struct gossip_message keys = { .kind = GOSSIP_KEYS,
                                       .stamp = derived.stamp,
                                       .digest = keyring_digest(&derived),
                                       .keys = slice_of(packed, keyring_pack(&derived, packed)) };

        gossip_on_synced(g, false, false, from, request);
        ok = gossip_on_state(g, false, false, from, out) && gossip_codec_append(&keys, out);
    }
    secret_wipe(&own, sizeof own);
    secret_wipe(&derived, sizeof derived);
    secret_wipe(packed, sizeof packed);
    return ok;
}

/* -- failures ---------------------------------------------------------------------------------- */

/* Reports a duplicate of this node's ID. */
static void
double_log(struct cluster_io *g, const struct addr *from)
{
    metric_add(&g->config.node->shared, M_CLUSTER_CONFLICTS, 1);
    duplicate_log_note(&g->duplicates, &g->self, from, g->config.loop->now);
}

/* Handles a call that was answered under this node's ID. A seed's address may belong to another
 * cluster by now, so only a member counts. */
static void
double_follow(struct cluster_io *g, const struct cluster_conns_result *r)
{
    bool is_member = memcmp(&r->addr, &g->twin, sizeof r->addr) == 0;

    if (r->hello.nonce < g->self.nonce && is_member && g->config.id_taken != NULL) {
        g->config.id_taken(g->config.arg, &r->addr);
    } else if (r->hello.nonce != g->self.nonce) {
        double_log(g, &r->addr);
    }
}

static void
gossip_on_odd(void *arg, const struct addr *from, const struct peer_hello *h,
              enum peer_verdict verdict, const char *why)
{
    struct cluster_io *g = arg;
    char place[ADDR_TEXT_MAX];

    if (h != NULL && verdict == PEER_SELF) {
        if (h->nonce != g->self.nonce) {
            double_log(g, from);
        }
        return;
    }
    metric_add(&g->config.node->shared, h == NULL ? M_GOSSIP_BAD : M_GOSSIP_STRANGERS, 1);
    if (cluster_io_may_log(g, &g->odd_next)) {
        log_line(LOG_LEVEL_WARNING, "cluster: connection from %s %s; refused",
                 addr_print(from, place), why);
    }
}

static bool
member_has_addr(const struct view *v, const struct addr *addr)
{
    for (uint16_t i = 0; i < v->count; i++) {
        if (memcmp(&v->node[i].info.addr, addr, sizeof *addr) == 0) {
            return true;
        }
    }
    return false;
}

const char *
cluster_io_failure_text(const struct view *v, const struct cluster_conns_result *r)
{
    static const char *const refusal[] = {
        [PEER_LABEL] = "belongs to another cluster (cluster_name)",
        [PEER_VERSION] = "uses an incompatible protocol version",
        [PEER_PLAIN] = ("requires encryption, but this node has no cluster_keys, or sends plain "
                        "traffic (cluster_encrypt)"),
        [PEER_KEY] = "has none of this node's keys (cluster_keys)",
        [PEER_TENANT] = "has no pool that names the tenant of this gateway's key (pools_file)",
    };

    switch (r->end) {
    case CLUSTER_CONNS_DONE:
        break;
    case CLUSTER_CONNS_FAILED:
        return r->error != 0 ? strerror(r->error)
                             : "connection lost (the node stops, or it is a TLS port for clients)";
    case CLUSTER_CONNS_FOREIGN:
        return "is not a cluster port (by default the client port plus 10000)";
    case CLUSTER_CONNS_SILENT:
        return member_has_addr(v, &r->addr)
                   ? "does not answer (the node is frozen or overloaded, or packets are lost)"
                   : "does not answer (the node is frozen, or the port is wrong: by default the "
                     "client port plus 10000)";
    case CLUSTER_CONNS_REFUSED:
        return refusal[r->hello.verdict] != NULL ? refusal[r->hello.verdict] : "refuses";
    case CLUSTER_CONNS_STRANGER:
        return "runs an older release and is not of this cluster (magpiectl join merges them)";
    case CLUSTER_CONNS_UNTRUSTED:
        return r->why;
    }
    return "";
}

enum reply_code
cluster_io_failure_reply(const struct cluster_conns_result *r)
{
    static const enum reply_code refusal[] = {
        [PEER_WELCOME] = RPL_GATEWAY_LOST,    [PEER_LABEL] = RPL_GATEWAY_NAME,
        [PEER_VERSION] = RPL_GATEWAY_VERSION, [PEER_BUSY] = RPL_GATEWAY_EARLY,
        [PEER_SELF] = RPL_GATEWAY_LOST,       [PEER_PLAIN] = RPL_GATEWAY_PLAIN,
        [PEER_KEY] = RPL_GATEWAY_KEYS,        [PEER_TENANT] = RPL_GATEWAY_TENANT,
    };

    if (r->end == CLUSTER_CONNS_REFUSED) {
        return refusal[r->hello.verdict];
    }
    if (r->end == CLUSTER_CONNS_FOREIGN) {
        return RPL_GATEWAY_PORT;
    }
    return r->end == CLUSTER_CONNS_UNTRUSTED && r->error == EPROTO ? RPL_GATEWAY_KEYS
                                                                   : RPL_GATEWAY_LOST;
}

/* True if a node answered but rejected this node's keys or certificate. */
static bool
is_shut_out(const struct cluster_conns_result *r)
{
    return r->end == CLUSTER_CONNS_UNTRUSTED
               ? r->error == EPROTO
               : r->end == CLUSTER_CONNS_REFUSED && r->hello.verdict == PEER_PLAIN;
}

/* True if a call will fail in the same way until a setting or a program changes. */
static bool
is_refused_for_good(const struct cluster_conns_result *r)
{
    if (r->end == CLUSTER_CONNS_REFUSED) {
        return r->hello.verdict != PEER_BUSY && r->hello.verdict != PEER_SELF;
    }
    return is_shut_out(r) || r->end == CLUSTER_CONNS_FOREIGN;
}

/* Publishes that an address refuses this node.  why: NULL if it no longer does. */
static void
refusal_set(struct cluster_io *g, const struct addr *addr, const char *why)
{
    struct node *n = g->config.node;
    char text[sizeof n->refusal] = "", place[ADDR_TEXT_MAX];

    if (why != NULL) {
        snprintf(text, sizeof text, "%s %s", addr_print(addr, place), why);
    } else if (memcmp(addr, &g->refuser, sizeof *addr) != 0) {
        return;
    }
    g->refuser = why != NULL ? *addr : (struct addr){ .port = 0 };
    spin_lock(&n->config.lock);
    memcpy(n->refusal, text, sizeof text);
    spin_unlock(&n->config.lock);
}

void
cluster_io_review_refusal(struct cluster_io *g)
{
    const struct view *v = membership_view(g->membership);

    for (uint16_t i = 0; g->refuser.port != 0 && i < v->count; i++) {
        if (v->node[i].state == MEMBER_ALIVE) {
            refusal_set(g, &v->node[i].info.addr, NULL);
        }
    }
}

/* Says what the node does after a failed push/pull. */
static const char *
consequence_text(const struct cluster_io *g)
{
    if (!membership_is_locked_out(g->membership)) {
        return "retrying";
    }
    return g->settings->disk.data_dir[0] != '\0'
               ? "waiting without serving, data_dir is kept"
               : "waiting without serving until another node accepts this one";
}

/* Returns the node that has answered a call, which may be this process; 0: none. */
static node_id
answerer_of(const struct cluster_io *g, const struct cluster_conns_result *r)
{
    bool is_self = r->end == CLUSTER_CONNS_REFUSED && r->hello.verdict == PEER_SELF &&
                   r->hello.nonce == g->self.nonce;

    return is_self ? g->self.id : r->end == CLUSTER_CONNS_DONE ? r->hello.from : 0;
}

/* Notes how a push/pull has ended.  A node of another installation counts as one that refuses. */
static void
sync_end(struct cluster_io *g, const struct cluster_conns_result *r, bool is_closed)
{
    bool is_foreign =
        r->end == CLUSTER_CONNS_DONE && memcmp(&r->addr, &g->foreigner, sizeof r->addr) == 0;
    const char *why = is_foreign ? "has another value of the setting installation" : NULL;

    if (is_closed) {
        membership_call_refused(g->membership, &r->addr);
    } else {
        membership_call_ended(g->membership, &r->addr, is_foreign ? 0 : answerer_of(g, r));
    }
    if (is_refused_for_good(r)) {
        why = cluster_io_failure_text(membership_view(g->membership), r);
    }
    refusal_set(g, &r->addr, why);
}

static void
gossip_on_ended(void *arg, const struct cluster_conns_result *r)
{
    struct cluster_io *g = arg;
    /* A stopping node may close during the TLS handshake. */
    bool failed =
        r->end == CLUSTER_CONNS_FAILED || (r->end == CLUSTER_CONNS_UNTRUSTED && r->error != EPROTO);
    char place[ADDR_TEXT_MAX];
    struct membership_out out;

    if (r->purpose == PEER_SYNC) {
        sync_end(g, r, failed && r->error == ECONNREFUSED);
        cluster_io_hurry(g); /* this may run within cluster_io_apply() */
    }
    if (r->end == CLUSTER_CONNS_DONE) {
        if (r->purpose == PEER_PROBE) {
            membership_probe_answered(g->membership, r->id, r->hello.nonce, g->config.loop->now,
                                      &out);
            cluster_io_apply(g, &out);
        }
        return;
    }
    if (r->end == CLUSTER_CONNS_REFUSED && r->hello.verdict == PEER_SELF) {
        double_follow(g, r);
        return;
    }
    if (r->purpose != PEER_SYNC) {
        if (failed && r->error == ECONNREFUSED) {
            /* Deferred: this may run within cluster_io_apply(). */
            cluster_io_report(g, r->id, EVIDENCE_REFUSED);
        }
        return;
    }
    metric_add(&g->config.node->shared, M_CLUSTER_SYNC_FAILS, 1);
    if (is_shut_out(r)) {
        membership_locked_out(g->membership, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
    if (cluster_io_may_log(g, failed ? &g->fail_next : &g->wrong_next)) {
        log_line(failed ? LOG_LEVEL_INFO : LOG_LEVEL_WARNING,
                 "cluster: cannot exchange state with %s: %s%s; %s",
                 addr_print(&r->addr, place), r->end == CLUSTER_CONNS_FAILED ? "" : "it ",
                 cluster_io_failure_text(membership_view(g->membership), r), consequence_text(g));
    }
    if (g->seeds != NULL && g->config.loop->now >= g->refresh_next) {
        g->refresh_next = g->config.loop->now + USEC_PER_SEC;
        seeds_refresh(g->seeds);
    }
}

const struct cluster_conns_ops cluster_io_tcp_ops = {
    .linked = gossip_on_linked,
    .greeted = gossip_on_greeted,
    .synced = gossip_on_synced,
    .state = gossip_on_state,
    .tenant_greeted = gossip_on_tenant_greeted,
    .tenant_state = gossip_on_tenant_state,
    .odd = gossip_on_odd,
    .ended = gossip_on_ended,
};
