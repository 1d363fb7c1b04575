/*
 * napi.h - assigns connections to threads by their NIC receive queue (NAPI id, -N).
 *
 * A thread can then run on the CPU that handles its queue's interrupts.  As in memcached, each new
 * id goes to the next thread without one.  If all threads have one, the ids have changed and the
 * table is reset.
 *
 * All calls: the accepting thread.
 */
#pragma once
#include <stdbool.h>

#define NAPI_THREADS_MAX 64

/* Zeroed: empty. */
struct napi {
    unsigned id[NAPI_THREADS_MAX]; /* by thread; valid below known */
    unsigned known;
};

/* Returns the id of the queue that last received for the socket; 0: unknown, as on loopback. */
unsigned napi_of(int fd);
/* Returns the thread for a nonzero id.  *ret_unexpected is true if the table was reset. */
unsigned napi_thread(struct napi *n, unsigned threads, unsigned id, bool *ret_unexpected);
