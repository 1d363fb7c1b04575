#include "daemon/server.h"
#include "base/clock.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/client/acceptor.h"
#include "daemon/client/auth_file.h"
#include "daemon/client/client_certs.h"
#include "daemon/client/cyrus.h"
#include "daemon/client/udp.h"
#include "daemon/client/worker_threads.h"
#include "daemon/cluster/cluster_io.h"
#include "daemon/cluster/seed_lookup.h"
#include "daemon/config_reload.h"
#include "daemon/http/http.h"
#include "daemon/maintenance.h"
#include "daemon/memfile.h"
#include "daemon/os/build_info.h"
#include "daemon/os/library_pages.h"
#include "daemon/os/logger.h"
#include "daemon/os/process.h"
#include "daemon/os/run_marker.h"
#include "daemon/os/stop_deadline.h"
#include "daemon/os/systemd.h"
#include "daemon/peer/keyring_file.h"
#include "daemon/peer/peer_auth.h"
#include "daemon/persist/persist.h"
#include "daemon/region/region_thread.h"
#include "daemon/renewal.h"
#include "daemon/server_events.h"
#include "daemon/watchdog.h"
#include "net/loop.h"
#include "node/auth/auth.h"
#include "node/core/node.h"
#include "node/node_setup.h"
#include "node/stats/own_findings.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sysexits.h>
#include <unistd.h>

/* Descriptors for short connections on the cluster port, for data links and for relays. */
#define SERVER_CLUSTER_FDS(threads) (256u + 2048u * (unsigned)(threads)) /* 1,000 members */
#define SERVER_GATEWAY_FDS          16384u /* for the links of gateways */

/* -- startup ----------------------------------------------------------------------------------- */

/* Too many threads only cause a warning, as in memcached. */
static void
server_bound_threads(struct settings *s)
{
    if (s->cluster.witness && !s->given[SETTING_threads]) {
        s->net.threads = 1;
    }
    if (s->net.threads > NODE_WORKERS_MAX) {
        log_line(LOG_LEVEL_WARNING,
                 "warning: %lld worker threads (-t) exceed the maximum; starting %d",
                 (long long)s->net.threads, NODE_WORKERS_MAX);
        s->net.threads = NODE_WORKERS_MAX;
    }
}

/* memcached allocates as it fills, so it starts with a cache that its address space cannot hold. */
static void
server_bound_memory(struct settings *s)
{
    size_t most = settings_memory_addressable(s);

    if (s->store.memory_limit > most) {
        log_line(LOG_LEVEL_WARNING,
                 "warning: memory_limit (-m) of %zu MiB does not fit RLIMIT_AS (ulimit -v); using "
                 "%zu MiB", s->store.memory_limit >> 20, most >> 20);
        s->store.memory_limit = most;
    }
}

/* A gateway stores no keys.  Its settings may be those of the nodes, so they are no error. */
static void
server_note_files(const struct settings *s)
{
    if (settings_is_gateway(s) && (s->disk.data_dir[0] != '\0' || s->ext.memory_file[0] != '\0')) {
        log_line(LOG_LEVEL_INFO, "gateway: data_dir and memory_file are ignored");
    }
}

/* Descriptors needed besides those of clients. */
static size_t
server_reserved_fds(const struct settings *s)
{
    size_t reserved = PROCESS_RESERVED_FDS(s->net.threads);

    reserved += s->net.io_uring ? (size_t)s->net.threads : 0;
    /* Two families are usual; the reserve has room for some more. */
    reserved += settings_has_udp(s) ? 2 * (size_t)s->net.threads : 0;
    /* The event loops of the handshake threads. */
    reserved += s->tls.tls_cert[0] != '\0' ? 3 * (size_t)s->net.threads : 0;
    reserved += settings_has_cluster(s) ? SERVER_CLUSTER_FDS(s->net.threads) : 0;
    reserved += settings_has_cluster(s) && !settings_is_gateway(s) ? SERVER_GATEWAY_FDS : 0;
    reserved += settings_has_flash(s) ? SETTINGS_FLASH_FILES_MAX + (size_t)s->net.threads : 0;
    reserved += strcmp(s->admin.http, "no") != 0 ? HTTP_FDS : 0;
    return reserved;
}

