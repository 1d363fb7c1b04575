#include "node/core/deferred.h"
#include "node/core/bulkq.h"
#include "proto/peer.h"

#include <assert.h>

#define SPARE_MAX   4096u        /* states of the first class per worker: 2.5 MiB */
#define SPARE_BYTES (320u << 10) /* of each further class */

struct replyq_segment *
deferred_reserve(struct client *client)
{
    struct worker *w = client->worker;

    return reply_writer_flush(w, &client->out) ? replyq_reserve(&client->out, &w->replyq) : NULL;
}

void
deferred_attach(struct deferred *deferred, struct client *client, enum deferred_reason reason)
{
    deferred->client = client;
    deferred->reason = reason;
    deferred->next = client->deferred;
    deferred->back = &client->deferred;
    if (deferred->next) {
        deferred->next->back = &deferred->next;
    }
    client->deferred = deferred;
}

void
deferred_detach(struct deferred *deferred)
{
    if (deferred->client) {
        deferred->client = NULL;
        *deferred->back = deferred->next;
        if (deferred->next) {
            deferred->next->back = deferred->back;
        }
    }
}

void *
deferred_new(struct client *client, enum deferred_reason reason,
             const struct deferred_target *target, size_t bytes)
{
    struct deferred_target to = target ? *target : (struct deferred_target){ 0 };
    bool reserves = !to.slot && !to.is_peer;
    unsigned id = freelist_class(bytes, DEFERRED_POOLED_BYTES, DEFERRED_CLASSES);
    struct deferred *deferred;

    if (reserves && (to.slot = deferred_reserve(client)) == NULL) {
        return NULL;
    }
    deferred = id < DEFERRED_CLASSES ? freelist_alloc(&client->worker->deferred_spare[id],
                                                      DEFERRED_POOLED_BYTES << id)
                                     : malloc(bytes);
    if (!deferred) {
        if (reserves) {
            replyq_fill(&client->out, to.slot, NULL, 0);
        }
        return NULL;
    }
    *deferred = (struct deferred){ .target = to, .size_class = (uint8_t)id };
    deferred_attach(deferred, client, reason);
    return deferred;
}

void
deferred_free(struct worker *w, struct deferred *deferred)
{
    unsigned id = deferred->size_class;

    deferred_detach(deferred);
    if (id < DEFERRED_CLASSES) {
        freelist_release(&w->deferred_spare[id], deferred,
                         id == 0 ? SPARE_MAX : SPARE_BYTES / (DEFERRED_POOLED_BYTES << id));
    } else {
        free(deferred);
    }
}

static bool
push_copy(struct client *client, struct slice bytes)
{
    return replyq_push_copy(&client->out, &client->worker->replyq, bytes.ptr, bytes.len);
}

/* Queues a frame with the reply. A pinned value follows it through the bulk queue. */
static bool
send_to_peer(struct client *client, const struct deferred_target *target,
             const struct deferred_text *text)
{
    struct worker *w = client->worker;
    struct peer_entry entry = { .kind = text->pinned ? PEER_ANSWER_PARTS : PEER_ANSWER,
                                .tail = text->pinned ? (uint8_t)text->tail.len : 0,
                                .kib = target->result,
                                .len =
                                    (uint32_t)(text->head.len + text->value.len + text->tail.len) };
    struct peer_frame frame = { .type = PEER_ANSWERS,
                                .id = target->frame,
                                .first = target->index,
                                .count = 1,
                                .ring = w->view->ring_digest,
                                .body_len = PEER_ENTRY + entry.len };
    char header[PEER_HEADER + PEER_ENTRY + PEER_TAGGED + PEER_ITEM];

    if (text->about) {
        entry.has_tag = text->about->has_tag;
        entry.value = text->about->value;
        entry.has_item = text->about->has_item;
        entry.item = text->about->item;
        entry.tail = (uint8_t)text->tail.len;
        entry.len += peer_entry_extra(&entry);
        frame.body_len = PEER_ENTRY + entry.len;
    }
    if (text->pinned) {
        entry.kib = peer_entry_kib(item_value_len(text->pinned));
    }
    peer_write_header(&frame, header);
    peer_write_entry(&entry, header + PEER_HEADER);
    return (!text->pinned ||
            bulkq_add(client->bulk, w->ctx, target->frame, target->index, text->pinned)) &&
           push_copy(client,
                     slice_of(header, PEER_HEADER + PEER_ENTRY + peer_entry_extra(&entry))) &&
           push_copy(client, text->head) && push_copy(client, text->value) &&
           push_copy(client, text->tail);
}

static bool
send_to_slot(struct client *client, struct replyq_segment *slot, const struct deferred_text *text)
{
    struct slice parts[] = { text->head, text->value, text->tail };

    return replyq_fill_copy(&client->out, &client->worker->replyq, slot, parts, text->pinned);
}

void
deferred_send(struct client *client, const struct deferred_target *target,
              const struct deferred_text *text)
{
    if (target->is_peer ? !send_to_peer(client, target, text)
                        : !send_to_slot(client, target->slot, text)) {
        client->lost = true; /* a slot stays reserved, so no later reply takes its place */
    }
    blocked_wake(client);
}

/* True if the client does not wait for any bytes of this command. */
static bool
reply_may_be_empty(const struct command *c)
{
    return c->quiet || (c->protocol == PROTO_TEXT && op_has(c->op, CMD_MULTIGET) && !c->last);
}

void
deferred_reply(struct client *client, const struct deferred_target *target, const struct command *c,
               const struct reply *r)
{
    char head[PROTO_HEAD_MAX], tail[PROTO_TAIL_MAX];
    struct deferred_text text = { .head = slice_of(head, reply_writer_head(c, r, head)) };

    if (r->code == RPL_HIT) {
        text.pinned = r->pinned;
        text.value = r->pinned ? text.value : r->value;
        text.tail = slice_of(tail, reply_writer_tail(c, r, tail));
    } else if (r->code == RPL_BLOB) {
        text.value = r->value;
    } else if (reply_is_error(r->code)) {
        client->worker->region_errors += op_has(c->op, CMD_REGION);
        client->worker->deferred_errors++;
    }
    /* A missing reply would make the client take each later one for that of another command. */
    assert(text.head.len + text.value.len > 0 || reply_may_be_empty(c));
    struct deferred_target to = *target;

    to.result = c->quiet ? peer_entry_result(r->code) : 0;
    deferred_send(client, &to, &text);
}

void
deferred_release(struct deferred *deferred)
{
    replyq_fill(&deferred->client->out, deferred->target.slot, NULL, 0);
    deferred_detach(deferred);
}

void
deferred_cancel(struct client *client)
{
    while (client->deferred) {
        deferred_detach(client->deferred);
    }
}
