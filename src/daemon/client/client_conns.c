#include "daemon/client/client_conns.h"
#include "base/log.h"
#include "daemon/client/client_batch.h"
#include "daemon/client/client_conn.h"
#include "daemon/client/client_memory.h"
#include "daemon/client/client_sweep.h"
#include "daemon/client/sockaddr_conv.h"
#include "daemon/client/wallclock.h"
#include "daemon/peer/link_io.h"
#include "daemon/peer/tls_handshakes.h"
#include "net/listener.h"
#include "net/stream.h"
#include "net/stream_batch.h"
#include "node/core/gateway_table.h"
#include "node/core/overload_log.h"
#include "node/core/worker.h"
#include "node/stats/watch.h"
#include "types/tracepoints.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define FAULT_INTERVAL        (10 * USEC_PER_SEC) /* between two lines about TLS */
#define HANDSHAKES_MAX        16384u /* at once in the handshake thread; the worker runs the rest */

/* -- stream callbacks -------------------------------------------------------------------------- */

static bool
client_wants_more(void *arg)
{
    return session_wants_more(((struct client_conn *)arg)->session);
}

static struct iovec
client_rx_space(void *arg)
{
    return session_rx_space(((struct client_conn *)arg)->session);
}

static int
client_rx_spans(void *arg, struct iovec *iov, int max)
{
    return session_rx_spans(((struct client_conn *)arg)->session, iov, max);
}

static void
client_rx(void *arg, size_t n, usec_t now)
{
    struct client_conn *c = arg;

    if (__builtin_expect(c->owner->worker->view != NULL, 0)) {
        wallclock_note_input(c->owner->worker);
    }
    session_rx(c->session, n, now);
}

static void
client_rx_end(void *arg)
{
    session_rx_end(((struct client_conn *)arg)->session);
}

static bool
client_survives_reset(void *arg)
{
    return session_survives_reset(((struct client_conn *)arg)->session);
}

/* Holds the replies to a node or gateway until the links have sent their output.  That may be the
 * copy of a write, which a crash after the reply would lose. */
static bool
client_holds_replies(struct client_conn *c)
{
    if (!c->is_held && session_tx_precedes_links(c->session)) {
        c->is_held = true;
        c->next_held = c->owner->held;
        c->owner->held = c;
    }
    return c->is_held;
}

static int
client_tx(void *arg, struct iovec *iov, int max)
{
    struct client_conn *c = arg;

    return client_is_peer(c) && client_holds_replies(c) ? 0 : session_tx(c->session, iov, max);
}

static void
client_tx_done(void *arg, size_t n)
{
    session_tx_done(((struct client_conn *)arg)->session, n);
}

static bool
client_has_work(void *arg)
{
    return session_has_work(((struct client_conn *)arg)->session);
}

static void
client_resume(void *arg, usec_t now)
{
    session_resume(((struct client_conn *)arg)->session, now);
}

static bool
client_park(void *arg)
{
    return session_park(((struct client_conn *)arg)->session);
}

static bool
client_is_over(void *arg)
{
    return session_is_over(((struct client_conn *)arg)->session);
}

/* Follows "closed" in the log. */
static const char *const end_words[] = {
    [STREAM_DONE] = "",
    [STREAM_RESET] = ", socket error",
    [STREAM_NOMEM] = ", out of memory for pending data",
    [STREAM_KILLED] = " by the server",
};

/* Returns memcached's close reason for watchers.  Outside shutdown, a kill is an idle timeout. */
static const char *
end_reason(const struct client_conn *c, enum stream_end why)
{
    if (why == STREAM_KILLED) {
        return c->owner->ending ? "shutdown" : "idle_timeout";
    }
    return why == STREAM_DONE && !session_is_broken(c->session) ? "normal" : "error";
}

static void
client_gone(struct client_conns *all, const struct client_conn *c)
{
    if (!client_counts(c)) {
        return;
    }
    metric_add(&all->worker->metrics, M_CURR_CONNS, -1);
    if (all->left != NULL) {
        all->left(all->arg);
    }
}

