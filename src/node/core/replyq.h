/*
 * replyq.h - queues the unsent replies of one connection, in order.
 *
 * A segment holds bytes borrowed from a worker's buffer, bytes in a heap block, or a pinned item
 * that is sent without a copy. Heap blocks serve replyq_detach() and values too large for the
 * worker's buffer. Segments and blocks up to 16 KiB come from the worker's pool, so neither local
 * nor forwarded requests normally allocate.
 *
 * A reserved reply (slot) keeps the position of a reply that is not ready. It blocks all later
 * bytes, and earlier ones back to the last boundary. A boundary ends the replies to one read, so
 * they are sent in one piece, as on a standalone node.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "node/core/replyq_pool.h"
#include "store/store.h"
#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

struct replyq_segment; /* replyq.c */
struct replyq_block;   /* replyq.c */

/* A zeroed struct is an empty queue. */
struct replyq {
    struct replyq_segment *first, *last;
    size_t                 bytes;      /* to be sent, values included */
    size_t                 lent_bytes; /* of these, borrowed from the worker's buffer */
    size_t                 heap_bytes; /* owned blocks, without segments and items */
    size_t                 reserved;   /* reserved replies not filled yet */
};

/* The push functions append n >= 0 bytes. They return false, unchanged, if out of memory. */
/* The bytes must stay valid until they are sent or replyq_detach() is called. */
MUST_CHECK bool replyq_push_borrowed(struct replyq *q, struct replyq_pool *p, const char *bytes,
                                     size_t n);
MUST_CHECK bool replyq_push_copy(struct replyq *q, struct replyq_pool *p, const char *bytes,
                                 size_t n);
/* On success, takes the memory of *b and leaves it empty. */
MUST_CHECK bool replyq_push_buf(struct replyq *q, struct replyq_pool *p, struct buf *b);
/* Takes ownership of the pin. Unpins when the value is sent, or at once on failure. */
MUST_CHECK bool replyq_push_item(struct replyq *q, struct replyq_pool *p, struct item *item);

/* Lets the queued bytes be sent without waiting for later reserved replies. */
void replyq_set_boundary(struct replyq *q);
/* The same for the bytes up to a reserved reply that has just been filled. */
void replyq_set_boundary_at(struct replyq_segment *filled);
/* Merges the short sendable segments at the front into room, of size bytes, and borrows them
 * from there. Returns the bytes used. */
size_t replyq_coalesce(struct replyq *q, struct replyq_pool *p, char *room, size_t size);

/* Reserves a reply, valid until it is filled or the queue is cleared. NULL: out of memory. */
struct replyq_segment *replyq_reserve(struct replyq *q, struct replyq_pool *p);
/* Reserves a reply directly after slot. Returns NULL if out of memory. */
struct replyq_segment *replyq_reserve_after(struct replyq *q, struct replyq_pool *p,
                                            struct replyq_segment *slot);
/* Fills a reserved reply with n >= 0 bytes, borrowed until they are sent or replyq_detach(). */
void replyq_fill(struct replyq *q, struct replyq_segment *slot, const char *bytes, size_t n);
/* The same with a copy of three parts. A pinned item, if not NULL, follows the second; the call
 * takes ownership of its pin. Returns false if out of memory; the reply stays reserved. */
MUST_CHECK bool replyq_fill_copy(struct replyq *q, struct replyq_pool *p,
                                 struct replyq_segment *slot, const struct slice parts[3],
                                 struct item *pinned);
/* Adds borrowed bytes before (front) and after (back) the missing part of a reply. Returns the
 * reservation that replaces slot, or NULL if out of memory; slot then stays valid. */
struct replyq_segment *replyq_fill_partial(struct replyq *q, struct replyq_pool *p,
                                           struct replyq_segment *slot, struct slice front,
                                           struct slice back);

/* True if a reply after this reserved one has been filled. */
bool replyq_is_overtaken(const struct replyq_segment *slot);

/* Attaches a block of n bytes to a reserved reply, for the caller's use. Returns NULL if out of
 * memory. The caller must take the note before it fills the reply. */
struct replyq_block *replyq_add_note(struct replyq *q, struct replyq_pool *p,
                                     struct replyq_segment *slot, size_t n);
/* Returns the note, which stays attached, or NULL. */
const struct replyq_block *replyq_find_note(const struct replyq_segment *slot);
/* Returns NULL if there is none. The caller frees the result with replyq_free_note(). */
struct replyq_block *replyq_take_note(struct replyq_segment *slot);
void replyq_free_note(struct replyq *q, struct replyq_pool *p, struct replyq_block *note);

/*
 * A standby is a value that may become part of a reserved reply. It counts as an empty reply if the
 * reservation is filled in any other way. slot must be the last segment.
 *
 * Returns room for the n > 0 bytes of the value, or NULL if out of memory.
 */
char *replyq_add_standby(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot,
                         size_t n);
/* The same with a pinned item. Takes ownership of the pin. Returns false if out of memory. */
MUST_CHECK bool replyq_add_standby_item(struct replyq *q, struct replyq_pool *p,
                                        struct replyq_segment *slot, struct item *item);
/* Returns the length of slot's standby; 0: it has none. */
size_t replyq_standby_bytes(const struct replyq_segment *slot);
/* Fills the reply with its standby between borrowed bytes. Returns false, unchanged, if out of
 * memory. */
MUST_CHECK bool replyq_fill_standby(struct replyq *q, struct replyq_pool *p,
                                    struct replyq_segment *slot, struct slice front,
                                    struct slice back);
/* Releases slot's standby, if it has one. */
void replyq_drop_standby(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot);

/* Removes all bytes after slot, which must include no item; other reservations stay. Copies up
 * to size of them to room. Returns the number removed. */
size_t replyq_retract(struct replyq *q, struct replyq_pool *p, struct replyq_segment *slot,
                      char *room, size_t size);

/* Fills up to max spans that may be sent now. Valid until the next call on the queue. */
int replyq_iov(const struct replyq *q, const struct replyq_pool *p, struct iovec *iov, int max);
/* Consumes n <= q->bytes sent bytes, and releases their pins and blocks. */
void replyq_sent(struct replyq *q, struct replyq_pool *p, size_t n);

/* Copies borrowed bytes to the heap. Returns false if out of memory; only replyq_clear() may
 * follow. */
MUST_CHECK bool replyq_detach(struct replyq *q, struct replyq_pool *p);
/* Returns the first reserved reply, which must exist, and the bytes that may be sent now. */
const struct replyq_segment *replyq_find_reserved(const struct replyq *q, size_t *ret_ready);
/* Returns the first pinned item, or NULL. */
const struct item *replyq_find_pinned(const struct replyq *q);
/* True if it has a loose item (store/store_flash.h). */
bool replyq_has_loose(const struct replyq *q);
/* Drops all replies and pins. */
void replyq_clear(struct replyq *q, struct replyq_pool *p);
