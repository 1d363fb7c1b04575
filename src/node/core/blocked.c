#include "node/core/blocked.h"
#include "cluster/isolation.h"
#include "node/core/client.h"

#include <assert.h>

/* A client can be in a queue of blocked clients and in the woken queue, so it has two links. */
enum queue_link { QUEUE_BLOCKED, QUEUE_WOKEN };

static void
queue_add(struct blocked_queue *q, enum queue_link link, struct client *client)
{
    client->queue_next[link] = NULL;
    *(q->last ? &q->last->queue_next[link] : &q->first) = client;
    q->last = client;
}

static void
queue_remove(struct blocked_queue *q, enum queue_link link, struct client *client)
{
    struct client **at = &q->first, *before = NULL;

    while (*at != client) {
        assert(*at);
        before = *at;
        at = &before->queue_next[link];
    }
    *at = client->queue_next[link];
    q->last = q->last == client ? before : q->last;
}

static bool
reason_has_queue(enum blocked_reason reason)
{
    return reason != BLOCKED_NONE && reason != BLOCKED_ROOM && reason != BLOCKED_REPLIES &&
           reason != BLOCKED_FLASH_VALUE && reason != BLOCKED_TURN && reason != BLOCKED_NEAR &&
           reason != BLOCKED_REFILL;
}

/* False for a peer, which times its commands itself. */
static bool
waits_for_disk(const struct client *client)
{
    return (client->blocked == BLOCKED_WAL || client->blocked == BLOCKED_FLASH_ROOM ||
            client->blocked == BLOCKED_FLASH_VALUE) &&
           client->protocol != CLIENT_PEER;
}

static void
blocked_clear(struct client *client)
{
    if (reason_has_queue(client->blocked)) {
        queue_remove(&client->worker->queues.blocked[client->blocked], QUEUE_BLOCKED, client);
    }
    client->blocked = BLOCKED_NONE;
}

void
blocked_begin(struct client *client, enum blocked_reason reason)
{
    struct worker *w = client->worker;

    assert(!reason_has_queue(client->blocked));
    client->blocked = reason;
    client->was_isolated |= w->view != NULL && isolation_is_known(w->view);
    if (waits_for_disk(client)) {
        client->active = w->now; /* its command has arrived */
    }
    if (reason_has_queue(reason)) {
        queue_add(&w->queues.blocked[reason], QUEUE_BLOCKED, client);
        metric_add(&w->metrics, M_JOURNAL_WAITS, reason == BLOCKED_WAL);
    }
}

void
blocked_end(struct client *client)
{
    if (waits_for_disk(client)) {
        struct worker *w = client->worker;

        w->unblocked++;
        w->unblocked_usec += w->now - client->active;
        w->is_plain_turn = false;
    }
    /* An incomplete request needs a read first. */
    client->work = client->blocked != BLOCKED_BUFFER;
    blocked_clear(client);
}

void
blocked_end_all(struct worker *w, enum blocked_reason reason)
{
    struct client *client;

    while ((client = w->queues.blocked[reason].first) != NULL) {
        blocked_end(client);
        blocked_wake(client);
    }
}

/* Rotates the queue once, so that each removal is from its front. */
void
blocked_end_if(struct worker *w, enum blocked_reason reason, bool (*is_over)(struct client *client))
{
    struct blocked_queue *q = &w->queues.blocked[reason];
    const struct client *last = q->last;

    for (struct client *client = NULL; client != last;) {
        client = q->first;
        if (is_over(client)) {
            blocked_end(client);
            blocked_wake(client);
        } else {
            queue_remove(q, QUEUE_BLOCKED, client);
            queue_add(q, QUEUE_BLOCKED, client);
        }
    }
}

void
blocked_wake(struct client *client)
{
    if (!client->is_woken) {
        client->is_woken = true;
        queue_add(&client->worker->queues.woken, QUEUE_WOKEN, client);
    }
}

static void
woken_remove(struct client *client)
{
    if (client->is_woken) {
        client->is_woken = false;
        queue_remove(&client->worker->queues.woken, QUEUE_WOKEN, client);
    }
}

struct client *
blocked_take_woken(struct worker *w)
{
    struct client *client = w->queues.woken.first;

    if (client) {
        woken_remove(client);
    }
    return client;
}

void
blocked_detach_woken(struct worker *w)
{
    for (struct client *c = w->queues.woken.first; c; c = c->queue_next[QUEUE_WOKEN]) {
        c->lost = !replyq_detach(&c->out, &w->replyq) || c->lost;
    }
}

void
blocked_cancel(struct client *client)
{
    blocked_clear(client);
    woken_remove(client);
}
