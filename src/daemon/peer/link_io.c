#include "daemon/peer/link_io.h"
#include "base/log.h"
#include "daemon/peer/peer_auth.h"
#include "daemon/peer/peer_dial.h"
#include "net/stream.h"
#include "net/stream_batch.h"
#include "node/core/worker.h"
#include "node/peer/peers.h"
#include "node/session/session.h"
#include "proto/gossip_codec.h"

#include <assert.h>
#include <stdlib.h>

#define WAIT_MIN       USEC_PER_MSEC
#define EVIDENCE_EVERY (100 * USEC_PER_MSEC)
#define ROUNDS_MAX     4 /* of links_exchange() per loop iteration */

/* The connection of one link. */
struct wire {
    struct link_io *owner;
    struct link *link;
    struct wire *next, *prev;
    struct peer_dial call;  /* while the stream runs: the probe of the direct route */
    struct stream stream; /* valid after the hello is answered */
    node_id node;
    enum link_error fault; /* why it ends */
    bool over;
};

/* -- closing ----------------------------------------------------------------------------------- */

/* True for a permanent error that an operator must fix. */
static bool
fault_is_ours(enum link_error fault)
{
    switch (fault) {
    case PEER_FAULT_LABEL:
    case PEER_FAULT_VERSION:
    case PEER_FAULT_SELF:
    case PEER_FAULT_WRONG_NODE:
    case PEER_FAULT_MALFORMED:
    case PEER_FAULT_UNTRUSTED:
    case PEER_FAULT_PLAIN:
        return true;
    default:
        return false;
    }
}

/* Records the error and logs it if it is new. */
static void
wire_note(const struct wire *w)
{
    const struct worker *worker = w->owner->config.worker;
    enum log_level level = fault_is_ours(w->fault) ? LOG_LEVEL_INFO : LOG_LEVEL_DEBUG;
    char name[CLUSTER_NAME_MAX];

    if (link_stats_fault(worker->node->peer_rows, w->node, worker->index, w->fault) &&
        log_wants(level)) {
        log_line(level, "links: worker %u has no link to node %s: %s%s%s", worker->index,
                 view_name(worker->view, w->node, name), link_stats_error_text(w->fault),
                 w->call.why != NULL ? ", it " : "", w->call.why != NULL ? w->call.why : "");
    }
}

/* Notifies the link, which may free itself, and frees w.  The descriptor is already closed. */
static void
wire_end(struct wire *w)
{
    struct link_io *all = w->owner;
    struct link *link = w->link;
    usec_t now = all->config.loop->now;

    peer_dial_cancel(&w->call);
    if (w->fault != PEER_FAULT_NONE) {
        wire_note(w);
    }
    if (w->next != NULL) {
        w->next->prev = w->prev;
    }
    if (w->prev != NULL) {
        w->prev->next = w->next;
    } else {
        all->first = w->next;
    }
    free(w);
    link_set_driver(link, NULL);
    link_down(link, now);
    all->evidence_at = now; /* report at once if the link has given up on the node */
}

/* Closes the connection in any state. */
static void
wire_kill(struct wire *w)
{
    if (w->stream.loop != NULL && link_is_over(w->link)) {
        /* After a close the kernel would deliver old commands when a partition heals. */
        stream_abort(&w->stream);
        return;
    }
    if (w->stream.loop != NULL) {
        stream_kill(&w->stream); /* ends in wire_closed() */
        return;
    }
    w->owner->calls--;
    wire_end(w);
}

/* Resets an unresponsive connection.  Otherwise a command reported as failed could arrive when
 * the network heals, after the client's next command. */
static void
wire_abort(struct wire *w)
{
    if (w->stream.loop != NULL) {
        stream_abort(&w->stream);
    } else {
        wire_kill(w);
    }
}

/* -- stream callbacks -------------------------------------------------------------------------- */

/* Resumes the woken sessions.  The output of several waits for stream_batch_flush(). */
static unsigned
links_push_answered(struct link_io *all)
{
    struct worker *worker = all->config.worker;
    struct session *s = session_next_woken(worker);
    unsigned count = 0;
    bool collected;

    if (s == NULL) {
        return 0;
    }
    collected = stream_batch_collect(all->config.loop, true);
    (void)stream_batch_collect(all->config.loop, collected || worker->queues.woken.first != NULL);
    for (; s != NULL; s = session_next_woken(worker)) {
        all->config.push(s);
        count++;
    }
    (void)stream_batch_collect(all->config.loop, collected);
    return count;
}

