#include "daemon/cluster/gateway_io.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/client/worker_threads.h"
#include "daemon/cluster/cluster_io_impl.h"
#include "daemon/cluster/gateway_seeds.h"
#include "daemon/cluster/local_member.h"
#include "daemon/cluster/view_events.h"
#include "daemon/peer/keyring_file.h"
#include "daemon/peer/peer_auth.h"
#include "gateway/gateway.h"
#include "node/core/gateway_table.h"
#include "node/core/node.h"
#include "node/core/tenant.h"
#include "proto/gossip_codec.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define FIRST_WAIT  USEC_PER_SEC /* of clients, for the first ring */
#define SEEDS_EVERY (10 * USEC_PER_SEC)
#define LOG_EVERY   (60 * USEC_PER_SEC)
#define CAUSE_LASTS (5 * USEC_PER_SEC) /* after the answer that has shown it */
#define LINKS_WAIT  (3 * USEC_PER_SEC) /* from a ring to the first pong, at most */
#define REDIAL_WAIT USEC_PER_SEC       /* from that pong until all refused links have retried */

struct gateway_io {
    struct cluster_io_config config;
    struct worker_threads *workers; /* NULL until gateway_io_start() */
    struct gateway *core;
    struct gateway_seeds seeds;
    bool has_told_rights, has_told_discovery;
    struct cluster_conns conns;
    struct view_reclaim views;
    struct ev_timer wake;
    struct ev_async news;     /* signals new seeds, or a doubt */
    _Atomic(node_id) doubted; /* the latest; 0: none */
    usec_t up_at;             /* when config.up() is due at the latest; 0: it has been called */
    usec_t refresh_at, down_log_at, refusal_log_at, stranger_log_at;
    char join[SETTINGS_TEXT_MAX]; /* the list of seeds */
    struct isolation isolation;
    enum reply_code cause; /* the problem that the latest answer of a node has shown */
    usec_t cause_until;
    usec_t ring_at;         /* of the first push/pull with a ring since the last pong; 0: none */
    unsigned serving;       /* primaries, as last logged */
    enum reply_code logged; /* the problem, likewise; RPL_OK: none */
    usec_t logged_until;
    usec_t refused_until; /* 0: the key was not refused; INT64_MAX: no node has answered since */
};

static const struct view *
view_of(const struct gateway_io *g)
{
    return atomic_load_explicit(&g->config.node->view, memory_order_relaxed);
}

/* -- problems ---------------------------------------------------------------------------------- */

static void
cause_note(struct gateway_io *g, enum reply_code cause)
{
    bool is_tenant = g->config.node->settings->has_tenant_key;

    g->cause = cause == RPL_GATEWAY_KEYS && is_tenant ? RPL_GATEWAY_TENANT_KEYS : cause;
    g->cause_until = g->config.loop->now + CAUSE_LASTS;
}

/* Returns why the gateway cannot serve. */
static enum reply_code
cause_find(const struct gateway_io *g)
{
    const struct node *n = g->config.node;
    usec_t now = g->config.loop->now;

    if (now < g->cause_until && (g->cause != RPL_GATEWAY_LINKS || now - g->ring_at >= LINKS_WAIT)) {
        return g->cause;
    }
    if (n->settings->has_tenant_key &&
        tenant_state_of(n, SLICE(""), tenant_of_gateway(n)) == TENANT_UNNAMED) {
        return RPL_GATEWAY_TENANT; /* the nodes have closed its links */
    }
    return g->isolation.seed_count == 0 ? RPL_GATEWAY_SEEDS : RPL_GATEWAY_LOST;
}

static void
problem_log(struct gateway_io *g, enum reply_code problem)
{
    const char *join = g->join;

    if (problem == RPL_GATEWAY_LOST) {
        log_line(LOG_LEVEL_WARNING,
                 "gateway: no node answers at \"%.100s\" (join) or elsewhere; reads miss and "
                 "writes fail, retrying",
                 join);
    } else {
        log_line(LOG_LEVEL_WARNING,
                 "gateway: cannot use \"%.100s\": %s; reads miss and writes fail, retrying", join,
                 strchr(reply_text(problem), ' ') + 1);
    }
}