/* Counts a TLS failure and logs it, rate limited. */
static void
client_blame(struct client_conns *all, const struct client_conn *c)
{
    bool up = !stream_is_shaking(&c->stream);
    char from[ADDR_TEXT_MAX], why[TLS_ERROR_TEXT];

    if (c->stream.tls == NULL || !client_counts(c) || (up && c->stream.error != EPROTO)) {
        return;
    }
    metric_add(&all->worker->metrics, up ? M_TLS_BROKEN : M_TLS_REFUSED, 1);
    if (c->stream.error != EPROTO) {
        return; /* port checks are not logged */
    }
    if (all->loop->now < all->fault_next) {
        all->faults_missed++;
        return;
    }
    addr_print_ip(&c->row->peer.addr, from);
    log_line(LOG_LEVEL_WARNING, "tls: %s with client %s failed: %s; %u similar lines suppressed",
             up ? "connection" : "handshake", from,
             tls_error(c->stream.tls, why), all->faults_missed);
    all->fault_next = all->loop->now + FAULT_INTERVAL;
    all->faults_missed = 0;
}

static void
client_shaken(void *arg)
{
    const struct client_conn *c = arg;

    if (client_counts(c)) {
        metric_add(&c->owner->worker->metrics,
                   tls_is_resumed(c->stream.tls) ? M_TLS_RESUMED : M_TLS_SESSIONS, 1);
    }
}

/* Tells watchers why the connection failed. */
static void
client_watch_failure(const struct client_conn *c, const struct watch_from *from)
{
    const struct stream *s = &c->stream;
    char why[TLS_ERROR_TEXT];

    if (s->tls != NULL && s->error == EPROTO) {
        watch_tls_failed(from, c->row->fd, tls_error(s->tls, why));
    } else if (stream_is_shaking(s)) {
        watch_tls_failed(from, c->row->fd, strerror(s->error));
    } else {
        watch_failed(from, c->row->fd, strerror(s->error));
    }
}

static void
client_closed(void *arg, enum stream_end why)
{
    struct client_conn *c = arg;
    struct client_conns *all = c->owner;
    struct watches *watches = all->worker->node->watches;

    if (watches_streams(watches) & WATCH_CONNEVENTS) {
        struct watch_from from = { watches, &all->worker->metrics, all->loop->now };

        if (why == STREAM_RESET) {
            client_watch_failure(c, &from);
        }
        watch_closed(&from, &c->row->peer, end_reason(c, why), c->row->fd);
    }
    if (why == STREAM_RESET) {
        client_blame(all, c);
    }
    if (log_wants(LOG_LEVEL_DEBUG)) {
        log_line(LOG_LEVEL_DEBUG, "clients: <%d closed%s", c->row->fd, end_words[why]);
    }
    PROBE(closed, all->worker->index, c->row->fd);
    for (struct client_conn **at = &all->held; c->is_held; at = &(*at)->next_held) {
        if (*at == c) {
            *at = c->next_held;
            break;
        }
    }
    session_free(c->session);
    conn_table_close(all->worker->node->conns, c->row);
    if (c->next != NULL) {
        c->next->prev = c->prev;
    }
    if (c->prev != NULL) {
        c->prev->next = c->next;
    } else {
        all->first = c->next;
    }
    all->count--;
    all->peers -= client_is_peer(c);
    if (c->is_gateway) {
        (void)gateway_table_links(all->worker->node->gateways, -1);
    }
    client_gone(all, c);
    free(c);
}

static bool
client_must_spill(void *arg)
{
    const struct client_conn *c = arg;

    return client_counts(c) && session_pins_scarce_memory(c->session);
}

static const struct stream_ops client_ops = {
    .rx_space = client_rx_space,
    .wants_more = client_wants_more,
    .rx_spans = client_rx_spans,
    .rx = client_rx,
    .rx_end = client_rx_end,
    .tx = client_tx,
    .tx_done = client_tx_done,
    .has_work = client_has_work,
    .resume = client_resume,
    .park = client_park,
    .is_over = client_is_over,
    .closed = client_closed,
    .survives_reset = client_survives_reset,
    .shaken = client_shaken,
    .must_spill = client_must_spill,
    .may_batch_rx = client_batch_may_rx,
    .may_batch_tx = client_batch_may_tx,
    .preview = client_batch_preview,
    .prefetch = client_batch_prefetch,
};

/* -- one client ---------------------------------------------------------------------------- */

struct client_conn *
client_new(struct node *n, struct channel *channel, enum session_accepts accepts,
           const struct conn_addr *peer, const struct conn_addr *local, usec_t now)
{
    struct client_conn *c = calloc(1, sizeof *c);

    if (c == NULL) {
        return NULL;
    }
    c->row = conn_table_open(n->conns, channel->fd, peer, local, now);
    if (c->row == NULL) {
        free(c);
        return NULL;
    }
    c->channel = *channel;
    c->accepts = accepts;
    *channel = channel_of(-1);
    return c;
}

