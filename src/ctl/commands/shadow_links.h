/*
 * shadow_links.h - sends replayed commands to the target without blocking, and discards the
 * replies.
 *
 * The caller has a slot for each connection: a pointer that is NULL at first and after a failure.
 * A slot must not move. One thread. Tested in t/system/shadow.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "net/sockaddr.h"

#define SHADOW_LINKS_MAX 16384

enum shadow_protocol { SHADOW_TEXT, SHADOW_BINARY };

struct shadow_link {
    enum { SHADOW_CLOSED, SHADOW_OPEN, SHADOW_ENDING } state; /* ending: "quit" is queued or sent */
    struct channel channel;
    struct buf out;
    void **slot; /* while open */
};

struct shadow_links {
    int epoll;                   /* readable when shadow_links_serve() has work */
    const struct connector *tls; /* NULL: no TLS */
    struct buf login[2];         /* by protocol; empty: none */
    struct sockaddr_storage target;
    socklen_t target_len;
    void *probe;        /* a slot; its replies are searched for the hit of an "mg" */
    bool has_probe_hit; /* true once there was one */
    unsigned long long open_count, ending_count, failed_count, queued_bytes, unsent_bytes;
    usec_t failed_at, active_at;               /* active: an event, except of the probe */
    struct shadow_link link[SHADOW_LINKS_MAX]; /* by descriptor */
};

/* Prepares a zeroed struct to connect like the call's link, with its login only if logs_in.
 * Raises the limit of open files. The caller calls shadow_links_close() in any case. */
MUST_CHECK err_t shadow_links_open(struct shadow_links *all, const struct subcommand_call *c,
                                   bool logs_in, struct err_detail *d);
/* Closes all connections at once. Their queued bytes count as unsent. */
void shadow_links_close(struct shadow_links *all);
/* Queues a whole command, and connects if the slot is NULL. Returns false if that fails, or if
 * may_skip and the queues are full. */
bool shadow_links_send(struct shadow_links *all, void **slot, struct slice command, bool may_skip);
/* Clears the slot. Its connection closes once the target has executed the queued commands. */
void shadow_links_end(struct shadow_links *all, void **slot, enum shadow_protocol protocol);
/* Sends and receives what is possible without waiting. */
void shadow_links_serve(struct shadow_links *all);
/* Returns the protocol of a command, which is not empty. */
enum shadow_protocol shadow_links_protocol(struct slice command);