/* Tells the workers and the log whether the gateway can serve. */
static void
status_publish(struct gateway_io *g, bool is_lost)
{
    const struct view *v = view_of(g);
    struct gateway_inbox *inbox = &g->config.node->inbox;
    bool was_lost = g->logged != RPL_OK;
    usec_t now = g->config.loop->now;
    enum reply_code problem;
    unsigned serving = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        serving += v->node[i].serving;
    }
    if (g->ring_at != 0 && atomic_load(&inbox->answered_at) >= g->ring_at) {
        g->ring_at = g->cause_until = 0;
    }
    problem = is_lost || v->ring_ops == 0 ? cause_find(g) : RPL_OK;
    bool is_refusal = problem == RPL_GATEWAY_KEYS || problem == RPL_GATEWAY_TENANT_KEYS ||
                      problem == RPL_GATEWAY_TENANT;

    if (is_refusal && v->ring_ops > 0) {
        g->logged_until = g->refused_until == 0 ? 0 : g->logged_until; /* log it at once */
        g->refused_until = INT64_MAX;
    } else if (!is_lost && g->refused_until != 0) {
        g->refused_until = g->refused_until == INT64_MAX ? now + REDIAL_WAIT : g->refused_until;
        if (now < g->refused_until) {
            return; /* not ready yet */
        }
        g->refused_until = 0;
    }
    atomic_store(&inbox->problem, problem);
    g->isolation.unresolved = seeds_unresolved(g->seeds.own);
    atomic_store(&g->config.node->seeds, isolation_judge_seeds(&g->isolation, v));
    if (!is_lost) {
        if (was_lost || serving != g->serving) {
            log_line(was_lost ? LOG_LEVEL_NOTICE : LOG_LEVEL_INFO,
                     "gateway: forwarding to %u of %u nodes", serving, v->count - 1U);
        }
        g->logged = RPL_OK;
        g->logged_until = 0;
    } else if (problem != g->logged && loop_is_due(g->config.loop, &g->logged_until, LOG_EVERY)) {
        problem_log(g, problem);
        g->logged = problem;
    }
    g->serving = serving;
}

/* Notes and logs what the reply to a push/pull has shown. */
static void
answer_note(struct gateway_io *g, const struct addr *from, enum gateway_answer answer)
{
    const char *what = NULL;
    char place[ADDR_TEXT_MAX];

    switch (answer) {
    case GATEWAY_ANSWER_NONE:
        break;
    case GATEWAY_ANSWER_RING:
        g->ring_at = g->ring_at != 0 ? g->ring_at : g->config.loop->now;
        cause_note(g, RPL_GATEWAY_LINKS);
        break;
    case GATEWAY_ANSWER_EARLY:
        cause_note(g, RPL_GATEWAY_EARLY);
        break;
    case GATEWAY_ANSWER_INSTALLATION:
        cause_note(g, RPL_GATEWAY_INSTALLATION);
        what = "has another value of the setting installation; ignored";
        break;
    case GATEWAY_ANSWER_STRANGER:
        what = "is of another cluster, and is no seed; ignored";
        break;
    case GATEWAY_ANSWER_SEED_MOVED:
        what = "is a seed (join), but of another cluster than the one in use; restart the gateway "
               "to use that cluster";
        break;
    }
    if (what != NULL && loop_is_due(g->config.loop, &g->stranger_log_at, LOG_EVERY)) {
        log_line(LOG_LEVEL_WARNING, "gateway: the node at %s %s", addr_print(from, place), what);
    }
}

/* Warns once of each way in which clients can go beyond using the cache through this gateway. */
static void
clients_warn(struct gateway_io *g)
{
    const struct node *n = g->config.node;

    if (!g->has_told_rights && g->serving > 0 && !n->settings->given[SETTING_cluster_commands] &&
        !n->settings->has_tenant_key) {
        g->has_told_rights = true;
        log_line(LOG_LEVEL_WARNING, "gateway: local clients can change the whole cluster; set "
                                    "cluster_commands to no, or to local if that is intended");
    }
    if (!g->has_told_discovery && gateway_table_has_discovery(n->gateways)) {
        g->has_told_discovery = true;
        log_line(LOG_LEVEL_WARNING, "gateway: a client has asked for the list of nodes, and may "
                                    "bypass this gateway; turn its auto-discovery off");
    }
}

/* -- actions ----------------------------------------------------------------------------------- */

static void
wake_at(struct gateway_io *g, usec_t at)
{
    usec_t in = (g->up_at != 0 && g->up_at < at ? g->up_at : at) - clock_now();

    ev_now_update(g->config.loop->ev);
    loop_set_timer(g->config.loop, &g->wake, in > USEC_PER_MSEC ? in : USEC_PER_MSEC);
}