void
link_io_push_woken(struct link_io *all)
{
    if (links_push_answered(all) > 0) {
        stream_batch_flush(all->config.loop);
    }
}

static struct iovec
wire_rx_space(void *arg)
{
    struct wire *w = arg;
    struct iovec space = { 0 };

    if (!w->over) {
        space = link_rx_space(w->link);
        if (space.iov_len == 0) {
            w->over = true;
            w->fault = PEER_FAULT_RESOURCES;
        }
    }
    return space;
}

/* Replies are read regardless of pending output, or two nodes could deadlock. */
static bool
wire_wants_more(void *arg)
{
    return !((struct wire *)arg)->over;
}

static void
wire_rx(void *arg, size_t n, usec_t now)
{
    struct wire *w = arg;

    if (!link_rx(w->link, n, now)) {
        w->over = true;
        w->fault = PEER_FAULT_MALFORMED;
    }
    /* Push now: the next read overwrites the replies. */
    links_push_answered(w->owner);
}

static void
wire_rx_end(void *arg)
{
    struct wire *w = arg;

    w->over = true;
    w->fault = PEER_FAULT_ENDED;
}

/* A read does not send the output that is queued for links_flush(): more may follow before that. */
static int
wire_tx(void *arg, struct iovec *iov, int max)
{
    struct wire *w = arg;

    return w->over || w->link->is_dirty ? 0 : link_tx(w->link, iov, max);
}

static void
wire_tx_done(void *arg, size_t n)
{
    link_tx_done(((struct wire *)arg)->link, n);
}

static bool
wire_has_work(void *arg)
{
    (void)arg;
    return false;
}

static bool
wire_park(void *arg)
{
    return link_park(((struct wire *)arg)->link);
}

static bool
wire_is_over(void *arg)
{
    return ((struct wire *)arg)->over;
}

static void
wire_closed(void *arg, enum stream_end why)
{
    struct wire *w = arg;

    if (why == STREAM_RESET) {
        w->fault = peer_dial_fault(w->stream.error);
    } else if (why == STREAM_NOMEM) {
        w->fault = PEER_FAULT_RESOURCES;
    }
    wire_end(w);
}

static bool
wire_may_batch_tx(void *arg)
{
    const struct wire *w = arg;
    size_t bytes = w->link->out.unsent;

    return !w->over && !w->link->is_dirty && bytes > 0 && bytes <= STREAM_BATCH_BYTES;
}

static const struct stream_ops wire_ops = {
    .rx_space = wire_rx_space,
    .wants_more = wire_wants_more,
    .rx = wire_rx,
    .rx_end = wire_rx_end,
    .tx = wire_tx,
    .tx_done = wire_tx_done,
    .has_work = wire_has_work,
    .park = wire_park,
    .is_over = wire_is_over,
    .closed = wire_closed,
    .may_batch_rx = wire_wants_more,
    .may_batch_tx = wire_may_batch_tx,
};

/* -- connecting -------------------------------------------------------------------------------- */

static void wire_dial(struct wire *w);

/* Starts w->call, to the link's node through w->call.relay. */
static enum link_error
wire_call(struct wire *w, enum peer_purpose purpose, const struct addr *addr, call_done done)
{
    const struct worker *worker = w->owner->config.worker;
    const struct member_info *self = &worker->view->node[worker->view->self].info;
    struct peer_hello hello = {
        .purpose = purpose,
        .verdict = PEER_WELCOME,
        .version_min = CLUSTER_VERSION_MIN,
        .version_max = CLUSTER_VERSION,
        .label = gossip_codec_label(worker->node->settings->cluster.cluster_name),
        .worker = view_link_number(worker->view, worker->index),
        .from = self->id,
        .nonce = self->nonce,
        .features = self->features,
    };

    return peer_dial_start(&w->call, w->owner->config.loop, addr, &hello, w->node,
                           LINK_IO_CALL_TIMEOUT, done, w);
}

/* Records a failed attempt.  The error of a relay says nothing about the link's node. */
static void
wire_attempt_failed(struct wire *w, enum link_error fault)
{
    if (w->call.relay != 0) {
        return;
    }
    w->fault = fault;
    wire_note(w);
    w->fault = PEER_FAULT_NONE;
    if (fault == PEER_FAULT_REFUSED) {
        link_refused(w->link);
        w->owner->evidence_at = w->owner->config.loop->now;
    }
}

