/*
 * admin_events.h - converts the lines of "watch" to server-sent events (SSE).
 *
 * The caller reads the watch connections and writes the stream. One thread at a time.
 */
#pragma once
#include "admin/admin.h"

#define ADMIN_EVENTS_PACE USEC_PER_SEC /* interval of admin_events_tick() */

/* One client's stream. */
struct admin_events {
    const struct admin *admin; /* not owned */
    struct admin_prefix mutations, evictions;
    int64_t evicted; /* count at the last tick; -1: unknown */
    /* True if a node joined, which changes admin_events_addresses(). The caller clears it. */
    bool joined;
    unsigned silent; /* ticks since the last event */
};

/* Starts a stream with the filters of r; r->stream must be true. */
void admin_events_init(struct admin_events *e, const struct admin *a,
                       const struct admin_response *r);
/* Returns the static "watch" command for the local node (self) or for a peer. */
const char *admin_events_command(const struct admin_events *e, bool self);
/* Sets *ret to the NUL-terminated addresses of the peers to watch, if any. Returns false if out
 * of memory or if the node does not reply. */
bool admin_events_addresses(const struct admin_events *e, struct buf *ret);

/* Appends the event, if any, for a "watch" line without CRLF. self: it is from this process.
 * Returns false if out of memory. */
MUST_CHECK bool admin_events_line(struct admin_events *e, struct slice line, bool self,
                                  struct buf *out);
/* Appends the eviction count or a keep-alive, if due. Returns false if out of memory. */
MUST_CHECK bool admin_events_tick(struct admin_events *e, struct buf *out);
