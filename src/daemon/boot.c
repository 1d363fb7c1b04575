#define _GNU_SOURCE /* pthread_setname_np() */
#include "config.h"

#include "daemon/boot.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/secret.h"
#include "daemon/certs.h"
#include "daemon/cyrus.h"
#include "daemon/door.h"
#include "daemon/gossip.h"
#include "daemon/http.h"
#include "daemon/logger.h"
#include "daemon/logins.h"
#include "daemon/memfile.h"
#include "daemon/paths.h"
#include "daemon/persist.h"
#include "daemon/privileges.h"
#include "daemon/process.h"
#include "daemon/sandbox.h"
#include "daemon/systemd.h"
#include "daemon/trust.h"
#include "daemon/udp.h"
#include "daemon/upkeep.h"
#include "daemon/wallclock.h"
#include "daemon/warnings.h"
#include "daemon/watchdog.h"
#include "daemon/workers.h"
#include "net/loop.h"
#include "node/auth.h"
#include "node/node.h"
#include "node/watch.h"
#include "store/store.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { BOOT_TERM, BOOT_INT, BOOT_USR1, BOOT_HUP, BOOT_SIGNALS };

/* Descriptors for other nodes: what comes and goes on the cluster port, and links. */
#define BOOT_CLUSTER_FDS(threads) (256u + 1024u * (unsigned)(threads)) /* 500 members */

struct boot {
    struct settings  *settings;
    struct privileges privileges;
    int               ready; /* the waiting parent of a daemon, or -1 */
    struct loop       loop;
    struct memfile    memfile;
    struct node      *node;
    struct certs     *certs;  /* NULL: clients speak no TLS */
    struct door       door;
    struct udp        udp;
    struct trust     *trust;  /* NULL: other nodes need no keys */
    struct gossip    *gossip; /* NULL: the node is alone */
    struct http      *http;   /* NULL: it is not served */
    struct workers   *workers;
    struct cyrus     *cyrus;  /* NULL: it knows no users of ours */
    struct upkeep    *upkeep;
    struct persist   *persist; /* NULL: nothing is kept on a disk */
    struct watchdog   watchdog;
    struct ev_signal  signal[BOOT_SIGNALS];
    bool              graceful;
    bool              stopping; /* after what has to be done before */
    bool              signalled; /* to stop */
    bool              runs;     /* the loop is about to, or does */
    bool              open;     /* clients are let in */
    bool              serves;   /* ... and find what they are looking for */
    bool              recovers; /* the last run's data is being read */
    int               code;     /* with which the process ends */
};

/* -- while it runs ------------------------------------------------------------------------- */

/*
 * Stops, and before that has the node's keys taken over by others; the second time at once.  One of
 * a cluster always answers what it was asked: its clients go on with the other nodes, and nobody is
 * to notice.
 */
static void
boot_begin_stop(struct boot *b, bool graceful)
{
    b->graceful = graceful || (b->gossip != NULL && !b->stopping);
    if (b->gossip == NULL || b->stopping || b->recovers) { /* it has no place there yet */
        loop_stop(&b->loop);
        return;
    }
    b->stopping = true;
    systemd_notify("STOPPING=1\nSTATUS=leaving the cluster");
    gossip_leave(b->gossip, graceful);
}

/* What a client asked for. */
static void
boot_obey(struct boot *b)
{
    enum node_request request = (enum node_request)atomic_exchange_explicit(
        &b->node->request, NODE_REQUEST_NONE, memory_order_relaxed);

    switch (request) {
    case NODE_REQUEST_NONE:
        return;
    case NODE_REQUEST_STOP:
    case NODE_REQUEST_STOP_GRACEFUL:
        boot_begin_stop(b, request == NODE_REQUEST_STOP_GRACEFUL);
        return;
    case NODE_REQUEST_DRAIN:
        if (!b->stopping) {
            log_line(LOG_LEVEL_INFO, "cluster: a client tells this node to drain; it ends when the "
                                     "others have copied what it holds");
            boot_begin_stop(b, true);
        }
        return;
    }
}

/* Other nodes must believe this one for some time yet. */
static void
boot_look_at_trust(struct boot *b)
{
    warnings_of_certificate("peer_cert", trust_life(b->trust), &b->node->shared, M_PEER_CERT_BEGIN,
                            M_PEER_CERT_END);
}

