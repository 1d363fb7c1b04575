/*
 * client_batch.h - decides which reads and writes of a client are batched (net/stream_batch.h).
 *
 * These are callbacks of struct stream_ops; arg is a struct client_conn. All calls: the worker's
 * thread. Tested in t/system/io_uring.py.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

bool client_batch_may_rx(void *arg);
bool client_batch_may_tx(void *arg);
/* Prefetches the bucket of the first key. Returns false if there is none. */
bool client_batch_preview(void *arg, struct slice input);
/* Prefetches the items of all those keys. */
void client_batch_prefetch(void *arg);
