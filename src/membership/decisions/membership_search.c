#include "membership/decisions/membership_search.h"
#include "membership/gossip/membership_members.h"
#include "membership/knowledge/membership_identity.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "node/core/node.h"
#include "proto/gossip_codec.h"
#include "settings/settings_cluster.h"

#include <assert.h>

#define ROUND_EVERY      (1100 * USEC_PER_MSEC) /* the seeds get a second first */
#define SEED_CALL_ROUNDS 10                     /* between calls to stale seeds */
#define CALLED_ROUNDS    3  /* in which the members call a seed that has restarted */
#define OLD_CALL_ROUNDS  28 /* the same for members before 0.5.0, which call every 5 to 15 s */
#define SEEDS_AT_ONCE    3  /* SWIM calls that many new seeds itself */
#define SEEDS_PER_ROUND  16 /* that a node calls while it searches alone */
#define FOUND_AFTER      (12 * USEC_PER_SEC)   /* in which the missing seeds can start, or answer */
#define SWEEP_AFTER      (200 * USEC_PER_MSEC) /* before it would found a cluster */

void
membership_search_init(struct membership *c, const struct membership_config *config)
{
    struct membership_search *s = c->search;
    bool has_join = settings_has_join(c->settings);

    s->is_skipped = config->skips_search;
    s->had_peers = config->had_peers;
    s->first_join = settings_cluster_hash_join(c->settings);
    c->self.search = s->is_skipped ? SEARCH_DONE : has_join ? SEARCH_MINORITY : SEARCH_MAJORITY;
    if (c->node != NULL) {
        atomic_store(&c->node->seeds, has_join ? JOIN_OK : JOIN_NONE); /* judged after recovery */
    }
}

static void
call(struct membership *c, const struct addr *addr)
{
    if (addr->port != 0 && !membership_addr_is(addr, &c->self.addr)) {
        membership_call(c, addr);
    }
}

/* -- the members of the last run --------------------------------------------------------------- */

/* A member without an address counts for the majority, but is not called. */
static void
former_add(struct isolation *s, node_id id, const struct addr *addr)
{
    if (s->former_count < ISOLATION_PEERS) {
        s->former[s->former_count++] =
            (struct isolation_peer){ addr != NULL ? *addr : (struct addr){ .port = 0 }, id };
    }
}

static bool
former_can_be_called(const struct isolation *s)
{
    return s->former_count > 0 && s->former[0].addr.port != 0;
}

void
membership_search_restore(struct membership *c, struct slice saved_ring)
{
    struct isolation *s = &c->search->isolation;
    uint64_t join = c->search->first_join;
    bool lists_members =
        c->saved->run.has_disk; /* its release does, so an empty list means that it had none */
    bool is_unmoved = false;
    struct gossip_codec_reader r;
    struct gossip_message m;

    if (s->former_count > 0 || !settings_has_join(c->settings) ||
        gossip_codec_open(&r, saved_ring, c->label) != GOSSIP_CODEC_OK) {
        return;
    }
    while (gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        lists_members |= m.kind == GOSSIP_ALIVE;
        if (m.kind == GOSSIP_ALIVE) {
            is_unmoved =
                r.header.from == c->self.id && (m.info->nonce == join || m.info->ready == join);
            former_add(s, m.id, is_unmoved ? &m.info->addr : NULL);
        }
    }
    for (const struct ring_entry *op = NULL;
         !lists_members && ring_entries_next(c->saved->rings.used, &op);) {
        if (op->kind == RING_ENTRY_MEMBER && op->state != RING_REPLACED) {
            former_add(s, op->node, NULL);
        }
    }
    if (s->former_count == 1 && !is_unmoved) {
        s->former_count = 0; /* a node that was alone has to find its new seeds */
    }
}

/* A node that is its own seed does not stay isolated, but may have had a cluster too. */
static bool
misses_former(const struct membership *c)
{
    return isolation_searches(c->view) ||
           (!c->search->has_met && c->search->isolation.former_count > 1);
}

