#include "daemon/cluster/cluster_io.h"
#include "base/log.h"
#include "cluster/view.h"
#include "daemon/client/worker_threads.h"
#include "daemon/cluster/cluster_io_impl.h"
#include "daemon/cluster/cluster_log.h"
#include "daemon/cluster/local_member.h"
#include "daemon/os/systemd.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/stats/own_findings.h"
#include "node/stats/watch.h"
#include "proto/gossip_codec.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define GOSSIP_LOG_EVERY (10 * USEC_PER_SEC)

usec_t
cluster_io_scale(const struct cluster_io *g, usec_t lan)
{
    return g->settings->cluster.gossip_profile == SETTINGS_PROFILE_WAN ? 5 * lan : lan;
}

bool
cluster_io_may_log(const struct cluster_io *g, usec_t *next)
{
    return loop_is_due(g->config.loop, next, GOSSIP_LOG_EVERY);
}

/* Unlike a gateway, a node does not try the default port. Another cluster may run there, and the
 * two would merge for good. */
static void
seed_port_warn(const struct cluster_io *g)
{
    uint16_t port = (uint16_t)g->places.port;

    if (g->settings->cluster.cluster_port >= 0 && port != CLUSTER_IO_PORT_DEFAULT &&
        !membership_has_met(g->membership) && g->seeds != NULL && seeds_have_port(g->seeds, port) &&
        membership_is_provisional(g->membership)) {
        log_line(LOG_LEVEL_WARNING, "cluster: seeds without a port are called on this node's "
                 "cluster port, %u; write HOST:%d in join if they use the default", port,
                 CLUSTER_IO_PORT_DEFAULT);
    }
}

/* Warns if a node with seeds is alone: the cluster may be partitioned. */
static void
alone_log(struct cluster_io *g)
{
    bool was = g->is_alone;

    g->is_alone = g->is_up && g->join[0] != '\0' &&
                  membership_alive(g->membership) <= 1;
    if (g->is_alone && !was && g->settings->cluster.witness) {
        log_line(LOG_LEVEL_NOTICE, "cluster: the witness waits for nodes at \"%.100s\" (join)",
                 g->join);
    } else if (g->is_alone && !was) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster: no other member found at \"%.100s%s\" (join); serving alone and "
                 "retrying",
                 g->join, strlen(g->join) > 100 ? "..." : "");
        seed_port_warn(g);
    } else if (was && !g->is_alone) {
        log_line(LOG_LEVEL_NOTICE, "cluster: other members found; %zu members",
                 membership_alive(g->membership));
    }
}

/* -- membership actions ------------------------------------------------------------------------ */

static void
wake_at(struct cluster_io *g, usec_t at)
{
    usec_t in = at - clock_now();

    ev_now_update(g->config.loop->ev);
    loop_set_timer(g->config.loop, &g->wake, in > USEC_PER_MSEC ? in : USEC_PER_MSEC);
}

void
cluster_io_hurry(struct cluster_io *g)
{
    wake_at(g, 0);
}

static bool
node_has_items(const struct node *n)
{
    struct metrics_sum sum;

    node_metrics(n, &sum);
    return sum.value[M_CURR_ITEMS] > 0;
}

static void
event_report(struct cluster_io *g, const struct membership_event *e)
{
    struct node *n = g->config.node;
    usec_t now = g->config.loop->now;
    struct watch_from here = { n->watches, &n->shared, node_time(n, now) };
    bool is_empty =
        (e->kind == MEMBERSHIP_MERGED || e->kind == MEMBERSHIP_COMPARES) && !node_has_items(n);

    cluster_log_event(g->membership, e, is_empty);
    cluster_log_comparison(&g->reasons, e, is_empty, now);
    cluster_log_tell(g->membership, &here, e);
    cluster_log_keep(g->membership, n->history, e);
    if (e->kind == MEMBERSHIP_MEMBER && e->change == SWIM_CONFLICT) {
        duplicate_log_note(&g->duplicates, &e->info, &e->addr, now);
        if (e->info.id == g->self.id && g->config.id_taken != NULL) {
            /* Gossip may only remember this node's last run. An answer proves another process. */
            g->twin = e->addr;
            cluster_conns_call(&g->conns, PEER_SYNC, &e->addr, 0);
        }
    }
    if (e->kind == MEMBERSHIP_AWAITS) {
        g->config.shut_out(g->config.arg);
    }
}