static void
boot_on_signal(struct ev_loop *ev, struct ev_signal *w, int events)
{
    struct boot *b = w->data;

    (void)ev;
    (void)events;
    if (w->signum == SIGHUP) {
        log_line(LOG_LEVEL_INFO, "signal: HUP, %s",
                 logger_has_file() ? "the log begins anew" : "files are read again");
        logger_reopen();
        logins_reload(b->node);
        gossip_keys_reload(b->gossip);
        certs_reload(b->certs);
        trust_reload(b->trust);
        boot_look_at_trust(b);
        return;
    }
    boot_obey(b); /* it may have been said before */
    if (b->stopping && !b->signalled) {
        /* A client has drained it, and a service manager stops what ends by itself. */
        b->signalled = true;
        log_line(LOG_LEVEL_INFO, "signal: %s, stopping already; another one ends it at once",
                 strsignal(w->signum));
        return;
    }
    b->signalled = true;
    log_line(LOG_LEVEL_INFO, "signal: %s, stopping%s", strsignal(w->signum),
             w->signum == SIGUSR1 ? " after the last answers" : "");
    boot_begin_stop(b, w->signum == SIGUSR1);
}

static void
boot_watch_signals(struct boot *b)
{
    static const int number[BOOT_SIGNALS] = {
        [BOOT_TERM] = SIGTERM, [BOOT_INT] = SIGINT, [BOOT_USR1] = SIGUSR1, [BOOT_HUP] = SIGHUP,
    };

    for (int i = 0; i < BOOT_SIGNALS; i++) {
        ev_signal_init(&b->signal[i], boot_on_signal, number[i]);
        b->signal[i].data = b;
        ev_signal_start(b->loop.ev, &b->signal[i]);
    }
}

static void
boot_unwatch_signals(struct boot *b)
{
    for (int i = 0; i < BOOT_SIGNALS; i++) {
        if (ev_is_active(&b->signal[i])) {
            ev_signal_stop(b->loop.ev, &b->signal[i]);
        }
    }
}

static void boot_look_at_disk(struct boot *b);

/* What the other threads wake us for. */
static void
boot_turn_end(void *arg)
{
    struct boot *b = arg;

    if (b->node == NULL) {
        return;
    }
    wallclock_follow(b->node);
    boot_obey(b);
    if (store_is_asked(b->node->store)) {
        upkeep_wake(b->upkeep);
    }
    if (b->persist != NULL) {
        boot_look_at_disk(b);
    }
    door_check(&b->door);
    gossip_look(b->gossip);
    if (b->workers != NULL) {
        workers_wake(b->workers, watches_take_ready(b->node->watches));
    }
}

static void
boot_on_left(void *arg)
{
    door_left(&((struct boot *)arg)->door);
}

static void
boot_on_request(void *arg)
{
    loop_wake(&((struct boot *)arg)->loop);
}

/* Says so once both are the case: who waits for the service is not to come too early. */
static void
boot_say_ready(struct boot *b)
{
    if (b->runs && b->serves) {
        log_line(LOG_LEVEL_INFO, "node: magpied " MAGPIE_VERSION " serves, %lld threads",
                 (long long)b->settings->net.threads);
        systemd_notify("READY=1\nSTATUS=serving");
    }
}

static void
boot_open(struct boot *b)
{
    if (!b->open) {
        b->open = true;
        door_start(&b->door, b->workers);
    }
}

static void
boot_serve(struct boot *b)
{
    atomic_store_explicit(&b->node->recovering, false, memory_order_relaxed);
    boot_open(b);
    b->serves = true;
    boot_say_ready(b);
}

/* The node has its data. */
static void
boot_go_on(struct boot *b)
{
    if (b->gossip != NULL && b->persist != NULL) {
        uint64_t last = persist_last_version(b->persist);
        struct slice facts = persist_last_facts(b->persist);

        /* Who held none of the keys counts as well: the others wait for all that were there. */
        if (last != 0 || facts.len > 0) {
            gossip_holds(b->gossip, last != 0 ? store_time_of(last) : 1, facts);
        }
    }
    if (b->gossip != NULL) {
        gossip_start(b->gossip, b->workers); /* opens the door when others were asked */
    } else {
        boot_serve(b);
    }
}

/* The parent of a daemon has waited to see whether it starts. */
static void
boot_detach(struct boot *b)
{
    const struct settings *s = b->settings;

    process_ready(b->ready, s->admin.verbosity == 0, !s->process.core_dumps);
    b->ready = -1;
}