static void
members_save(struct gateway_io *g)
{
    struct buf members = { 0 };

    if (gateway_write_members(g->core, &members)) {
        g->config.saved_members(g->config.arg, slice_of(members.ptr, members.len));
    }
    buf_free(&members);
}

static void
apply(struct gateway_io *g, const struct gateway_out *out)
{
    struct node *n = g->config.node;

    if (out->keys != NULL) {
        keyring_file_take(peer_auth_keys(g->config.peer_auth), out->keys);
        cluster_io_keys_show(n, out->keys);
        log_line(LOG_LEVEL_INFO, "gateway: using %u cluster keys; key %016llx encrypts",
                 out->keys->count, (unsigned long long)out->keys->key[0].id);
    }
    if (out->view != NULL) {
        view_events_tell(n, out->view, g->config.loop->now);
        view_reclaim_publish(&g->views, out->view);
        worker_threads_wake(g->workers, UINT64_MAX >> (NODE_WORKERS_MAX - n->worker_count));
        g->config.changed(g->config.arg);
        members_save(g);
    }
    for (size_t i = 0; i < out->call_count; i++) {
        cluster_conns_call(&g->conns, PEER_SYNC, &out->call[i], 0);
    }
    if (out->has_switched) {
        log_line(LOG_LEVEL_WARNING,
                 "gateway: its cluster no longer answers; now using the other or restarted cluster "
                 "at \"%.100s\" (join)",
                 g->join);
    }
    status_publish(g, out->is_lost);
    clients_warn(g);
    if (out->is_lost) {
        gateway_seeds_widen(&g->seeds);
    }
    if (g->up_at != 0 && (view_of(g)->ring_ops > 0 || g->config.loop->now >= g->up_at)) {
        g->up_at = 0;
        g->config.up(g->config.arg);
    }
    bool is_held = !out->is_lost && g->refused_until != 0 && g->refused_until < out->wake_at;

    wake_at(g, is_held ? g->refused_until : out->wake_at);
}

static void
tick(struct gateway_io *g)
{
    struct gateway_out out;

    gateway_tick(g->core, g->config.loop->now, &out);
    apply(g, &out);
    view_reclaim_sweep(&g->views);
}

static void
on_wake(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    tick(w->data);
}

static void
on_news(struct ev_loop *ev, struct ev_async *w, int events)
{
    struct gateway_io *g = w->data;
    struct addr *addr = g->isolation.seed;
    struct gateway_out out;
    node_id doubted;
    size_t count;
    bool is_new;

    (void)ev;
    (void)events;
    if (g->workers == NULL) {
        return;
    }
    count = gateway_seeds_get(&g->seeds, addr, &is_new);
    if (is_new) {
        g->isolation.seed_count = count;
        gateway_on_seeds(g->core, addr, count, g->config.loop->now, &out);
        apply(g, &out);
    }
    doubted = atomic_exchange(&g->doubted, 0);
    if (doubted != 0) {
        gateway_on_doubt(g->core, doubted, g->config.loop->now, &out);
        apply(g, &out);
    }
}

/* Any thread. */
static void
news_signal(void *arg)
{
    struct gateway_io *g = arg;

    ev_async_send(g->config.loop->ev, &g->news);
}

/* -- push/pull --------------------------------------------------------------------------------- */

static bool
on_greeted(void *arg, bool calls, const struct addr *addr, const struct peer_hello *h)
{
    (void)arg;
    (void)calls;
    (void)addr;
    (void)h;
    return true; /* the state shows which cluster it is */
}

static bool
on_request(void *arg, bool calls, bool secret, const struct addr *to, struct buf *out)
{
    (void)calls;
    (void)secret;
    (void)to;
    return gateway_write_request(((struct gateway_io *)arg)->core, out);
}

static void
on_synced(void *arg, bool calls, bool secret, const struct addr *from, struct slice bytes)
{
    struct gateway_io *g = arg;
    struct gateway_out out;

    (void)calls;
    gateway_on_state(g->core, from, secret, bytes, g->config.loop->now, &out);
    answer_note(g, from, out.answer);
    if (out.answer == GATEWAY_ANSWER_RING || out.answer == GATEWAY_ANSWER_EARLY) {
        gateway_seeds_settle(&g->seeds, from);
    }
    apply(g, &out);
    if (secret) {
        secret_wipe_stack(); /* it held keys */
    }
}

static void
on_odd(void *arg, const struct addr *from, const struct peer_hello *h, enum peer_verdict verdict,
       const char *why)
{
    (void)from;
    (void)h;
    (void)verdict;
    (void)why;
    metric_add(&((struct gateway_io *)arg)->config.node->shared, M_GOSSIP_BAD, 1);
}

