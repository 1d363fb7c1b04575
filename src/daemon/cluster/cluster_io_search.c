/*
 * cluster_io_search.c - drives cluster/isolation.h, and remembers members across a restart.
 *
 * The members follow the saved ring as GOSSIP_ALIVE, which older releases skip. They count only for
 * the same node with the same seeds: a moved or copied directory must not merge two clusters. Calls
 * to them carry no invitation, so a stranger at such an address stays apart.
 *
 * Tested in t/scenarios/isolation.py.
 */
#include "base/hash.h"
#include "daemon/cluster/cluster_io_impl.h"
#include "node/core/node.h"
#include "node/stats/own_findings.h"
#include "proto/gossip_codec.h"

#define SEED_CALL_ROUNDS 10 /* between calls to stale seeds */
#define CALLED_ROUNDS    3  /* in which the members call a seed that has restarted */
#define OLD_CALL_ROUNDS  28 /* the same for members before 0.5.0, which call every 5 to 15 s */

void
cluster_io_recall(struct cluster_io *g, struct slice saved_ring)
{
    struct isolation *s = &g->isolation;
    struct gossip_codec_reader r;
    struct gossip_message m;
    bool ok = gossip_codec_open(&r, saved_ring, g->conns.self.label) == GOSSIP_CODEC_OK &&
              r.header.from == g->self.id && s->former_count == 0 && g->join[0] != '\0';

    while (ok && s->former_count < ISOLATION_PEERS &&
           gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        if (m.kind == GOSSIP_ALIVE &&
            (m.info->nonce == g->first_join || m.info->ready == g->first_join)) {
            s->former[s->former_count++] = (struct isolation_peer){ m.info->addr, m.id };
        }
    }
}

/* A node that is its own seed does not stay isolated, but may have had a cluster too. */
static bool
misses_former(const struct cluster_io *g, const struct view *v)
{
    return isolation_holds(v) || (!g->has_met && g->isolation.former_count > 1);
}

bool
cluster_io_remember(struct cluster_io *g, const struct view *v, struct buf *out)
{
    struct isolation *s = &g->isolation;
    /* The next run has one of these two values of join, unless the node was moved. */
    struct member_info info = { .nonce = g->first_join,
                                .ready = hash_bytes(g->join, strlen(g->join)) };
    struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info };
    bool keeps = misses_former(g, v);
    bool ok = true;

    s->former_count = keeps ? s->former_count : 0;
    for (unsigned i = 0; !keeps && !v->drains && i < v->count; i++) {
        const struct view_node *n = &v->node[(v->self + i) % v->count];

        if (!view_node_is_replaced(n) && s->former_count < ISOLATION_PEERS) {
            s->former[s->former_count++] = (struct isolation_peer){ n->info.addr, n->info.id };
        }
    }
    for (unsigned i = 0; ok && i < s->former_count; i++) {
        info.id = s->former[i].id;
        info.addr = s->former[i].addr;
        ok = gossip_codec_append(&m, out);
    }
    return ok;
}

static void
call(struct cluster_io *g, const struct addr *addr)
{
    if (!g->leaves && addr->port != 0 && memcmp(addr, &g->self.addr, sizeof *addr) != 0) {
        cluster_conns_call(&g->conns, PEER_SYNC, addr, 0);
    }
}

void
cluster_io_on_search(struct ev_loop *ev, struct ev_timer *w, int events)
{
    struct cluster_io *g = w->data;
    const struct isolation *s = &g->isolation;
    const struct addr *stopped = isolation_find_stopped_seed(s, membership_view(g->membership));
    bool is_isolated = g->self.search != SEARCH_DONE;
    unsigned round = g->search_rounds++;
    /* A sole seed may have drained, and return alone. A name can give it two addresses. */
    unsigned every = is_isolated || s->seed_count <= 2 ? 1 : SEED_CALL_ROUNDS;

    (void)ev;
    (void)events;
    g->searched_view = g->is_first && is_isolated ? 0 : g->searched_view; /* its wait may end */
    if (stopped != NULL && !is_isolated) {
        call(g, stopped);
        return;
    }
    for (unsigned i = 0; i < s->former_count; i++) {
        const struct view *v = membership_view(g->membership);
        uint16_t at = view_find(v, s->former[i].id);
        enum member_state state = at == VIEW_NO_NODE ? MEMBER_DEAD : v->node[at].state;

        /* A stopped member probably has the same stale seeds, and may have no files. */
        if (misses_former(g, v) ? state >= MEMBER_DEAD : state == MEMBER_LEFT) {
            call(g, &s->former[i].addr);
        }
    }
    /* Membership rarely calls seeds once it has a peer. One may be a member's second address. */
    if (g->has_met && s->seed_count > 0 && round % every == 0) {
        call(g, &s->seed[round / every % s->seed_count]);
    }
}

/* True while members may still call a node that needs no other one. It waits longer if its last run
 * had peers that it cannot call itself. */
static bool
may_be_called(const struct cluster_io *g)
{
    bool is_missed = g->places.had_peers && g->isolation.former_count == 0 && !g->has_met;

    return g->search_rounds < (is_missed ? cluster_io_scale(g, OLD_CALL_ROUNDS) : CALLED_ROUNDS);
}

static enum member_search
search_next(struct cluster_io *g, const struct view *v)
{
    enum member_search next = isolation_next(&g->isolation, v);

    g->is_first |=
        g->join[0] == '\0' || (next == SEARCH_DONE && membership_alive(g->membership) <= 1);
    return g->is_first ? isolation_next_of_first(v, may_be_called(g)) : next;
}

/* True if only the calls of other members would bring this node back after a restart. */
static bool
depends_on_calls(const struct cluster_io *g, const struct view *v)
{
    const struct settings *s = g->settings;

    return membership_alive(g->membership) > 1 && !isolation_has_other_seed(&g->isolation, v) &&
           s->disk.data_dir[0] == '\0' && s->ext.memory_file[0] == '\0' && !settings_has_flash(s);
}

void
cluster_io_search(struct cluster_io *g)
{
    const struct view *v = membership_view(g->membership);
    enum cluster_join join = JOIN_NONE;
    struct membership_out out;

    if (g->searched_view == v->number || g->leaves) {
        return;
    }
    g->searched_view = v->number;
    join = g->join[0] != '\0' ? isolation_judge_seeds(&g->isolation, v) : join;
    atomic_store(&g->config.node->seeds, join);
    g->config.node->config.has_unsaved_seeds = g->added != NULL && join != JOIN_OK && v->count > 1;
    own_findings_set(g->config.node, FINDING_no_other_seed, depends_on_calls(g, v));
    if (g->self.search != SEARCH_DONE ||
        v->node[v->self].info.guards != settings_guards(g->settings)) {
        g->self.search = g->self.search != SEARCH_DONE ? (uint8_t)search_next(g, v) : SEARCH_DONE;
        membership_set_search(g->membership, g->self.search, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
    if (g->self.search == SEARCH_DONE && join != JOIN_STALE && !misses_former(g, v) &&
        isolation_find_stopped_seed(&g->isolation, v) == NULL) {
        ev_timer_stop(g->config.loop->ev, &g->search);
    } else if (!ev_is_active(&g->search)) {
        ev_timer_again(g->config.loop->ev, &g->search);
    }
}
