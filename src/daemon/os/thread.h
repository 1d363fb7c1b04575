/*
 * thread.h - how the daemon's threads begin, and how they sleep.
 */
#pragma once
#include "base/clock.h"
#include <pthread.h>
#include <stdbool.h>

/* Starts a thread in which all signals are blocked: they are for the main thread.  False: it cannot
 * be. */
bool thread_start(pthread_t *id, void *(*run)(void *arg), void *arg);

/* A condition to sleep at; it does not mind when the time of day is set. */
void thread_cond_init(pthread_cond_t *bed);
/* Sleeps with the lock held, until it is woken or so long at most; less than 0 is 0. */
void thread_cond_wait(pthread_cond_t *bed, pthread_mutex_t *lock, usec_t time);

/* A background thread that sleeps until it is woken or stopped. */
struct thread_worker {
    pthread_t       id;
    pthread_mutex_t lock; /* of woken, and of changes to stop */
    pthread_cond_t  changed;
    _Atomic bool    stop;
    bool            woken; /* the thread clears it before it looks for work */
};

/* Initializes t and starts its thread.  False if that fails; t then needs no cleanup. */
bool thread_worker_start(struct thread_worker *t, void *(*run)(void *arg), void *arg);
/* Any thread. */
void thread_worker_wake(struct thread_worker *t);
/* Sets stop, waits for the thread to end and destroys the lock. */
void thread_worker_stop(struct thread_worker *t);
