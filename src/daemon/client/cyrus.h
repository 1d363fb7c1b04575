/*
 * cyrus.h - authenticates users through Cyrus SASL (sasldb, saslauthd, PAM, LDAP) in a thread.
 *
 * As with memcached -S, the configuration is memcached.conf in SASL_CONF_PATH or the library's
 * default path.  Its mech_list selects the mechanisms, but ANONYMOUS is never offered.
 *
 * Main thread, unless noted.  Tested in t/integration/auth_peers.py.
 */
#pragma once
#include "base/err.h"

struct cyrus;
struct sasl_exchange_queue;
struct node;
struct worker_threads;

/* Loads the plugins; call before dropping privileges.  ERR_DENIED: built without SASL. */
MUST_CHECK err_t cyrus_init(struct err_detail *d);
/* Sets q->mechanisms, after cyrus_init(). */
void cyrus_list_mechanisms(struct sasl_exchange_queue *q);
/* Starts the thread, which answers the node's auth_lookup requests and wakes the workers.
 * Stores n and workers until cyrus_stop().  The caller owns the result. */
MUST_CHECK err_t cyrus_start(struct node *n, struct worker_threads *workers, struct cyrus **ret,
                             struct err_detail *d);
/* Signals that requests are queued.  Any thread.  NULL is allowed. */
void cyrus_wake(struct cyrus *c);
/* Stops answering, so node and workers may be freed.  Does not block.  NULL is allowed. */
void cyrus_stop(struct cyrus *c);
/* Call after cyrus_stop().  Waits a second for a pending lookup, then abandons the thread:
 * saslauthd may never answer.  NULL is allowed. */
void cyrus_close(struct cyrus *c);
