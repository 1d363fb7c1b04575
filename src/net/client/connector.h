/*
 * connector.h - how a client reaches servers, wherever they are: plainly or under TLS, and what it
 * says first.
 *
 * For threads that may wait.  Once open it does not change, and any thread may use it.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "net/channel.h"
#include <stdbool.h>

/* What a user says about it.  NULL: nothing. */
struct connector_options {
    bool        tls;
    bool        insecure;      /* believes every certificate */
    const char *ca, *cert, *key, *name; /* as in struct tls_config; name NULL: the host's */
    const char *user;
    const char *password_file; /* its first line; NULL: the environment's CONNECTOR_PASSWORD */
};

#define CONNECTOR_PASSWORD "CACHE_PASSWORD" /* what begins with MAGPIE_ is a setting of magpied */

/* Zeroed: plainly, and without a word. */
struct connector {
    struct tls_context *tls;
    const char  *name;    /* kept */
    struct buf   hello;   /* a login: sent first on every connection */
    struct slice welcome; /* the answer to it that lets us in; kept */
};

/* Appends a login in the form of a protocol, and says what answers it; proto/login_request.h has
 * some. */
typedef bool connector_hello(struct buf *out, struct slice user, struct slice password,
                             struct slice *ret_welcome);

/* ERR_INVALID: they do not go together, or lack something. */
MUST_CHECK err_t connector_check(const struct connector_options *o, struct err_detail *d);
/* Reads the files of TLS, and the password if there is a user.  Keeps the name of the options. */
MUST_CHECK err_t connector_open(const struct connector_options *o, connector_hello *hello,
                                struct connector *ret, struct err_detail *d);
/* Leaves nothing of the password in memory; a zeroed one is fine. */
void connector_close(struct connector *w);

/*
 * Connects to place, see dial.h, and is let in; w NULL: plainly.  The path of a socket is reached
 * without TLS always, and so is "notls:HOST", where no password is told either.  No step takes
 * longer than timeout, see connector_limit().
 */
MUST_CHECK err_t connector_connect(const struct connector *w, const char *place, int port,
                                   usec_t timeout, struct channel *ret, struct err_detail *d);
/* A blocking channel_recv() or channel_send() ends with EAGAIN after timeout without a byte. */
void connector_limit(const struct channel *c, usec_t timeout);
