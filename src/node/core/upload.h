/*
 * upload.h - holds a storage command while its value is being received.
 *
 * The command is deep-copied, because its input buffer is reused. The value is written straight
 * into its item. The worker recycles uploads, so a stream of large values allocates only items.
 *
 * All calls: the worker's thread. Tested in t/unit/node/session/out_of_memory.c.
 */
#pragma once
#include "node/core/worker.h"
#include "store/store.h"
#include "types/command.h"
#include "types/limits.h"

struct upload {
    struct upload      *next;   /* in the worker's free list, or a peer_server's list */
    uint64_t            id;     /* frame id, in a peer_server */
    usec_t              tried_at; /* likewise: see struct exec_origin */
    struct command      command;
    struct item        *item;   /* private until the command is executed; NULL: refused */
    enum reply_code     refusal; /* the reply if refused; RPL_NOTHING: the primary decides */
    struct value_cursor cursor; /* where the next byte of the value goes */
    uint32_t            since;  /* store second of the last progress */
    char                key[KEY_MAX];
    char                key_sent[KEY_MAX];
    char                opaque[OPAQUE_MAX + 1];
};

/* Copies the command and takes ownership of item. Returns NULL if out of memory; the caller then
 * still owns the item. Free with upload_free(). */
struct upload *upload_new(struct worker *w, const struct command *c, struct item *item);
/* Drops the item, if any, and recycles p. NULL is allowed. */
void upload_free(struct worker *w, struct upload *p);
/* Moves bytes from *in to an item from execute_reserve() or execute_hold(), and extends the item
 * as needed. Returns false if out of memory. */
bool upload_write(struct worker *w, struct value_cursor *v, struct slice *in);