void
client_hide(struct client_conn *c)
{
    c->hidden = true;
}

void
client_limit_input(struct client_conn *c, struct node *n, struct listener *l, usec_t now)
{
    struct conn_row ends = { .peer = c->row->peer, .local = c->row->local };
    struct sockaddr_storage sa;

    /* A row has the address of its listener, and a wildcard hides the one that the client used. */
    if ((!conn_is_local(&ends) || settings_confines_clients(n->settings)) &&
        addr_is_any(&ends.local.addr) &&
        getsockname(c->channel.fd, (struct sockaddr *)&sa, &(socklen_t){ sizeof sa }) == 0) {
        ends.local = sockaddr_conv_of(&sa);
    }
    c->row->reached = ends.local.addr;
    c->row->is_remote = !conn_is_local(&ends);
    int least = overload_log_input_max(n, NULL, now);
    int own = least > 0 && c->row->is_remote ? overload_log_input_max(n, &ends.peer.addr, now) : 0;

    if (own > 0) {
        overload_log_add_reconnect(n, now);
    }
    c->has_small_input = listener_limit_input(l, least, c->channel.fd, own);
    /* A client that only writes never reads session tickets, so its close discards unsent data. */
    if (least > 0 && c->channel.tls != NULL) {
        tls_omit_tickets(c->channel.tls);
    }
}

void
client_set_peer_auth(struct client_conn *c, const struct peer_auth *auth)
{
    c->peer_auth = auth;
}

void
client_set_source(struct client_conn *c, node_id node, uint64_t nonce, uint16_t worker)
{
    c->source_run = (node ^ nonce) | 1;
    c->source_worker = worker;
}

void
client_set_gateway(struct node *n, struct client_conn *c)
{
    c->is_gateway = true;
    (void)gateway_table_links(n->gateways, 1);
}

void
client_free(struct node *n, struct client_conn *c)
{
    if (c == NULL) {
        return;
    }
    conn_table_close(n->conns, c->row);
    (void)gateway_table_links(n->gateways, -c->is_gateway);
    channel_close(&c->channel);
    free(c);
}

/* -- TLS handshakes ------------------------------------------------------------------------ */

static void
client_on_handshake(void *arg, void *conn, const struct channel *channel, int error)
{
    struct client_conns *all = arg;
    struct client_conn *c = conn;
    bool cancelled = c->phase == CLIENT_CANCELLED || (all->ending && error != 0);

    if (tls_handshakes_are_behind(all->handshakes)) {
        overload_log_add_storm(all->worker->node, all->loop->now);
    }
    all->shaking--;
    c->phase = CLIENT_STREAM;
    stream_start(&c->stream, all->loop, *channel, &client_ops, c);
    if (cancelled) {
        stream_kill(&c->stream);
    } else if (error != 0) {
        stream_fail(&c->stream, error);
    } else {
        client_shaken(c);
        if (all->ending) {
            stream_drain(&c->stream);
        }
    }
}

/* Gives the channel to the handshake thread or to the stream.  Returns false if out of memory. */
static bool
client_start(struct client_conns *all, struct client_conn *c)
{
    if (c->channel.tls == NULL || tls_is_up(c->channel.tls) || all->handshakes == NULL ||
        all->shaking == HANDSHAKES_MAX) {
        stream_start(&c->stream, all->loop, c->channel, &client_ops, c);
        return true;
    }
    /* A client that is cut off at the end of its handshake may have sent commands. */
    tls_handshakes_set_patience(
        all->handshakes, SETTINGS_LIVE(all->worker->node->settings->auth.login_timeout) / 4 * 3);
    if (!tls_handshakes_begin(all->handshakes, &c->channel, 0, c)) {
        /* the sweep applies login_timeout */
        return false;
    }
    c->phase = CLIENT_HANDSHAKE;
    all->shaking++;
    return true;
}

/* Closes the client, now or when the handshake thread has seen the shutdown. */
void
client_kill(struct client_conn *c)
{
    if (c->phase == CLIENT_STREAM) {
        stream_kill(&c->stream);
    } else {
        c->phase = CLIENT_CANCELLED;
        (void)shutdown(c->row->fd, SHUT_RDWR);
    }
}

