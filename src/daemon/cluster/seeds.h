/*
 * seeds.h - resolves seed addresses periodically in the background, for node discovery.
 *
 * The list is the setting "join", with comma-separated entries:
 * - HOST[:PORT] or [V6]:PORT: all addresses of the host.
 * - srv:NAME: all addresses of all targets of the SRV record.
 * - file:PATH: a file with one entry per line; "#" starts a comment.  A relative path refers to the
 *   working directory at startup.
 *
 * Names and files are read every interval (20 % jitter), sooner after a failure.  A failure keeps
 * the entry's previous addresses.  Each lookup has a thread of its own, 64 at most, because the
 * resolver may block for minutes.  A new entry delays the addresses of the others by 0.2 s at most.
 *
 * Main thread, unless noted.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "daemon/cluster/seed_lookup.h"
#include "types/cluster.h"
#include <stdbool.h>
#include <stddef.h>

#define SEEDS_MAX SEED_LOOKUP_MAX /* addresses */

struct seeds;

struct seeds_config {
    const char *list;     /* borrowed */
    uint16_t    port;     /* default port */
    usec_t      interval;
    /* The addresses have changed, or seeds_unresolved().  Called in the resolver thread. */
    void      (*changed)(void *arg);
    void       *arg;      /* stored until seeds_stop() */
};

/* Starts the thread mp-seeds.  ERR_INVALID: malformed entry.  The caller owns the result. */
MUST_CHECK err_t seeds_start(const struct seeds_config *config, struct seeds **ret,
                             struct err_detail *d);
/* Waits until all entries were looked up once, for at most timeout. */
void seeds_wait(struct seeds *s, usec_t timeout);
/* Copies the known addresses, sorted, and returns their count.  *ret_news is true if they have
 * changed since the last call with a ret_news; NULL is allowed. */
size_t seeds_get(struct seeds *s, struct addr ret[SEEDS_MAX], bool *ret_news);
/* Moves the first listed of these addresses to the front. Of a name, that is the lowest address,
 * and IPv4 goes first. An SRV record has no order. */
void seeds_put_first(struct seeds *s, struct addr *addr, size_t count);
/* True if a known address has this port. */
bool seeds_have_port(struct seeds *s, uint16_t port);
/* Counts the entries that have failed their last lookup, or have not ended their first. */
unsigned seeds_unresolved(struct seeds *s);
/* Adds entries and resolves them now.  ERR_INVALID: malformed entry; ERR_RANGE: list too long.
 * An error leaves the list unchanged. */
MUST_CHECK err_t seeds_add(struct seeds *s, const char *list, struct err_detail *d);
/* The same, but replaces all entries. */
MUST_CHECK err_t seeds_set(struct seeds *s, const char *list, struct err_detail *d);
/* Requests an early lookup, because no known address has answered. */
void seeds_refresh(struct seeds *s);
/* Stops the thread and callbacks, and frees s.  A thread blocked in the resolver exits later.
 * NULL is allowed. */
void seeds_stop(struct seeds *s);
