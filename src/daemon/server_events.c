#include "config.h"

#include "daemon/server_events.h"
#include "base/log.h"
#include "daemon/client/cyrus.h"
#include "daemon/client/wallclock.h"
#include "daemon/config_relay.h"
#include "daemon/config_reload.h"
#include "daemon/http/http.h"
#include "daemon/maintenance.h"
#include "daemon/os/logger.h"
#include "daemon/os/stop_deadline.h"
#include "daemon/region/region_thread.h"
#include "settings/region_list.h"
#include "daemon/os/systemd.h"
#include "daemon/peer/keyring_file.h"
#include "daemon/peer/peer_auth.h"
#include "daemon/renewal.h"
#include "node/auth/auth.h"
#include "node/core/node.h"
#include "node/stats/own_findings.h"
#include "node/stats/watch.h"
#include "node/wal/wal_hang.h"
#include "store/store.h"
#include "store/store_admin.h"
#include "store/store_replication.h"

#include <signal.h>
#include <string.h>
#include <sysexits.h>

/* Clients wait this long for a recovery: a short one then costs no miss and no write. */
#define BACKLOG_SECONDS 0.25
#define DISK_SECONDS    ((double)WAL_HANG_LOOK_EVERY / USEC_PER_SEC)

/*
 * Stops after other nodes have taken over this node's keys; a second call stops at once.  A cluster
 * node always answers pending requests first, so that its clients fail over without errors.
 */
static void
server_begin_stop(struct server *srv, bool graceful)
{
    (void)stop_deadline_start(srv->settings);
    srv->graceful = graceful || srv->gateway != NULL ||
                    (srv->gossip != NULL && srv->state != SERVER_LEAVING);
    if (srv->gossip == NULL || srv->state == SERVER_LEAVING || server_events_is_loading(srv)) {
        loop_stop(&srv->loop);
        return;
    }
    srv->state = SERVER_LEAVING;
    systemd_notify("STOPPING=1\nSTATUS=leaving the cluster");
    cluster_io_leave(srv->gossip, graceful);
}

/* Executes a client's request in node->request. */
static void
server_obey(struct server *srv)
{
    enum node_request request = (enum node_request)atomic_exchange_explicit(
        &srv->node->request, NODE_REQUEST_NONE, memory_order_relaxed);

    switch (request) {
    case NODE_REQUEST_NONE:
        return;
    case NODE_REQUEST_STOP:
    case NODE_REQUEST_STOP_GRACEFUL:
        server_begin_stop(srv, request == NODE_REQUEST_STOP_GRACEFUL);
        return;
    case NODE_REQUEST_DRAIN:
        if (srv->state != SERVER_LEAVING) {
            log_line(LOG_LEVEL_INFO, "cluster: client request to drain; this node exits when its "
                     "data is transferred");
            server_begin_stop(srv, true);
        }
        return;
    }
}

static void
server_on_signal(struct ev_loop *ev, struct ev_signal *w, int events)
{
    struct server *srv = w->data;

    (void)ev;
    (void)events;
    if (w->signum == SIGHUP) {
        log_line(LOG_LEVEL_INFO, "signal: HUP, %s",
                 logger_has_file() ? "reopening the log" : "reloading files");
        if (srv->state == SERVER_SERVING) {
            systemd_notify_reloading();
        }
        logger_reopen();
        renewal_force(srv->renewal);
        return;
    }
    server_obey(srv); /* a client's request may have come first */
    if (srv->state == SERVER_LEAVING && !srv->signalled) {
        /* A client has already started the drain; the service manager's signal must not abort
         * it. */
        srv->signalled = true;
        log_line(LOG_LEVEL_INFO, "signal: %s, already stopping; another signal exits immediately",
                 strsignal(w->signum));
        return;
    }
    srv->signalled = true;
    log_line(LOG_LEVEL_INFO, "signal: %s, stopping%s", strsignal(w->signum),
             w->signum == SIGUSR1 ? " after pending replies" : "");
    server_begin_stop(srv, w->signum == SIGUSR1);
}

void
server_events_watch_signals(struct server *srv)
{
    static const int number[SERVER_SIGNALS] = {
        [SERVER_TERM] = SIGTERM,
        [SERVER_INT] = SIGINT,
        [SERVER_USR1] = SIGUSR1,
        [SERVER_HUP] = SIGHUP,
    };

    for (int i = 0; i < SERVER_SIGNALS; i++) {
        ev_signal_init(&srv->signal[i], server_on_signal, number[i]);
        srv->signal[i].data = srv;
        ev_signal_start(srv->loop.ev, &srv->signal[i]);
    }
}

