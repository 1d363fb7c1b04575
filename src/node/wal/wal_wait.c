#include "node/wal/wal_wait.h"
#include "node/core/reply_writer.h"
#include "node/wal/wal_buffer.h"

#include <assert.h>
#include <stdlib.h>

struct wal_wait {
    struct wal_wait       *next;
    struct client         *client_state; /* NULL: the client has closed, and slot is invalid */
    struct replyq_segment *slot;
    /* log buffer position: at creation, later after the last change */
    uint64_t               position;
};

bool
wal_wait_reject(const struct worker *w, const struct command *c, struct reply *r)
{
    if (!w->node->wal || !wal_buffer_is_read_only(w->node->wal) || !wal_wait_is_write(c)) {
        return false;
    }
    r->code = RPL_READ_ONLY;
    return true;
}

bool
wal_wait_has_room(const struct worker *w)
{
    const struct wal_buffer *j = w->node->wal;

    /* In read-only mode, writes fail at once instead of waiting. */
    return !j || wal_buffer_has_room(j, w->index) || wal_buffer_is_read_only(j);
}

/* -- replies that wait for fsync --------------------------------------------------------------- */

static struct wal_wait *
wait_new(struct client *d, struct replyq_segment *slot)
{
    struct worker *w = d->worker;
    struct wal_wait *g = w->wal_waits.spare;

    if (g) {
        w->wal_waits.spare = g->next;
    } else {
        g = malloc(sizeof *g);
    }
    if (g) {
        *g = (struct wal_wait){ .client_state = d, .slot = slot,
                                .position = wal_buffer_position(w->node->wal, w->index) };
    }
    return g;
}

static void
wait_free(struct worker *w, struct wal_wait *g)
{
    g->next = w->wal_waits.spare;
    w->wal_waits.spare = g;
}

struct wal_wait *
wal_wait_open(struct client *d, struct replyq_segment **slot)
{
    struct worker *w = d->worker;
    struct replyq_segment *behind;
    struct wal_wait *g;

    if (!w->node->wal || !wal_buffer_is_always(w->node->wal)) {
        return NULL;
    }
    g = wait_new(d, *slot);
    behind = g ? replyq_reserve_after(&d->out, &w->replyq, *slot) : NULL;
    if (!behind) {
        if (g) {
            wait_free(w, g);
        }
        d->lost = true;
        return NULL;
    }
    *slot = behind;
    return g;
}

void
wal_wait_close(struct worker *w, struct wal_wait *g)
{
    uint64_t position;

    if (!g) {
        return;
    }
    position = wal_buffer_position(w->node->wal, w->index);
    if (g->client_state && position == g->position) {
        replyq_fill(&g->client_state->out, g->slot, NULL, 0);
        g->client_state = NULL;
    }
    if (!g->client_state) {
        wait_free(w, g);
        return;
    }
    g->position = position;
    g->next = NULL;
    if (w->wal_waits.last) {
        w->wal_waits.last->next = g;
    } else {
        w->wal_waits.first = g;
    }
    w->wal_waits.last = g;
}

/* Returns the next client with a finished fsync wait, or NULL. In read-only mode the outcome of
 * unsynced writes is unknown, so the connection closes without a reply. */
static struct client *
wal_wait_next_synced(struct worker *w)
{
    const struct wal_buffer *j = w->node->wal;
    struct wal_wait *g;
    struct client *d = NULL;
    bool synced = true;

    while (!d && (g = w->wal_waits.first) != NULL) {
        synced = !g->client_state || wal_buffer_is_synced(j, w->index, g->position);
        if (!synced && !wal_buffer_is_read_only(j)) {
            return NULL;
        }
        d = g->client_state;
        w->wal_waits.first = g->next;
        w->wal_waits.last = g->next ? w->wal_waits.last : NULL;
        if (d && synced) {
            replyq_fill(&d->out, g->slot, NULL, 0);
        }
        wait_free(w, g);
    }
    if (d && !synced) {
        client_abort(d);
    }
    return d;
}

/* -- commands that wait for room --------------------------------------------------------------- */

