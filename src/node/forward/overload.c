#include "node/forward/overload.h"
#include "node/core/conn_table.h"
#include "node/core/fair_queue.h"
#include "node/core/overload_log.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "node/wal/wal_wait.h"

#define KEEP_MAX     (50 * USEC_PER_SEC) /* with PEER_KEPT_MS, the age that a frame can state */
#define BULK_MIN     4096u               /* bytes of a value */
#define REFUSAL_WAIT (500 * USEC_PER_MSEC)

/* A Redis transaction, or a negative expiry time, may delete the key too. */
bool
overload_may_refuse(const struct command *c)
{
    return !wal_wait_is_write(c) || !(c->quiet || c->op == OP_DELETE || c->op == OP_META_DELETE ||
                                      c->op == OP_TRANSACT || c->exptime < 0);
}

/* Notes a refused value if a link is congested and moves, and also the stalls that it finds. */
static void
note_waste(const struct client *client)
{
    for (const struct link *l = client->worker->peers->first; l != NULL; l = l->next) {
        if (link_is_congested(l) && !link_check_stall(l)) {
            overload_log_add_waste(client);
            return;
        }
    }
}

/* Returns a link with copies that lag too much for a bulk write of the client, or NULL. */
static const struct link *
find_lagging(const struct client *client)
{
    const struct worker *w = client->worker;
    bool is_suspect = overload_log_input_max(w->node, &client->row->peer.addr, w->now) > 0;

    for (unsigned i = 0; i < w->peers->at_count; i++) {
        const struct link *l = w->peers->at[i];

        if (l != NULL && w->now < l->lossy_until && !w->view->node[i].is_demoted &&
            link_lag(l, w->now) >= (is_suspect ? LINK_LAG : LINK_LATE) &&
            (is_suspect || l->copies.flight >= FLOW_WINDOW_MIN)) {
            return l;
        }
    }
    return NULL;
}

static bool
client_waits_for_network(struct client *client, uint32_t bytes)
{
    struct worker *w = client->worker;
    const struct link *l = client->is_overdue ? NULL : find_lagging(client);

    if (l != NULL) {
        metric_add(&w->metrics, M_OVERLOAD_WAITS, 1);
        overload_log_add(client, bytes, l->node, true, false);
        overload_log_add_waste(client);
        fair_queue_note_wait(client, true);
        client->active = w->now;
        blocked_begin(client, BLOCKED_NETWORK);
        peers_look_soon(w->peers);
    }
    return l != NULL;
}

bool
overload_network_wait_is_over(struct client *client)
{
    const struct worker *w = client->worker;
    /* A flood loses packets all the time. An earlier loss has nothing to do with this lag. */
    bool gives_up = w->node->overload.reconnects_until - w->now > USEC_PER_SEC &&
                    w->peers->lossy_until - LINK_CONGESTED_FOR > client->active - REFUSAL_WAIT;

    client->is_overdue = w->now - client->active >= (gives_up ? REFUSAL_WAIT : link_timeout(w)) ||
                         client->is_gone || w->buffers.level >= BUFFER_CRITICAL;
    return client->is_overdue || (!gives_up && find_lagging(client) == NULL);
}

/* Clients that give up during a pause of the network do not show an overload. */
static bool
client_outlasts_pause(const struct client *client)
{
    const struct worker *w = client->worker;

    return network_pause_holds(w->peers) && w->buffers.level < BUFFER_CRITICAL;
}