/* Drops the former members that its cluster has given up, as by forget. */
static void
former_prune(struct membership *c)
{
    struct isolation *s = &c->search->isolation;
    unsigned kept = 0;

    if (c->self.phase == PHASE_JOINING || c->ring->agreed.generation == 0 ||
        c->ring->agreed.cluster != c->saved->rings.vote.ring.cluster) {
        return;
    }
    for (unsigned i = 0; i < s->former_count; i++) {
        const struct view_node *n = view_find_node(c->view, s->former[i].id);

        if (n != NULL && (n->state < MEMBER_DEAD || n->in_next)) {
            s->former[kept++] = s->former[i];
        }
    }
    s->former_count = kept;
}

/* Calls the remembered members that gossip has not named. The seeds may have been down for longer
 * than this node, and so know nothing of a member that still runs. */
static void
former_call_unknown(struct membership *c)
{
    const struct isolation *s = &c->search->isolation;

    for (unsigned i = 0; i < s->former_count; i++) {
        const struct view_node *n = view_find_node(c->view, s->former[i].id);

        if (n == NULL || n->info.addr.port == 0) {
            call(c, &s->former[i].addr);
        }
    }
}

/* Replaces the former members by those of the view, once it has found them. */
static void
former_update(struct membership *c)
{
    struct isolation *s = &c->search->isolation;
    const struct view *v = c->view;

    /* A stop that has become a drain announces its return all the same. */
    bool is_for_good = v->drains && cluster_member_restart_time(&c->self) == 0;

    if (misses_former(c)) {
        former_prune(c);
        return;
    }
    if (c->self.phase == PHASE_JOINING) {
        former_call_unknown(c);
    }
    s->former_count = 0;
    for (unsigned i = 0; !is_for_good && i < v->count && s->former_count < ISOLATION_PEERS; i++) {
        const struct view_node *n = &v->node[(v->self + i) % v->count];

        if (!view_node_is_replaced(n)) {
            s->former[s->former_count++] = (struct isolation_peer){ n->info.addr, n->info.id };
        }
    }
}

bool
membership_search_save(const struct membership *c, struct buf *out)
{
    const struct isolation *s = &c->search->isolation;
    /* The next run has one of these two values of join, unless the node was moved. */
    struct member_info info = { .nonce = c->search->first_join,
                                .ready = settings_cluster_hash_join(c->settings) };
    struct gossip_message m = { .kind = GOSSIP_ALIVE, .info = &info };
    bool ok = true;

    if (s->former_count == 0) {
        /* Without a list, the ring would count. This node alone, with other seeds, does not. */
        info = (struct member_info){ .id = c->self.id };
        return gossip_codec_append(&m, out);
    }
    for (unsigned i = 0; ok && i < s->former_count; i++) {
        info.id = s->former[i].id;
        info.addr = s->former[i].addr;
        ok = gossip_codec_append(&m, out);
    }
    return ok;
}

/* -- seeds ------------------------------------------------------------------------------------- */

void
membership_search_on_seeds(struct membership *c, const struct addr *addr, size_t count, usec_t now)
{
    struct membership_search *s = c->search;

    isolation_set_seeds(&s->isolation, addr, count);
    s->judged_view = 0;
    if (!s->has_met && count > SEEDS_AT_ONCE && s->sweep_at == 0) {
        s->sweep_at = now + SWEEP_AFTER;
    }
}

bool
membership_seeds_unresolved(struct membership *c, unsigned count)
{
    struct membership_search *s = c->search;
    bool differs = count != s->isolation.unresolved;

    s->judged_view = differs ? 0 : s->judged_view;
    s->isolation.unresolved = count;
    return differs;
}

void
membership_call_ended(struct membership *c, const struct addr *called, node_id id)
{
    if (id == c->self.id) {
        membership_identity_on_own_seed(c);
    }
    isolation_note(&c->search->isolation, called, id);
    c->search->judged_view = 0;
}

