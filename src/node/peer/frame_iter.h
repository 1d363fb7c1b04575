/*
 * frame_iter.h - iterates over the commands of a frame that this node has built.
 *
 * Call frame_iter_walk(), then frame_iter_next() before each of the r->count commands.
 * Tested in t/unit/node/forward/forward_retry.c.
 */
#pragma once
#include "node/peer/link.h"
#include "types/command.h"

struct frame_iter_walk {
    struct slice    rest;
    struct slice    entry; /* the bytes of the command read last */
    struct command  c;     /* it points into the frame */
    enum peer_value value;
};

void frame_iter_walk(struct frame_iter_walk *k, const struct request *r);
void frame_iter_next(struct frame_iter_walk *k);
/* Seeks to the i-th command. */
void frame_iter_find(struct frame_iter_walk *k, const struct request *r, unsigned i);