/* What the disk has to say. */
static void
boot_look_at_disk(struct boot *b)
{
    struct err_detail d = { "" };

    if (b->recovers && persist_is_ready(b->persist)) {
        b->recovers = false;
        if (persist_serve(b->persist, b->workers, &d) ||
            upkeep_start(b->node, b->workers, &b->upkeep, &d)) {
            log_line(LOG_LEVEL_ERROR, "%s", d.text);
            b->code = EX_IOERR;
            loop_stop(&b->loop);
            return;
        }
        boot_detach(b);
        boot_go_on(b);
    }
    if (persist_wants_stop(b->persist) && b->code == 0) {
        b->code = EX_IOERR;
        boot_begin_stop(b, false);
    }
}

/* The node has its place in the cluster. */
static void
boot_on_up(void *arg)
{
    boot_serve(arg);
}

/* It has none until an operator has looked after it, who is to be answered. */
static void
boot_on_shut_out(void *arg)
{
    struct boot *b = arg;

    atomic_store_explicit(&b->node->recovering, true, memory_order_relaxed);
    boot_open(b);
}

static void
boot_on_view(void *arg)
{
    upkeep_wake(((struct boot *)arg)->upkeep);
}

static void
boot_on_journal(void *arg)
{
    persist_wake(((struct boot *)arg)->persist);
}

static void
boot_on_inquired(void *arg)
{
    cyrus_wake(((struct boot *)arg)->cyrus);
}

static void
boot_on_ended(void *arg)
{
    struct boot *b = arg;

    persist_unserve(b->persist);
    cyrus_stop(b->cyrus);
}

static void
boot_on_facts(void *arg, struct slice facts)
{
    persist_learn_facts(((struct boot *)arg)->persist, facts);
}

static void
boot_on_gone(void *arg)
{
    loop_stop(&((struct boot *)arg)->loop);
}

static void
boot_on_evidence(void *arg, node_id id, enum member_evidence what)
{
    gossip_evidence(((struct boot *)arg)->gossip, id, what);
}

/* -- up ------------------------------------------------------------------------------------ */

/* Who starts the node is to see why it does not, wherever the log is. */
static int
boot_fail(const struct err_detail *d, int code)
{
    log_line(LOG_LEVEL_ERROR, "%s", d->text);
    if (logger_has_file()) {
        fprintf(stderr, "magpied: %s\n", d->text);
    }
    return code;
}

/* As memcached, which warns of so many threads and starts all the same. */
static void
boot_bound_threads(struct settings *s)
{
    if (s->net.threads > NODE_WORKERS_MAX) {
        log_line(LOG_LEVEL_WARNING,
                 "warning: %lld worker threads (-t) are more than a node has use for, %d start",
                 (long long)s->net.threads, NODE_WORKERS_MAX);
        s->net.threads = NODE_WORKERS_MAX;
    }
}

