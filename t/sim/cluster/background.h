/*
 * background.h - writes the keys that a real cache is full of: short-lived ones, and filler.
 *
 * The history does not record these keys. Each node has one connection, and gets batches of
 * `set ... noreply` for keys of which it is the primary. That keeps a key cheap.
 */
#pragma once
#include "sim_host.h"

#define BACKGROUND_PREFIX "e" /* of its keys */

struct background_line {
    struct tcp_end *tcp;
    unsigned run;   /* of the host's process */
    struct buf out; /* to be sent */
};

struct background {
    struct host *const *host;
    unsigned hosts;
    unsigned expiring; /* keys a second that live 1 to 3 s, in the whole cluster */
    unsigned filling;  /* large values a second that do not expire, likewise */
    /* The rest starts zeroed. */
    uint64_t written;
    struct rng rng;
    struct timer tick;
    struct background_line line[SITES_MAX];
};

static inline bool
background_has_key(struct slice key)
{
    return key.len > 0 && key.ptr[0] == BACKGROUND_PREFIX[0];
}

/* Begins to write. With filler, the first batch has about fill_bytes for each node. */
void background_start(struct background *b, size_t fill_bytes);
/* Ends the writes and closes the connections. */
void background_stop(struct background *b);
