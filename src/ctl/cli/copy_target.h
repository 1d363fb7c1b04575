/*
 * copy_target.h - sends batches of items to a server, for copy_run.h and restore.
 *
 * No item replaces a newer value. Values are taken in pieces, so memory use is constant.
 * copy_check.h reads the replies. Tested in t/system/warm.py, aside.py and backup.py.
 */
#pragma once
#include "ctl/cli/copy_check.h"
#include "ctl/cli/copy_item.h"
#include "ctl/cli/copy_pace.h"

/* Zero it, set link and pace, and call copy_check_open() for its check. */
struct copy_target {
    struct text_client *link;
    struct copy_pace pace;
    struct copy_check check;
    unsigned count;    /* items in the batch */
    uint64_t size_max; /* the server's item_size_max; 0: unknown */
    bool has_cas;      /* its items have a cas value */
    bool is_skipping;  /* the current item is too large, and is not sent */
    struct buf out;    /* not sent yet */
};

/* Leaves the link open. */
void copy_target_close(struct copy_target *t);

/* Reconnects and probes for meta commands. A server without them would run values as commands. */
MUST_CHECK err_t copy_target_greet(struct text_client *l, struct err_detail *d);
/* Greets t->link, and asks for the size limit. Items beyond it then count as too large without
 * being sent, because memcached and older releases remove the key's value when they refuse one. */
MUST_CHECK err_t copy_target_connect(struct copy_target *t, struct err_detail *d);

/* Adds an item to the batch. The caller then passes item->size bytes to copy_target_write(), and
 * calls copy_target_end_item(). */
MUST_CHECK err_t copy_target_begin_item(struct copy_target *t, const struct copy_item *item,
                                        struct err_detail *d);
MUST_CHECK err_t copy_target_write(struct copy_target *t, struct slice part, struct err_detail *d);
MUST_CHECK err_t copy_target_end_item(struct copy_target *t, struct err_detail *d);
/* Sends the rest of the batch. The caller then calls copy_check_settle(). A batch of a thousand
 * items cannot deadlock, because their replies fit into the socket buffers. */
MUST_CHECK err_t copy_target_end_batch(struct copy_target *t, struct err_detail *d);
/* Forgets the batch, for a new connection. */
void copy_target_reset(struct copy_target *t);