static void
wire_on_answer(void *arg, const struct channel *channel, const struct peer_hello *answer,
               enum link_error fault)
{
    struct wire *w = arg;
    struct link_io *all = w->owner;

    all->calls--;
    if (fault == PEER_FAULT_NONE && !link_has_reached(w->link, answer->nonce)) {
        struct channel stranger = *channel;

        channel_close(&stranger);
        fault = PEER_FAULT_WRONG_NODE;
    }
    if (fault != PEER_FAULT_NONE) {
        wire_attempt_failed(w, fault);
        if (answer == NULL || w->call.asks_relay) {
            wire_dial(w);
        } else {
            wire_end(w); /* the node would answer the same on any route */
        }
        return;
    }
    stream_start(&w->stream, all->config.loop, *channel, &wire_ops, w);
    stream_limit_unsent(&w->stream, LINK_IO_UNSENT_MAX);
    link_up(w->link, answer->nonce, all->config.loop->now);
    if (log_wants(LOG_LEVEL_DEBUG)) {
        const struct worker *worker = all->config.worker;
        char name[CLUSTER_NAME_MAX];

        log_line(LOG_LEVEL_DEBUG, "links: worker %u has a link to node %s: <%d", worker->index,
                 view_name(worker->view, w->node, name), channel->fd);
    }
}

/* Tries the link's next route, or ends w. */
static void
wire_dial(struct wire *w)
{
    struct addr addr;

    while (link_route_next(w->link, w->owner->config.loop->now, &addr)) {
        enum link_error fault;

        w->call.relay = link_route_relay(w->link);
        fault = wire_call(w, PEER_DATA, &addr, wire_on_answer);
        if (fault == PEER_FAULT_NONE) {
            w->owner->calls++;
            return;
        }
        wire_attempt_failed(w, fault);
    }
    wire_end(w);
}

static void
wire_on_probed(void *arg, const struct channel *channel, const struct peer_hello *answer,
               enum link_error fault)
{
    struct wire *w = arg;
    struct channel done = *channel;

    channel_close(&done);
    w->call.why = NULL;
    link_route_probed(w->link, fault == PEER_FAULT_NONE && link_has_reached(w->link, answer->nonce),
                      w->owner->config.loop->now);
}

/* Probes the direct route of a relayed link. */
static void
wire_probe(struct wire *w, usec_t now)
{
    struct addr addr = link_addr(w->link);

    w->call.relay = 0;
    if (wire_call(w, PEER_ECHO, &addr, wire_on_probed) != PEER_FAULT_NONE) {
        link_route_probed(w->link, false, now);
    }
}

/* Connects a link that has no connection. */
static void
links_call(struct link_io *all, struct link *link, usec_t now)
{
    struct wire *w = calloc(1, sizeof *w);

    assert(link_driver(link) == NULL);
    link_dialing(link, now);
    if (w == NULL) {
        link_down(link, now);
        return;
    }
    w->owner = all;
    w->link = link;
    w->node = link_node(link);
    w->call.peer_auth = all->config.peer_auth;
    w->next = all->first;
    if (w->next != NULL) {
        w->next->prev = w;
    }
    all->first = w;
    link_set_driver(link, w);
    wire_dial(w);
}

/* -- all links --------------------------------------------------------------------------------- */

static void
links_on_timer(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)events;
    ((struct link_io *)w->data)->timer_at = 0;
}

void
link_io_init(struct link_io *all, const struct link_io_config *config)
{
    assert(config->worker != NULL && config->loop != NULL && config->push != NULL);
    *all = (struct link_io){ .config = *config };
    ev_timer_init(&all->timer, links_on_timer, 0., 0.);
    all->timer.data = all;
}

/* True if cluster_encrypt has changed, and a new connection would have more protection. */
static bool
wire_is_outdated(const struct wire *w)
{
    return w->stream.loop != NULL && !peer_auth_sends_plain(w->call.peer_auth) &&
           (w->stream.tls == NULL || !peer_auth_admits(w->call.peer_auth, w->stream.tls));
}