void
server_events_unwatch_signals(struct server *srv)
{
    for (int i = 0; i < SERVER_SIGNALS; i++) {
        if (ev_is_active(&srv->signal[i])) {
            ev_signal_stop(srv->loop.ev, &srv->signal[i]);
        }
    }
}

/* Only wakes the loop; server_events_poll() follows. */
static void
server_on_missed(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)w;
    (void)events;
}

static void
server_on_member_request(void *arg, struct member_request *r)
{
    member_query_post(((struct server *)arg)->members, r);
}

static void
server_on_member_reply(void *arg, unsigned worker)
{
    worker_threads_wake(((struct server *)arg)->workers, UINT64_C(1) << worker);
}

err_t
server_events_open_members(struct server *srv, struct err_detail *d)
{
    srv->members = member_query_new(srv->node, srv->peer_auth,
                                    srv->gateway != NULL ? gateway_io_hello(srv->gateway)
                                                         : cluster_io_hello(srv->gossip));
    srv->node->members =
        (struct node_members){ server_on_member_request, server_on_member_reply, srv };
    return srv->members != NULL ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory");
}

/* Follows a node that requires encryption.  If that would cut off a process without keys, the next
 * refused connection causes another attempt. */
static void
server_require_encryption(struct node *n)
{
    struct settings *draft = node_config_begin(n);
    bool has_changed = draft->cluster.cluster_encrypt == SETTINGS_ENCRYPT_ACCEPT &&
                       !settings_set_live(draft, "cluster_encrypt", "require", NULL) &&
                       !config_guard_check_peers(n->view, n->gateways, n->settings, draft, NULL) &&
                       !node_config_commit(n, NULL, NULL);

    node_config_end(n);
    if (has_changed) {
        log_line(LOG_LEVEL_NOTICE, "cluster: another node requires encryption, so this process "
                 "does too; remove cluster_encrypt from its configuration");
    }
}

/* Saves what is known of logins, and lets the workers close the connections of removed users. */
static void
server_follow_logins(struct server *srv)
{
    const char *users = auth_users(srv->node->auth);

    known_names_save(&srv->names, srv->node, srv->files);
    known_guards_follow(&srv->guards, srv->node, srv->files);
    if (users != srv->users) {
        srv->users = users;
        worker_threads_follow_settings(srv->workers);
    }
}

/* Logs changed settings, wakes the threads that cache them, and relays "config spread". */
static void
server_follow_settings(struct server *srv)
{
    struct node *n = srv->node;

    if (keyring_file_poll(peer_auth_keys(srv->peer_auth))) {
        cluster_io_keys_tell_saved(srv->gossip);
    }
    n->config.unsaved[SETTING_cluster_keys] =
        keyring_file_is_outdated(peer_auth_keys(srv->peer_auth));
    own_findings_set(n, FINDING_key_retired,
                     keyring_file_refuses_retired(peer_auth_keys(srv->peer_auth)));
    if (peer_auth_take_demand(srv->peer_auth)) {
        server_require_encryption(n);
    }
    if (config_reload_log(srv->reload, n, srv->loop.now)) {
        cluster_io_follow_settings(srv->gossip);
        gateway_io_follow_settings(srv->gateway);
        udp_follow_rate(&srv->udp);
        maintenance_wake(srv->maintenance);
        acceptor_follow_settings(&srv->acceptor);
        worker_threads_follow_settings(srv->workers);
    }
    if (srv->requires_login != node_requires_login(n)) { /* that can follow the cluster */
        srv->requires_login = !srv->requires_login;
        worker_threads_follow_settings(srv->workers); /* closes connections without a login */
    }
    http_follow_settings(srv->http);
    if (config_reload_has_missed(srv->reload) && !ev_is_active(&srv->missed) &&
        !ev_is_pending(&srv->missed)) {
        ev_timer_init(&srv->missed, server_on_missed, 1., 0.);
        ev_timer_start(srv->loop.ev, &srv->missed);
    }
    if (atomic_load_explicit(&n->config.unsent, memory_order_relaxed) != NULL) {
        config_relay_start(srv->members, atomic_exchange(&n->config.unsent, NULL));
    }
}