/* What concerns the process before there is anything in it. */
static int
boot_prepare(struct boot *b)
{
    const struct settings *s = b->settings;
    size_t reserved = PROCESS_RESERVED_FDS(s->net.threads);
    struct err_detail d = { "" };
    err_t e;

    /* Two families are usual; the reserve has room for some more. */
    reserved += settings_has_udp(s) ? 2 * (size_t)s->net.threads : 0;
    /* The event loops of the handshake threads. */
    reserved += s->tls.tls_cert[0] != '\0' ? 3 * (size_t)s->net.threads : 0;
    reserved += gossip_wanted(s) ? BOOT_CLUSTER_FDS(s->net.threads) : 0;
    reserved += strcmp(s->admin.http, "no") != 0 ? HTTP_FDS : 0;
    e = privileges_find(s->process.user, &b->privileges, &d);
    if (e) {
        return boot_fail(&d, e == ERR_UNKNOWN ? EX_NOUSER : EX_USAGE);
    }
    if (s->process.core_dumps && process_limit_core(&d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (process_limit_files((size_t)s->net.max_connections, reserved, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (s->process.daemonize &&
        (paths_complete(b->settings, &d) || process_daemonize(&b->ready, &d))) {
        return boot_fail(&d, EX_OSERR);
    }
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* a file that may not grow is one that cannot be written */
    if (logger_open(&s->log, b->privileges.change ? b->privileges.uid : (uid_t)-1,
                     b->privileges.gid, &d)) {
        return boot_fail(&d, EX_CANTCREAT);
    }
    warnings_of_settings(s);
    return 0;
}

/*
 * Writes which ports were taken to a file, for tests that ask for any free one; the file appears
 * whole.
 */
static err_t
boot_write_ports(const struct boot *b, const char *path, struct err_detail *d)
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
    door_write_ports(&b->door, out);
    udp_write_ports(&b->udp, out);
    gossip_write_ports(b->gossip, out);
    http_write_ports(b->http, out);
    if (fclose(out) != 0 || rename(temporary, path) < 0) {
        return err_set(d, ERR_IO, "failed to write \"%.200s\": %s", path, strerror(errno));
    }
    return ERR_OK;
}

/* The cluster port, and who we are there. */
static err_t
boot_join(struct boot *b, struct err_detail *d)
{
    struct gossip_config config = {
        .node = b->node,
        .loop = &b->loop,
        .trust = b->trust,
        .client_port = door_port(&b->door),
        .up = boot_on_up,
        .shut_out = boot_on_shut_out,
        .changed = boot_on_view,
        .facts = boot_on_facts,
        .left = boot_on_gone,
        .arg = b,
    };

    return gossip_new(&config, &b->gossip, d);
}

static err_t
boot_open_http(struct boot *b, struct err_detail *d)
{
    struct http_config config = {
        .node = b->node,
        .certs = b->certs,
        .loop = &b->loop,
        .host = b->settings->net.host,
        .client_port = door_port(&b->door),
        .clustered = b->gossip != NULL,
        .errand = { .trust = b->trust, .self = gossip_hello(b->gossip) },
    };

    return http_open(&config, &b->http, d);
}

static int
boot_build(struct boot *b)
{
    const struct settings *s = b->settings;
    struct err_detail d = { "" };
    struct node_facts facts = {
        .pid = getpid(),
        .start = clock_now(),
        .event_library = loop_library(),
        .reserved_fds = PROCESS_RESERVED_FDS(s->net.threads),
        .cpu = clock_cpu,
    };
    const char *ports = getenv("MEMCACHED_PORT_FILENAME");

    b->loop.turn_end = boot_turn_end;
    b->loop.arg = b;
    if (loop_init(&b->loop)) {
        err_set(&d, ERR_NOMEM, "cannot make an event loop");
        return boot_fail(&d, EX_OSERR);
    }
    /* From here on a signal is not lost: it waits for the first turn. */
    boot_watch_signals(b);
    if (memfile_open(&b->memfile, s, gossip_wanted(s), &facts, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    b->node = node_new(b->settings, &facts, facts.start, &d);
    if (b->node == NULL || memfile_take_up(&b->memfile, b->node, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (logins_open(b->node, &d)) {
        return boot_fail(&d, EX_CONFIG);
    }
    if (certs_open(b->node, &b->certs, &d)) {
        return boot_fail(&d, EX_USAGE);
    }
    if (door_open(&b->door, b->node, b->certs, &b->loop, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (udp_open(&b->udp, b->node, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (gossip_wanted(s) && (trust_open(s, &b->trust, &d) || boot_join(b, &d))) {
        return boot_fail(&d, EX_OSERR);
    }
    boot_look_at_trust(b);
    if (boot_open_http(b, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (ports != NULL && boot_write_ports(b, ports, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    return 0;
}

/* What nobody needs any more, whoever gets hold of the process. */
static err_t
boot_give_up(struct boot *b, struct err_detail *d)
{
    const struct settings_process *s = &b->settings->process;
    err_t e = privileges_drop(&b->privileges, d);

    if (!e) {
        e = privileges_seal(s->core_dumps, d);
    }
    if (!e && s->drop_privileges && sandbox_close(d)) {
        log_line(LOG_LEVEL_INFO, "process: %s", d->text);
    }
    if (!e) {
        paths_check(b->settings);
    }
    return e;
}

/* The last things root is needed for, then root is given up. */
static int
boot_settle(struct boot *b)
{
    const struct settings *s = b->settings;
    const struct privileges *p = &b->privileges;
    struct err_detail d = { "" };

    if (s->process.lock_memory && process_lock_memory(&d)) {
        log_line(LOG_LEVEL_WARNING, "warning: %s", d.text);
    }
    if (s->process.pid_file[0] != '\0' &&
        process_write_pid(s->process.pid_file, p->change ? p->uid : (uid_t)-1, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (p->change && s->net.unix_socket[0] != '\0' &&
        chown(s->net.unix_socket, p->uid, p->gid) < 0) {
        err_set(&d, ERR_DENIED, "failed to give the UNIX socket to user %u", (unsigned)p->uid);
        return boot_fail(&d, EX_OSERR);
    }
    if (p->change) {
        persist_make_dir(s, p->uid, p->gid);
    }
    if (boot_give_up(b, &d) || logger_start(&d)) {
        return boot_fail(&d, EX_OSERR);
    }
    return 0;
}

static int
boot_start(struct boot *b)
{
    struct workers_config config = {
        .node = b->node,
        .trust = b->trust,
        .count = (unsigned)b->settings->net.threads,
        .tls = b->certs != NULL,
        .udp = &b->udp,
        .left = boot_on_left,
        .requested = boot_on_request,
        .journal = boot_on_journal,
        .inquired = boot_on_inquired,
        .ended = boot_on_ended,
        .evidence = boot_on_evidence,
        .arg = b,
    };
    struct persist_config persist = {
        .node = b->node,
        .id = gossip_id(b->gossip),
        .name = b->settings->process.node_id,
        .changed = boot_on_request,
        .arg = b,
    };
    struct err_detail d = { "" };

    if (persist_open(&persist, &b->persist, &d) || workers_start(&config, &b->workers, &d) ||
        http_start(b->http, b->workers, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (b->node->auth != NULL && auth_inquiry(b->node->auth) != NULL &&
        cyrus_start(b->node, b->workers, &b->cyrus, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    if (b->persist == NULL) {
        if (upkeep_start(b->node, b->workers, &b->upkeep, &d)) {
            return boot_fail(&d, EX_OSERR);
        }
        boot_go_on(b);
        return 0;
    }
    /* Nothing may leave the store before all is read (restore.h): no upkeep until then. */
    if (persist_recover(b->persist, &d)) {
        return boot_fail(&d, EX_OSERR);
    }
    b->recovers = true;
    if (b->gossip == NULL) {
        boot_open(b); /* who comes is told; in a cluster the other nodes have what he looks for */
    }
    return 0;
}

/* -- down ---------------------------------------------------------------------------------- */

/* Works on whatever was built. */
static void
boot_stop(struct boot *b)
{
    http_stop(b->http); /* its threads ask workers, and may wait for them */
    b->http = NULL;
    if (b->node != NULL && b->door.node != NULL) {
        door_close(&b->door);
    }
    gossip_stop(b->gossip);
    upkeep_stop(b->upkeep); /* it wakes workers */
    workers_stop(b->workers, b->graceful);
    b->workers = NULL;
    udp_close(&b->udp);
    if (b->loop.ev != NULL) {
        boot_unwatch_signals(b);
    }
    persist_close(b->persist);
    b->persist = NULL;
    memfile_save(&b->memfile, b->node);
    process_remove_pid();
    node_free(b->node);
    certs_close(b->certs);
    b->node = NULL;
    memfile_close(&b->memfile);
    gossip_free(b->gossip);
    b->gossip = NULL;
    trust_close(b->trust);
    b->trust = NULL;
    loop_fini(&b->loop);
    cyrus_close(b->cyrus); /* when all that matters is done: it may have to be waited for */
    b->cyrus = NULL;
}

int
boot_run(struct settings *settings)
{
    static struct boot b; /* large, and there is only one */
    int code;

    b.settings = settings;
    b.ready = -1;
    log_set_verbosity((int)settings->admin.verbosity);
    boot_bound_threads(settings);
    code = boot_prepare(&b);
    if (code == 0) {
        code = boot_build(&b);
    }
    if (code == 0) {
        code = boot_settle(&b);
    }
    if (code == 0) {
        code = boot_start(&b);
    }
    if (code == 0) {
        if (!b.recovers) {
            boot_detach(&b);
        }
        b.runs = true;
        boot_say_ready(&b);
        secret_wipe_stack(); /* it has had keys */
        watchdog_start(&b.watchdog, &b.loop, b.workers);
        loop_run(&b.loop);
        watchdog_stop(&b.watchdog);
        systemd_notify("STOPPING=1");
        code = b.code;
    }
    boot_stop(&b);
    logger_stop();
    return code;
}
