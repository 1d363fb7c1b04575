/*
 * connector.h - opens client connections, with optional TLS and authentication.
 *
 * Calls block.  An open connector is immutable, and any thread may use it.
 * Tested in t/system/ways.py.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "net/channel.h"
#include <stdbool.h>

/* Command-line options.  NULL: not given. */
struct connector_options {
    bool        tls;
    bool        insecure;      /* skips certificate verification */
    const char *ca, *cert, *key, *name; /* as in struct tls_config; name NULL: the host's */
    const char *user;
    const char *password_file; /* its first line; NULL: the environment's CONNECTOR_PASSWORD */
};

#define CONNECTOR_PASSWORD "CACHE_PASSWORD" /* the prefix MAGPIE_ is reserved for settings */

#define CONNECTOR_HOST_MAX 256 /* bytes, with the NUL */

/* Zeroed: no TLS and no login. */
struct connector {
    struct tls_context *tls;
    const char  *name;    /* not owned */
    char         alias[CONNECTOR_HOST_MAX]; /* certificates may have this name instead; or empty */
    struct buf   hello;   /* login request, sent first on every connection */
    struct slice welcome; /* reply to a successful login; not owned */
};

/* Appends a login request and returns the expected reply; see proto/login_request.h. */
typedef bool connector_hello(struct buf *out, struct slice user, struct slice password,
                             struct slice *ret_welcome);

/* ERR_INVALID: the options conflict or are incomplete. */
MUST_CHECK err_t connector_check(const struct connector_options *o, struct err_detail *d);
/* Reads the TLS files, and the password if there is a user.  Stores the pointer o->name. */
MUST_CHECK err_t connector_open(const struct connector_options *o, connector_hello *hello,
                                struct connector *ret, struct err_detail *d);
/* Wipes the password.  A zeroed connector is allowed. */
void connector_close(struct connector *w);
/* Returns a connector for the other nodes of the cluster at place.  It also accepts a certificate
 * for the host of place, because nodes often share one that lacks their addresses.  The result
 * borrows from w, which may be NULL; do not close it. */
struct connector connector_for_members(const struct connector *w, const char *address);

/*
 * Connects to place (see dial.h) and logs in; w may be NULL.  Unix sockets never use TLS.
 * "notls:HOST" uses no TLS and sends no password.  timeout applies to each step; see
 * connector_limit().
 */
MUST_CHECK err_t connector_connect(const struct connector *w, const char *address, int port,
                                   usec_t timeout, struct channel *ret, struct err_detail *d);
/* Makes a blocking channel_recv() or channel_send() fail with EAGAIN when idle for timeout. */
void connector_limit(const struct channel *c, usec_t timeout);
