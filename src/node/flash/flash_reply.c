#include "node/flash/flash_reply.h"
#include "node/core/bulkq.h"
#include "node/core/own_wait.h"
#include "node/flash/flash.h"
#include "node/flash/flash_admit.h"
#include "node/flash/flash_read.h"
#include "proto/meta.h"
#include "store/store_flash.h"

#define RECACHE_MAX (2u << 20) /* bytes; copying more would make the worker's turn long */

/* How a read counts in the statistics. */
enum { COUNT_GET, COUNT_TOUCH, COUNT_NONE };
struct count {
    uint16_t as, pool;
};

struct flash_reply {
    struct deferred deferred;
    struct flash_read read;
    struct flash_held *held;  /* has it until it is read or dropped; else NULL */
    struct flash_reply *next; /* there */
    uint64_t pulled;          /* bytes that the other node has asked for; then it is being read */
    usec_t asked;             /* 0: the command is timed elsewhere */
    bool is_hot, has_about;
    struct count count;
    uint16_t head_len, tail_len, miss_len;
    char text[]; /* those three, and with has_about a struct peer_entry */
};
static_assert(sizeof(struct flash_reply) + KEY_MAX + 80 + sizeof(struct peer_entry) <=
                  DEFERRED_POOLED_BYTES,
              "the reply to a get needs no allocation");

/* A touch has been counted by its command, and the reads of a backup are not. */
static struct count
count_of(const struct worker *w, const struct command *c)
{
    const struct pools *pools = settings_pools(w->node->settings);
    bool touches =
        op_has(c->op, CMD_WRITE) || (c->op == OP_META_GET && (c->meta.has & META_BIT('T')) != 0);

    return (struct count){ meta_is_backup_read(c) ? COUNT_NONE
                           : touches              ? COUNT_TOUCH
                                                  : COUNT_GET,
                           (uint16_t)(pools != NULL ? pools_id_of(pools, c->key) : POOLS_DEFAULT) };
}

static void
get_count(struct worker *w, struct count count, enum flash_read_end how)
{
    bool is_hit = how == FLASH_READ_DONE || how == FLASH_READ_CANCELLED;

    if (count.as == COUNT_NONE) {
        return;
    }
    metric_add(&w->metrics, M_CMD_GET, count.as == COUNT_GET);
    metric_add(&w->metrics, is_hit ? M_GET_HITS : M_GET_MISSES, count.as == COUNT_GET);
    pool_counts_add_many(w->pool_counts, count.pool, is_hit ? POOL_HITS : POOL_MISSES,
                         count.as == COUNT_GET);
    metric_add(&w->metrics, is_hit ? M_FLASH_HITS : M_FLASH_MISSES, 1);
    metric_add(&w->metrics, M_FLASH_ABORTED, how == FLASH_READ_CANCELLED);
}

static void
reply_send(struct flash_reply *reply, enum flash_read_end how, struct slice value)
{
    const char *tail = reply->text + reply->head_len;
    struct deferred_text text = { .head = slice_of(tail + reply->tail_len, reply->miss_len) };
    struct peer_entry about;

    if (how == FLASH_READ_DONE && reply->has_about) {
        memcpy(&about, text.head.ptr + text.head.len, sizeof about);
        text.about = &about;
    }
    if (how == FLASH_READ_DONE) {
        text.head = slice_of(reply->text, reply->head_len);
        text.tail = slice_of(tail, reply->tail_len);
        if (value.len > FLASH_READ_SMALL) {
            text.pinned = flash_read_pin(&reply->read);
        } else {
            text.value = value;
        }
    }
    deferred_send(reply->deferred.client, &reply->deferred.target, &text);
}

/* Tells the other node that a held value is gone. */
static void
held_refuse(struct client *peer, const struct deferred_target *target)
{
    struct peer_frame gone = { .type = PEER_PART,
                               .flags = PEER_LAST | PEER_REFUSED,
                               .id = target->frame,
                               .first = target->index };
    char header[PEER_HEADER];

    peer_write_header(&gone, header);
    peer->lost = (worker_session(peer->worker) && !reply_writer_flush(peer->worker, &peer->out)) ||
                 !replyq_push_copy(&peer->out, &peer->worker->replyq, header, sizeof header) ||
                 peer->lost;
}

static void
held_send(struct worker *w, struct flash_reply *reply, enum flash_read_end how)
{
    struct client *peer = reply->deferred.client;
    const struct deferred_target *to = &reply->deferred.target;
    struct peer_pull pull = { .frame = to->frame, .index = to->index, .bytes = reply->pulled };

    if (how == FLASH_READ_DONE &&
        bulkq_hold(peer->bulk, w->ctx, to->frame, to->index, flash_read_pin(&reply->read))) {
        (void)bulkq_pull(peer->bulk, w->ctx, &pull);
    } else {
        held_refuse(peer, to);
    }
    blocked_wake(peer);
}

