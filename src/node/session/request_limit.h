/*
 * request_limit.h - throttles a client by memcached's limits: -R and read_buf_mem_limit.
 *
 * Both apply only if the operator has set them. reqs_per_event (-R) counts a text multiget as one
 * request. read_buf_mem_limit bounds the replies that a connection stacks up before any is sent:
 * each counts REQUEST_LIMIT_REPLY_BYTES against the worker's share. memcached counts about ten
 * times as much, so every request that it serves is served here.
 *
 * A multiget with more keys is refused. A longer pipeline closes the connection, if -R allows it in
 * one time slice. With such an -R the clock ends no slice: the outcome must not depend on it.
 *
 * All calls: the worker's thread. Tested in t/unit/node/core/time_slice.c.
 */
#pragma once
#include "node/core/client.h"

#define REQUEST_LIMIT_REPLY_BYTES 128u

/* Derives the worker's limits from the settings.  Call after time_slice_init(). */
void request_limit_init(struct worker *w);
/* Returns how many of the n parsed commands may run, after done requests in this time slice. The
 * caller puts the others back, and calls request_limit_refuse() if none may run. */
unsigned request_limit_admit(const struct client *d, unsigned n, unsigned done);
/* Refuses the request at the front of the input, and counts response_obj_oom. */
void request_limit_refuse(struct client *d);
/* Returns how many requests the first n commands of the batch complete. */
unsigned request_limit_count(const struct worker *w, unsigned n);
