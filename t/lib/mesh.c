#include "mesh.h"
#include "cluster/view.h"
#include "node/core/claim_wait.h"
#include "node/replication/resync/ownership.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "node/wal/wal_buffer.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SPANS 64

static void
mesh_need(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "mesh: %s\n", what);
        abort();
    }
}

node_id
mesh_id(unsigned i)
{
    return 1000 + 10 * (node_id)i;
}

/* Makes the node adopt another view. */
static void
mesh_adopt(struct mesh *m, unsigned i, struct view *v)
{
    struct view *old = atomic_exchange(&m->node[i].node->view, v);

    mesh_need(v != NULL, "no view");
    worker_turn(m->node[i].worker, m->node[i].now);
    view_free(old);
}

/* Sets what node i does with the records of its files. */
static void
mesh_instruct_files(const struct mesh *m, unsigned i, struct view *v)
{
    v->saved = m->saved[i];
    v->restored.is_open = v->saved != NULL;
    v->restored.has_handed_over = m->has_handed_over && v->saved;
    v->restored.worth[START_LAST][WRITE_LEVEL_ALL] = m->hides[i]             ? START_HIDDEN
                                                     : m->lacks_later_writes ? START_IF_CONFIRMED
                                                                             : START_TO_VERIFY;
    v->keeps_keys = v->parting.is_due = m->parts[i];
    memset(v->parting.pools, m->lacks_room ? 0 : 0xff, sizeof v->parting.pools);
    for (unsigned k = 0; k < m->count; k++) {
        v->has_hider |= m->hides[k];
    }
}

static struct view *
mesh_make_view(struct mesh *m, unsigned i, const bool in[MESH_MAX])
{
    struct view_node member[MESH_MAX] = { 0 };
    struct ring_entries *ops = ring_entries_new();
    struct view *v;

    ring_entries_merge(
        ops, &(struct ring_entry){ .kind = RING_ENTRY_PLACEMENT,
                                   .stamp = 1,
                                   .proposer = 1,
                                   .placement = m->is_ketama ? RING_KETAMA_OAT : RING_NATIVE,
                                   .replicas = (uint8_t)(m->replicas ? m->replicas : 1) });
    for (unsigned k = 0; k < m->count; k++) {
        struct ring_entry op = { .kind = in[k] ? RING_ENTRY_MEMBER : RING_ENTRY_REMOVED,
                                 .node = mesh_id(k),
                                 .state = (uint8_t)m->place[k],
                                 .stamp = 1 + in[k],
                                 .proposer = m->is_demoted[k] ? ~mesh_id(k) : mesh_id(k),
                                 .client_port = (uint16_t)(11211 + k),
                                 .weight = 1 };

        snprintf(op.host, sizeof op.host, "10.0.0.%u", k + 1);
        if (!settings_is_gateway(&m->node[k].settings)) {
            ring_entries_merge(ops, &op);
        }
        member[k].info.id = mesh_id(k);
        member[k].info.addr.port = (uint16_t)(21211 + k);
        member[k].info.client_port = op.client_port;
        member[k].info.phase = m->stops[k] ? PHASE_DRAINING : PHASE_UP;
        member[k].info.weight = 1;
        member_level_set(&member[k].info, m->no_offers[k] ? 1 : m->no_copies[k] ? 2 : MEMBER_LEVEL);
        if (member_can(&member[k].info, CAN_COPIES)) {
            member[k].info.features |=
                store_has_been_full(m->node[k].node->store) * CLUSTER_PARTIAL;
        }
        member[k].state = !m->dead[k] ? MEMBER_ALIVE : m->has_left[k] ? MEMBER_LEFT : MEMBER_DEAD;
        memcpy(member[k].info.host, op.host, sizeof op.host);
    }
    v = view_next(m->node[i].node->view, ++m->view, mesh_id(i), member, m->count, ops);
    mesh_need(v != NULL, "no view");
    v->entries = ops;
    v->is_gateway = settings_is_gateway(&m->node[i].settings);
    v->orphans = view_has_orphans(v);
    v->degraded_at = v->split_at = v->unflushed_at = m->degraded_at;
    v->in_sync_at = m->in_sync_at;
    v->grown_at = m->grown_at;
    v->was_away = v->has_missed = m->was_away[i];
    v->is_foreign = m->is_foreign[i];
    mesh_instruct_files(m, i, v);
    v->keeps_deletions = m->keeps_deletions;
    v->will_return = m->will_return && m->stops[i];
    v->minority = m->minority;
    v->lag = m->lag;
    v->former_since = m->former_since;
    memset(v->former, m->former_since != 0 ? 0xff : 0, sizeof v->former);
    for (unsigned k = 0; k < m->count; k++) {
        v->node[view_find(v, mesh_id(k))].is_behind = m->is_behind[k];
        v->node[view_find(v, mesh_id(k))].has_served = m->has_served[k];
    }
    v->stand_in = m->stand_in;
    v->complete_ring = m->complete_ring;
    v->quorum = m->quorum;
    v->quorum.complete_until = m->complete_until[i];
    if (in[i] && (m->place[i] == RING_JOINING || m->place[i] == RING_SYNCING)) {
        v->copies = m->copies;
        v->sure_until = m->sure_until;
        v->lacks = true;
    } else if (m->compares[i]) {
        v->copies = m->copies;
        v->lacks = v->copies_all = true;
        view_lose_past(v);
    }
    return v;
}

