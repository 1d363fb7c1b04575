/*
 * cyrus.h - a thread that asks Cyrus SASL about users: its database, or saslauthd behind which are
 * PAM, LDAP and the like.
 *
 * As memcached's -S: the configuration is that of the application "memcached" (memcached.conf in
 * SASL_CONF_PATH or where the library looks).  Its mech_list decides the mechanisms, except that
 * ANONYMOUS is never offered.  Main thread, save where something else is said.
 */
#pragma once
#include "base/err.h"

struct cyrus;
struct sasl_exchange_queue;
struct node;
struct worker_threads;

/* Loads the library's plugins, so before privileges are dropped.  DENIED: it is not built in. */
MUST_CHECK err_t cyrus_init(struct err_detail *d);
/* Sets q->mechanisms, after cyrus_init(). */
void cyrus_list_mechanisms(struct sasl_exchange_queue *q);
/* Answers what the node's logins ask, which are to be for that, and wakes the workers then.  Keeps
 * both until cyrus_stop().  Gives. */
MUST_CHECK err_t cyrus_start(struct node *n, struct worker_threads *workers, struct cyrus **ret,
                             struct err_detail *d);
/* There are questions.  Any thread.  NULL is fine. */
void cyrus_wake(struct cyrus *c);
/* Answers no more: node and workers may go.  Does not wait.  NULL is fine. */
void cyrus_stop(struct cyrus *c);
/* After that: waits a second for the answer that is under way, which saslauthd may never give; then
 * the process is to end without it.  NULL is fine. */
void cyrus_close(struct cyrus *c);
