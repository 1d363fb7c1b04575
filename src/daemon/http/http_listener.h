/*
 * http_listener.h - accepts HTTP and HTTPS connections and passes them to libmicrohttpd.
 *
 * Main thread.  Tested in t/system/http_api.py.
 */
#pragma once
#include "base/err.h"
#include "daemon/http/http_conns.h"
#include "daemon/http/http_tls_proxy.h"
#include "net/listen_addr.h"
#include "net/listener.h"
#include "settings/settings.h"
#include <microhttpd.h>
#include <stdbool.h>

#define HTTP_LISTENERS_MAX 4 /* addresses of one name */

struct client_certs;
struct node;

struct http_listener {
    struct node         *node;   /* not owned */
    struct client_certs *certs;  /* not owned; NULL: there is no TLS */
    struct loop         *loop;   /* not owned */
    struct MHD_Daemon   *server; /* not owned; from http_listener_start() on */
    enum listen_addr_tls tls;    /* LISTEN_ADDR_TLS_OFF: plain */
    char                 host[LISTEN_ADDR_HOST_MAX + 1];
    bool                 is_loopback; /* unreachable from other hosts */
    unsigned             count;
    struct listener      listener[HTTP_LISTENERS_MAX];
    struct ev_timer      retry; /* after a shortage of descriptors */
    struct http_conns    conns;
    struct http_relays   relays;
};

/* Binds all addresses of the setting's host.  On failure nothing is open. */
MUST_CHECK err_t http_listener_open(struct http_listener *p, struct node *n,
                                    struct client_certs *certs, const struct settings_http *place,
                                    struct err_detail *d);
/* Returns the port of the address with this index, or 0 if there is none. */
unsigned http_listener_number(const struct http_listener *p, unsigned which);
/* Callback for MHD_OPTION_NOTIFY_CONNECTION that updates http_conns.  arg is the listener. */
void http_listener_on_connection(void *arg, struct MHD_Connection *connection, void **context,
                                 enum MHD_ConnectionNotificationCode what);
/* Returns the client's address.  Any thread. */
struct conn_addr http_listener_from(struct MHD_Connection *connection);
/* Begins to accept. */
void http_listener_start(struct http_listener *p, struct loop *loop, struct MHD_Daemon *server);
/* Stops accepting.  Idempotent. */
void http_listener_close(struct http_listener *p);
