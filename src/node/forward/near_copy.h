/*
 * near_copy.h - keeps what a primary has said about a key, for the reads of near_read.h.
 *
 * The primary describes the item beside its reply, so one copy serves all protocols. The gateway
 * keeps that description among the kept values, with the key and a short value. A longer value is
 * the kept value of conditional_read.h, which the primary confirms without sending it again.
 *
 * All calls: the worker's thread. Tested in t/unit/node/forward/near_read.c.
 */
#pragma once
#include "node/forward/conditional_read.h"

struct near_copy {
    uint64_t ticket; /* near_table.h */
    usec_t asked;    /* not after the read was sent; the item's times count from then */
    uint64_t tag;    /* of the value, if that is kept apart; else 0 */
    struct peer_item item;
    uint8_t key_len;
    bool has_value; /* it follows the key */
    char bytes[KEY_MAX + CONDITIONAL_READ_MIN];
};

/* For the primary: describes the item that r shows. An unpinned r->value is invalid afterwards. */
void near_copy_describe(struct worker *w, const struct command *c, const struct reply *r,
                        struct peer_item *ret);

/* Keeps the description in e, and a short value. c is the read, with its ticket and hash. */
void near_copy_keep(const struct request *r, const struct command *c, const struct peer_entry *e,
                    struct slice reply);
/* Gets the copy of c's key, whatever its age. Returns false if there is none. */
bool near_copy_find(struct worker *w, const struct command *c, struct near_copy *ret);
