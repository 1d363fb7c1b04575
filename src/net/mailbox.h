/*
 * mailbox.h - passes messages to another thread's event loop and wakes it up.
 *
 * A single-producer, single-consumer ring buffer of opaque pointers.  Sending transfers ownership.
 * Tested in t/stress/mailbox.c.
 */
#pragma once
#include "base/err.h"
#include "net/loop.h"
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

struct mailbox {
    struct loop *loop; /* the receiver's; not owned */
    void       **ring;
    size_t       mask;
    /* Called in the receiver's thread for each message, in order. */
    void (*receive)(void *arg, void *message);
    void        *arg; /* not owned */
    struct ev_async arrived;
    /* Separate cache lines avoid false sharing. */
    _Alignas(64) _Atomic size_t head; /* next to take; written by the receiver */
    _Alignas(64) _Atomic size_t tail; /* next to put; written by the sender */
};

/* Allocates room for at least capacity messages.  Call before both threads start, or in the
 * receiver's thread before the sender starts. */
MUST_CHECK err_t mailbox_init(struct mailbox *m, struct loop *loop, size_t capacity,
                              void (*receive)(void *arg, void *message), void *arg);
/* Call after both threads are done.  Drain remaining messages with mailbox_take() first. */
void mailbox_fini(struct mailbox *m);

/* Sends; message is not NULL.  False: the ring is full, nothing was sent.  Sender's thread. */
MUST_CHECK bool mailbox_put(struct mailbox *m, void *message);
/* Returns how many messages the receiver has not taken.  Sender's thread. */
static inline size_t
mailbox_count(const struct mailbox *m)
{
    return atomic_load_explicit(&m->tail, memory_order_relaxed) -
           atomic_load_explicit(&m->head, memory_order_relaxed);
}
/* The oldest message, or NULL.  Receiver's thread. */
void *mailbox_take(struct mailbox *m);