err_t
client_conns_start_handshakes(struct client_conns *all)
{
    return tls_handshakes_start(all->loop, HANDSHAKES_MAX, client_on_handshake, all,
                                &all->handshakes);
}

/* -- all clients ------------------------------------------------------------------------------- */

void
client_conns_init(struct client_conns *all, struct worker *worker, struct loop *loop,
                  void (*left)(void *arg), void *arg)
{
    *all = (struct client_conns){ .worker = worker, .loop = loop, .left = left, .arg = arg };
    client_sweep_init(all);
    client_memory_init(all);
}

/* Resets the link that c replaces.  There is one at most.  A tenant replaces only its own. */
static void
clients_fence(struct client_conns *all, const struct client_conn *c)
{
    for (struct client_conn *old = all->first; old != NULL; old = old->next) {
        if (old->source_run == c->source_run && old->source_worker == c->source_worker &&
            strcmp(tls_tenant(old->stream.tls), tls_tenant(c->channel.tls)) == 0) {
            stream_abort(&old->stream);
            return;
        }
    }
}

void
client_conns_add(struct client_conns *all, struct client_conn *c)
{
    struct node *n = all->worker->node;

    if (c->source_run != 0) {
        clients_fence(all, c);
    }
    c->session = session_new(all->worker, c->accepts, c->row);
    if (c->session == NULL || !session_limit_to_key(c->session, tls_tenant(c->channel.tls))) {
        session_free(c->session);
        metric_add(&all->worker->metrics, M_MALLOC_FAILS, 1);
        client_gone(all, c);
        client_free(n, c);
        return;
    }
    PROBE(connected, all->worker->index, c->channel.fd);
    session_set_driver(c->session, c);
    c->owner = all;
    c->next = all->first;
    if (c->next != NULL) {
        c->next->prev = c;
    }
    all->first = c;
    all->count++;
    all->peers += client_is_peer(c);
    if (!client_start(all, c)) {
        metric_add(&all->worker->metrics, M_MALLOC_FAILS, 1);
        client_closed(c, STREAM_NOMEM);
        return;
    }
    if (client_is_peer(c)) {
        stream_limit_unsent(&c->stream, LINK_IO_UNSENT_MAX);
    }
    client_sweep_watch(all, c);
}

void
client_conns_push_watchers(struct client_conns *all)
{
    struct session *next;

    for (struct session *s = session_next_watcher(all->worker, NULL); s != NULL; s = next) {
        next = session_next_watcher(all->worker, s); /* a push may end this one */
        stream_push(&((struct client_conn *)session_driver(s))->stream);
    }
}

void
client_conns_send_held(struct client_conns *all)
{
    (void)stream_batch_collect(all->loop, all->held->next_held != NULL);
    /* A stream that closes may give the links new output, and then the others wait again. */
    while (all->held != NULL && !session_tx_precedes_links(all->held->session)) {
        struct client_conn *c = all->held;

        all->held = c->next_held;
        c->is_held = false;
        stream_turn_end(&c->stream);
    }
    (void)stream_batch_collect(all->loop, false);
    stream_batch_flush(all->loop);
}

void
client_conns_push(struct session *s)
{
    struct client_conn *c = session_driver(s);

    assert(c != NULL && c->session == s);
    stream_push(&c->stream);
}

void
client_conns_drain(struct client_conns *all, bool peers)
{
    struct client_conn *next;

    all->ending = true;
    for (struct client_conn *c = all->first; c != NULL; c = next) {
        next = c->next;
        if (client_is_peer(c) != peers) {
            continue;
        }
        if (c->phase != CLIENT_STREAM) {
            (void)shutdown(c->row->fd, SHUT_RD); /* the handshake uses what has arrived */
        } else if (session_is_streaming(c->session)) {
            stream_kill(&c->stream);
        } else {
            stream_drain(&c->stream);
        }
    }
}

void
client_conns_fini(struct client_conns *all)
{
    struct client_conn *next;

    all->ending = true;
    tls_handshakes_stop(all->handshakes); /* closes the channels that it has */
    all->handshakes = NULL;
    for (struct client_conn *c = all->first; c != NULL; c = next) {
        next = c->next;
        if (c->phase == CLIENT_STREAM) {
            stream_kill(&c->stream);
        } else {
            client_closed(c, STREAM_KILLED);
        }
    }
    ev_timer_stop(all->loop->ev, &all->sweep);
    ev_timer_stop(all->loop->ev, &all->resume);
    ev_timer_stop(all->loop->ev, &all->look);
}
