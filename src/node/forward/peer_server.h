/*
 * peer_server.h - the other end of a link: executes the commands that another node sends, and
 * answers in their clients' protocols.
 *
 * It is the inside of a session that speaks frames (SESSION_PEER).  What is executed here is never
 * sent on.  All calls: the worker's thread; peer_server_run() while the session holds the worker's
 * buffers.
 */
#pragma once
#include "node/core/client.h"
#include "node/peer/bulkq.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

struct peer_server;

/* The state of a connection of that kind; NULL without memory.  Gives. */
struct peer_server *peer_server_new(void);
/* NULL is fine. */
void peer_server_free(struct worker *w, struct peer_server *s);

/* Some more of the input was read: what is in it waits from now on, see PEER_EXPIRED. */
void peer_server_received(struct peer_server *s, usec_t now);
/* Executes frames until the input, the room for replies or the time slice is used up. */
void peer_server_run(struct client *d);

/* As session_tx() and session_tx_done(): the answers, and long values in parts between them. */
int peer_server_tx(struct client *d, struct iovec *iov, int max);
void peer_server_tx_done(struct client *d, size_t n);
/* Bytes of long values that are not sent. */
size_t peer_server_unsent(const struct peer_server *s);
/* Long values on their way to who asks. */
struct bulkq *peer_server_lane(struct peer_server *s);