static void server_look_at_flash(struct server *srv);
static void server_look_at_disk(struct server *srv);

/* Without the thread, the changes overflow their inboxes, and the other members report this one. */
static void
server_follow_regions(struct server *srv)
{
    struct err_detail d;

    if (srv->regions == NULL && srv->maintenance != NULL && srv->gossip != NULL &&
        region_list_is_set(srv->settings) &&
        region_thread_start(srv->node, &srv->loop, srv->workers, &srv->regions, &d)) {
        log_line(LOG_LEVEL_ERROR, "regions: %s", d.text);
    }
}

void
server_events_poll(void *arg)
{
    struct server *srv = arg;

    if (srv->node == NULL) {
        return;
    }
    wallclock_follow(srv->node);
    server_obey(srv);
    if (store_is_asked(srv->node->store)) {
        maintenance_wake(srv->maintenance);
    }
    if (srv->state == SERVER_LOADING) {
        server_look_at_flash(srv);
    }
    if (srv->persist != NULL) {
        server_look_at_disk(srv);
    }
    if (srv->state == SERVER_LEAVING) {
        stop_deadline_follow(srv->settings, atomic_load(&srv->node->moved_at));
    }
    acceptor_resume(&srv->acceptor);
    cluster_io_poll(srv->gossip);
    gateway_io_poll(srv->gateway);
    if (srv->workers != NULL) {
        if (renewal_poll(srv->renewal) && srv->state == SERVER_SERVING) {
            systemd_notify("READY=1"); /* the reload has ended */
        }
        server_follow_logins(srv);
        server_follow_settings(srv);
        server_follow_regions(srv);
        worker_threads_wake(srv->workers, watches_take_ready(srv->node->watches));
    }
}

static void
server_on_left(void *arg)
{
    acceptor_client_closed(&((struct server *)arg)->acceptor);
}

static void
server_on_request(void *arg)
{
    loop_wake(&((struct server *)arg)->loop);
}

void
server_events_report_ready(struct server *srv)
{
    /* A standalone node keeps standard error empty, as memcached does. */
    bool is_shown = settings_has_cluster(srv->settings) || log_to_journal();

    log_line(is_shown ? LOG_LEVEL_NOTICE : LOG_LEVEL_INFO,
             "node: magpied " MAGPIE_VERSION " serves, %s%lld thread%s",
             settings_is_gateway(srv->settings) ? "as a gateway with " : "",
             (long long)srv->settings->net.threads, srv->settings->net.threads == 1 ? "" : "s");
    systemd_notify("READY=1\nSTATUS=serving");
}

/* Starts to accept clients.  A second call does nothing. */
static void
server_accept(struct server *srv)
{
    if (!srv->open) {
        srv->open = true;
        acceptor_start(&srv->acceptor, srv->workers);
    }
}

static void
server_on_backlog(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    server_accept(w->data);
}

static void
server_begin_loading(struct server *srv, enum server_state state)
{
    bool has_begun = server_events_is_loading(srv);

    srv->state = state;
    if (has_begun) {
        return;
    }
    atomic_store_explicit(&srv->node->recovering, true, memory_order_relaxed);
    if (srv->gossip != NULL) {
        cluster_io_recovers(srv->gossip);
    }
    if (state == SERVER_RECOVERING && persist_is_new(srv->persist)) {
        return; /* there is nothing to read */
    }
    ev_timer_init(&srv->backlog, server_on_backlog, BACKLOG_SECONDS, 0.);
    srv->backlog.data = srv;
    ev_now_update(srv->loop.ev);
    ev_timer_start(srv->loop.ev, &srv->backlog);
}

static void
server_serve(struct server *srv)
{
    atomic_store_explicit(&srv->node->recovering, false, memory_order_relaxed);
    server_accept(srv);
    if (srv->state != SERVER_LEAVING) {
        srv->state = SERVER_SERVING;
    }
    if (srv->runs) {
        server_events_report_ready(srv);
    }
}

static void
server_keep_ring(struct server *srv, struct slice ring)
{
    srv->ring.len = 0;
    if (ring.len > 0 && !buf_add(&srv->ring, ring.ptr, ring.len)) {
        buf_free(&srv->ring);
    }
}

