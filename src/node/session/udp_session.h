/*
 * udp_session.h - runs memcached's UDP protocol without doing I/O.
 *
 * The header has four 16-bit fields in network order: request id, sequence number, datagram count
 * and zero. A request is one datagram. Empty requests, multi-datagram requests and incomplete
 * commands are dropped. The first byte selects the protocol, regardless of -B. "quit" ends only its
 * datagram. To prevent reflection loops, a datagram is also dropped if it does not start like a
 * command, or comes from another host with udp_port as its source port.
 *
 * As in memcached, each reply (each value of a multiget) is a separate sequence with the request's
 * id, numbered from 0 and split at UDP_SESSION_DATA bytes. A command without a reply sends nothing.
 *
 * A reply is dropped if the socket is full, if it exceeds UDP_SESSION_MAX datagrams, or if the
 * address exceeds udp_rate. To limit amplification, a request stops executing once its replies
 * reach UDP_SESSION_ENOUGH datagrams.
 *
 * Commands are forwarded one at a time. Nothing else runs on the socket meanwhile, which keeps the
 * order and needs no allocation. So each remote key costs a round trip, and an unresponsive primary
 * costs up to peer_timeout until its circuit breaker opens. A large reply is buffered until it is
 * complete, because each header has the count. If it grows too large or never completes, it is
 * dropped with the remaining commands.
 *
 * The driver calls these, without the prefix udp_session_:
 * - receive: rx_space -> recvmsg -> rx
 * - send: tx -> sendmsg -> tx_done, repeatedly
 * - while has_work: resume and send; finally park
 * - if is_waiting: repeat the previous step when session_next_woken() returns the session
 *
 * It uses the worker's buffers (session.h) and allocates nothing for a request that is answered
 * locally in one loop iteration. All calls: the worker's thread.
 */
#pragma once
#include "node/session/session.h"

#define UDP_SESSION_HEADER 8u
#define UDP_SESSION_DATA   1392u  /* payload bytes per datagram */
#define UDP_SESSION_MAX    65535u /* datagrams: a number has 16 bits */
#define UDP_SESSION_ENOUGH 1024u  /* datagrams */
#define UDP_SESSION_SPANS  16     /* for udp_session_tx(): enough for any datagram */
#define UDP_SESSION_SHARES 3      /* rate limits: address, network, total */

struct conn_addr;
struct rate_limit;
struct udp_session;

/* Stores row; it must outlive the session. Returns NULL if out of memory. */
struct udp_session *udp_session_new(struct worker *w, struct conn_row *row);
/* Sets session_driver() of the inner session, which receives remote replies. */
void udp_session_set_driver(struct udp_session *p, void *driver);
/* Limits replies to udp_rate bytes per second per address, 8 times that per network (/24, /48)
 * and 32 times in total. Stores limiters: UDP_SESSION_SHARES tables shared by the whole node. */
void udp_session_limit(struct udp_session *p, struct rate_limit *limiters);
/* Sets the source of the next datagram. NULL: a local source, which cannot be spoofed. */
void udp_session_from(struct udp_session *p, const struct conn_addr *from);
/* Cancels forwarded requests. NULL is allowed. */
void udp_session_free(struct udp_session *p);

/* Fills the spans for the next datagram's header and data, valid until udp_session_rx(). The
 * session must have no work, no wait and nothing to send. */
void udp_session_rx_space(struct udp_session *p, struct iovec iov[2]);
/* Reports a datagram of n bytes, header included, and executes its first commands. */
void udp_session_rx(struct udp_session *p, size_t n, usec_t now);

/* True while a remote reply is outstanding. */
bool udp_session_is_waiting(const struct udp_session *p);
/* True if there are commands left, or other nodes have answered: call udp_session_resume() when
 * there is nothing to send. */
bool udp_session_has_work(const struct udp_session *p);
void udp_session_resume(struct udp_session *p, usec_t now);

/* Fills the spans of the next datagram, header first, and returns their number or 0. Valid until
 * udp_session_tx_done() or udp_session_tx_drop(). */
int udp_session_tx(struct udp_session *p, struct iovec iov[UDP_SESSION_SPANS]);
void udp_session_tx_done(struct udp_session *p);
/* Drops the datagram and the rest of its reply. */
void udp_session_tx_drop(struct udp_session *p);

/* Moves remaining input and output out of the worker's buffers; drops them if out of memory.
 * Also call it after a partial remote reply. */
void udp_session_park(struct udp_session *p);
