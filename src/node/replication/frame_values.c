#include "node/replication/frame_values.h"
#include "node/peer/peers.h"

#define VALUES_SPARE 256u

struct frame_value {
    struct frame_value *next;
    struct item *item;
    uint16_t number; /* of its record in the frame */
};

bool
frame_values_add(struct request *frame, struct item *pinned)
{
    struct frame_value *v = freelist_alloc(&frame->peers->worker->sent_value_spare, sizeof *v);

    if (!v) {
        return false;
    }
    store_pin(frame->peers->worker->ctx, pinned);
    *v = (struct frame_value){ .next = frame->values, .item = pinned, .number = frame->count };
    frame->values = v;
    return true;
}

void
frame_values_drop(struct request *frame)
{
    while (frame->values) {
        struct frame_value *v = frame->values;

        frame->values = v->next;
        store_unpin(frame->peers->worker->ctx, v->item);
        freelist_release(&frame->peers->worker->sent_value_spare, v, VALUES_SPARE);
    }
}

bool
frame_values_resend(struct link *l, const struct request *frame)
{
    struct store_ctx *ctx = l->peers->worker->ctx;

    if (!frame->values || l->bulk.bytes >= LINK_QUEUE_MAX) {
        return false;
    }
    for (const struct frame_value *v = frame->values; v; v = v->next) {
        store_pin(ctx, v->item);
        if (!bulkq_add(&l->bulk, ctx, frame->id, v->number, v->item)) {
            return false;
        }
    }
    return true;
}