void
mesh_view(struct mesh *m, unsigned i, const bool in[MESH_MAX])
{
    mesh_adopt(m, i, mesh_make_view(m, i, in));
}

void
mesh_settle(struct mesh *m)
{
    static const bool all[MESH_MAX] = { true, true, true, true, true };

    for (unsigned i = 0; i < m->count; i++) {
        mesh_view(m, i, all);
    }
    mesh_pump(m);
}

void
mesh_views(struct mesh *m, unsigned i, const bool in[MESH_MAX], const bool then[MESH_MAX])
{
    struct view *before = m->node[i].node->view, *unseen = mesh_make_view(m, i, in);

    atomic_store(&m->node[i].node->view, unseen);
    mesh_adopt(m, i, mesh_make_view(m, i, then));
    view_free(before);
}

void
mesh_settle_and_sweep(struct mesh *m)
{
    mesh_settle(m);
    for (unsigned i = 0; i < m->count; i++) {
        (void)mesh_sweep(m, i);
    }
}

bool
mesh_sweep(struct mesh *m, unsigned i)
{
    struct node *n = m->node[i].node;
    struct view *v = n->view;
    struct ownership_cursor walk = { 0 };

    while (ownership_cleanup(n, v, m->node[i].worker->ctx, &walk, 8)) {
    }
    if (n->swept != v->held_number || !view_has_past(v)) {
        return false;
    }
    v = view_copy(v, ++m->view);
    view_forget_past(v);
    mesh_adopt(m, i, v);
    return true;
}

void
mesh_start(struct mesh *m)
{
    static const bool all[MESH_MAX] = { true, true, true, true, true };

    for (unsigned i = 0; i < m->count; i++) {
        mesh_view(m, i, all);
    }
    mesh_pump(m);
}

void
mesh_init(struct mesh *m, unsigned count, const char *const *options)
{
    memset(m, 0, sizeof *m);
    for (; m->count < count; m->count++) {
        drive_node_init(&m->node[m->count], options);
    }
    mesh_start(m);
}

void
mesh_init_log(struct mesh *m, unsigned count, const char *const *options, bool always)
{
    memset(m, 0, sizeof *m);
    for (; m->count < count; m->count++) {
        drive_node_init_log(&m->node[m->count], options, always);
    }
    mesh_start(m);
}