/* Shows what membership has found out about the seeds. */
static void
findings_follow(struct cluster_io *g)
{
    struct node *n = g->config.node;

    n->config.has_unsaved_seeds = g->added != NULL && atomic_load(&n->seeds) != JOIN_OK &&
                                  membership_view(g->membership)->count > 1;
    cluster_io_review_refusal(g);
    own_findings_set(n, FINDING_no_other_seed, membership_depends_on_calls(g->membership));
}

static void
stop_follow(struct cluster_io *g, bool exits)
{
    if (!g->has_left && membership_has_left(g->membership)) {
        g->has_left = true;
        if (!exits && membership_phase(g->membership) == PHASE_UP) {
            log_line(LOG_LEVEL_INFO, "cluster: all nodes are stopping, no failover; they resume "
                     "with their data when all are back");
        }
    }
    if (exits && !g->has_exited) {
        g->has_exited = true;
        sync_log_stop(g->config.node, membership_view(g->membership));
        g->config.left(g->config.arg);
    }
}

static void
members_save(struct cluster_io *g)
{
    struct buf members = { 0 };

    if (membership_write_members(g->membership, &members)) {
        g->config.saved_members(g->config.arg, slice_of(members.ptr, members.len));
    }
    buf_free(&members);
}

void
cluster_io_apply(struct cluster_io *g, const struct membership_out *out)
{
    wake_at(g, out->wake_at); /* first: a call that fails at once hastens it */
    if (out->keys != NULL) {
        cluster_io_keys_take(g, out->keys);
    }
    if (out->votes.len > 0) {
        g->config.saved_votes(g->config.arg, out->votes, out->votes_number);
    }
    if (out->ring.len > 0) {
        g->config.saved_ring(g->config.arg, out->ring);
    }
    if (out->view != NULL) {
        view_reclaim_publish(&g->views, out->view);
        worker_threads_wake(g->workers, UINT64_MAX >> (64 - g->config.node->worker_count));
        g->config.changed(g->config.arg);
        members_save(g);
    }
    for (size_t i = 0; i < out->send_count; i++) {
        const struct membership_datagram *s = &out->send[i];

        /* The protocol tolerates packet loss. */
        if (!cluster_sockets_send(&g->places, &s->addr, s->bytes.ptr, s->bytes.len)) {
            metric_add(&g->config.node->shared, M_GOSSIP_UNSENT, 1);
        }
    }
    for (size_t i = 0; i < out->sync_count; i++) {
        cluster_conns_call(&g->conns, PEER_SYNC, &out->sync[i], 0);
    }
    for (size_t i = 0; i < out->tcp_count; i++) {
        cluster_conns_call(&g->conns, PEER_PROBE, &out->tcp[i].addr, out->tcp[i].id);
    }
    for (size_t i = 0; i < out->note_count; i++) {
        event_report(g, &out->note[i]);
    }
    cluster_log_dead_members(&g->dead, membership_view(g->membership), g->config.loop->now);
    stop_follow(g, out->exits);
    findings_follow(g);
    if (!g->is_up && membership_is_up(g->membership)) {
        g->is_up = true;
        g->config.up(g->config.arg);
        alone_log(g);
    } else if (g->is_alone) {
        alone_log(g);
    }
}

/* Extends systemd's start timeout while locked out: after a restart the node might not detect
 * it. */
static void
shut_out_tell(struct cluster_io *g)
{
    if (membership_is_locked_out(g->membership) && cluster_io_may_log(g, &g->shut_next)) {
        g->config.shut_out(g->config.arg);
        systemd_notify("EXTEND_TIMEOUT_USEC=120000000\nSTATUS=waiting: no cluster key in common "
                       "with the other nodes (cluster_keys)");
    }
}