static void
server_resume(struct server *srv)
{
    struct last_run_files files = { .memory = srv->memfile.last_run,
                                    .flash = flash_thread_last_run(srv->flash),
                                    .members = known_members_last(&srv->known_members) };

    persist_last_run(srv->persist, &files);
    if (files.flash.ring.len > 0) {
        server_keep_ring(srv, files.flash.ring);
    }
    if (!cluster_io_resume(srv->gossip, &files) && srv->persist != NULL) {
        ev_timer_stop(srv->loop.ev, &srv->backlog); /* a new node joins within a second */
    }
}

/* The store is loaded: joins the cluster, or serves at once without one. */
static void
server_loaded(struct server *srv)
{
    flash_thread_serve(srv->flash);
    if (srv->gossip != NULL) {
        server_resume(srv);
        srv->state = SERVER_JOINING;
        cluster_io_start(srv->gossip, srv->workers);
    } else if (srv->gateway != NULL) {
        srv->state = SERVER_JOINING;
        gateway_io_start(srv->gateway, srv->workers, known_members_last(&srv->known_members));
    } else {
        server_serve(srv);
    }
}

/* Continues the start after the flash file. */
static err_t
server_load_disk(struct server *srv, struct err_detail *d)
{
    if (srv->persist != NULL) {
        usec_t whole_at = cluster_io_was_whole_at(srv->gossip, persist_last_ring(srv->persist));

        /* Maintenance starts later: it must not remove items during recovery (recovery_apply.h). */
        server_begin_loading(srv, SERVER_RECOVERING);
        return persist_recover(srv->persist, whole_at, d);
    }
    srv->state = SERVER_STARTING;
    err_t e = maintenance_start(srv->node, srv->workers, &srv->maintenance, d);
    if (!e) {
        server_loaded(srv);
    }
    return e;
}

err_t
server_events_load(struct server *srv, struct err_detail *d)
{
    bool loads = flash_thread_is_loading(srv->flash);
    err_t e;

    if (loads) {
        server_begin_loading(srv, SERVER_LOADING);
    }
    e = flash_thread_start(srv->flash, d);
    return e || loads ? e : server_load_disk(srv, d);
}

static void
server_look_at_flash(struct server *srv)
{
    struct err_detail d = { "out of memory for the values in the flash file" };

    if (flash_thread_is_loading(srv->flash)) {
        return;
    }
    if (flash_thread_has_failed(srv->flash) || server_load_disk(srv, &d)) {
        log_line(LOG_LEVEL_ERROR, "%s", d.text);
        srv->state = SERVER_STARTING;
        srv->code = EX_OSERR;
        loop_stop(&srv->loop);
    } else if (!server_events_is_loading(srv)) {
        startup_detach(&srv->startup);
    }
}

static void
server_on_disk_timer(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    persist_watch(((struct server *)w->data)->persist, clock_now());
}

/* Handles the end of recovery and fatal disk errors. */
static void
server_look_at_disk(struct server *srv)
{
    struct err_detail d = { "" };

    if (srv->state == SERVER_RECOVERING && persist_is_ready(srv->persist)) {
        srv->state = SERVER_STARTING;
        if (persist_serve(srv->persist, srv->workers, &d) ||
            maintenance_start(srv->node, srv->workers, &srv->maintenance, &d)) {
            log_line(LOG_LEVEL_ERROR, "%s", d.text);
            srv->code = EX_IOERR;
            loop_stop(&srv->loop);
            return;
        }
        ev_timer_init(&srv->disk, server_on_disk_timer, DISK_SECONDS, DISK_SECONDS);
        srv->disk.data = srv;
        ev_timer_start(srv->loop.ev, &srv->disk);
        startup_detach(&srv->startup);
        server_loaded(srv);
    }
    if (persist_wants_stop(srv->persist) && srv->code == 0) {
        srv->code = EX_IOERR;
        server_begin_stop(srv, false);
    }
}

/* The node has its ring entry. */
static void
server_on_up(void *arg)
{
    server_serve(arg);
}

/* The node cannot join until an operator intervenes; accept connections for that. */
static void
server_on_shut_out(void *arg)
{
    struct server *srv = arg;

    atomic_store_explicit(&srv->node->recovering, true, memory_order_relaxed);
    server_accept(srv);
}

static void
server_on_view(void *arg)
{
    maintenance_wake(((struct server *)arg)->maintenance);
}

