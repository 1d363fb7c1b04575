/*
 * member_query.h - sends text commands to the cluster ports of members, all at the same time.
 *
 * One thread, which starts with the first request, keeps a connection for each member and tenant,
 * and pipelines the requests on it.  It authenticates as a node and needs no client credentials.
 * After a timeout, requests for that member fail quickly until it accepts a new connection.  So
 * several polls in a row cost one timeout.
 *
 * Any thread.  Tested in t/scenarios/member_queries.py.
 */
#pragma once
#include "proto/peer.h"
#include "types/member_request.h"

struct node;
struct peer_auth;

/* Stores the pointers; auth may be NULL.  Returns NULL if out of memory. */
struct member_query *member_query_new(const struct node *n, struct peer_auth *auth,
                                      struct peer_hello self);
/* Starts a request.  Calls r->done() once, in any thread, and does not use r afterwards. */
void member_query_post(struct member_query *q, struct member_request *r);
/* Starts the requests, and blocks until all are done. */
void member_query_run(struct member_query *q, struct member_request *r, size_t count);
/* Fails all present and later requests.  Call it once, before free().  NULL is allowed. */
void member_query_stop(struct member_query *q);