/* A seed that is down matters only while no node answers. */
static void
on_ended(void *arg, const struct cluster_conns_result *r)
{
    struct gateway_io *g = arg;
    char place[ADDR_TEXT_MAX];
    bool is_down = r->end == CLUSTER_CONNS_FAILED;
    enum reply_code cause = cluster_io_failure_reply(r);

    isolation_note(&g->isolation, &r->addr, r->end == CLUSTER_CONNS_DONE ? r->hello.from : 0);
    if (r->end == CLUSTER_CONNS_DONE) {
        atomic_store(&g->config.node->seeds, isolation_judge_seeds(&g->isolation, view_of(g)));
        return;
    }
    metric_add(&g->config.node->shared, M_CLUSTER_SYNC_FAILS, 1);
    if (cause != RPL_GATEWAY_LOST) {
        cause_note(g, cause);
    }
    if (cause != RPL_GATEWAY_LOST && cause != RPL_GATEWAY_PORT) {
        g->seeds.may_widen = false; /* a node is there, and refuses */
    }
    if ((g->logged != RPL_OK || !is_down) &&
        loop_is_due(g->config.loop, is_down ? &g->down_log_at : &g->refusal_log_at, LOG_EVERY)) {
        log_line(LOG_LEVEL_WARNING, "gateway: cannot get the ring from %s: %s%s; retrying",
                 addr_print(&r->addr, place), is_down ? "" : "it ",
                 cluster_io_failure_text(view_of(g), r));
    }
    if (loop_is_due(g->config.loop, &g->refresh_at, USEC_PER_SEC)) {
        gateway_seeds_refresh(&g->seeds);
    }
}

static const struct cluster_conns_ops conns_ops = {
    .greeted = on_greeted,
    .synced = on_synced,
    .state = on_request,
    .odd = on_odd,
    .ended = on_ended,
};

/* -- life cycle -------------------------------------------------------------------------------- */

static err_t
core_make(struct gateway_io *g, struct err_detail *d)
{
    struct node *n = g->config.node;
    const struct keyring_file *file = peer_auth_keys(g->config.peer_auth);
    struct gateway_config config = { .settings = n->settings,
                                     .metrics = &n->shared,
                                     .inbox = &n->inbox };
    struct keyring ring = { 0 };
    err_t e = local_member_make_gateway(n->settings, g->config.client_port, &config.self, d);

    if (e) {
        return e;
    }
    if (getrandom(&config.seed, sizeof config.seed, 0) != sizeof config.seed) {
        return err_set(d, ERR_IO, "getrandom(): %s", strerror(errno));
    }
    if (file != NULL) {
        ring = keyring_file_ring(file);
        config.keys = &ring;
        cluster_io_keys_show(n, &ring);
    }
    g->core = gateway_new(&config, clock_now());
    secret_wipe(&ring, sizeof ring);
    return g->core != NULL ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the gateway");
}

static err_t
parts_make(struct gateway_io *g, struct err_detail *d)
{
    const struct settings *s = g->config.node->settings;
    uint16_t port = settings_cluster_port(s, g->config.client_port);
    struct seeds_config seeds = { .list = settings_text(s, SETTING_join, g->join),
                                  .port = port != 0 ? port : CLUSTER_IO_PORT_DEFAULT,
                                  .interval = SEEDS_EVERY,
                                  .changed = news_signal,
                                  .arg = g };
    err_t e = cluster_conns_open(&g->conns, g->config.loop, g->config.peer_auth, &conns_ops, g);

    e = e ? err_set(d, ERR_NOMEM, "out of file descriptors") : core_make(g, d);
    if (e) {
        return e;
    }
    g->conns.timeout = (s->cluster.gossip_profile == SETTINGS_PROFILE_WAN ? 5 : 1) * USEC_PER_SEC;
    g->conns.self = (struct peer_hello){ .version_min = CLUSTER_VERSION_MIN,
                                         .version_max = CLUSTER_VERSION,
                                         .label = gossip_codec_label(s->cluster.cluster_name),
                                         .from = gateway_self(g->core)->id,
                                         .nonce = gateway_self(g->core)->nonce,
                                         .features = gateway_self(g->core)->features };
    return gateway_seeds_start(&g->seeds, &seeds, s->cluster.cluster_port == 0, d);
}

err_t
gateway_io_new(const struct cluster_io_config *config, struct gateway_io **ret,
               struct err_detail *d)
{
    struct gateway_io *g = calloc(1, sizeof *g);
    err_t e;

