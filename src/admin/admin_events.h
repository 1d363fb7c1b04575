/*
 * admin_events.h - server-sent events: the lines of "watch" become what a browser's EventSource
 * takes.
 *
 * Who reads the watchers and writes the stream is the caller.  One thread at a time.
 */
#pragma once
#include "admin/admin.h"

#define ADMIN_EVENTS_PACE USEC_PER_SEC /* how often admin_events_tick() is to be called */

/* What one client is shown. */
struct admin_events {
    const struct admin *admin; /* kept */
    struct admin_prefix mutations, evictions;
    int64_t evicted; /* as it was last told; -1: unknown */
    /* a node has come, so that admin_events_places() has more; the caller's to clear */
    bool joined;
    unsigned silent; /* ticks since the last event */
};

/* Begins a stream of what the response, which has stream set, is about. */
void admin_events_init(struct admin_events *e, const struct admin *a,
                       const struct admin_response *r);
/* The command that a node is sent; self: this one, of which more is told.  Static. */
const char *admin_events_command(const struct admin_events *e, bool self);
/*
 * Where the other nodes are that are to be watched too, each address with a NUL behind it; empty if
 * none are.  False: no memory, or the node does not answer.
 */
bool admin_events_places(const struct admin_events *e, struct buf *ret);

/* Adds what a line of a watcher, without its end, is to this client; often nothing.  False: no
 * memory. */
MUST_CHECK bool admin_events_line(struct admin_events *e, struct slice line, struct buf *out);
/* Adds what is told once a second, or a comment that keeps the connection open.  False: no
 * memory. */
MUST_CHECK bool admin_events_tick(struct admin_events *e, struct buf *out);