void
mesh_fini(struct mesh *m)
{
    for (unsigned i = 0; i < m->count; i++) {
        for (unsigned k = 0; k < m->count; k++) {
            mesh_break(m, i, k);
        }
    }
    for (unsigned i = 0; i < m->count; i++) {
        struct view *v = m->node[i].node->view;

        drive_node_fini(&m->node[i]);
        view_free(v);
    }
}

unsigned
mesh_owner(struct mesh *m, unsigned i, const char *key)
{
    struct slice k = slice_of(key, strlen(key));

    return view_primary(m->node[i].worker->view, k, store_hash(k));
}

void
mesh_key(struct mesh *m, unsigned owner, const char *prefix, unsigned n, char out[64])
{
    for (unsigned i = 0;; i++) {
        snprintf(out, 64, "%s%u", prefix, i);
        if (mesh_owner(m, 0, out) == owner && n-- == 0) {
            return;
        }
    }
}

void
mesh_client(struct mesh *m, unsigned i, struct drive *d)
{
    drive_init(d, &m->node[i], SESSION_AUTO);
    session_set_driver(d->session, d);
}

/* -- links ------------------------------------------------------------------------------------- */

/* Has a session go on. */
static void
mesh_push(struct mesh *m, struct session *s)
{
    struct drive *d = session_driver(s);

    if (!d) { /* a peer session; its bytes are carried anyway */
        mesh_need(session_park(s), "park");
    } else if (session_is_datagram(s)) {
        m->datagram(d);
    } else {
        (void)drive_turn(d, "", 0, DRIVE_ALL, d == m->slow ? 0 : DRIVE_ALL);
    }
}

/* Pushes the clients that got answers. */
static void
mesh_answer(struct mesh *m, unsigned i)
{
    struct session *s;

    while ((s = session_next_woken(m->node[i].worker)) != NULL) {
        mesh_push(m, s);
    }
}

void
mesh_sync(struct mesh *m, unsigned i)
{
    struct worker *w = m->node[i].worker;
    struct wal_buffer *j = w->node->wal;
    struct session *s;

    wal_buffer_release(j, w->index, wal_buffer_position(j, w->index), w->ctx);
    wal_buffer_synced(j, w->index, wal_buffer_position(j, w->index));
    session_poll(w);
    while ((s = session_next_woken(w)) != NULL) {
        mesh_push(m, s);
    }
}

/* Copies as many bytes of the spans as there is room for, and not more than a piece. */
static size_t
mesh_copy(const struct mesh *m, const struct iovec *iov, int count, struct iovec room)
{
    size_t most = m->piece > 0 && m->piece < room.iov_len ? m->piece : room.iov_len, n = 0;

    for (int i = 0; i < count && n < most; i++) {
        size_t part = iov[i].iov_len < most - n ? iov[i].iov_len : most - n;

        mesh_need(iov[i].iov_len > 0, "an empty span");
        memcpy((char *)room.iov_base + n, iov[i].iov_base, part);
        n += part;
    }
    return n;
}

/* Carries bytes from the calling node to the called one, and leaves that session's iteration
 * open. */
static bool
wire_out(struct mesh *m, unsigned from, unsigned to)
{
    struct mesh_wire *x = &m->wire[from][to];
    struct iovec iov[SPANS], room;
    size_t n;
    int count;

    if (session_has_work(x->peer)) {
        size_t unsent = session_tx_bytes(x->peer);

        session_resume(x->peer, m->node[to].now);
        /* It may be waiting for room for its replies. */
        return !m->mute[from][to] || !session_has_work(x->peer) ||
               session_tx_bytes(x->peer) != unsent;
    }
    count = link_tx(x->link, iov, SPANS);
    if (count == 0) {
        return false;
    }
    room = session_rx_space(x->peer);
    n = mesh_copy(m, iov, count, room);
    if (n == 0) {
        return false;
    }
    link_tx_done(x->link, n);
    session_rx(x->peer, n, m->node[to].now);
    m->frames++;
    return true;
}

