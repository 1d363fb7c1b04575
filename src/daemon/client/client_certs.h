/*
 * client_certs.h - loads and reloads the TLS certificates and CA of the client listeners.
 *
 * A reload does not affect open connections.  NULL stands for a node without TLS listeners.  Any
 * thread, unless noted.
 */
#pragma once
#include "base/err.h"
#include "net/listen_addr.h"
#include "net/tls/tls.h"

struct client_certs;
struct node;

/* Loads the configured files if a listener needs them, and installs the node's "refresh_certs"
 * handler.  Stores n.  The caller owns the result.  Main thread. */
MUST_CHECK err_t client_certs_open(struct node *n, struct client_certs **ret, struct err_detail *d);
/* Call after the workers have stopped.  NULL is allowed.  Main thread. */
void client_certs_close(struct client_certs *c);
/* Reloads the files as the current user and logs a success.  Invalid files change nothing.  A
 * certificate outside its validity period is invalid, unless is_forced.  NULL is allowed. */
MUST_CHECK err_t client_certs_reload(struct client_certs *c, bool is_forced, struct err_detail *d);

/* Returns the current context for a TLS listener with this prefix.  The caller frees it. */
struct tls_context *client_certs_context(struct client_certs *c, enum listen_addr_tls prefix);