static struct flash_reply **
held_bucket(struct flash_held *held, uint64_t frame, uint16_t index)
{
    return &held->bucket[(frame + index) % FLASH_HELD_BUCKETS];
}

static void
held_remove(struct flash_reply *reply)
{
    const struct deferred_target *to = &reply->deferred.target;
    struct flash_reply **at = held_bucket(reply->held, to->frame, to->index);

    while (*at != reply) {
        at = &(*at)->next;
    }
    *at = reply->next;
    reply->held = NULL;
}

static void
reply_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct flash_reply *reply =
        (struct flash_reply *)(void *)((char *)read - offsetof(struct flash_reply, read));

    if (reply->held != NULL) {
        held_remove(reply);
    }
    if (how == FLASH_READ_DONE && reply->is_hot && value.len <= RECACHE_MAX &&
        !atomic_load(&w->node->flash->is_rationed) && flash_read_may_restore(w, value.len) &&
        flash_read_restore(w, read, value)) {
        flash_admit_note_growth(w, value.len);
    }
    own_wait_end_disk(w, "(flash)", w->now - reply->asked, reply->asked != 0);
    get_count(w, reply->count, reply->deferred.client != NULL ? how : FLASH_READ_CANCELLED);
    if (reply->deferred.client != NULL && reply->pulled > 0) {
        held_send(w, reply, how);
    } else if (reply->deferred.client != NULL) {
        reply_send(reply, how, value);
    }
    deferred_free(w, &reply->deferred);
}

static struct flash_read
read_of(const struct command *c, const struct reply *r, const struct deferred *owner)
{
    return (struct flash_read){ .hash = c->hash,
                                .version = r->version,
                                .place = r->place,
                                .len = r->value_len,
                                .is_harmless = meta_is_backup_read(c),
                                .done = reply_on_read,
                                .owner = owner };
}

static bool
reply_miss(struct worker *w, const struct command *c, struct reply *r)
{
    *r = (struct reply){ .code = RPL_MISS, .key_binary = r->key_binary };
    get_count(w, count_of(w, c), FLASH_READ_LATE);
    return false;
}

/* Lets the value count as the size of the client's deferred replies, which paces its commands. */
static void
client_expect(struct client *client, size_t len)
{
    size_t was = client->expect - client->expect / 8;

    len = len < WORKER_OWES_MAX ? len : WORKER_OWES_MAX;
    client->expect = (uint32_t)(len > was ? len : was);
}

static struct flash_reply *
reply_new(struct client *client, const struct deferred_target *target, const struct command *c,
          const struct reply *r, const struct peer_entry *about)
{
    struct worker *w = client->worker;
    struct reply hit = *r, miss = { .code = RPL_MISS, .key_binary = r->key_binary };
    char text[2 * PROTO_HEAD_MAX + PROTO_TAIL_MAX];

    /* A link has the commands of many clients, each in frames of its own. */
    bool is_only = target != NULL && target->is_peer
                       ? target->index == 0
                       : client->deferred == NULL && client->out.bytes == 0;
    hit.code = RPL_HIT;
    hit.value = slice_of(NULL, r->value_len);
    size_t head = reply_writer_head(c, &hit, text), tail = reply_writer_tail(c, &hit, text + head);
    size_t len = head + tail + reply_writer_head(c, &miss, text + head + tail);
    struct flash_reply *reply = deferred_new(
        client, DEFERRED_FLASH, target, sizeof *reply + len + (about != NULL ? sizeof *about : 0));
    if (reply == NULL) {
        metric_add(&w->metrics, M_FLASH_NO_MEMORY, 1);
        return NULL;
    }
    reply->read = read_of(c, r, &reply->deferred);
    reply->read.is_urgent = is_only;
    reply->held = NULL;
    reply->pulled = 0;
    reply->asked = 0;
    reply->is_hot = r->is_hot;
    reply->count = count_of(w, c);
    reply->head_len = (uint16_t)head;
    reply->tail_len = (uint16_t)tail;
    reply->miss_len = (uint16_t)(len - head - tail);
    memcpy(reply->text, text, len);
    reply->has_about = about != NULL;
    if (about != NULL) {
        memcpy(reply->text + len, about, sizeof *about);
    }
    client_expect(client, r->value_len + head);
    return reply;
}

static void
place_shown(void *arg, const struct store_record *r)
{
    struct flash_read *read = arg;

    read->place = r->version == read->version && r->place != 0 ? r->place : read->place;
}

/* A read that starts later than its command goes to the place that the value has by then. The
 * former one may have been rewritten and reused meanwhile. */