/* Writes the bound ports to a file atomically, for tests that ask for any free port. */
static err_t
server_write_ports(const struct server *srv, const char *path, struct err_detail *d)
{
    char temporary[4096];
    FILE *out;

    if ((size_t)snprintf(temporary, sizeof temporary, "%s.lck", path) >= sizeof temporary) {
        return err_set(d, ERR_INVALID, "MEMCACHED_PORT_FILENAME is too long");
    }
    out = fopen(temporary, "w");
    if (out == NULL) {
        return err_set(d, ERR_IO, "failed to open \"%.200s\": %s", temporary, strerror(errno));
    }
    acceptor_write_ports(&srv->acceptor, out);
    udp_write_ports(&srv->udp, out);
    cluster_io_write_ports(srv->gossip, out);
    http_write_ports(srv->http, out);
    if (fclose(out) != 0 || rename(temporary, path) < 0) {
        return err_set(d, ERR_IO, "failed to write \"%.200s\": %s", path, strerror(errno));
    }
    return ERR_OK;
}

/* Under a low hard limit, gateways get half of the descriptors that clients leave. */
static unsigned
server_gateway_links_max(const struct settings *s)
{
    struct rlimit limit = { 0 };
    rlim_t clients = (rlim_t)SETTINGS_LIVE(s->net.max_connections), half;

    (void)getrlimit(RLIMIT_NOFILE, &limit);
    half = (limit.rlim_cur > 2 * clients ? limit.rlim_cur - clients : limit.rlim_cur / 2) / 2;
    return limit.rlim_cur >= clients + server_reserved_fds(s) || half > SERVER_GATEWAY_FDS
               ? SERVER_GATEWAY_FDS
               : (unsigned)half;
}

/* Returns how far max_connections can grow.  The reserve is for the largest cluster, so it gets
 * half of a low limit at most. */
static int64_t
server_connections_max(const struct settings *s)
{
    struct rlimit limit = { 0 };
    int64_t files, reserved = (int64_t)server_reserved_fds(s);

    (void)getrlimit(RLIMIT_NOFILE, &limit);
    files = limit.rlim_cur < INT32_MAX ? (int64_t)limit.rlim_cur : INT32_MAX;
    files -= reserved < files / 2 ? reserved : files / 2;
    return files > s->net.max_connections ? files : s->net.max_connections;
}

/* Opens the cluster port and determines this node's identity. */
static err_t
server_join(struct server *srv, struct err_detail *d)
{
    struct cluster_io_config config = {
        .node = srv->node,
        .loop = &srv->loop,
        .peer_auth = srv->peer_auth,
        .client_port = acceptor_port(&srv->acceptor),
        .gateway_links_max = server_gateway_links_max,
    };

    server_events_bind_cluster(srv, &config);
    return settings_is_gateway(srv->settings) ? gateway_io_new(&config, &srv->gateway, d)
                                              : cluster_io_new(&config, &srv->gossip, d);
}

static err_t
server_open_http(struct server *srv, struct err_detail *d)
{
    struct http_config config = {
        .node = srv->node,
        .certs = srv->certs,
        .loop = &srv->loop,
        .host = srv->settings->net.host,
        .client_port = acceptor_port(&srv->acceptor),
        .clustered = settings_has_cluster(srv->settings),
        .members = srv->members,
    };

    return http_open(&config, &srv->http, d);
}

static err_t
server_open_ports(struct server *srv, struct err_detail *d)
{
    err_t e = acceptor_open(&srv->acceptor, srv->node, srv->certs, &srv->loop, d);

    e = e ? e : udp_open(&srv->udp, srv->node, d);
    if (!e && settings_has_cluster(srv->settings)) {
        /* A key file that cannot be read is a wrong setting. */
        e = peer_auth_open(srv->settings, &srv->peer_auth, d);
        const char *tenant = e ? "" : keyring_file_tenant(peer_auth_keys(srv->peer_auth));

        e = e || login_names_imply_tenant(srv->settings, tenant, d) ? ERR_INVALID
                                                                    : server_join(srv, d);
    }
    e = e ? e : server_events_open_members(srv, d);
    if (e) {
        return e;
    }
    renewal_check_peer_cert(srv->node, srv->peer_auth);
    return server_open_http(srv, d);
}