void
membership_call_refused(struct membership *c, const struct addr *called)
{
    membership_call_ended(c, called, 0);
    isolation_note_refusal(&c->search->isolation, called);
}

void
membership_gateway_linked(struct membership *c, const struct addr *addr)
{
    isolation_note_gateway(&c->search->isolation, addr);
    c->search->judged_view = 0;
}

/* -- calls ------------------------------------------------------------------------------------- */

/* Dead seeds must not keep the node from a live one. */
static void
sweep_run(struct membership *c)
{
    const struct membership_search *s = c->search;

    for (size_t i = 0; i < s->isolation.seed_count && !s->has_met; i++) {
        call(c, &s->isolation.seed[i]);
    }
}

/* SWIM calls a seed only every 5 to 15 s, and rarely once it has a peer. */
static void
seeds_call(struct membership *c, unsigned round)
{
    const struct isolation *s = &c->search->isolation;
    bool searches = c->self.search != SEARCH_DONE;
    /* A sole seed may have drained, and return alone. A name can give it two addresses. */
    unsigned every = searches || s->seed_count <= 2 ? 1 : SEED_CALL_ROUNDS;
    size_t turn = round % every == 0 ? round / every % s->seed_count : SIZE_MAX;

    if (searches && swim_alive(c->swim) <= 1) {
        for (size_t i = 0; i < s->seed_count && i < SEEDS_PER_ROUND; i++) {
            call(c, &s->seed[((size_t)round * SEEDS_PER_ROUND + i) % s->seed_count]);
        }
        return;
    }
    if (c->search->has_met && turn != SIZE_MAX) {
        call(c, &s->seed[turn]); /* it may be a member's second address */
    }
    if (turn != 0 && !isolation_has_live_seed(s, c->view)) {
        call(c, &s->seed[0]); /* it would found another cluster if it started now */
    }
}

static void
round_run(struct membership *c)
{
    const struct isolation *s = &c->search->isolation;
    const struct view *v = c->view;
    const struct addr *stopped = isolation_find_stopped_seed(s, v);
    bool searches = c->self.search != SEARCH_DONE;
    unsigned round = c->search->rounds++;

    if (searches) {
        c->search->judged_view = 0; /* its wait may end */
    }
    if (stopped != NULL && !searches) {
        call(c, stopped);
        return;
    }
    for (unsigned i = 0; i < s->former_count; i++) {
        uint16_t at = view_find(v, s->former[i].id);
        enum member_state state = at == VIEW_NO_NODE ? MEMBER_DEAD : v->node[at].state;

        /* A stopped member probably has the same stale seeds, and may have no files. */
        if (misses_former(c) ? state >= MEMBER_DEAD : state == MEMBER_LEFT) {
            call(c, &s->former[i].addr);
        }
    }
    if (s->seed_count > 0) {
        seeds_call(c, round);
    }
}

/* -- the end of the isolation ------------------------------------------------------------------ */

/* True while members may still call a node that needs no other one. It waits longer if its last run
 * had peers that it cannot call itself. */
static bool
may_be_called(const struct membership *c)
{
    const struct membership_search *s = c->search;
    bool is_missed = s->had_peers && !former_can_be_called(&s->isolation) && !s->has_met;

    return s->rounds < (is_missed ? membership_scale_up(c, OLD_CALL_ROUNDS) : CALLED_ROUNDS);
}

static enum member_search
search_next(struct membership *c)
{
    struct membership_search *s = c->search;
    enum member_search next = isolation_next(&s->isolation, c->view);

    assert(c->self.search != SEARCH_DONE); /* an isolation never begins again */
    s->is_first |=
        !settings_has_join(c->settings) || (next == SEARCH_DONE && swim_alive(c->swim) <= 1);
    return s->is_first ? isolation_next_of_first(c->view, may_be_called(c)) : next;
}

