/*
 * frame_iter.h - the commands of a frame that was made here, read again.
 *
 *     frame_iter_walk(&k, r);
 *     for (unsigned i = 0; i < r->count; i++) { frame_iter_next(&k); ... k.c ... }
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
/* The i-th command. */
void frame_iter_find(struct frame_iter_walk *k, const struct request *r, unsigned i);