enum overload_verdict
overload_admit(struct client *client, const struct command *c, uint16_t node)
{
    struct worker *w = client->worker;
    struct link *l = peers_at(w->peers, node);

    if (client->is_gone && overload_may_refuse(c)) {
        return OVERLOAD_SKIP;
    }
    if (node == ROUTE_HERE ? !wal_wait_is_write(c) : l == NULL) {
        return OVERLOAD_RUN;
    }
    struct flow_window_charge charge = client_charge(client, c);
    struct flow_window *f = l != NULL ? &l->window[charge.kind] : &w->peers->own[charge.kind];
    /* The buffers may be full before any window is. */
    bool is_short = l != NULL && w->buffers.links != BUFFER_AMPLE && link_is_slow(l);

    if (__builtin_expect(is_short, 0)) {
        flow_window_shrink(f);
    }
    if (__builtin_expect(client->is_overdue, 0) && client_outlasts_pause(client)) {
        client->is_overdue = false;
    }
    bool gives_way = w->now < w->peers->lossy_until && client->row && client->row->is_remote &&
                     c->has_value && !(charge.kind & FLOW_WINDOW_AWAITED) &&
                     (c->value_len >= BULK_MIN || client->behind_since || client_owes(client)) &&
                     overload_may_refuse(c);

    if (gives_way && client_waits_for_network(client, charge.bytes)) {
        return OVERLOAD_WAIT;
    }
    if (!(gives_way && client->is_overdue) && fair_queue_admit(client, f, charge.bytes)) {
        if (client->behind_since != 0 && l != NULL && fair_queue_is_late(client, f)) {
            overload_log_add(client, charge.bytes, l->node, false, false);
        }
        client->is_overdue = false;
        return OVERLOAD_RUN;
    }
    if (overload_may_refuse(c) && !client_outlasts_pause(client) && fair_queue_refuses(client)) {
        metric_add(&w->metrics, M_OVERLOAD_REFUSED, 1);
        overload_log_add(client, charge.bytes, l != NULL ? l->node : 0, l == NULL, true);
        if (c->has_value) {
            note_waste(client);
        }
        return OVERLOAD_REFUSE;
    }
    if (!fair_queue_wait(client, f, overload_may_refuse(c))) {
        return OVERLOAD_RUN;
    }
    metric_add(&w->metrics, M_OVERLOAD_WAITS, 1);
    peers_look_soon(w->peers);
    return OVERLOAD_WAIT;
}

/* Its window limits what such commands take of the buffer budget. */
bool
overload_keeps(const struct link *l, const struct command *c)
{
    bool is_working = l->state == LINK_UP && l->breaker.state == BREAKER_CLOSED &&
                      !link_has_room(l, l->peers->worker) && !link_check_stall(l);

    return !overload_may_refuse(c) && (is_working || link_is_congested(l)) && link_is_in_bounds(l);
}

static bool
request_must_run(const struct request *r)
{
    struct frame_iter_walk k;

    frame_iter_walk(&k, r);
    for (unsigned i = 0; i < r->count; i++) {
        frame_iter_next(&k);
        if (r->slot[i] != NULL && !overload_may_refuse(&k.c)) {
            return true;
        }
    }
    return false;
}

/* A retry of the kept request must see the commands that may have overtaken it: retry_order.h. */
static bool
request_follows_kept(const struct request *r)
{
    for (const struct deferred *d = r->deferred.client ? r->deferred.next : NULL; d; d = d->next) {
        if (d->reason == DEFERRED_FORWARD && ((const struct request *)d)->is_kept) {
            return true;
        }
    }
    return false;
}

static bool
request_is_needed(const struct request *r)
{
    bool is_congested = r->link ? link_is_congested(r->link) : network_pause_lasts(r->peers);

    return r->kind == REQUEST_COMMANDS && r->block != NULL &&
           (is_congested || network_pause_may_begin(r->peers)) &&
           (request_must_run(r) || request_follows_kept(r));
}

bool
overload_holds(const struct request *r)
{
    bool is_awaited = r->joiners != NULL || (r->deferred.client && !r->deferred.client->is_gone);

    return is_awaited &&
           (r->link ? network_pause_holds_link(r->link) : network_pause_holds(r->peers));
}

usec_t
overload_renew(struct request *r)
{
    const struct worker *w = r->peers->worker;
    usec_t later = w->now + SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);

    r->is_kept = w->now - r->asked < KEEP_MAX && (overload_holds(r) || request_is_needed(r));
    return r->is_kept && later > r->deadline ? later : r->deadline;
}

/* Two nodes that wait for each other read nothing, so a wait ends when the link stands still. */
bool
overload_blocks_peer(struct client *peer, const struct command *c)
{
    struct worker *w = peer->worker;
    uint16_t node[VIEW_REPLICAS_MAX];
    bool is_write = route_has_key(c) && op_has(c->op, CMD_WRITE) && !op_has(c->op, CMD_READ);
    unsigned count = is_write ? view_replicas(w->view, c->key, c->hash, node) : 0;

    for (unsigned i = 0; i < count; i++) {
        const struct link *l = peers_at(w->peers, node[i]);

        if (l != NULL && link_is_crowded(l) && link_sets_pace(l, &w->view->node[node[i]])) {
            blocked_begin(peer, BLOCKED_LINK);
            peers_look_soon(w->peers);
            return true;
        }
    }
    return false;
}
