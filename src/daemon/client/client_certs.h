/*
 * client_certs.h - what clients are shown under TLS, and what they have to show: the certificates
 * of the settings, read at the start and whenever somebody asks for it.
 *
 * Connections keep what they began with.  NULL is a node where nobody is listened to under TLS.
 * Any thread, except where said.
 */
#pragma once
#include "base/err.h"
#include "net/listen_addr.h"
#include "net/tls/tls.h"

struct client_certs;
struct node;

/*
 * Reads the files that the node's settings name, if a listener needs them; says why they are of no
 * use otherwise.  Gives the node its "refresh_certs", and keeps it.  Gives.  Main thread.
 */
MUST_CHECK err_t client_certs_open(struct node *n, struct client_certs **ret, struct err_detail *d);
/* With the node's workers gone.  NULL is fine.  Main thread. */
void client_certs_close(struct client_certs *c);
/* Reads the files again, as the user that the process runs as, and tells the log.  What cannot be
 * used changes nothing.  NULL is fine. */
void client_certs_reload(struct client_certs *c);

/* What a listener with that prefix shows now, which must not be a plain one.  Gives. */
struct tls_context *client_certs_context(struct client_certs *c, enum listen_addr_tls prefix);
