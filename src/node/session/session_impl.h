/*
 * session_impl.h - defines a session, for the files behind session.h.
 */
#pragma once
#include "node/core/client.h"
#include "node/session/session.h"

#define SESSION_REQUEST_LONG (64u << 10) /* bytes; a longer one waits while buffers are scarce */
#define SESSION_KEEP_ALWAYS  2048u       /* bytes that it may keep beyond the budget */

/* Where session_rx_space() sent the bytes. */
enum __attribute__((packed)) rx_target { RX_NOWHERE, RX_INPUT, RX_ITEM };

struct session {
    struct client client_state;
    void *driver;
    struct session *watching_next; /* in worker.watching */
    uint32_t rx_room;              /* bytes offered by session_rx_space() */
    uint32_t rx_credit;            /* bytes of values so far; as many may be allocated ahead */
    uint32_t tx_since;             /* store second since which replies wait and no byte was taken */
    uint32_t rx_since;             /* store second of the last progress of a long request */
    uint32_t promised;             /* this session's share of BUFFER_PROMISED */
    uint32_t in_counted;           /* ... of READ_BUF_BYTES */
    uint32_t out_counted;          /* ... of RESP_BUF_BYTES */
    uint16_t rx_mark;              /* the length of the request at rx_since, in steps of progress */
    bool expects_value;            /* the last command had a large one */
    enum rx_target rx_target;
    bool ended;       /* the peer sends no more */
    bool tx_waits;    /* tx_since is valid */
    bool only_writes; /* session_note_stall(), until the next byte is sent */
    bool has_claim;   /* buffer_budget_claim() */
};
static_assert(sizeof(struct session) <= 360, "an idle connection is small");

/* Updates the gauges and the buffer budget, and asks other nodes for more of a held value. */
void session_account(struct session *s);

/* Wakes the sessions that may continue a long request. */
void session_memory_poll(struct worker *w);

/* True if it would execute further input at once. */
static inline bool
session_takes_commands(const struct session *s)
{
    const struct client *d = &s->client_state;

    return !d->closing && !s->ended && !d->work && d->blocked == BLOCKED_NONE &&
           d->out.bytes < d->worker->owes_max;
}

/* True if session_account() has anything to do. */
static inline bool
session_has_changed(const struct session *s)
{
    const struct client *d = &s->client_state;

    return s->in_counted != d->in.own.cap || s->out_counted != d->out.heap_bytes ||
           (d->out.reserved | s->promised) != 0;
}

/* True while only short requests are read, because commands that wait for their turn fill the
 * buffers. Those cannot be refused, and at the end of the budget they would be lost. */
static inline bool
session_is_rationed(const struct session *s)
{
    const struct worker *w = s->client_state.worker;

    return w->buffers.level >= BUFFER_CRITICAL && w->fair.first && !s->client_state.serve &&
           !s->client_state.is_datagram;
}

/* True if its request is too long to grow while buffers are scarce. */
static inline bool
session_must_wait(const struct session *s)
{
    const struct client *d = &s->client_state;

    return d->in.rest.len >= SESSION_KEEP_ALWAYS && d->worker->buffers.level != BUFFER_AMPLE &&
           !s->has_claim &&
           (session_is_rationed(s) || (d->in.rest.len > SESSION_REQUEST_LONG && !d->serve));
}

/* True if the session may not get more memory. Other nodes have small limits of their own. */
static inline bool
session_is_over_budget(const struct session *s, size_t needs, size_t has)
{
    return needs > has && needs > SESSION_KEEP_ALWAYS && !s->client_state.serve &&
           s->client_state.worker->buffers.level == BUFFER_EXHAUSTED;
}
