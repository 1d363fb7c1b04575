/*
 * sim_tcp.h - simulates TCP connections between hosts, as seen through a socket.
 *
 * Bytes arrive in order after the path's delay, split at random. Packet loss and blocked paths only
 * delay them. The send window fills if the receiver does not read. A process that exits resets its
 * connections. A host without power is silent; after it boots, it resets unknown connections.
 *
 * Both ends are non-blocking: ready() signals a possible change, then the caller tries tcp_recv()
 * and tcp_send().
 */
#pragma once
#include "base/buf.h"
#include "sim_network.h"
#include <sys/uio.h>

enum { TCP_AGAIN = -1, TCP_RESET = -2 }; /* returned instead of a byte count */

/* Inspects and may change an end's output before it is sent; see tcp_set_tap(). */
struct tcp_tap {
    void *arg;
    /* Removes complete frames from the front of *pending and appends the bytes to send to *out. */
    void (*run)(void *arg, struct buf *pending, struct buf *out);
};

/* Connects from a site to a port. ready() is called on success or failure; see tcp_is_open() and
 * tcp_is_reset(). A host without power never responds. The caller releases the result with
 * tcp_close() or tcp_reset(). */
struct tcp_end *tcp_connect(struct sim_network *p, unsigned from, unsigned to, int port,
                            void (*ready)(void *arg), void *arg);
/* Sets the callback of an accepted end, or changes the owner. */
void tcp_set_ready(struct tcp_end *e, void (*ready)(void *arg), void *arg);
/* Copies *tap. Bytes that the tap holds when the connection ends are lost. */
void tcp_set_tap(struct tcp_end *e, const struct tcp_tap *tap);

bool tcp_is_open(const struct tcp_end *e);
bool tcp_is_reset(const struct tcp_end *e);
/* True if reset before it was established: the host is up, but no process listens. */
bool tcp_is_refused(const struct tcp_end *e);
/* Returns the number of unread bytes. */
size_t tcp_readable(const struct tcp_end *e);
/* True if tcp_recv() would not return TCP_AGAIN. */
bool tcp_has_news(const struct tcp_end *e);
size_t tcp_room(const struct tcp_end *e);
unsigned tcp_peer_site(const struct tcp_end *e);

/* Returns the bytes read, 0 at end of stream, TCP_AGAIN or TCP_RESET. */
ssize_t tcp_recv(struct tcp_end *e, void *room, size_t n);
/* Returns the bytes accepted (at least 1), TCP_AGAIN or TCP_RESET. */
ssize_t tcp_send(struct tcp_end *e, const struct iovec *iov, int count);

/* Both release e. tcp_close() still delivers the data sent, like close(). */
void tcp_close(struct tcp_end *e);
void tcp_reset(struct tcp_end *e);
/* Simulates power loss: the next tcp_reset() sends no reset segment. */
void tcp_mute(struct tcp_end *e);
/* Resets one stream, selected by the random number `pick`. */
void tcp_break_any(struct sim_network *p, uint64_t pick);
/* The same for all streams between two sites. */
void tcp_break_between(struct sim_network *p, unsigned a, unsigned b);

void tcp_free_all(struct sim_network *p);
