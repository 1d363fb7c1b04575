#include "config.h"

#include "rig.h"

#include "cluster/view.h"
#include "daemon/client/client_conns.h"
#include "daemon/client/udp.h"
#include "daemon/client/worker_rings.h"
#include "daemon/client/worker_threads.h"
#include "daemon/peer/peer_dial.h"
#include "lockstep.h"
#include "net/tls/tls.h"
#include "node/node_setup.h"
#include "settings/settings.h"
#include "store/store_admin.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#define SERVERS_MAX  16
#define DIALS_MAX    64
#define SOCKET_BYTES (96 << 10) /* below every usual net.core.wmem_max */
#define TICK_BUDGET  1000
#define TICKS_MAX    50

struct rig_server {
    struct settings settings;
    struct node *node;
    struct worker_threads *workers;
    struct store_ctx *upkeep;
    bool is_encrypted;
};

/* A server's ID is 1 + its index. */
static struct rig_server servers[SERVERS_MAX];
static unsigned server_count;
static struct peer_dial *dials[DIALS_MAX];
static unsigned dial_count;

static void
ignore(void *arg)
{
    (void)arg;
}

static struct rig_server *
server_new(const char *name, const char *value)
{
    static const struct process_info facts = { .event_library = "", .clock = clock_now };
    static const struct worker_rings no_rings;
    static struct udp no_udp;
    struct err_detail d = { "" };

    lockstep_need(server_count < SERVERS_MAX, "too many servers");
    struct rig_server *s = &servers[server_count++];

    settings_defaults(&s->settings);
    lockstep_need(!settings_set(&s->settings, "memory_limit", "16m", &d) &&
                      !settings_set(&s->settings, "threads", "1", &d) &&
                      (name == NULL || !settings_set(&s->settings, name, value, &d)),
                  d.text);
    s->node = node_new(&s->settings, &facts, clock_now(), &d);
    lockstep_need(s->node != NULL, d.text);
    struct worker_threads_config config = {
        .node = s->node, .count = 1, .rings = &no_rings, .udp = &no_udp, .requested = ignore
    };

    lockstep_need(!worker_threads_start(&config, &s->workers, &d), d.text);
    s->upkeep = store_ctx_new(s->node->store, &s->node->maintenance);
    lockstep_need(s->upkeep != NULL, "out of memory");
    return s;
}

static node_id
server_id(const struct rig_server *s)
{
    return 1 + (node_id)(s - servers);
}

static struct view_node
server_as_member(const struct rig_server *s)
{
    struct view_node m = { .info = { .id = server_id(s), .nonce = 1, .phase = PHASE_UP } };

    m.info.addr.port = m.info.client_port = (uint16_t)server_id(s);
    m.info.weight = !settings_is_gateway(&s->settings);
    m.info.workers = 1;
    m.state = MEMBER_ALIVE;
    member_level_set(&m.info, MEMBER_LEVEL);
    m.info.features |= settings_is_gateway(&s->settings) ? CLUSTER_GATEWAY : 0;
    return m;
}

static void
server_join(struct rig_server *s, const struct rig_cluster *c)
{
    bool is_gateway = s == c->gateway;
    struct view_node members[RIG_NODES + 1] = { [RIG_NODES] = server_as_member(s) };
    struct ring_entries *entries = ring_entries_new();
    struct ring_entry entry = { .kind = RING_ENTRY_PLACEMENT, .stamp = 1, .proposer = 1 };

    lockstep_need(entries != NULL, "out of memory");
    entry.placement = RING_NATIVE;
    entry.replicas = (uint8_t)s->settings.cluster.replicas;
    (void)ring_entries_merge(entries, &entry);
    for (unsigned i = 0; i < RIG_NODES; i++) {
        members[i] = server_as_member(c->node[i]);
        entry = (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .stamp = 2, .host = "node" };
        entry.node = entry.proposer = members[i].info.id;
        entry.state = RING_UP;
        entry.run = members[i].info.nonce;
        entry.client_port = members[i].info.client_port;
        entry.weight = members[i].info.weight;
        (void)ring_entries_merge(entries, &entry);
    }
    struct view *v = view_new(1, server_id(s), members, RIG_NODES + is_gateway, entries);

    lockstep_need(v != NULL, "out of memory");
    v->entries = entries;
    v->is_gateway = is_gateway;
    atomic_store(&s->node->view, v);
    worker_threads_wake(s->workers, 1);
}

static void
sockets_open(int fd[2])
{
    int bytes = SOCKET_BYTES;

    lockstep_need(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd) == 0, "no sockets");
    (void)setsockopt(fd[0], SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
    (void)setsockopt(fd[1], SOL_SOCKET, SO_SNDBUF, &bytes, sizeof bytes);
}

