/*
 * copy_source.h - reads batches of items from a server, for warm-from and backup.
 *
 * The reads change no rank for eviction. Magpie also leaves them out of its hits and misses.
 * Values are passed on in pieces, so memory use is constant.
 * Tested in t/system/warm.py and backup.py.
 */
#pragma once
#include "ctl/cli/copy_item.h"
#include "net/client/text_client.h"

#define COPY_SOURCE_BATCH 512u /* keys */

enum copy_source_answer {
    COPY_SOURCE_ITEM,
    COPY_SOURCE_INVALID, /* an item that is stale, or a placeholder; it must not be copied */
    COPY_SOURCE_MISS,
    COPY_SOURCE_ERROR, /* for this key only */
};

/* Callers may read and rearrange the batch between a last answer and copy_source_ask(). */
struct copy_source {
    struct keylist_key *keys; /* the batch */
    unsigned count;
    struct text_client *link;
    struct err_detail *complaint; /* gets the first error for a single key */
    bool sizes_only;              /* answers come without values */
    uint64_t values, value_bytes; /* in the batch's answers */
    size_t value_mean;            /* bytes; sizes the next batch */
};

typedef err_t copy_source_sink(void *arg, struct slice part, struct err_detail *d);

/* Stores the pointers. Call copy_source_close() even after an error. */
MUST_CHECK err_t copy_source_open(struct copy_source *s, struct text_client *link,
                                  struct err_detail *complaint, struct err_detail *d);
/* Leaves the link open. A zeroed struct is allowed. */
void copy_source_close(struct copy_source *s);

/* Replaces the batch by the next keys of the list. It is empty at the end of the list. */
MUST_CHECK err_t copy_source_fill(struct copy_source *s, struct keylist *list,
                                  struct err_detail *d);
/* Requests the batch. The requests fit any socket buffer. */
MUST_CHECK err_t copy_source_ask(struct copy_source *s, struct err_detail *d);
/* Reads the answer for a key of the batch, in their order. For an item, even an invalid one, it
 * fills *ret_item; the caller then calls copy_source_value(), unless sizes_only is set. */
MUST_CHECK err_t copy_source_answer(struct copy_source *s, const struct keylist_key *key,
                                    enum copy_source_answer *ret, struct copy_item *ret_item,
                                    struct err_detail *d);
/* Passes the value to sink, in pieces of at most 64 KiB. sink NULL: discards it. */
MUST_CHECK err_t copy_source_value(struct copy_source *s, size_t size, copy_source_sink *sink,
                                   void *arg, struct err_detail *d);