/* True if this node, which still searches, has a cluster without its missing seeds. */
static bool
has_founded(struct membership *c, usec_t now)
{
    struct membership_search *s = c->search;
    enum isolation_ground ground = isolation_find_ground(&s->isolation, c->view);

    s->founds_at = ground != GROUND_MET ? 0 : s->founds_at != 0 ? s->founds_at : now + FOUND_AFTER;
    return cluster_member_has_founded(&c->self) || ground == GROUND_FOUNDED ||
           (ground == GROUND_MET && now >= s->founds_at) ||
           (ground == GROUND_FIRST_SEED && !may_be_called(c));
}

static void
seeds_publish(const struct membership *c, enum cluster_join join)
{
    char missing[sizeof c->node->missing_seeds] = "";

    isolation_print_missing(&c->search->isolation, c->view, missing, sizeof missing);
    atomic_store(&c->node->seeds, join);
    spin_lock(&c->node->config.lock);
    memcpy(c->node->missing_seeds, missing, sizeof missing);
    spin_unlock(&c->node->config.lock);
}

/* Returns true if a call may find a node that is missing. */
static bool
seeds_judge(struct membership *c)
{
    struct membership_search *s = c->search;
    enum cluster_join join =
        settings_has_join(c->settings) ? isolation_judge_seeds(&s->isolation, c->view) : JOIN_NONE;
    bool lacks_seed = isolation_note_members(&s->isolation, c->view);

    if (c->node != NULL) {
        seeds_publish(c, join);
    }
    s->depends_on_calls = swim_alive(c->swim) > 1 && !membership_has_files(c) &&
                          !isolation_has_other_seed(&s->isolation, c->view);
    return join == JOIN_STALE || lacks_seed || misses_former(c) ||
           (s->isolation.seed_count > 0 && !isolation_has_live_seed(&s->isolation, c->view)) ||
           isolation_find_stopped_seed(&s->isolation, c->view) != NULL;
}

/* Returns true if this node has got further. */
static bool
view_judge(struct membership *c, usec_t now)
{
    struct membership_search *s = c->search;
    uint8_t was = c->self.search;
    uint32_t ring_ops = c->self.ring_ops;
    bool misses_some = seeds_judge(c);

    s->judged_view = c->view->number;
    s->round_at = !misses_some ? 0 : s->round_at != 0 ? s->round_at : now + ROUND_EVERY;
    c->self.search = was == SEARCH_DONE ? was : (uint8_t)search_next(c);
    c->self.ring_ops = c->self.search != SEARCH_DONE && has_founded(c, now)
                           ? ring_ops | CLUSTER_FOUNDED
                           : ring_ops & ~CLUSTER_FOUNDED;
    return c->self.search != was || c->self.ring_ops != ring_ops;
}

bool
membership_search_step(struct membership *c, usec_t now)
{
    struct membership_search *s = c->search;
    bool has_news = false;

    if (s->is_skipped) {
        return false;
    }
    s->has_met |= swim_alive(c->swim) > 1;
    if (!c->out.view_given) {
        former_update(c);
    }
    if (c->life->stage != STOP_NONE || c->life->has_left) {
        return false;
    }
    if (s->sweep_at != 0 && membership_is_due(c, s->sweep_at, now)) {
        s->sweep_at = 0;
        sweep_run(c);
    }
    if (s->round_at != 0 && now >= s->round_at) {
        s->round_at = now + ROUND_EVERY;
        round_run(c);
    }
    if (s->judged_view != c->view->number && view_judge(c, now)) {
        has_news = c->out.view_stale = true;
        membership_announce(c, now);
    }
    membership_wake_by(c, s->round_at != 0 ? s->round_at : INT64_MAX);
    return has_news;
}

bool
membership_has_met(const struct membership *c)
{
    return c->search->has_met;
}

bool
membership_depends_on_calls(const struct membership *c)
{
    return c->search->depends_on_calls;
}
