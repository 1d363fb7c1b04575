#include "daemon/client/client_memory.h"
#include "base/log.h"
#include "daemon/client/client_conn.h"
#include "daemon/os/heap.h"
#include "node/core/worker.h"

#define RESUME_SECONDS 0.005 /* other workers free buffers too, so waiting clients are polled */
#define LOOK_SECONDS   0.5
#define FLASH_LOOK     (20 * USEC_PER_MSEC)
#define FLASH_STALL    (250 * USEC_PER_MSEC) /* exceeds the first retransmission timeout */
#define WRITER_STALL   FLASH_STALL
#define HOLDS_MUCH     (64u << 10) /* bytes; such holders are closed first */

/* A slow reader wakes the worker rarely, so the kernel is asked too. */
static bool
reader_is_stalled(const struct client_conn *c)
{
    return (session_tx_stalled_for(c->session) > CLIENT_MEMORY_STALL_MAX ||
            session_only_writes(c->session)) &&
           stream_stalled_for(&c->stream) > CLIENT_MEMORY_STALL_MAX * USEC_PER_SEC;
}

/* A tenant's gateway may hold no more memory than a client. */
static bool
client_may_be_shed(const struct client_conn *c)
{
    return client_counts(c) || client_has_tenant_key(c);
}

static bool
client_hoards_items(const struct client_conn *c)
{
    if (client_is_peer(c) && session_sends_parts(c->session) &&
        stream_stalled_for(&c->stream) > CLIENT_MEMORY_STALL_MAX * USEC_PER_SEC) {
        return true;
    }
    return session_rx_stalled_for(c->session) > CLIENT_MEMORY_STALL_MAX ||
           (session_pins_items(c->session) && reader_is_stalled(c));
}

static void
closed_report(struct client_conns *all, unsigned closed, const char *memory)
{
    metric_add(&all->worker->metrics, M_HOARD_KICKS, closed);
    if (closed > 0) {
        log_line(LOG_LEVEL_WARNING,
                 "clients: out of %s memory; closed %u connections that held it for unfinished "
                 "uploads or unread replies",
                 memory, closed);
    }
}

void
client_memory_shed_items(struct client_conns *all)
{
    struct client_conn *next;
    unsigned closed = 0;

    for (struct client_conn *c = all->first; c != NULL; c = next) {
        next = c->next;
        if (client_is_peer(c)) {
            session_shed_held(c->session, CLIENT_MEMORY_STALL_MAX);
        }
        if (client_may_be_shed(c) && client_hoards_items(c)) {
            stream_kill(&c->stream);
            closed++;
        }
    }
    closed_report(all, closed, "item");
}

void
client_memory_shed_flash(struct client_conns *all)
{
    struct client_conn *next;
    unsigned closed = 0;

    if (all->loop->now < all->flash_shed_at) {
        return;
    }
    all->flash_shed_at = all->loop->now + FLASH_LOOK;
    for (struct client_conn *c = all->first; c != NULL; c = next) {
        next = c->next;
        if (client_is_peer(c)) {
            session_shed_held(c->session, CLIENT_MEMORY_STALL_MAX);
        } else if (client_may_be_shed(c) && c->phase == CLIENT_STREAM &&
                   session_holds_flash_values(c->session) &&
                   stream_stalled_for(&c->stream) > FLASH_STALL) {
            stream_kill(&c->stream);
            closed++;
        }
    }
    closed_report(all, closed, "buffer");
}

/* Closes stalled clients with at least so many bytes of buffers, until the level is lower. */
static unsigned
buffers_shed(struct client_conns *all, size_t least, enum buffer_level level)
{
    struct client_conn *next;
    unsigned closed = 0;

    for (struct client_conn *c = all->first; c != NULL && all->worker->buffers.level >= level;
         c = next) {
        next = c->next;
        if (client_may_be_shed(c) && c->phase == CLIENT_STREAM &&
            session_buffer_bytes(c->session) >= least &&
            (reader_is_stalled(c) ||
             session_request_stalled_for(c->session) > CLIENT_MEMORY_STALL_MAX)) {
            stream_kill(&c->stream);
            closed++;
        }
    }
    return closed;
}

/* Resumes reading from the clients that have turned out to write before they read. */
static void
writers_resume(struct client_conns *all)
{
    struct client_conn *next;

    for (struct client_conn *c = all->first; c != NULL; c = next) {
        next = c->next;
        if (c->phase == CLIENT_STREAM && (c->stream.io.events & EV_WRITE) != 0 &&
            stream_stalled_for(&c->stream) > WRITER_STALL && session_note_stall(c->session)) {
            stream_push(&c->stream);
        }
    }
}

/* Looks for stalled clients while many buffers are used. */
static void
memory_on_look(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct client_conns *all = w->data;
    unsigned closed = 0;

    (void)events;
    if (buffer_budget_is_claimed(&all->worker->node->buffers)) { /* long requests wait */
        closed = buffers_shed(all, HOLDS_MUCH, BUFFER_SCARCE);
    }
    closed += buffers_shed(all, HOLDS_MUCH, BUFFER_CRITICAL);
    closed += buffers_shed(all, 1, BUFFER_CRITICAL);
    closed_report(all, closed, "buffer");
    writers_resume(all);
    if (!all->worker->buffers.is_large) {
        ev_timer_stop(ev, w);
    }
}

/* Keeps the loop turning while clients wait, so that session_poll() looks at them. */
static void
memory_on_resume(struct ev_loop *ev, struct ev_timer *w, int events)
{
    const struct client_conns *all = w->data;

    (void)events;
    if (!worker_first_blocked(all->worker, BLOCKED_BUFFER)) {
        ev_timer_stop(ev, w);
    }
}

void
client_memory_init(struct client_conns *all)
{
    ev_timer_init(&all->resume, memory_on_resume, RESUME_SECONDS, RESUME_SECONDS);
    ev_timer_init(&all->look, memory_on_look, LOOK_SECONDS, LOOK_SECONDS);
    all->resume.data = all;
    all->look.data = all;
}

bool
client_memory_step(struct client_conns *all)
{
    struct buffer_use *u = &all->worker->buffers;

    u->needs_driver = false;
    if (u->is_large) {
        heap_tighten();
    }
    if (worker_first_blocked(all->worker, BLOCKED_BUFFER) && !ev_is_active(&all->resume)) {
        ev_timer_again(all->loop->ev, &all->resume);
    }
    if (!u->is_large || ev_is_active(&all->look)) {
        return false;
    }
    ev_timer_again(all->loop->ev, &all->look);
    return true;
}