/* Closes finished links and connects missing ones. */
static void
links_walk(struct link_io *all, struct peers *p, usec_t now)
{
    struct link *next;

    all->view = all->config.worker->view->number;
    all->queued = false;
    for (struct link *link = peers_next(p, NULL); link != NULL; link = next) {
        struct wire *w = link_driver(link);

        next = peers_next(p, link); /* link may be freed below */
        if (link_is_over(link)) {
            if (w != NULL) {
                bool is_gone = view_find(all->config.worker->view, w->node) == VIEW_NO_NODE;

                w->fault =
                    is_gone || link_route_returns(link) ? PEER_FAULT_NONE : PEER_FAULT_TIMEOUT;
                wire_abort(w);
            } else {
                link_down(link, now);
            }
        } else if (w == NULL && link_is_due(link, now)) {
            if (all->calls < LINK_IO_CALLS_MAX) {
                links_call(all, link, now);
            } else {
                all->queued = true;
            }
        } else if (w != NULL && wire_is_outdated(w) && !link_route_carries_values(link, now)) {
            wire_abort(w);
        } else if (w != NULL && link_route_take_probe(link, now)) {
            wire_probe(w, now);
        }
    }
}

/* Sends pending output.  Returns the number of links that had some. */
static unsigned
links_flush(struct loop *loop, struct peers *p)
{
    struct link *link;
    unsigned count = 0;

    stream_batch_flush(loop); /* while the links are dirty, which holds back replies to nodes */
    (void)stream_batch_collect(loop, p->dirty != NULL && p->dirty->dirty_next != NULL);
    while ((link = peers_next_dirty(p)) != NULL) {
        struct wire *w = link_driver(link);

        if (w != NULL && w->stream.loop != NULL) {
            stream_push(&w->stream);
            count++;
        }
    }
    (void)stream_batch_collect(loop, false);
    stream_batch_flush(loop);
    return count;
}

/* Alternates between resuming answered sessions and sending their new requests. */
static void
links_exchange(struct link_io *all, struct peers *p)
{
    for (unsigned round = 0;; round++) {
        unsigned count = links_push_answered(all);

        if (round == ROUNDS_MAX) {
            /* Still busy: poll other events without blocking, then continue. */
            (void)links_flush(all->config.loop, p);
            loop_wake(all->config.loop);
            return;
        }
        count += links_flush(all->config.loop, p);
        if (count == 0) {
            return;
        }
    }
}

static void
links_give_evidence(struct link_io *all, struct peers *p, usec_t now)
{
    node_id id;
    enum member_evidence what;

    all->evidence_at = now + EVIDENCE_EVERY;
    for (const struct wire *w = all->first; w != NULL; w = w->next) {
        if (link_lag(w->link, now) >= LINK_LAG && stream_is_losing(&w->stream, LINK_LAG)) {
            p->lossy_until = w->link->lossy_until = now + LINK_CONGESTED_FOR;
        }
    }
    while (peers_next_evidence(p, now, &id, &what)) {
        if (all->config.evidence != NULL) {
            all->config.evidence(all->config.arg, id, what);
        }
    }
}

/* Arms the timer for the next deadline. */
static void
links_arm(struct link_io *all, struct peers *p, usec_t now)
{
    usec_t at = peers_due(p);

    at = at < now + WAIT_MIN ? now + WAIT_MIN : at;
    /* An early wake-up is cheaper than rearming whenever the deadline moves later. */
    if (all->timer_at != 0 && all->timer_at <= at) {
        return;
    }
    loop_set_timer(all->config.loop, &all->timer, at - now);
    all->timer_at = at;
}

void
link_io_turn_end(struct link_io *all)
{
    struct worker *w = all->config.worker;
    struct peers *p = w->peers;
    usec_t now = all->config.loop->now;
    bool is_due;

    if (p == NULL || w->view == NULL) {
        return;
    }
    is_due = now >= peers_due(p);
    if (is_due) {
        peers_tick(p, now);
    }
    if (is_due || w->view->number != all->view ||
        (all->queued && all->calls < LINK_IO_CALLS_MAX)) {
        links_walk(all, p, now);
    }
    links_exchange(all, p);
    if (is_due || now >= all->evidence_at) {
        links_give_evidence(all, p, now);
    }
    links_arm(all, p, now);
}

void
link_io_fini(struct link_io *all)
{
    while (all->first != NULL) {
        wire_kill(all->first);
    }
    if (all->config.loop != NULL) {
        ev_timer_stop(all->config.loop->ev, &all->timer);
    }
}