static struct client_conn *
server_accept(struct rig_server *s, struct channel channel, enum session_accepts accepts)
{
    static const struct conn_addr addr = { .kind = CONN_TCP };
    struct client_conn *c = client_new(s->node, &channel, accepts, &addr, &addr, clock_now());

    lockstep_need(c != NULL, "out of memory");
    return c;
}

/* -- links ------------------------------------------------------------------------------------- */

static bool
key_find(void *arg, uint64_t id, const char *tenant, unsigned char key[TLS_KEY])
{
    (void)arg;
    (void)tenant;
    memset(key, (int)id, TLS_KEY);
    return true;
}

static bool
key_first(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY])
{
    *ret_id = 1;
    return key_find(arg, *ret_id, "", key);
}

/* ends[0] is the calling side. */
static void
channels_encrypt(struct channel ends[2])
{
    for (int i = 0; i < 2; i++) {
        struct tls_config config = { .serves = i == 1, .keys = { key_find, key_first, NULL } };
        struct err_detail d = { "" };
        struct tls_context *context;

        lockstep_need(!tls_context_new(&config, &context, &d), d.text);
        ends[i].tls = tls_new(context, ends[i].fd);
        lockstep_need(ends[i].tls != NULL, "out of memory");
    }
    for (int step = 0; step < 4; step++) {
        (void)tls_handshake(ends[step % 2].tls);
    }
    lockstep_need(tls_is_up(ends[0].tls) && tls_is_up(ends[1].tls), "the TLS handshake failed");
}

/* Connects a link, as peer_dial.c and the cluster port of the called node would. */
static void
dial_complete(struct peer_dial *dial)
{
    struct rig_server *s = &servers[dial->callee - 1];
    struct peer_hello answer = { .from = dial->callee, .nonce = 1 };
    int fd[2];

    sockets_open(fd);
    struct channel ends[2] = { { .fd = fd[0] }, { .fd = fd[1] } };

    if (s->is_encrypted) {
        channels_encrypt(ends);
    }
    struct client_conn *c = server_accept(s, ends[1], SESSION_PEER);

    client_hide(c);
    if ((dial->said.features & CLUSTER_GATEWAY) != 0) {
        client_set_gateway(s->node, c);
    }
    lockstep_need(worker_threads_assign(s->workers, &c), "a worker takes no link");
    struct loop *loop = dial->loop;

    dial->loop = NULL;
    dial->done(dial->arg, &ends[0], &answer, PEER_FAULT_NONE);
    loop_wake(loop);
}

/* The linker's --wrap puts this in place of peer_dial_start(). */
typeof(peer_dial_start) __wrap_peer_dial_start; /* NOLINT: the linker chooses the name */

enum link_error
__wrap_peer_dial_start(struct peer_dial *c, struct loop *loop, const struct addr *addr, /* NOLINT */
                       const struct peer_hello *hello, node_id callee, usec_t timeout,
                       call_done done, void *arg)
{
    (void)addr;
    (void)timeout;
    lockstep_need(hello->purpose == PEER_DATA && dial_count < DIALS_MAX, "a link has failed");
    *c = (struct peer_dial){ .loop = loop, .said = *hello, .callee = callee, .done = done };
    c->arg = arg;
    dials[dial_count++] = c;
    return PEER_FAULT_NONE;
}

/* -- for the workloads ------------------------------------------------------------------------- */

struct rig_server *
rig_single(void)
{
    return server_new(NULL, NULL);
}

struct rig_cluster
rig_cluster(bool is_encrypted)
{
    struct rig_cluster c = { .gateway = server_new("weight", "0") };

    for (unsigned i = 0; i < RIG_NODES; i++) {
        c.node[i] = server_new("cluster_port", "1");
        c.node[i]->is_encrypted = is_encrypted;
    }
    for (unsigned i = 0; i < RIG_NODES; i++) {
        server_join(c.node[i], &c);
    }
    server_join(c.gateway, &c);
    return c;
}

int
rig_connect(struct rig_server *s)
{
    int fd[2];

    sockets_open(fd);
    struct client_conn *c = server_accept(s, (struct channel){ .fd = fd[1] }, SESSION_AUTO);

    lockstep_need(worker_threads_assign(s->workers, &c), "a worker takes no client");
    return fd[0];
}

void
rig_run(usec_t elapsed)
{
    for (lockstep_run(elapsed); dial_count > 0; lockstep_run(0)) {
        dial_complete(dials[--dial_count]);
    }
}

void
rig_maintain(void)
{
    for (struct rig_server *s = servers; s < servers + server_count; s++) {
        store_turn(s->upkeep, node_time(s->node, clock_now()));
        (void)store_tick(s->upkeep, TICK_BUDGET);
        for (int i = 0; i < TICKS_MAX && store_compress(s->upkeep, TICK_BUDGET); i++) {
        }
    }
}