/* And back, at the end of that turn. */
static bool
wire_back(struct mesh *m, unsigned from, unsigned to)
{
    struct mesh_wire *x = &m->wire[from][to];
    struct iovec iov[SPANS], room;
    size_t n;
    int count = session_tx(x->peer, iov, SPANS);

    if (count == 0) {
        return false;
    }
    room = link_rx_space(x->link);
    n = mesh_copy(m, iov, count, room);
    session_tx_done(x->peer, n);
    mesh_need(link_rx(x->link, n, m->node[from].now), "a bad answer");
    mesh_answer(m, from);
    mesh_need(link_park(x->link), "park");
    return true;
}

static void
mesh_connect(struct mesh *m, unsigned from)
{
    struct drive_node *n = &m->node[from];
    struct link *l, *next;

    for (l = peers_next(n->worker->peers, NULL); l; l = next) {
        unsigned to = (unsigned)((link_node(l) - mesh_id(0)) / 10);

        next = peers_next(n->worker->peers, l);
        if (link_is_over(l) && m->wire[from][to].link == l) {
            mesh_break(m, from, to);
            continue;
        }
        if (!link_is_due(l, n->now)) {
            continue;
        }
        link_dialing(l, n->now);
        if (m->cut[from][to]) {
            link_down(l, n->now);
            continue;
        }
        m->wire[from][to] = (struct mesh_wire){
            .link = l, .peer = session_new(m->node[to].worker, SESSION_PEER, NULL)
        };
        mesh_need(m->wire[from][to].peer, "no session");
        link_up(l, 1, n->now);
    }
    mesh_answer(m, from);
}

void
mesh_break(struct mesh *m, unsigned from, unsigned to)
{
    struct mesh_wire x = m->wire[from][to];

    m->wire[from][to] = (struct mesh_wire){ 0 };
    if (x.link) {
        session_free(x.peer);
        link_down(x.link, m->node[from].now);
        mesh_answer(m, from);
    }
}

bool
mesh_step(struct mesh *m)
{
    bool moved = false;

    for (unsigned from = 0; from < m->count; from++) {
        mesh_connect(m, from);
        if (peers_due(m->node[from].worker->peers) <= m->node[from].now) {
            peers_tick(m->node[from].worker->peers, m->node[from].now);
            mesh_answer(m, from);
            moved = true;
        }
        if (claim_wait_due(m->node[from].worker) <= m->node[from].now) {
            claim_wait_poll(m->node[from].worker);
            mesh_answer(m, from);
            moved = true;
        }
        while (peers_next_dirty(m->node[from].worker->peers)) {
        }
        for (unsigned to = 0; to < m->count; to++) {
            if (m->wire[from][to].link && !m->held[from][to]) {
                moved = (!m->deaf[from][to] && wire_out(m, from, to)) || moved;
                moved = (!m->mute[from][to] && wire_back(m, from, to)) || moved;
                mesh_need(session_park(m->wire[from][to].peer), "park");
            }
        }
    }
    return moved;
}

void
mesh_pump(struct mesh *m)
{
    while (mesh_step(m)) {
    }
}

void
mesh_say(struct mesh *m, struct drive *d, const char *in, size_t len, size_t cut)
{
    size_t at = 0;
    unsigned idle = 0;

    while (d->session && (at < len || session_has_work(d->session))) {
        size_t used = drive_turn(d, in + at, len - at, cut, DRIVE_ALL);

        at += used;
        mesh_pump(m);
        idle = used > 0 ? 0 : idle + 1;
        mesh_need(idle < 1000, "a client that gets nowhere");
    }
    mesh_pump(m);
}

void
mesh_wait(struct mesh *m, usec_t time)
{
    for (unsigned i = 0; i < m->count; i++) {
        struct drive_node *n = &m->node[i];

        n->now += time;
        worker_turn(n->worker, n->now);
        if (peers_due(n->worker->peers) <= n->now) {
            peers_tick(n->worker->peers, n->now);
        }
        mesh_answer(m, i);
    }
    mesh_pump(m);
}
