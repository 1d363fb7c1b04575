/*
 * udp_session.h - memcached's protocol in datagrams: a request in, its numbered answers out, no
 * socket.
 *
 * A datagram begins with 8 bytes: request id, sequence number, datagrams in all, zero (16 bits
 * each, network order).  A request is one datagram; one that is shorter than a header and a byte,
 * or says that it is one of several, is dropped, as is a command that is not whole in it: nothing
 * is left over for the next one.  All commands of a datagram are executed, in the protocol that its
 * first byte chooses, whatever -B lets in elsewhere.  "quit" only ends its datagram.  One that
 * begins as no command does, or comes from elsewhere and a port with the number of udp_port, is
 * another server's answer to somebody who forged his address, and is dropped, too.
 *
 * As in memcached each answer (of a multiget: each value) is a series of its own, with the id of
 * the request, numbered from 0 and cut into UDP_SESSION_DATA bytes; a command that answers nothing
 * sends nothing.
 *
 * A datagram is never worth waiting for: what the socket does not take is lost
 * (udp_session_tx_drop).  An answer of more than UDP_SESSION_MAX datagrams is not sent, and none is
 * to an address that has had more than its udp_rate, see udp_session_limit().  Once the answers to
 * a request come to UDP_SESSION_ENOUGH the commands behind are not executed: a short request, from
 * a sender who may be somebody else than he says, must not be worth any number of large values.
 *
 *     udp_session_rx_space -> recvmsg -> udp_session_rx -> (udp_session_tx -> sendmsg ->
 *         udp_session_tx_done)...
 *     while udp_session_has_work(): udp_session_resume(), and send again;  udp_session_park() ends
 *         a turn
 *
 * What belongs to another node is asked there, one command at a time: udp_session_is_waiting()
 * until the answer is here, then it is numbered as any other.  Meanwhile nothing else of the
 * datagram is executed and no other is taken, so that order is kept and nothing is allocated for
 * who waits.  The price: each key of another node, in a multiget too, costs one trip there and
 * back, and one whose owner is silent up to peer_timeout (until its breaker opens), in which the
 * others who send to this socket wait as well.  A long answer is kept until all of it is here,
 * because each of its datagrams says how many they are; one that becomes too long is lost with the
 * commands behind it, and so is one that its owner does not end.
 *
 *     udp_session_is_waiting(), session_next_answered() names it -> udp_session_has_work() if all
 *         of it
 *     is here: udp_session_resume(), and send;  udp_session_park()
 *
 * It works through the buffers of its worker as a session does, see session.h, and allocates
 * nothing for a request that is answered here within a turn.  All calls: the worker's thread.
 */
#pragma once
#include "node/session/session.h"

#define UDP_SESSION_HEADER 8u
#define UDP_SESSION_DATA   1392u  /* bytes of an answer in one datagram */
#define UDP_SESSION_MAX    65535u /* datagrams: a number has 16 bits */
#define UDP_SESSION_ENOUGH 1024u  /* datagrams */
#define UDP_SESSION_SPANS  16     /* for udp_session_tx(): enough for any datagram */
#define UDP_SESSION_SHARES 3      /* an address, its network, everybody */

struct conn_addr;
struct rate_limit;
struct udp_session;

/* NULL without memory.  row is kept.  Gives. */
struct udp_session *udp_session_new(struct worker *w, struct conn_row *row);
/* The driver's own pointer: session_driver() of the session that gets other nodes' answers. */
void udp_session_set_driver(struct udp_session *p, void *driver);
/*
 * From now on an address is answered udp_rate bytes a second, its network (/24, /48) 8 times and
 * everybody together 32 times as many.  dues are UDP_SESSION_SHARES, kept, and shared by all who
 * answer for the node.
 */
void udp_session_limit(struct udp_session *p, struct rate_limit *dues);
/* Who sends the datagram that udp_session_rx() is given next; NULL: somebody on this machine, whom
 * no other can be taken for. */
void udp_session_from(struct udp_session *p, const struct conn_addr *from);
/* What other nodes still owe it is given up.  NULL is fine. */
void udp_session_free(struct udp_session *p);

/*
 * Where the next datagram belongs: header and data, two spans.  Only while nothing is owed to the
 * last one: neither udp_session_has_work() nor udp_session_is_waiting() nor anything to send.  Lent
 * until udp_session_rx().
 */
void udp_session_rx_space(struct udp_session *p, struct iovec iov[2]);
/* A datagram of n bytes, header included, was read there: executes its first commands. */
void udp_session_rx(struct udp_session *p, size_t n, usec_t now);

/* True while other nodes owe the answer: there is nothing to do until they have given it. */
bool udp_session_is_waiting(const struct udp_session *p);
/* True if there are commands left, or other nodes have answered: call udp_session_resume() when
 * there is nothing to send. */
bool udp_session_has_work(const struct udp_session *p);
void udp_session_resume(struct udp_session *p, usec_t now);

/*
 * The spans of the next datagram to send, header first; returns how many (0: none now).  Lent
 * until udp_session_tx_done() or udp_session_tx_drop().
 */
int udp_session_tx(struct udp_session *p, struct iovec iov[UDP_SESSION_SPANS]);
/* It is sent. */
void udp_session_tx_done(struct udp_session *p);
/* It is lost, and so is the rest of its answer. */
void udp_session_tx_drop(struct udp_session *p);

/* Ends a turn: what is not executed or sent moves out of the worker's buffers, or is lost if there
 * is no memory for it.  Also after each turn in which other nodes answered a part. */
void udp_session_park(struct udp_session *p);
