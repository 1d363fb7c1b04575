#include "node/replication/resync/page_rest.h"
#include "node/core/bulkq.h"
#include "node/core/deferred.h"
#include "node/flash/flash_fetch.h"
#include "node/wal/record_convert.h"
#include "proto/record_codec.h"

struct page_rest {
    struct deferred deferred;
    struct peer_frame last;
    unsigned missing; /* values */
};

/* Queues a frame with the record, or with none if that is NULL. */
static void
frame_send(struct client *peer, struct peer_frame f, const struct store_record *r)
{
    struct worker *w = peer->worker;
    struct peer_page page = record_convert_page(w->node->store, w->now, r ? r->as_of : 0);
    char head[PEER_HEADER + PEER_PAGE_HEAD + RECORD_CODEC_HEAD_MAX];
    size_t len = PEER_HEADER + PEER_PAGE_HEAD, inlined = r && !r->pinned ? r->value.len : 0;
    bool ok = true;

    if (r) {
        struct record out = record_convert_to_wire(w->node->store, r);

        out.is_new = r->is_new;
        len += record_codec_write(&out, head + len);
    }
    if (r && r->pinned) {
        store_pin(w->ctx, r->pinned);
        ok = bulkq_add(peer->bulk, w->ctx, f.id, f.first, r->pinned);
    }
    f.type = PEER_RECORDS;
    f.count = r != NULL;
    f.body_len = (uint32_t)(len - PEER_HEADER + inlined);
    peer_write_header(&f, head);
    peer_write_page(&page, head + PEER_HEADER);
    ok = ok && replyq_push_copy(&peer->out, &w->replyq, head, len) &&
         (inlined == 0 || replyq_push_copy(&peer->out, &w->replyq, r->value.ptr, inlined));
    peer->lost = !ok || peer->lost;
    blocked_wake(peer);
}

static void
rest_on_read(struct worker *w, const struct flash_fetch_note *note, const struct store_record *r,
             enum flash_read_end how)
{
    struct page_rest *rest = note->arg;
    struct client *peer = rest->deferred.client;

    /* The other replicas have dropped a key that was evicted during the read. */
    if (peer && how == FLASH_READ_DONE &&
        store_presence_of(w->ctx, store_hash(r->key)) != STORE_NO_RECORD) {
        frame_send(peer, (struct peer_frame){ .id = rest->last.id, .first = rest->last.first++ },
                   r);
    }
    if (--rest->missing == 0) {
        if (peer) {
            frame_send(peer, rest->last, NULL);
        }
        deferred_free(w, &rest->deferred);
    }
}

void
page_rest_add(struct page_rest **rest, struct client *peer, const struct store_record *r)
{
    if (!*rest) {
        *rest = deferred_new(peer, DEFERRED_FLASH, &(struct deferred_target){ .is_peer = true },
                             sizeof **rest);
        if (!*rest) {
            peer->lost = true; /* the page would lack the record */
            return;
        }
        (*rest)->missing = 0;
    }
    if (flash_fetch(peer->worker, r, rest_on_read, (struct flash_fetch_note){ .arg = *rest })) {
        (*rest)->missing++;
        return;
    }
    peer->lost = true;
    if ((*rest)->missing == 0) {
        deferred_free(peer->worker, &(*rest)->deferred);
        *rest = NULL;
    }
}

void
page_rest_end(struct page_rest *rest, struct peer_frame last)
{
    rest->last = last;
}
