/*
 * host_threads.h - runs threads of the daemon as coroutines of a simulated host.
 *
 * The linker replaces the calls that start a thread, wait, read the clock or log. Within such a
 * thread they use the host's timers, clock and trace; elsewhere they are unchanged. A thread runs
 * until it waits, and stands still while its process is suspended. A wait may end early.
 */
#pragma once
#include "base/clock.h"

#define HOST_THREADS_FOREVER INT64_MAX

struct host;

/* Runs body as the main thread of the process, and returns when it ends. The host's other threads
 * run meanwhile. No simulated time passes. Not within a thread. */
void host_threads_call(struct host *h, void (*body)(struct host *h));
/* True within host_threads_call(). */
bool host_threads_are_called(void);
/* Returns the host of the running thread, or NULL outside of all threads. */
struct host *host_threads_host(void);

/* Within a thread: waits for host_threads_wake() of that event, or for that time. */
void host_threads_wait(const void *event, usec_t time);
void host_threads_wake(const void *event);
