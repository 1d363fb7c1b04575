/*
 * thread.h - starts, wakes and stops the daemon's threads.
 *
 * Tested through its users, as in t/unit/daemon/persist/wal_thread.c.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <pthread.h>
#include <stdbool.h>

/* Starts a thread with all signals blocked; the main thread handles them.  False on failure. */
bool thread_start(pthread_t *id, void *(*run)(void *arg), void *arg);
/* Names the calling thread and calls panic_thread_start().  It ends with panic_thread_stop(). */
PRINTF(1, 2) void thread_begin(const char *fmt, ...);

/* Gives later threads, also those of libraries, stacks of at most 1 MiB, to save address space. */
void thread_shrink_stacks(void);

/* Initializes a condition variable on the monotonic clock. */
void thread_cond_init(pthread_cond_t *bed);
/* Waits until signalled or for time; a negative time counts as 0.  The caller holds the lock. */
void thread_cond_wait(pthread_cond_t *bed, pthread_mutex_t *lock, usec_t time);

/* A background thread that sleeps until it is woken or stopped. */
struct thread_worker {
    pthread_t       id;
    pthread_mutex_t lock; /* protects woken, and changes to stop */
    pthread_cond_t  changed;
    _Atomic bool    stop;
    bool            woken; /* cleared before the thread looks for work */
};

/* Initializes t and starts its thread.  False if that fails; t then needs no cleanup. */
bool thread_worker_start(struct thread_worker *t, void *(*run)(void *arg), void *arg);
/* In the thread: sleeps for that time at most.  Returns at once if it was woken since the last
 * call, or must stop. */
void thread_worker_sleep(struct thread_worker *t, usec_t time);
/* Any thread. */
void thread_worker_wake(struct thread_worker *t);
/* Sets stop, waits for the thread to end and destroys the lock. */
void thread_worker_stop(struct thread_worker *t);
/* The same, but returns false if the thread has not ended in time.  It may then go on using its
 * memory until the process exits. */
bool thread_worker_try_stop(struct thread_worker *t, time_t seconds);
