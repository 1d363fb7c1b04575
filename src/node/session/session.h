/*
 * session.h - runs one client connection without doing I/O: bytes in, bytes out.
 *
 * The driver (the daemon, a test or the simulator) moves the bytes:
 *
 * session_rx_space -> read -> session_rx -> session_tx -> writev -> session_tx_done
 *
 * A session uses its worker's buffers, and owns memory only for a partial command and unsent
 * replies. So no other session of the worker may run between session_rx() and session_park(). All
 * calls: the worker's thread.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "node/core/listener_protocol.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct worker;
struct session;
struct conn_row; /* node/core/conn_table.h: what "stats conns" shows; may be NULL */

/* Stores row; it must outlive the session. Returns NULL if out of memory. */
struct session *session_new(struct worker *w, enum session_accepts accepts, struct conn_row *row);
/* The driver's own pointer, for session_next_watcher(). */
void session_set_driver(struct session *s, void *driver);
void *session_driver(const struct session *s);
struct client;
/* Returns the session that contains d. */
struct session *session_of(struct client *d);
/* Ends the waits for the log, flash, logins and buffers (blocked.h) that are over. Call once at
 * the end of a loop iteration, so that a client that blocks again cannot starve the others. */
void session_poll(struct worker *w);
/* True if commands of the worker's sessions wait because other nodes are overloaded. */
bool session_any_is_behind(const struct worker *w);
/* Takes the next session that has new replies or may continue. Returns NULL if there is none. The
 * driver must flush it and call session_park() now, because it may hold the worker's buffers. */
struct session *session_next_woken(struct worker *w);
/* True if the session has output while a link of its worker has some that is not flushed yet. */
bool session_tx_precedes_links(const struct session *s);
/* Also releases pins. NULL is allowed. */
void session_free(struct session *s);

/*
 * Creates a session for UDP (udp_session.h). session_rx() takes one datagram and silently drops an
 * incomplete command. The session pauses with session_has_work() after each reply, so that replies
 * can be numbered separately. Call session_reset() before the next datagram.
 */
struct session *session_new_datagram(struct worker *w, struct conn_row *row);
/* Limits a new session of the cluster port to the tenant of the key that its peer has proved. An
 * empty name has no effect. Returns false if out of memory. */
MUST_CHECK bool session_limit_to_key(struct session *s, const char *tenant);
/* True if the session is limited to a tenant's key, and the pools in force lack that tenant. */
bool session_lacks_pool(struct session *s);
bool session_is_datagram(const struct session *s);
/* Drops input, replies, parser state and forwarded requests. Releases the worker's buffers. */
void session_reset(struct session *s);
/* True while a datagram's last command awaits a remote reply. Execution is paused and output
 * must not be numbered yet. Ends when session_next_woken() returns the session. */
bool session_awaits(const struct session *s);
/* True if that command is unfinished after the remote replies. session_resume() writes the rest
 * of its reply if there is room. */
bool session_is_begun(const struct session *s);

/* Returns the space for the next read, valid until session_rx(). Returns {NULL, 0} under
 * backpressure or while closing. */
struct iovec session_rx_space(struct session *s);
/* True if the last command had a large value, so that the next read is short. */
bool session_expects_value(const struct session *s);
/* In place of session_rx_space(), within a large value: see upload_value_spans(). */
int session_rx_spans(struct session *s, struct iovec *iov, int max);

/* True if the session accepts input. It does so up to a limit of unsent replies, because a
 * client may write a long pipeline before it reads. */
bool session_wants_more(const struct session *s);
/* Many Redis clients write all of it first, so their input is buffered beyond that limit. Once a
 * quarter of the buffers is used, that needs the driver's report that the client takes no replies.
 * The first function returns true if the report matters, the second while it holds. */
bool session_note_stall(struct session *s);
bool session_only_writes(const struct session *s);

/* Reports n bytes read into that space, and executes the complete commands. */
void session_rx(struct session *s, size_t n, usec_t now);

/* Reports a half-close. Received commands are answered before session_is_over(). */
void session_rx_end(struct session *s);
/* Reports a failed read or send. Returns true if the driver is to go on as after a half-close, or a
 * complete send. A client that has had to wait may have sent deletes that have not run yet. */
bool session_survives_reset(struct session *s);

/* True if input remains because the time slice or the room for replies ran out. Call
 * session_resume() when the replies are sent, or in the next loop iteration. */
bool session_has_work(const struct session *s);
void session_resume(struct session *s, usec_t now);

/* Fills up to max spans to send and returns their number. Valid until session_tx_done(). */
int session_tx(struct session *s, struct iovec *iov, int max);
/* Consumes n sent bytes. */
void session_tx_done(struct session *s, size_t n);
/* Returns the number of unsent bytes. */
size_t session_tx_bytes(const struct session *s);
/* Discards the unsent bytes. */
void session_tx_drop(struct session *s);

/* Moves unsent and unparsed bytes out of the worker's buffers. Returns false if out of memory:
 * close the connection. */
bool session_park(struct session *s);

/* True when the connection is to be closed: everything is sent and the session is done. */
bool session_is_over(const struct session *s);
/* True if it closes because of a protocol error or lack of memory. */
bool session_is_broken(const struct session *s);
/* Returns the time of the last complete command or value bytes, for idle_timeout. For an
 * unauthenticated client, returns the time of connection. */
usec_t session_last_active(const struct session *s);
/* True if exempt from idle_timeout: it receives a value, has unsent replies, or watches. */
bool session_is_busy(const struct session *s);
/* Returns for how many seconds a half-received value has made no progress; 0 if there is none. */
uint32_t session_rx_stalled_for(const struct session *s);
/* The same for a long request in a buffer. */
uint32_t session_request_stalled_for(const struct session *s);
/* Returns for how many seconds the client has taken no byte of the replies that are ready, or 0. */
uint32_t session_tx_stalled_for(const struct session *s);
/* Returns the bytes of its buffers. */
size_t session_buffer_bytes(const struct session *s);
/* True if its unsent replies pin items. */
bool session_pins_items(const struct session *s);
/* True if a peer's session has large values to send. */
bool session_sends_parts(const struct session *s);
/* True if they hold the memory of a read from flash, and wait only for the client. */
bool session_holds_flash_values(const struct session *s);
/* Unpins the values that another node has not pulled for so many seconds. Requires SESSION_PEER. */
void session_shed_held(struct session *s, uint32_t seconds);
/* True if its replies pin items, and those of the worker pin a large part of the cache. */
bool session_pins_scarce_memory(const struct session *s);

/* True if the client still has to log in, so that login_timeout applies. */
bool session_is_unauthenticated(const struct session *s);
/* True if it may send commands although it has not logged in. */
bool session_has_skipped_login(const struct session *s);
/* True if its user has been removed from auth_file. Slow. */
bool session_has_lost_login(const struct session *s);
/* True during "watch" or a key dump, when the client only receives. */
bool session_is_streaming(const struct session *s);

/* Returns the next session after `after` (NULL: the first) with new watch lines to send, or
 * NULL. Call at the end of each loop iteration. */
struct session *session_next_watcher(struct worker *w, struct session *after);
