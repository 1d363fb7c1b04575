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

/* Releases the replies to writes that are on disk. In read-only mode the outcome of unsynced
 * writes is unknown, so the connection closes without a reply. */
static void
waits_release(struct worker *w)
{
    const struct wal_buffer *wal = w->node->wal;
    struct wal_wait *g;

    while ((g = w->wal_waits.first) != NULL) {
        struct client *d = g->client_state;

        if (d && wal_buffer_is_synced(wal, w->index, g->position)) {
            replyq_fill(&d->out, g->slot, NULL, 0);
            blocked_wake(d);
        } else if (d && !d->aborted) {
            if (!wal_buffer_is_read_only(wal) || d->is_woken) {
                return; /* a woken client first gets the replies that are ready */
            }
            client_abort(d);
            blocked_wake(d);
        }
        w->wal_waits.first = g->next;
        w->wal_waits.last = g->next ? w->wal_waits.last : NULL;
        wait_free(w, g);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

bool
wal_wait_admit(struct client *d, const struct command *c)
{
    struct worker *w = d->worker;
    bool changes = !c || wal_wait_is_write(c);
    struct replyq_segment *slot;

    if (changes && !wal_wait_has_room(w)) {
        blocked_begin(d, BLOCKED_WAL);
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
    bool waited = d->blocked == BLOCKED_ROOM || d->blocked == BLOCKED_REPLIES;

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
    assert(!w->wal_waits.now);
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

void
wal_wait_poll(struct worker *w)
{
    waits_release(w);
    if (worker_first_blocked(w, BLOCKED_WAL) && wal_wait_has_room(w)) {
        blocked_end_all(w, BLOCKED_WAL);
    }
}