    if (g == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the gateway");
    }
    g->config = *config;
    g->views.node = config->node;
    g->logged = RPL_OK;
    ev_timer_init(&g->wake, on_wake, 0., 0.);
    ev_async_init(&g->news, on_news);
    g->wake.data = g->news.data = g;
    ev_async_start(config->loop->ev, &g->news);
    e = parts_make(g, d);
    if (e) {
        gateway_io_stop(g);
        gateway_io_free(g);
        return e;
    }
    *ret = g;
    return ERR_OK;
}

void
gateway_io_start(struct gateway_io *g, struct worker_threads *workers, struct slice members)
{
    char name[CLUSTER_NAME_MAX];

    log_line(LOG_LEVEL_INFO, "gateway: this is gateway %s of \"%s\"",
             cluster_member_name(gateway_self(g->core), name),
             g->config.node->settings->cluster.cluster_name);
    keyring_file_try(peer_auth_keys(g->config.peer_auth)); /* as the unprivileged user */
    g->workers = workers;
    g->config.loop->now = clock_now();
    g->up_at = g->config.loop->now + FIRST_WAIT;
    gateway_restore_members(g->core, members, g->config.loop->now);
    tick(g);
    news_signal(g);
}

struct peer_hello
gateway_io_hello(const struct gateway_io *g)
{
    return g != NULL ? g->conns.self : (struct peer_hello){ 0 };
}

void
gateway_io_poll(struct gateway_io *g)
{
    if (g != NULL && g->workers != NULL && gateway_inbox_has_state(&g->config.node->inbox)) {
        tick(g);
    }
}

void
gateway_io_follow_settings(struct gateway_io *g)
{
    char join[SETTINGS_TEXT_MAX];
    struct err_detail d = { "" };

    if (g == NULL || g->seeds.own == NULL ||
        strcmp(settings_text(g->config.node->settings, SETTING_join, join), g->join) == 0) {
        return;
    }
    if (seeds_set(g->seeds.own, join, &d) ||
        (g->seeds.fallback != NULL && seeds_set(g->seeds.fallback, join, &d))) {
        log_line(LOG_LEVEL_ERROR, "seeds: %s; keeping the previous seeds", d.text);
        return;
    }
    memcpy(g->join, join, strlen(join) + 1);
    members_save(g);
}

void
gateway_io_report(struct gateway_io *g, node_id id, enum member_evidence what)
{
    if (g != NULL && what == EVIDENCE_DIFFERS) {
        atomic_store(&g->doubted, id);
        news_signal(g);
    }
}

void
gateway_io_keys_reload(struct gateway_io *g)
{
    struct keyring_file *file =
        g == NULL || g->workers == NULL ? NULL : peer_auth_keys(g->config.peer_auth);
    struct gateway_out out;
    struct keyring ring;

    if (file != NULL && keyring_file_reload(file, &ring)) {
        if (atomic_load(&g->config.node->inbox.problem) == RPL_OK) {
            cluster_io_keys_warn_if_dropped(g->config.node, &ring);
        }
        gateway_on_keys(g->core, &ring, g->config.loop->now, &out);
        apply(g, &out);
        secret_wipe(&ring, sizeof ring);
    }
    secret_wipe_stack(); /* it held the key file */
}

void
gateway_io_keys_step(struct gateway_io *g)
{
    const struct keyring *wanted = g == NULL || g->workers == NULL
                                       ? NULL
                                       : keyring_file_wanted(peer_auth_keys(g->config.peer_auth));
    struct gateway_out out;

    if (wanted != NULL && !keyring_file_is_resumed(peer_auth_keys(g->config.peer_auth)) &&
        atomic_load(&g->config.node->inbox.problem) != RPL_OK) {
        gateway_on_keys(g->core, wanted, g->config.loop->now, &out);
        apply(g, &out);
        secret_wipe_stack();
    }
}

void
gateway_io_stop(struct gateway_io *g)
{
    if (g == NULL) {
        return;
    }
    gateway_seeds_stop(&g->seeds);
    g->workers = NULL;
    cluster_conns_close(&g->conns);
    ev_timer_stop(g->config.loop->ev, &g->wake);
    ev_async_stop(g->config.loop->ev, &g->news);
}

void
gateway_io_free(struct gateway_io *g)
{
    if (g != NULL) {
        gateway_free(g->core);
        view_reclaim_free(&g->views);
        free(g);
    }
}
