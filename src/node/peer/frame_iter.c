#include "node/peer/frame_iter.h"

#include <assert.h>

void
frame_iter_walk(struct frame_iter_walk *k, const struct request *r)
{
    k->rest = slice_of(r->block->bytes + r->at + PEER_HEADER, r->len - PEER_HEADER);
}

/* This node encoded the frame, so parsing cannot fail. */
void
frame_iter_next(struct frame_iter_walk *k)
{
    struct slice before = k->rest;
    enum peer_result got = peer_read_command(&k->rest, &k->c, &k->value);

    assert(got == PEER_OK);
    k->entry = slice_of(before.ptr, before.len - k->rest.len);
}

void
frame_iter_find(struct frame_iter_walk *k, const struct request *r, unsigned i)
{
    frame_iter_walk(k, r);
    for (unsigned n = 0; n <= i; n++) {
        frame_iter_next(k);
    }
}