static bool
server_is_stopping(void)
{
    sigset_t pending;

    return sigpending(&pending) == 0 &&
           (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1 ||
            sigismember(&pending, SIGUSR1) == 1);
}

/* Creates the node with its memory.  Signals are blocked meanwhile, so that preallocation sees
 * them pending and ends early.  Afterwards they are queued for the first loop iteration. */
static err_t
server_new_node(struct server *srv, struct err_detail *d)
{
    const struct settings *s = srv->settings;
    struct process_info facts = {
        .pid = getpid(),
        .start = clock_now(),
        .event_library = loop_library(),
        .commit = build_info_get()->commit,
        .build_id = build_info_get()->id,
        .reserved_fds = PROCESS_RESERVED_FDS(s->net.threads),
        .relays_max = server_gateway_links_max(s) / 2, /* two descriptors each */
        .cpu = clock_cpu,
        .clock = clock_now,
        .clock_step = clock_step,
        .is_stopping = server_is_stopping,
    };
    sigset_t ours;
    err_t e;

    if (getrandom(&facts.secret, sizeof facts.secret, 0) != sizeof facts.secret) {
        return err_set(d, ERR_IO, "getrandom(): %s", strerror(errno));
    }
    sigemptyset(&ours);
    sigaddset(&ours, SIGTERM);
    sigaddset(&ours, SIGINT);
    sigaddset(&ours, SIGUSR1);
    sigaddset(&ours, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &ours, NULL);
    e = memfile_open(&srv->memfile, s, settings_has_cluster(s), &facts, d);
    if (!e) {
        srv->node = node_new(srv->settings, &facts, facts.start, d);
        if (srv->node != NULL && !memfile_take_up(&srv->memfile, srv->node, &srv->ring)) {
            node_free(srv->node);
            memfile_abandon(&srv->memfile, &facts);
            srv->node = node_new(srv->settings, &facts, facts.start, d);
        }
        e = srv->node != NULL ? ERR_OK : ERR_NOMEM;
    }
    if (!e && srv->memfile.path[0] != '\0') {
        memfile_room_init(&srv->memfile_room, srv->node);
    }
    server_events_watch_signals(srv);
    pthread_sigmask(SIG_UNBLOCK, &ours, NULL);
    return e;
}

