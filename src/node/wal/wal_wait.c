#include "node/wal/wal_wait.h"
#include "node/core/deferred.h"
#include "node/core/own_wait.h"
#include "node/wal/wal_buffer.h"

#include <assert.h>

#define SLOW_SYNC (200 * USEC_PER_MSEC) /* far more than a sync takes on a disk that keeps up */

struct wal_wait {
    struct deferred  deferred;
    struct wal_wait *next;
    uint64_t         position; /* in the log buffer: at creation, later after the last change */
    usec_t           began;
    uint32_t         before;   /* worker_direct_commands() at creation */
    uint32_t         commands; /* that it times; 0 if they count as forwarded, here or at a peer */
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
    size_t expected = w->wal_waits.expected;

    if (!j) {
        return true;
    }
    bool has_room = wal_buffer_has_room(j, w->index) &&
                    (expected == 0 || wal_buffer_has_room_beyond(j, w->index, expected));

    /* In read-only mode, writes fail at once instead of waiting. */
    return has_room || wal_buffer_is_read_only(j);
}

/* -- replies that wait for fsync --------------------------------------------------------------- */

/* slot NULL: after the running client's replies so far. Returns NULL if out of memory. */
static struct wal_wait *
wait_new(struct client *client, struct replyq_segment *slot)
{
    struct worker *w = client->worker;
    struct wal_wait *wait = deferred_new(client, DEFERRED_FSYNC,
                                         &(struct deferred_target){ .slot = slot }, sizeof *wait);

    if (wait) {
        wait->position = wal_buffer_position(w->node->wal, w->index);
        wait->before = worker_direct_commands(w);
        wait->commands = 0;
    }
    return wait;
}

struct wal_wait *
wal_wait_open(struct client *d, struct replyq_segment **slot)
{
    struct worker *w = d->worker;
    struct replyq_segment *behind;
    struct wal_wait *g;

    if (!w->node->wal || !w->node->config.awaits_fsync) {
        return NULL;
    }
    g = wait_new(d, *slot);
    behind = g ? replyq_reserve_after(&d->out, &w->replyq, *slot) : NULL;
    if (!behind) {
        if (g) {
            deferred_free(w, &g->deferred);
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
    if (g->deferred.client && position == g->position) {
        deferred_release(&g->deferred);
    }
    if (!g->deferred.client) {
        deferred_free(w, &g->deferred);
        return;
    }
    g->position = position;
    g->began = w->now;
    own_wait_begin(w, g->commands);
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
    struct wal_buffer *wal = w->node->wal;
    struct wal_wait *g;

    while ((g = w->wal_waits.first) != NULL) {
        struct client *d = g->deferred.client;

        if (d && wal_buffer_is_synced(wal, w->index, g->position)) {
            if (w->now - g->began >= SLOW_SYNC) {
                wal_buffer_note_slow_sync(wal);
            }
            own_wait_end_disk(w, "(fsync)", w->now - g->began, g->commands);
            deferred_release(&g->deferred);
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
        deferred_free(w, &g->deferred);
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

bool
wal_wait_admit(struct client *d, const struct command *c)
{
    struct worker *w = d->worker;
    bool changes = !c || wal_wait_is_write(c);

    if (changes && !wal_wait_has_room(w)) {
        blocked_begin(d, BLOCKED_WAL);
        return false;
    }
    if (!w->node->config.awaits_fsync || w->wal_waits.now) {
        return true;
    }
    w->wal_waits.now = wait_new(d, NULL);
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

    if (g && d->protocol != CLIENT_PEER && worker_direct_commands(w) > g->before) {
        g->commands = worker_direct_commands(w) - g->before;
    }
    w->wal_waits.now = NULL;
    wal_wait_close(w, g);
    if (waited && !client_awaits_event(d)) {
        client_peer_replied(d); /* it waited only for its own fsync wait, which has ended */
    }
}

void
wal_wait_fini(struct worker *w)
{
    assert(!w->wal_waits.now);
    while (w->wal_waits.first) {
        struct wal_wait *g = w->wal_waits.first;

        assert(!g->deferred.client);
        w->wal_waits.first = g->next;
        deferred_free(w, &g->deferred);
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