static void
read_start_late(struct worker *w, struct flash_read *read)
{
    store_show(w->ctx, read->hash, STORE_ANY | STORE_NO_VALUES, place_shown, read);
    flash_read_start(w, read);
}

struct flash_reply *
flash_reply_suspend(struct client *client, const struct deferred_target *target,
                    const struct command *c, const struct reply *r)
{
    return reply_new(client, target, c, r, NULL);
}

void
flash_reply_resume(struct worker *w, struct flash_reply *reply, const struct deferred_text *failure)
{
    if (failure != NULL) {
        if (reply->deferred.client != NULL) {
            deferred_send(reply->deferred.client, &reply->deferred.target, failure);
        }
        deferred_free(w, &reply->deferred);
    } else if (flash_read_may_start(w)) {
        read_start_late(w, &reply->read);
    } else {
        reply_on_read(w, &reply->read, FLASH_READ_LATE, (struct slice){ 0 });
    }
}

bool
flash_reply_defer(struct client *client, const struct deferred_target *target,
                  const struct command *c, struct reply *r, const struct peer_entry *about)
{
    struct worker *w = client->worker;
    struct flash_reply *reply =
        flash_read_may_start(w) ? reply_new(client, target, c, r, about) : NULL;

    if (reply == NULL) {
        return reply_miss(w, c, r);
    }
    if (target == NULL) {
        reply->asked = w->now;
        own_wait_begin(w, 1);
    }
    flash_read_start(w, &reply->read);
    return true;
}

/* -- held values ------------------------------------------------------------------------------- */

/* Returns false if out of memory. */
static bool
held_add(struct client *peer, struct flash_held *held, const struct deferred_target *target,
         const struct flash_reply *like)
{
    struct flash_reply *reply = deferred_new(peer, DEFERRED_FLASH, target, sizeof *reply);
    struct flash_reply **bucket = held_bucket(held, target->frame, target->index);

    if (reply != NULL) {
        reply->read = like->read;
        reply->read.owner = &reply->deferred;
        reply->read.is_urgent = target->index == 0;
        reply->is_hot = like->is_hot;
        reply->count = like->count;
        reply->pulled = 0;
        reply->asked = 0;
        reply->held = held;
        reply->next = *bucket;
        *bucket = reply;
    }
    return reply != NULL;
}

bool
flash_reply_hold(struct client *peer, struct flash_held *held, const struct deferred_target *target,
                 const struct command *c, struct reply *r)
{
    const struct flash_reply like = { .read = read_of(c, r, NULL),
                                      .is_hot = r->is_hot,
                                      .count = count_of(peer->worker, c) };

    return held_add(peer, held, target, &like) || reply_miss(peer->worker, c, r);
}

/* Forgets a held value.  One that is being read is freed when that ends. */
static void
held_end(struct worker *w, struct flash_reply *reply, enum flash_read_end how)
{
    held_remove(reply);
    if (reply->pulled > 0) {
        deferred_detach(&reply->deferred);
        return;
    }
    get_count(w, reply->count, how);
    deferred_free(w, &reply->deferred);
}

bool
flash_reply_pull(struct client *peer, struct flash_held *held, const struct peer_pull *pull)
{
    struct flash_reply *reply = *held_bucket(held, pull->frame, pull->index);
    struct worker *w = peer->worker;

    while (reply != NULL && (reply->deferred.target.frame != pull->frame ||
                             reply->deferred.target.index != pull->index)) {
        reply = reply->next;
    }
    if (reply == NULL || (pull->kind == PEER_PULL_MORE && pull->bytes == 0)) {
        return reply != NULL;
    }
    if (pull->kind == PEER_PULL_DROP) {
        held_end(w, reply, FLASH_READ_CANCELLED);
    } else if (pull->kind == PEER_PULL_SHARE) { /* a failure shows at its pull */
        (void)held_add(peer, held,
                       &(struct deferred_target){ .is_peer = true, .frame = pull->to_frame },
                       &(struct flash_reply){ .read = reply->read,
                                              .count = { COUNT_GET, reply->count.pool } });
    } else if (reply->pulled > 0) {
        return false; /* as for a value that is being sent */
    } else if (flash_read_may_start(w)) {
        reply->pulled = pull->bytes;
        read_start_late(w, &reply->read);
    } else {
        held_refuse(peer, &reply->deferred.target);
        held_end(w, reply, FLASH_READ_LATE);
    }
    return true;
}

void
flash_reply_drop_held(struct worker *w, struct flash_held *held)
{
    for (unsigned i = 0; i < FLASH_HELD_BUCKETS; i++) {
        while (held->bucket[i] != NULL) {
            held_end(w, held->bucket[i], FLASH_READ_CANCELLED);
        }
    }
}