static int
server_build(struct server *srv)
{
    struct err_detail d = { "" };
    const char *ports = getenv("MEMCACHED_PORT_FILENAME");
    struct auth *users;
    err_t e;

    srv->loop.turn_end = server_events_poll;
    srv->loop.arg = srv;
    if (loop_init(&srv->loop)) {
        err_set(&d, ERR_NOMEM, "cannot create an event loop");
        return startup_fail(&d, EX_OSERR);
    }
    srv->renewal = renewal_new(srv->settings);
    if (srv->renewal == NULL) {
        err_set(&d, ERR_NOMEM, "out of memory");
        return startup_fail(&d, EX_OSERR);
    }
    if (server_new_node(srv, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    srv->files = file_watch_new(&srv->node->shared);
    if (srv->files == NULL) {
        err_set(&d, ERR_NOMEM, "out of memory");
        return startup_fail(&d, EX_OSERR);
    }
    if (auth_file_open(srv->settings, &users, &d)) {
        return startup_fail(&d, EX_CONFIG);
    }
    srv->node->auth = users;
    srv->node->config.guard.check_join = seed_lookup_check;
    srv->node->config.guard.connections_max = server_connections_max(srv->settings);
    if (client_certs_open(srv->node, &srv->certs, &d)) {
        return startup_fail(&d, EX_USAGE);
    }
    e = server_open_ports(srv, &d);
    if (e) {
        return startup_fail_to_open(e, &d);
    }
    if (ports != NULL && server_write_ports(srv, ports, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    return 0;
}

static int
server_drop_root(struct server *srv)
{
    const struct privileges *p = &srv->startup.privileges;
    int code = startup_finish_as_root(&srv->startup);

    if (code != 0) {
        return code;
    }
    if (p->change && srv->gateway == NULL) {
        persist_make_dir(srv->settings, p->uid, p->gid);
    }
    return startup_confine(&srv->startup);
}

static err_t
server_open_flash(struct server *srv, struct err_detail *d)
{
    struct flash_thread_config config = {
        .node = srv->node,
        .files = srv->files,
        .id = cluster_io_id(srv->gossip),
        .has_data_dir = srv->persist != NULL,
        .has_last_ring = srv->persist != NULL && persist_last_ring(srv->persist).len > 0,
        .is_outdated = persist_has_skipped_flash(srv->persist),
    };

    server_events_bind_flash(srv, &config);
    return flash_thread_open(&config, &srv->flash, d);
}

static err_t
server_watch_files(struct server *srv, struct err_detail *d)
{
    struct renewal_parts parts = {
        .loop = &srv->loop,
        .node = srv->node,
        .files = srv->files,
        .reload = srv->reload,
        .certs = srv->certs,
        .peer_auth = srv->peer_auth,
        .gossip = srv->gossip,
        .gateway = srv->gateway,
    };

    keyring_file_limit_waits(peer_auth_keys(srv->peer_auth));
    if (!renewal_start(srv->renewal, &parts) || !known_names_watch(&srv->names, srv->files) ||
        !known_guards_watch(&srv->guards, srv->node, srv->files) ||
        !known_members_watch(&srv->known_members, srv->files) ||
        !memfile_room_watch(&srv->memfile_room, srv->files)) {
        return err_set(d, ERR_NOMEM, "cannot start the thread for files");
    }
    return ERR_OK;
}

static int
server_start(struct server *srv)
{
    const struct settings *s = srv->settings;
    struct worker_threads_config config = {
        .node = srv->node,
        .peer_auth = srv->peer_auth,
        .count = (unsigned)srv->settings->net.threads,
        .tls = srv->certs != NULL,
        .rings = &srv->rings,
        .udp = &srv->udp,
    };
    struct persist_config persist = {
        .node = srv->node,
        .files = srv->files,
        .id = cluster_io_id(srv->gossip),
        .own = srv->own_id.id != 0 ? &srv->own_id : NULL,
        .name = srv->settings->process.node_id,
    };
    struct err_detail d = { "" };
    err_t e;

    server_events_bind_workers(srv, &config);
    server_events_bind_persist(srv, &persist);
    e = persist_open(&persist, &srv->persist, &d);
    e = e ? e : server_open_flash(srv, &d);
    if (e) {
        return startup_fail_to_open(e, &d);
    }
    own_findings_set(srv->node, FINDING_crashes_unknown,
                     !run_marker_open(s, srv->persist ? s->disk.data_dir : NULL, clock_now(),
                                      &srv->node->facts.crashes));
    persist_note_flash(srv->persist, srv->flash != NULL);
    /* Workers answer queued datagrams at once, and the load would undo a delete. */
    atomic_store(&srv->node->recovering,
                 srv->persist != NULL || flash_thread_is_loading(srv->flash));
    known_names_load(&srv->names, srv->node);
    known_guards_keep_logins(&srv->guards, srv->node);
    known_members_load(&srv->known_members, s);
    config.read_pool = flash_thread_pool(srv->flash);
    if (worker_threads_start(&config, &srv->workers, &d) ||
        http_start(srv->http, srv->workers, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    srv->pauses = pause_watch_start(srv->node, &srv->loop); /* it serves without, too */
    if (srv->node->auth != NULL && auth_get_lookup(srv->node->auth) != NULL &&
        cyrus_start(srv->node, srv->workers, &srv->cyrus, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    if (server_watch_files(srv, &d) || server_events_load(srv, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    if (srv->gateway != NULL) {
        library_pages_release();
    }
    return 0;
}

/* -- shutdown ---------------------------------------------------------------------------------- */

/* Also handles a partly built server. */
static void
server_stop(struct server *srv)
{
    usec_t snapshot_until = stop_deadline_start(srv->settings);

    region_thread_stop(srv->regions);
    member_query_stop(srv->members);
    http_stop(srv->http); /* its threads ask workers, and may wait for them */
    srv->http = NULL;
    if (srv->node != NULL && srv->acceptor.node != NULL) {
        acceptor_close(&srv->acceptor);
    }
    cluster_io_stop(srv->gossip);
    gateway_io_stop(srv->gateway);
    maintenance_stop(srv->maintenance); /* it wakes workers */
    worker_threads_stop(srv->workers, srv->graceful);
    srv->workers = NULL;
    free(srv->members);
    pause_watch_stop(srv->pauses);
    worker_rings_close(&srv->rings);
    udp_close(&srv->udp);
    if (srv->loop.ev != NULL) {
        server_events_unwatch_signals(srv);
    }
    if (srv->runs && srv->gossip == NULL && (srv->memfile.is_used || srv->flash != NULL) &&
        !maintenance_sweep_prefixes(srv->node, srv->persist == NULL)) {
        srv->memfile.is_used = false;
    }
    file_watch_finish(srv->files);
    persist_close(srv->persist, snapshot_until);
    srv->persist = NULL;
    if (srv->flash != NULL) {
        usec_t time = settings_flash_save_time(srv->settings, snapshot_until - clock_now());

        stop_deadline_extend(clock_now() + 2 * time); /* the same again for the device's cache */
        flash_thread_save(srv->flash, slice_of(srv->ring.ptr, srv->ring.len), time);
    }
    run_marker_close(srv->runs && srv->code == 0); /* within the deadline: its disk may hang */
    stop_deadline_extend(INT64_MAX); /* a memory file that is not saved completely is lost */
    memfile_save(&srv->memfile, srv->node, slice_of(srv->ring.ptr, srv->ring.len));
    buf_free(&srv->ring);
    process_remove_pid();
    node_free(srv->node);
    client_certs_close(srv->certs);
    srv->node = NULL;
    memfile_close(&srv->memfile);
    flash_thread_free(srv->flash);
    srv->flash = NULL;
    cluster_io_free(srv->gossip);
    srv->gossip = NULL;
    gateway_io_free(srv->gateway);
    srv->gateway = NULL;
    peer_auth_close(srv->peer_auth);
    srv->peer_auth = NULL;
    if (file_watch_free(srv->files)) {
        renewal_free(srv->renewal);
        loop_fini(&srv->loop);
    }
    cyrus_close(srv->cyrus); /* last, because it may block */
    srv->cyrus = NULL;
    config_reload_free(srv->reload);
}

int
server_run(struct settings *settings)
{
    static struct server srv; /* large, and there is only one */
    int code;

    known_guards_keep_loopback(&srv.guards, settings); /* a reload compares with the result */
    srv.reload = config_reload_new(settings);
    if (srv.reload == NULL) {
        log_line(LOG_LEVEL_ERROR, "%s", err_text(ERR_NOMEM));
        return EX_OSERR;
    }
    srv.settings = settings;
    srv.startup = (struct startup){ .settings = settings, .ready = -1 };
    log_set_verbosity((int)settings->admin.verbosity);
    server_bound_threads(settings);
    server_bound_memory(settings);
    server_note_files(settings);
    code = startup_prepare(&srv.startup, server_reserved_fds(settings));
    if (code == 0) {
        worker_rings_open(&srv.rings, settings);
        code = server_build(&srv);
    }
    if (code == 0) {
        config_reload_warn(srv.reload, srv.node);
        code = server_drop_root(&srv);
    }
    if (code == 0) {
        code = server_start(&srv);
    }
    if (code == 0) {
        if (!server_events_is_loading(&srv)) {
            startup_detach(&srv.startup);
        }
        srv.runs = true;
        if (srv.state == SERVER_SERVING) {
            server_events_report_ready(&srv);
        }
        secret_wipe_stack(); /* it held keys */
        watchdog_start(&srv.watchdog, &srv.loop, srv.workers);
        loop_run(&srv.loop);
        watchdog_stop(&srv.watchdog);
        systemd_notify("STOPPING=1");
        code = srv.code;
    } else {
        systemd_release(); /* the next start may fail too, and clients must not wait for that */
    }
    server_stop(&srv);
    logger_stop();
    return code;
}