static void
gossip_on_wake(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct cluster_io *g = w->data;
    struct membership_out out;

    (void)ev;
    (void)events;
    view_reclaim_sweep(&g->views);
    cluster_sockets_resume(&g->places);
    if (membership_discards(g->membership) && g->config.discard(g->config.arg)) {
        membership_has_discarded(g->membership);
    }
    membership_tick(g->membership, g->config.loop->now, &out);
    cluster_io_apply(g, &out);
    shut_out_tell(g);
    sync_log_step(&g->sync_log, g->config.node, membership_view(g->membership),
                  g->config.loop->now);
}

/* -- socket callbacks -------------------------------------------------------------------------- */

static void
gossip_on_datagram(void *arg, const struct addr *from, size_t n)
{
    struct cluster_io *g = arg;
    struct membership_out out;

    if (n > sizeof g->places.rx) {
        metric_add(&g->config.node->shared, M_GOSSIP_BAD, 1);
        return;
    }
    membership_datagram(g->membership, from, slice_of(g->places.rx, n), g->config.loop->now, &out);
    cluster_io_apply(g, &out);
}

static void
gossip_on_accepted(void *arg, int fd, const struct addr *from)
{
    cluster_conns_accept(&((struct cluster_io *)arg)->conns, fd, from);
}

/* Retried at the next wake-up.  The shortage is process-wide, and clients have priority. */
static void
gossip_on_starved(void *arg, int error)
{
    struct cluster_io *g = arg;

    if (cluster_io_may_log(g, &g->odd_next)) {
        log_line(LOG_LEVEL_WARNING, "cluster: cannot accept connections: %s", strerror(error));
    }
}

static const struct cluster_sockets_ops gossip_sockets = {
    .datagram = gossip_on_datagram,
    .accepted = gossip_on_accepted,
    .starved = gossip_on_starved,
};

/* -- public interface -------------------------------------------------------------------------- */

node_id
cluster_io_id(const struct cluster_io *g)
{
    return g == NULL ? 0 : g->self.id;
}

struct peer_hello
cluster_io_hello(const struct cluster_io *g)
{
    return g == NULL ? (struct peer_hello){ 0 } : g->conns.self;
}

/* Builds the local member info and hello. */
static err_t
introduce(struct cluster_io *g, struct err_detail *d)
{
    struct local_member_config config = {
        .settings = g->settings,
        .places = &g->places,
        .seeds = g->seeds,
        .client_port = g->config.client_port,
    };
    bool is_placeholder;
    err_t e = local_member_make(&config, &g->self, &is_placeholder, d);

    if (!e && g->settings->process.node_id[0] == '\0') {
        g->self.id = g->config.choose_id(g->config.arg, &g->self, is_placeholder);
    }
    (void)cluster_sockets_advertise(&g->places, &g->self.addr); /* host may be a NAT's address */
    g->conns.self = (struct peer_hello){
        .version_min = CLUSTER_VERSION_MIN,
        .version_max = CLUSTER_VERSION,
        .label = gossip_codec_label(g->settings->cluster.cluster_name),
        .from = g->self.id,
        .nonce = g->self.nonce,
        .features = CLUSTER_IDENTITY,
    };
    return e;
}

static err_t
watchers_init(struct cluster_io *g)
{
    err_t e =
        cluster_conns_open(&g->conns, g->config.loop, g->config.peer_auth, &cluster_io_tcp_ops, g);

    g->conns.timeout = cluster_io_scale(g, USEC_PER_SEC);
    ev_timer_init(&g->wake, gossip_on_wake, 0., 0.);
    g->wake.data = g;
    ev_async_init(&g->news, cluster_io_on_event);
    g->news.data = g;
    ev_async_start(g->config.loop->ev, &g->news);
    return e;
}

err_t
cluster_io_new(const struct cluster_io_config *config, struct cluster_io **ret,
               struct err_detail *d)
{
    struct cluster_io *g = calloc(1, sizeof *g);
    struct membership_config membership = { .metrics = &config->node->shared };
    struct keyring ring;
    err_t e;