static void
client_hold(struct client *d)
{
    struct worker *w = d->worker;

    assert(d->wait == CLIENT_READY);
    metric_add(&w->metrics, M_JOURNAL_WAITS, 1);
    d->wait = CLIENT_WAIT_WAL;
    d->held_next = w->wal_waits.held;
    w->wal_waits.held = d;
}

/* Removes d from a list. Returns false if it is not there. */
static bool
held_leave(struct client **at, const struct client *d)
{
    while (*at && *at != d) {
        at = &(*at)->held_next;
    }
    if (!*at) {
        return false;
    }
    *at = d->held_next;
    return true;
}

static void
client_unhold(struct client *d)
{
    struct worker_wal_waits *g = &d->worker->wal_waits;
    bool held = held_leave(&g->going, d) || held_leave(&g->held, d);

    assert(held);
    d->wait = CLIENT_READY;
}

/* Returns the next client that may continue, or NULL after one pass over the list. A client that
 * blocks again waits for the next pass, so that it cannot starve other connections. */
static struct client *
wal_wait_next_held(struct worker *w)
{
    struct worker_wal_waits *g = &w->wal_waits;
    struct client *d;

    if (!g->going && !g->went && wal_wait_has_room(w)) {
        while ((d = g->held) != NULL) { /* reverse into FIFO order */
            g->held = d->held_next;
            d->held_next = g->going;
            g->going = d;
        }
    }
    d = g->going;
    g->went = d != NULL;
    if (d) {
        client_unhold(d);
        d->work = true;
    }
    return d;
}

/* -- entry points ------------------------------------------------------------------------------ */

bool
wal_wait_admit(struct client *d, const struct command *c)
{
    struct worker *w = d->worker;
    bool changes = !c || wal_wait_is_write(c);
    struct replyq_segment *slot;

    if (changes && !wal_wait_has_room(w)) {
        client_hold(d);
        return false;
    }
    if (!wal_buffer_is_always(w->node->wal) || w->wal_waits.now) {
        return true;
    }
    slot = reply_writer_flush(w, &d->out) ? replyq_reserve(&d->out, &w->replyq) : NULL;
    w->wal_waits.now = slot ? wait_new(d, slot) : NULL;
    if (!w->wal_waits.now) {
        client_fail(d, M_RESP_BUF_OOM);
        return false;
    }
    return true;
}

void
wal_wait_end_turn(struct client *d)
{
    struct worker *w = d->worker;
    struct wal_wait *g = w->wal_waits.now;
    bool waited = d->wait == CLIENT_WAIT_ROOM || d->wait == CLIENT_WAIT_REPLIES;

    w->wal_waits.now = NULL;
    wal_wait_close(w, g);
    if (waited && d->out.reserved == d->is_summing) {
        client_peer_replied(d); /* it waited only for its own fsync wait, which has ended */
    }
}

void
wal_wait_cancel(struct client *d)
{
    struct worker *w = d->worker;

    if (d->wait == CLIENT_WAIT_WAL) {
        client_unhold(d);
    }
    if (w->wal_waits.now && w->wal_waits.now->client_state == d) {
        w->wal_waits.now->client_state = NULL;
    }
    for (struct wal_wait *g = d->out.reserved > 0 ? w->wal_waits.first : NULL; g; g = g->next) {
        g->client_state = g->client_state == d ? NULL : g->client_state;
    }
}

void
wal_wait_fini(struct worker *w)
{
    assert(!w->wal_waits.now && !w->wal_waits.held && !w->wal_waits.going);
    while (w->wal_waits.first) {
        struct wal_wait *g = w->wal_waits.first;

        assert(!g->client_state);
        w->wal_waits.first = g->next;
        wait_free(w, g);
    }
    while (w->wal_waits.spare) {
        struct wal_wait *g = w->wal_waits.spare;

        w->wal_waits.spare = g->next;
        free(g);
    }
}

struct client *
wal_wait_next_ready(struct worker *w)
{
    struct client *d = wal_wait_next_synced(w);

    return d ? d : wal_wait_next_held(w);
}
