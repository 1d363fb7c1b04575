#include "daemon/client/client_sweep.h"
#include "base/log.h"
#include "daemon/client/client_conn.h"
#include "daemon/peer/peer_auth.h"
#include "net/socket.h"
#include "node/auth/auth.h"
#include "node/core/conn_table.h"
#include "node/core/node.h"
#include "node/core/overload_log.h"
#include "node/core/worker.h"

#define CLIENTS_SWEEP_SECONDS 1.
#define REFUSED_SWEEPS        2 /* for which a link that is no longer admitted may send replies */

/* True until the handshake and authentication are done; login_timeout applies. */
static bool
client_is_unauthenticated(const struct client_conn *c)
{
    return c->phase != CLIENT_STREAM || stream_is_shaking(&c->stream) ||
           session_is_unauthenticated(c->session);
}

/* Returns the client's timeout; 0: none.  A client is not idle during an upload or while it
 * waits for another node.  The login timeout applies regardless of activity. */
static usec_t
client_timeout(const struct client_conn *c)
{
    const struct settings *s = c->owner->worker->node->settings;

    if (client_is_unauthenticated(c)) {
        return c->phase == CLIENT_CANCELLED ? 0 : SETTINGS_LIVE(s->auth.login_timeout);
    }
    return client_counts(c) && !session_is_busy(c->session) ? SETTINGS_LIVE(s->net.idle_timeout)
                                                            : 0;
}

static void
client_kick(struct client_conn *c, usec_t timeout)
{
    bool pre_auth = client_is_unauthenticated(c);

    metric_add(&c->owner->worker->metrics, pre_auth ? M_LOGIN_KICKS : M_IDLE_KICKS, 1);
    if (log_wants(LOG_LEVEL_DEBUG)) {
        log_line(LOG_LEVEL_DEBUG, "clients: <%d %s for over %llds, closed", c->row->fd,
                 pre_auth ? "not logged in" : "idle", (long long)(timeout / USEC_PER_SEC));
    }
    client_kill(c);
}

/* Returns the ID of the key that authenticated another node, or 0. */
static uint64_t
client_key(const struct client_conn *c)
{
    return c->stream.tls != NULL ? tls_key(c->stream.tls) : 0;
}

/* True if the sweep must run.  Also without a login_timeout, because that may change. */
static bool
client_is_watched(const struct client_conn *c)
{
    return client_timeout(c) > 0 || c->peer_auth != NULL || client_is_unauthenticated(c) ||
           c->has_small_input;
}

/* Lets a receive buffer that was limited grow with the limit. */
static void
client_follow_input_max(struct client_conn *c, usec_t now)
{
    if (c->has_small_input && c->phase == CLIENT_STREAM) {
        int bytes = overload_log_input_max(c->owner->worker->node, &c->row->peer.addr, now);

        (void)socket_size_input(c->row->fd, bytes > 0 ? bytes : SOCKET_INPUT_USUAL, bytes == 0);
        c->has_small_input = bytes > 0;
    }
}

/* True if the client came in while it needed no login, and needs one now. */
static bool
client_lacks_login(const struct client_conn *c)
{
    return node_requires_login(c->owner->worker->node) && client_counts(c) &&
           c->phase == CLIENT_STREAM && session_has_skipped_login(c->session);
}

/* Closes connections that have timed out, use a revoked key, or lack a protection that is now
 * required.  A node reconnects and retries its unanswered requests. */
static void
clients_on_sweep(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct client_conns *all = w->data;
    bool watch = SETTINGS_LIVE(all->worker->node->settings->net.idle_timeout) > 0;
    struct client_conn *next;

    (void)events;
    for (struct client_conn *c = all->first; c != NULL; c = next) {
        usec_t timeout = client_timeout(c);
        uint64_t key = client_key(c);

        next = c->next;
        client_follow_input_max(c, all->loop->now);
        watch |= client_is_watched(c);
        if ((key != 0 && !node_has_key(all->worker->node, key)) || client_lacks_login(c) ||
            c->refused_sweeps == REFUSED_SWEEPS ||
            (client_has_tenant_key(c) && session_lacks_pool(c->session))) {
            stream_kill(&c->stream);
        } else if (!peer_auth_admits(c->peer_auth, c->stream.tls)) {
            c->refused_sweeps++;
            stream_drain(&c->stream);
        } else if (timeout > 0 && all->loop->now - session_last_active(c->session) > timeout) {
            client_kick(c, timeout);
        }
    }
    if (all->first == NULL || !watch) {
        ev_timer_stop(ev, w);
    }
}

static void
clients_close_removed(struct client_conns *all)
{
    for (struct client_conn *c = all->first, *next; c != NULL; c = next) {
        next = c->next;
        if (c->phase == CLIENT_STREAM && session_has_lost_login(c->session)) {
            stream_kill(&c->stream);
        }
    }
}

void
client_sweep_follow_settings(struct client_conns *all)
{
    const struct node *n = all->worker->node;
    unsigned encrypt = SETTINGS_LIVE(n->settings->cluster.cluster_encrypt);
    bool requires_login = node_requires_login(n);

    if (!ev_is_active(&all->sweep)) {
        ev_timer_again(all->loop->ev, &all->sweep);
    }
    /* Any client can change other settings, and must not cause a sweep each time. */
    if (encrypt != all->encrypt || requires_login != all->requires_login) {
        all->encrypt = encrypt;
        all->requires_login = requires_login;
        clients_on_sweep(all->loop->ev, &all->sweep, 0);
    }
    if (auth_users(n->auth) != all->users) {
        all->users = auth_users(n->auth);
        clients_close_removed(all);
    }
}

void
client_sweep_init(struct client_conns *all)
{
    ev_timer_init(&all->sweep, clients_on_sweep, CLIENTS_SWEEP_SECONDS, CLIENTS_SWEEP_SECONDS);
    all->sweep.data = all;
    all->encrypt = SETTINGS_LIVE(all->worker->node->settings->cluster.cluster_encrypt);
}

void
client_sweep_watch(struct client_conns *all, const struct client_conn *c)
{
    if (client_is_watched(c) && !ev_is_active(&all->sweep)) {
        ev_timer_again(all->loop->ev, &all->sweep);
    }
}
