/*
 * peer_server.h - executes commands forwarded by another node and replies in the client's protocol.
 *
 * It runs inside a SESSION_PEER session and never forwards a command again. All calls: the worker's
 * thread; peer_server_run() while the session holds the worker's buffers.
 * Tested in t/unit/node/forward/forward.c.
 */
#pragma once
#include "node/core/bulkq.h"
#include "node/core/client.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

struct peer_server;

/* Returns NULL if out of memory. */
struct peer_server *peer_server_new(void);
/* NULL is allowed. */
void peer_server_free(struct worker *w, struct peer_server *s);

/* Records the arrival time of input, for PEER_EXPIRED. While a member is missed or the network
 * pauses, input that follows a long silence counts as held up, and admit_command() sends its
 * commands back. */
void peer_server_received(struct client *d, usec_t now);
/* Executes frames until the input, the room for replies or the time slice is used up. */
void peer_server_run(struct client *d);

/* As session_tx() and session_tx_done(); interleaves replies with chunks of large values. */
int peer_server_tx(struct client *d, struct iovec *iov, int max);
void peer_server_tx_done(struct client *d, size_t n);
/* Returns the unsent bytes of large values. */
size_t peer_server_unsent(const struct peer_server *s);
/* Returns the upload with the oldest progress. NULL if there is none, or if input waits for
 * the flash device. */
const struct upload *peer_server_slowest_upload(const struct peer_server *s);
/* True if some input waits for the flash device (peer_parked.h). */
bool peer_server_has_parked(const struct peer_server *s);
/* Returns the bulk queue for large replies. */
struct bulkq *peer_server_bulkq(struct peer_server *s);
