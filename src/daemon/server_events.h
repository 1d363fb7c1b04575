/*
 * server_events.h - handles signals and the callbacks that connect the parts of a server.
 *
 * Main thread.  Tested in t/system/process.py.
 */
#pragma once
#include "daemon/client/acceptor.h"
#include "daemon/client/udp.h"
#include "daemon/client/worker_rings.h"
#include "daemon/client/worker_threads.h"
#include "daemon/cluster/cluster_io.h"
#include "daemon/cluster/gateway_io.h"
#include "daemon/flash/flash_thread.h"
#include "daemon/known_guards.h"
#include "daemon/known_members.h"
#include "daemon/known_names.h"
#include "daemon/memfile.h"
#include "daemon/memfile_room.h"
#include "daemon/os/startup.h"
#include "daemon/pause_watch.h"
#include "daemon/peer/member_query.h"
#include "daemon/persist/own_id.h"
#include "daemon/persist/persist.h"
#include "daemon/watchdog.h"
#include "net/loop.h"

enum { SERVER_TERM, SERVER_INT, SERVER_USR1, SERVER_HUP, SERVER_SIGNALS };

enum server_state {
    SERVER_STARTING,
    SERVER_LOADING,    /* reads the flash file */
    SERVER_RECOVERING, /* reads the data directory */
    SERVER_JOINING,    /* has its data and waits for its ring entry */
    SERVER_SERVING,
    SERVER_LEAVING,    /* hands its keys over before it stops */
};

struct server {
    struct settings       *settings;
    struct config_reload  *reload;
    struct file_watch     *files;
    struct renewal        *renewal;
    struct known_names     names;
    struct known_guards    guards;
    struct known_members   known_members;
    const char            *users; /* auth_users() when the connections were last checked */
    bool                   requires_login; /* node_requires_login(), likewise */
    struct member_query   *members;
    struct startup         startup;
    struct loop            loop;
    struct memfile         memfile;
    struct memfile_room    memfile_room;
    struct buf             ring;   /* for a memory or flash file; empty: it is not saved */
    struct node           *node;
    struct client_certs   *certs;  /* NULL: clients speak no TLS */
    struct acceptor        acceptor;
    struct udp             udp;
    struct peer_auth      *peer_auth; /* NULL: other nodes need no keys */
    struct own_id          own_id;
    struct cluster_io     *gossip; /* NULL: standalone node, or a gateway */
    struct gateway_io     *gateway; /* NULL: it is none */
    struct http           *http;   /* NULL: HTTP is off */
    struct worker_rings    rings;
    struct worker_threads *workers;
    struct cyrus          *cyrus;  /* NULL: Cyrus SASL is not used */
    struct maintenance    *maintenance;
    struct region_thread  *regions; /* NULL: the node has had no other regions */
    struct persist        *persist; /* NULL: no persistence */
    struct flash_thread   *flash;   /* NULL: no flash file */
    struct watchdog        watchdog;
    struct pause_watch *_Atomic pauses; /* NULL until the workers have started */
    struct ev_signal       signal[SERVER_SIGNALS];
    struct ev_timer        backlog;   /* ends the wait of clients during a cluster node's start */
    struct ev_timer        missed;    /* wakes the loop for config_reload_has_missed() */
    struct ev_timer        disk;      /* for persist_watch() */
    enum server_state      state;
    bool                   graceful;  /* pending replies are sent before it stops */
    bool                   signalled; /* a signal has requested the stop */
    bool                   runs;      /* the event loop has started */
    bool                   open;      /* the listeners accept clients; possible in any state */
    int                    code;      /* exit code */
};

void server_events_watch_signals(struct server *srv);
void server_events_unwatch_signals(struct server *srv);
/* Handles the requests of other threads after a loop iteration.  arg is the server. */
void server_events_poll(void *arg);
/* These set the callbacks in the configuration of a part. */
void server_events_bind_cluster(struct server *srv, struct cluster_io_config *c);
void server_events_bind_workers(struct server *srv, struct worker_threads_config *c);
void server_events_bind_persist(struct server *srv, struct persist_config *c);
void server_events_bind_flash(struct server *srv, struct flash_thread_config *c);
/* Creates srv->members, and lets the workers use it. */
MUST_CHECK err_t server_events_open_members(struct server *srv, struct err_detail *d);
/* Loads the flash file and the data directory, if any.  Then the node joins its cluster, or serves
 * at once without one.  Clients get misses and errors until it serves. */
MUST_CHECK err_t server_events_load(struct server *srv, struct err_detail *d);
/* True until that has loaded everything. */
static inline bool
server_events_is_loading(const struct server *srv)
{
    return srv->state == SERVER_LOADING || srv->state == SERVER_RECOVERING;
}
/* Reports to the log and the service manager that the node serves. */
void server_events_report_ready(struct server *srv);
