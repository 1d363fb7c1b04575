/*
 * watch.h - streams live events to clients of the "watch" command.
 *
 * Each watcher has a ring buffer of watcher_logbuf_size bytes, which its worker sends.  Threads
 * copy whole lines into it under one spin lock.  If the buffer is full or the lock contended, the
 * line is dropped and counted: no thread waits for a watcher.
 *
 * Unlike memcached, there is no logger thread, so lines appear at once and in order.  Without
 * watchers, the cost is one load.
 *
 * Formats are memcached's (doc/protocol.txt, "Watchers"): "ts=SECONDS.MICROS gid=N type=..." and a
 * bare "\n".  Any thread, unless noted.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include "types/cluster.h"
#include "types/metrics.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct conn_addr;
struct store;
struct store_ctx;
struct tenant;
struct watcher;
struct watches;

/* A watcher subscribes to a set of streams. */
enum watch_stream {
    WATCH_RAWCMDS = 1,
    WATCH_EVICTIONS = 2,
    WATCH_FETCHERS = 4,
    WATCH_MUTATIONS = 8,
    WATCH_SYSEVENTS = 16,
    WATCH_CONNEVENTS = 32,
    WATCH_DELETIONS = 64,
    WATCH_MEMBERS = 128, /* extension: only the cluster events of sysevents */
    WATCH_PRIMARY_EVICTIONS = 256, /* extension: evictions, without those of replicas */
};
#define WATCH_ANY_EVICTIONS (WATCH_EVICTIONS | WATCH_PRIMARY_EVICTIONS)
#define WATCH_HIDDEN_KEY    "(hidden)" /* no encoded key has parentheses */
/* Streams that commands never write to; watching them does not affect command execution. */
#define WATCH_ASIDE (WATCH_CONNEVENTS | WATCH_MEMBERS)
/* Streams that a tenant may watch.  It gets only the lines about its own keys. */
#define WATCH_FOR_TENANTS \
    (WATCH_ANY_EVICTIONS | WATCH_FETCHERS | WATCH_MUTATIONS | WATCH_DELETIONS | WATCH_MEMBERS)

#define WATCH_MAX 20 /* watchers at once, as in memcached */

/* Maps an argument of "watch" to a set of streams.  memcached's proxy streams are accepted but
 * stay empty. */
bool watch_word(struct slice word, unsigned *ret_streams);

/* buffer: bytes per watcher.  hides_keys: no line shows a key.  Stores the store pointer, to
 * subscribe to its events.  Returns NULL if out of memory.  The caller owns the result. */
struct watches *watches_new(struct store *store, size_t buffer, bool hides_keys);
/* Shows only the keys with a gateway's key_prefix, and without it. Call before the first line.
 * Stores the pointer. */
void watches_set_key_prefix(struct watches *all, struct slice prefix);
/* All watchers must have been freed.  NULL is allowed. */
void watches_free(struct watches *all);
/* The union of what is watched. */
unsigned watches_streams(const struct watches *all);
unsigned watches_count(const struct watches *all);
/* True if the worker with this index has a watcher of evictions. */
bool watches_want_evictions(const struct watches *all, unsigned worker);
/* Returns and clears the bit set of workers with new lines for a watcher.  The caller wakes
 * them. */
uint64_t watches_take_ready(struct watches *all);

enum watch_added { WATCH_ADDED, WATCH_TOO_MANY, WATCH_FAILED };
/* Adds a watcher for the worker with this index.  The caller owns the result.  tenant may be NULL;
 * until watcher_free(), only the watcher may use it. */
enum watch_added watches_add(struct watches *all, unsigned streams, unsigned worker,
                             struct tenant *tenant, struct watcher **ret);
/*
 * The same for the node's own log, beside the WATCH_MAX and not shown by watches_count().  NULL
 * without memory, or if there is one already.
 */
struct watcher *watches_add_log(struct watches *all, unsigned streams, unsigned worker);
/* NULL is allowed.  Owner thread. */
void watcher_free(struct watcher *w);
/* Fills up to max spans to send, valid until watcher_done().  If it returns 0, the next line
 * wakes the worker.  Owner thread. */
int watcher_iov(struct watcher *w, struct iovec *iov, int max);
/* The first n of these bytes are sent.  Owner thread. */
void watcher_done(struct watcher *w, size_t n);
/* True once for each time that lines came after watcher_iov() had none.  Owner thread. */
bool watcher_is_fed(struct watcher *w);

/* -- emitting events --------------------------------------------------------------------------- */

/* Context of the emitting thread. */
struct watch_from {
    struct watches *all;
    struct metrics *metrics; /* of the calling thread */
    usec_t          now;
};

/* How a look-up ended; numbers as memcached's. */
enum watch_found { WATCH_NOT_FOUND, WATCH_FOUND, WATCH_FLUSHED, WATCH_EXPIRED };

/* A command as its client wrote it, without its line end; control bytes become "?". */
void watch_raw(const struct watch_from *f, int fd, struct slice line);
void watch_fetch(const struct watch_from *f, struct slice key, enum watch_found found,
                 unsigned class_id, int fd, uint32_t value_len);
/* status and command: memcached's words; ttl in seconds, 0: for ever. */
void watch_store(const struct watch_from *f, struct slice key, const char *status,
                 const char *command, uint32_t ttl, unsigned class_id, int fd, uint32_t value_len);
void watch_delete(const struct watch_from *f, struct slice key, const char *command,
                  unsigned class_id, uint32_t value_len);
void watch_connected(const struct watch_from *f, const struct conn_addr *peer, int fd);
/* reason: error, normal, idle_timeout or shutdown. */
void watch_closed(const struct watch_from *f, const struct conn_addr *peer, const char *reason,
                  int fd);
/* Reports a socket error.  Call before watch_closed(). */
void watch_failed(const struct watch_from *f, int fd, const char *message);
/* The same if TLS failed, in the handshake or later. */
void watch_tls_failed(const struct watch_from *f, int fd, const char *message);
/* Report a membership event, or a new ring state, as one word. */
void watch_member(const struct watch_from *f, const char *event, const struct member_info *m);
void watch_ring_state(const struct watch_from *f, const char *place, const struct member_info *m);
/* Emits the events queued in ctx: evictions, page moves, crawler runs.  The thread of ctx. */
void watch_store_events(const struct watch_from *f, struct store_ctx *ctx,
                        bool (*is_primary)(void *arg, struct slice key), void *arg);
/* Passes a node's line, with its line end, to the watchers of one worker of a gateway. */
void watch_relay_eviction(const struct watch_from *f, unsigned worker, struct slice line);

struct worker;
/* Updates w->observed and w->names.  The worker's thread; once per loop iteration is enough. */
void watch_refresh(struct worker *w);