static void
server_on_wal(void *arg)
{
    persist_wake(((struct server *)arg)->persist);
}

static void
server_on_flash_asked(void *arg)
{
    flash_thread_wake(((struct server *)arg)->flash);
}

static void
server_on_flash_progress(void *arg, uint64_t workers)
{
    worker_threads_wake(((struct server *)arg)->workers, workers);
}

static void
server_on_inquired(void *arg)
{
    cyrus_wake(((struct server *)arg)->cyrus);
}

static void
server_on_ended(void *arg)
{
    struct server *srv = arg;
    struct buf clean_stop = cluster_io_clean_stop(srv->gossip);

    persist_unserve(srv->persist, slice_of(clean_stop.ptr, clean_stop.len));
    if (srv->ring.len > 0 && clean_stop.len > 0 &&
        !buf_add(&srv->ring, clean_stop.ptr, clean_stop.len)) {
        buf_free(&srv->ring);
    }
    buf_free(&clean_stop);
    flash_thread_stop(srv->flash);
    cyrus_stop(srv->cyrus);
}

static void
server_on_ring(void *arg, struct slice facts)
{
    struct server *srv = arg;

    persist_set_ring(srv->persist, facts);
    server_keep_ring(srv, facts);
}

static void
server_on_members(void *arg, struct slice members)
{
    struct server *srv = arg;

    known_members_save(&srv->known_members, members, srv->files);
}

static bool
server_on_discard(void *arg)
{
    struct server *srv = arg;

    srv->ring.len = 0;
    return memfile_discard(&srv->memfile, srv->node);
}

static void
server_on_votes(void *arg, struct slice votes, uint64_t number)
{
    persist_set_votes(((struct server *)arg)->persist, votes, number);
}

static void
server_on_gone(void *arg)
{
    loop_stop(&((struct server *)arg)->loop);
}

static void
server_on_evidence(void *arg, node_id id, enum member_evidence what)
{
    struct server *srv = arg;

    cluster_io_report(srv->gossip, id, what);
    gateway_io_report(srv->gateway, id, what);
}

static node_id
server_choose_id(void *arg, const struct member_info *self, bool is_placeholder)
{
    struct server *srv = arg;

    return own_id_choose(srv->settings, self, is_placeholder, &srv->own_id);
}

/* Every part of a process holds its ID. It announces no stop, which would be the other node's. */
static void
server_on_id_taken(void *arg, const struct addr *by)
{
    struct server *srv = arg;
    char place[ADDR_TEXT_MAX];

    if (srv->code == 0 && srv->state != SERVER_LEAVING) {
        log_line(LOG_LEVEL_ERROR,
                 "cluster: the node at %s has this node's ID; exiting, the next start joins as a "
                 "new node", addr_print(by, place));
        srv->own_id.is_given_up = true;
        srv->code = EX_TEMPFAIL;
        loop_stop(&srv->loop);
    }
}

void
server_events_bind_cluster(struct server *srv, struct cluster_io_config *c)
{
    c->choose_id = server_choose_id;
    c->id_taken = own_id_can_be_given_up(srv->settings) ? server_on_id_taken : NULL;
    c->up = server_on_up;
    c->shut_out = server_on_shut_out;
    c->changed = server_on_view;
    c->saved_ring = server_on_ring;
    c->saved_members = server_on_members;
    c->saved_votes = server_on_votes;
    c->discard = server_on_discard;
    c->left = server_on_gone;
    c->arg = srv;
}

static void
server_on_worker_runs(void *arg)
{
    struct server *srv = arg;

    pause_watch_keep(srv->pauses);
}

void
server_events_bind_workers(struct server *srv, struct worker_threads_config *c)
{
    c->runs = server_on_worker_runs;
    c->left = server_on_left;
    c->requested = server_on_request;
    c->wal = server_on_wal;
    c->flash_asked = server_on_flash_asked;
    c->inquired = server_on_inquired;
    c->ended = server_on_ended;
    c->evidence = server_on_evidence;
    c->arg = srv;
}

void
server_events_bind_persist(struct server *srv, struct persist_config *c)
{
    c->changed = server_on_request;
    c->arg = srv;
}

void
server_events_bind_flash(struct server *srv, struct flash_thread_config *c)
{
    c->loaded = server_on_request;
    c->wake = server_on_flash_progress;
    c->arg = srv;
}