    if (g == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for the cluster");
    }
    g->config = *config;
    g->settings = config->node->settings;
    (void)settings_text(g->settings, SETTING_join, g->join);
    g->views.node = config->node;
    pthread_mutex_init(&g->lock, NULL);
    e = watchers_init(g) == ERR_OK ? ERR_OK : err_set(d, ERR_NOMEM, "out of file descriptors");
    if (!e) {
        e = cluster_sockets_open(&g->places, g->settings, config->client_port, d);
    }
    if (!e) {
        e = cluster_io_resolve(g, g->join, &g->seeds, d);
    }
    if (!e) {
        e = introduce(g, d);
    }
    if (!e) {
        membership.settings = g->settings;
        membership.self = g->self;
        membership.node = config->node;
        membership.heartbeat = &config->node->heartbeat;
        membership.had_peers = g->places.had_peers;
        membership.keys = cluster_io_keys_ring(g, &ring);
        membership.seed = g->self.nonce ^ g->self.id ^ (uint64_t)clock_nsec() << 20;
        g->membership = membership_new(&membership, clock_now());
        e = g->membership != NULL ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the cluster");
    }
    if (e) {
        cluster_io_stop(g);
        cluster_io_free(g);
        return e;
    }
    *ret = g;
    return ERR_OK;
}

void
cluster_io_write_ports(const struct cluster_io *g, FILE *out)
{
    if (g != NULL) {
        fprintf(out, "CLUSTER: %u\n", g->places.port);
    }
}

void
cluster_io_recovers(struct cluster_io *g)
{
    view_reclaim_publish(&g->views, membership_first_view(g->membership));
}

usec_t
cluster_io_was_whole_at(const struct cluster_io *g, struct slice saved_ring)
{
    return g == NULL ? 0 : membership_saved_whole_at(g->membership, saved_ring);
}

bool
cluster_io_resume(struct cluster_io *g, const struct last_run_files *files)
{
    assert(g->workers == NULL);
    return membership_resume(g->membership, files, clock_now());
}

void
cluster_io_start(struct cluster_io *g, struct worker_threads *workers)
{
    char place[ADDR_TEXT_MAX], name[CLUSTER_NAME_MAX];
    struct membership_out out;

    assert(g->workers == NULL);
    g->workers = workers;
    g->config.loop->now = clock_now();
    log_line(LOG_LEVEL_INFO, "cluster: this is node %s of \"%s\", advertised at %s",
             cluster_member_name(&g->self, name), g->settings->cluster.cluster_name,
             addr_print(&g->self.addr, place));
    cluster_io_keys_begin(g);
    cluster_sockets_start(&g->places, g->config.loop, &gossip_sockets, g);
    (void)membership_seeds_unresolved(g->membership, g->seeds != NULL); /* not read yet */
    membership_tick(g->membership, g->config.loop->now, &out);
    cluster_io_apply(g, &out);
    cluster_io_follow_settings(g); /* they may have changed during the recovery */
    cluster_io_take_seeds(g);
}

void
cluster_io_leave(struct cluster_io *g, bool for_good)
{
    struct membership_out out;

    if (g->workers == NULL || g->has_left) {
        return;
    }
    g->leaves = true;
    membership_leave(g->membership, for_good, clock_now(), &out);
    cluster_io_apply(g, &out);
}

void
cluster_io_stop(struct cluster_io *g)
{
    struct ev_loop *ev;

    if (g == NULL) {
        return;
    }
    ev = g->config.loop->ev;
    seeds_stop(g->seeds);
    seeds_stop(g->added);
    seeds_stop(g->requested);
    g->seeds = g->added = g->requested = NULL;
    cluster_conns_close(&g->conns);
    cluster_sockets_close(&g->places);
    ev_timer_stop(ev, &g->wake);
    g->leaves = true;
    ev_async_stop(ev, &g->news);
}

struct buf
cluster_io_clean_stop(const struct cluster_io *g)
{
    struct buf ret = { 0 };

    if (g != NULL && !membership_write_clean_stop(g->membership, &ret)) {
        ret.len = 0;
    }
    return ret;
}

void
cluster_io_free(struct cluster_io *g)
{
    if (g == NULL) {
        return;
    }
    membership_free(g->membership);
    view_reclaim_free(&g->views);
    sync_log_fini(&g->sync_log);
    pthread_mutex_destroy(&g->lock);
    free(g);
}
