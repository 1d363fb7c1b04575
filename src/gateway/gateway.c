#include "gateway/gateway.h"
#include "base/rng.h"
#include "cluster/seeds_digest.h"
#include "crypto/secret.h"
#include "gateway/gateway_former.h"
#include "gateway/gateway_state.h"
#include "gateway/gateway_view.h"

#include <stdlib.h>
#include <string.h>

#define LOST_AFTER   (3500 * USEC_PER_MSEC) /* without a pong; one ping a second may be lost */
#define SEARCH_FIRST (100 * USEC_PER_MSEC)  /* between the first rounds of calls; it doubles */
#define SEARCH_MAX   USEC_PER_SEC
#define SEARCH_WIDTH 2u /* calls to seeds in the first round; that doubles too */

#define STOPPED_MAX 16u /* members that it still calls after their stops */

#define FORMER_AFTER (500 * USEC_PER_MSEC) /* the head start of the seeds; clients wait for 1 s */
#define FORMER_EVERY (250 * USEC_PER_MSEC)
#define FORMER_WIDTH 4u /* calls at once */

#define SEEDS_CHECK (30 * USEC_PER_SEC) /* between calls to seeds that are no members */

/* A node that lags by a few milliseconds corrects its state by itself. */
#define CANDIDATE_ASK  (200 * USEC_PER_MSEC)
#define CANDIDATE_WAIT USEC_PER_SEC

#define KEYS_SPREAD  (2 * USEC_PER_SEC)  /* over which all gateways fetch a new key ring */
#define KEYS_AGAIN   (30 * USEC_PER_SEC) /* for each attempt, while the key rings stay different */
#define KEYS_RETRIES 3u                  /* attempts without that pause */

struct gateway {
    struct gateway_config config;
    struct rng rng;
    uint16_t label;
    struct view *view; /* the latest; owned by the driver once it is given */
    bool is_given;
    struct gateway_state state; /* of that view; empty before the first */
    uint32_t identity;          /* of its cluster; 0: unknown */
    usec_t found_at;            /* when it last got a state after none, or from another cluster */
    /* A worse state than that. */
    struct gateway_state candidate;
    usec_t candidate_since, candidate_ask_at;
    /* The search while no node answers. */
    struct addr *seed;
    size_t seed_count, seed_next;
    struct addr stopped[STOPPED_MAX]; /* after a shutdown, any of them may start first */
    unsigned stopped_count;           /* ever */
    unsigned rounds;
    usec_t search_at;
    usec_t check_at; /* of the seeds, while nodes answer */
    struct gateway_former former;
    unsigned former_next;
    usec_t former_at; /* of the next calls to them, before the first state */
    /* Keys. */
    struct keyring keys;
    bool has_new_keys;
    uint32_t keys_wanted; /* digest of a member's key ring that differs; 0: none */
    unsigned keys_tries;
    usec_t keys_at;
};

static bool
has_ring(const struct gateway *g)
{
    return g->state.entries != NULL;
}

static void
wake_by(struct gateway_out *out, usec_t at)
{
    out->wake_at = at < out->wake_at ? at : out->wake_at;
}

/* -- calls ------------------------------------------------------------------------------------- */

static void
call(const struct addr *addr, struct gateway_out *out)
{
    if (addr->port != 0 && out->call_count < GATEWAY_CALLS_MAX) {
        out->call[out->call_count++] = *addr;
    }
}

static bool
member_is_any(const struct gateway *g, const struct view_node *n)
{
    (void)g;
    return n->state != MEMBER_LEFT && !n->is_superseded;
}

/* True for a member that the candidate's sender does not reach, and that may know better. */
static bool
member_may_object(const struct gateway *g, const struct view_node *n)
{
    const struct view_node *there = gateway_state_find(&g->candidate, n->info.id);

    return n->state < MEMBER_DEAD && (!there || there->state != MEMBER_ALIVE);
}

static bool
member_is_live(const struct gateway *g, const struct view_node *n)
{
    return n->state < MEMBER_DEAD &&
           (!g->candidate.entries || n->info.id != g->candidate.header.from);
}

static bool
member_has_wanted_keys(const struct gateway *g, const struct view_node *n)
{
    return n->state < MEMBER_DEAD && n->info.keys == g->keys_wanted;
}

/* Calls a random one of the members that fit. */
static void
member_call(struct gateway *g, bool (*fits)(const struct gateway *, const struct view_node *),
            struct gateway_out *out)
{
    const struct view_node *chosen = NULL;
    uint64_t seen = 0;

    for (size_t i = 0; i < g->state.count; i++) {
        if (fits(g, &g->state.node[i]) && rng_below(&g->rng, ++seen) == 0) {
            chosen = &g->state.node[i];
        }
    }
    if (chosen) {
        call(&chosen->info.addr, out);
    }
}

static usec_t
lost_at(const struct gateway *g)
{
    usec_t answered_at = atomic_load(&g->config.inbox->answered_at);

    return (answered_at > g->found_at ? answered_at : g->found_at) + LOST_AFTER;
}

static bool
is_member(const struct gateway *g, const struct addr *addr)
{
    for (size_t i = 0; i < g->state.count; i++) {
        const struct view_node *n = &g->state.node[i];

        if (member_is_any(g, n) && memcmp(&n->info.addr, addr, sizeof *addr) == 0) {
            return true;
        }
    }
    return false;
}

static bool
is_seed(const struct gateway *g, const struct addr *addr)
{
    for (size_t i = 0; addr && i < g->seed_count; i++) {
        if (memcmp(&g->seed[i], addr, sizeof *addr) == 0) {
            return true;
        }
    }
    return false;
}

/* Calls the next seeds that are no members. The gateway wakes often enough for this anyway. */
static void
seeds_check(struct gateway *g, usec_t now, struct gateway_out *out)
{
    if (now < g->check_at) {
        return;
    }
    g->check_at = now + SEEDS_CHECK;
    for (size_t i = 0, first = g->seed_next, calls = 0; i < g->seed_count && calls < SEARCH_WIDTH;
         i++) {
        const struct addr *seed = &g->seed[(first + i) % g->seed_count];

        if (!is_member(g, seed)) {
            call(seed, out);
            calls++;
            g->seed_next = first + i + 1;
        }
    }
}

static void
search_step(struct gateway *g, usec_t now, struct gateway_out *out)
{
    out->is_lost = now >= lost_at(g);
    if (has_ring(g) && !out->is_lost) {
        g->rounds = 0;
        seeds_check(g, now, out);
        wake_by(out, lost_at(g));
        return;
    }
    g->check_at = now + SEEDS_CHECK;
    if (now >= g->search_at) {
        size_t width = (size_t)SEARCH_WIDTH << g->rounds;
        usec_t pause = SEARCH_FIRST << g->rounds;

        member_call(g, member_is_any, out);
        for (unsigned i = 0; g->rounds > 0 && i < STOPPED_MAX; i++) {
            if (!is_member(g, &g->stopped[i]) && !is_seed(g, &g->stopped[i])) {
                call(&g->stopped[i], out);
            }
        }
        for (size_t i = 0; i < g->seed_count && i < width; i++) {
            call(&g->seed[g->seed_next++ % g->seed_count], out);
        }
        g->rounds += pause < SEARCH_MAX;
        pause = pause < SEARCH_MAX ? pause : SEARCH_MAX;
        g->search_at = now + pause - (usec_t)rng_below(&g->rng, (uint64_t)pause / 2);
    }
    wake_by(out, g->search_at);
}

static void
former_step(struct gateway *g, usec_t now, struct gateway_out *out)
{
    if (has_ring(g) || g->former.count == 0) {
        return;
    }
    if (now >= g->former_at) {
        for (unsigned i = 0; i < g->former.count && i < FORMER_WIDTH; i++) {
            const struct addr *addr = &g->former.addr[g->former_next++ % g->former.count];

            if (!is_seed(g, addr)) {
                call(addr, out);
            }
        }
        g->former_at = now + (now < lost_at(g) ? FORMER_EVERY : SEARCH_MAX);
    }
    wake_by(out, g->former_at);
}

/* -- views ------------------------------------------------------------------------------------- */

static void
view_renew(struct gateway *g, struct view *v)
{
    if (!g->is_given) {
        view_free(g->view);
    }
    g->view = v;
    g->is_given = false;
    gateway_view_count(v, g->config.metrics);
}

/* Remembers the members that the next state no longer has running. */
static void
stopped_note(struct gateway *g, const struct gateway_state *next)
{
    for (size_t k = 0; k < g->state.count; k++) {
        const struct view_node *n = &g->state.node[k];
        const struct view_node *is = gateway_state_find(next, n->info.id);
        bool is_new = n->state < MEMBER_DEAD && (!is || is->state == MEMBER_LEFT);

        for (unsigned i = 0; is_new && i < STOPPED_MAX; i++) {
            is_new = memcmp(&g->stopped[i], &n->info.addr, sizeof n->info.addr) != 0;
        }
        if (is_new) {
            g->stopped[g->stopped_count++ % STOPPED_MAX] = n->info.addr;
        }
    }
}

/* Makes *s the current state, and leaves the one before in it. No effect if out of memory. */
static void
state_adopt(struct gateway *g, struct gateway_state *s)
{
    struct view *v = gateway_view_new(g->view, &g->config.self, s);
    struct gateway_state before = g->state;

    if (!v) {
        metric_add(g->config.metrics, M_MALLOC_FAILS, 1);
        return;
    }
    g->identity =
        s->header.identity > GOSSIP_CODEC_IDENTITY_NONE ? s->header.identity : g->identity;
    stopped_note(g, s);
    gateway_former_update(&g->former, s, v);
    g->state = *s;
    *s = before;
    view_renew(g, v);
}

/* -- keys -------------------------------------------------------------------------------------- */

static void
keys_use(struct gateway *g, const struct keyring *ring)
{
    struct view *v = view_copy(g->view, g->view->number + 1);

    g->keys = *ring;
    g->has_new_keys = true;
    g->config.self.keys = keyring_digest(ring);
    if (v) {
        v->node[v->self].info.keys = g->config.self.keys;
        view_renew(g, v);
    }
}

/* The newer key ring wins, as between nodes: membership/gossip/membership_keys.h. */
static void
keys_hear(struct gateway *g, const struct gateway_state *s)
{
    struct keyring ring;

    if (g->keys.count > 0 && s->keys_stamp >= g->keys.stamp && s->keys_stamp != 0 &&
        keyring_unpack_like(&g->keys, s->keys, s->keys_stamp, &ring) &&
        keyring_digest(&ring) != g->config.self.keys) {
        keys_use(g, &ring);
    }
    secret_wipe(&ring, sizeof ring);
}

static void
keys_step(struct gateway *g, usec_t now, struct gateway_out *out)
{
    const struct view_node *sender = gateway_state_find(&g->state, g->state.header.from);
    uint32_t theirs = sender && g->keys.count > 0 ? sender->info.keys : 0;

    if (theirs == 0 || theirs == g->config.self.keys) {
        g->keys_wanted = 0;
        return;
    }
    if (theirs != g->keys_wanted) {
        usec_t at = now + (usec_t)rng_below(&g->rng, KEYS_SPREAD);

        g->keys_at = g->keys_wanted != 0 && g->keys_at < at ? g->keys_at : at;
        g->keys_wanted = theirs;
        g->keys_tries = 0;
    }
    if (now >= g->keys_at) {
        member_call(g, member_has_wanted_keys, out);
        g->keys_at = now + (++g->keys_tries < KEYS_RETRIES ? KEYS_SPREAD : KEYS_AGAIN);
    }
    wake_by(out, g->keys_at);
}

/* -- states ------------------------------------------------------------------------------------ */

/* True if the state is of the gateway's cluster, by the rules of membership_identity.h. */
static bool
state_is_related(const struct gateway *g, const struct gateway_state *s)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct view_node *known = gateway_state_find(&g->state, s->node[i].info.id);

        if (known && known->info.nonce != 0 && known->info.nonce == s->node[i].info.nonce) {
            return true;
        }
    }
    /* States from data links have no identity, so the last one may be of an earlier cluster. */
    return (g->identity != 0 && s->header.identity == g->identity) ||
           (g->state.ring.generation != 0 && s->ring.generation != 0 &&
            s->ring.cluster == g->state.ring.cluster);
}

/* True if the sender's ring is from before its own failover. It may have the new epoch already. */
static bool
sender_has_old_entry(const struct gateway *g, const struct gateway_state *s)
{
    const struct ring_entry *its = ring_entries_find(s->entries, s->header.from);
    const struct ring_entry *known = ring_entries_find(g->state.entries, s->header.from);

    return its && known && its->stamp < known->stamp;
}

/* True if the sender has only just started. It may not know of all running members yet. */
static bool
sender_starts(const struct gateway_state *s)
{
    const struct view_node *sender = gateway_state_find(s, s->header.from);

    return sender && sender->info.phase == PHASE_JOINING;
}

static bool
sender_is_isolated(const struct gateway_state *s)
{
    const struct view_node *sender = gateway_state_find(s, s->header.from);

    return sender && cluster_member_is_isolated(&sender->info);
}

static bool
state_is_worse(const struct gateway *g, const struct gateway_state *s)
{
    const struct vote_ring *own = &g->state.ring;
    bool is_minority = gateway_state_is_minority(s);

    if (sender_starts(s) && !sender_starts(&g->state)) {
        return true;
    }
    if (is_minority != g->view->minority) {
        return is_minority;
    }
    /* Each of two nodes is a majority. The one that has restarted alone hides its values. */
    if (sender_is_isolated(s) != sender_is_isolated(&g->state)) {
        return sender_is_isolated(s);
    }
    if (s->ring.generation != own->generation) {
        return s->ring.generation < own->generation;
    }
    return s->ring.epoch != own->epoch ? s->ring.epoch < own->epoch : sender_has_old_entry(g, s);
}

/* Keeps *s, and leaves the candidate before in it. */
static void
candidate_keep(struct gateway *g, struct gateway_state *s, usec_t now)
{
    struct gateway_state before = g->candidate;

    if (!before.entries) {
        g->candidate_since = now;
        g->candidate_ask_at = now + CANDIDATE_ASK;
    }
    g->candidate = *s;
    *s = before;
}

static void
candidate_step(struct gateway *g, usec_t now, struct gateway_out *out)
{
    if (!g->candidate.entries) {
        return;
    }
    if (now - g->candidate_since >= CANDIDATE_WAIT) {
        out->has_switched = !state_is_related(g, &g->candidate);
        g->found_at = out->has_switched ? now : g->found_at;
        state_adopt(g, &g->candidate);
        gateway_state_fini(&g->candidate);
        return;
    }
    if (now >= g->candidate_ask_at) {
        member_call(g, member_may_object, out);
        member_call(g, member_is_live, out);
        g->candidate_ask_at = now + CANDIDATE_ASK;
    }
    wake_by(out, g->candidate_ask_at);
}

/* True if the state answers seeds_check(). The data links keep the view current meanwhile. */
static bool
is_check(const struct gateway *g, const struct addr *from, usec_t now)
{
    return from && has_ring(g) && now < lost_at(g) && !is_member(g, from);
}

/* True if the state may bring the gateway to another cluster, or to its first one. */
static bool
state_may_lead(const struct gateway *g, const struct gateway_state *s, const struct addr *from,
               usec_t now)
{
    bool searches = from && (!has_ring(g) || now >= lost_at(g));

    return is_seed(g, from) ||
           (searches &&
            gateway_former_admits(&g->former, s, from, seeds_digest_of(g->seed, g->seed_count)));
}

/* from is NULL if a data link has brought the state; that link has checked the process. */
static enum gateway_answer
state_classify(const struct gateway *g, const struct gateway_state *s, const struct addr *from,
               usec_t now)
{
    uint64_t own = gossip_codec_installation(g->config.settings->cluster.installation);
    bool is_related = state_is_related(g, s);

    if (own != 0 && s->installation != 0 && s->installation != own) {
        return GATEWAY_ANSWER_INSTALLATION;
    }
    if (!is_related && !state_may_lead(g, s, from, now)) {
        return GATEWAY_ANSWER_STRANGER;
    }
    if (!ring_entries_find(s->entries, 0)) {
        return GATEWAY_ANSWER_EARLY;
    }
    return !is_related && is_check(g, from, now) ? GATEWAY_ANSWER_SEED_MOVED : GATEWAY_ANSWER_RING;
}

static void
state_judge(struct gateway *g, struct gateway_state *s, const struct addr *from, usec_t now,
            struct gateway_out *out)
{
    bool is_related = state_is_related(g, s);

    out->answer = state_classify(g, s, from, now);
    if (out->answer != GATEWAY_ANSWER_RING) {
        metric_add(g->config.metrics, M_GOSSIP_STRANGERS, out->answer != GATEWAY_ANSWER_EARLY);
        return;
    }
    if (is_check(g, from, now)) {
        return;
    }
    keys_hear(g, s);
    s->keys = (struct slice){ 0 };
    if (is_related ? state_is_worse(g, s) : has_ring(g) && now < lost_at(g)) {
        candidate_keep(g, s, now);
        return;
    }
    gateway_state_fini(&g->candidate);
    g->found_at = is_related ? g->found_at : now;
    out->has_switched = out->has_switched || (!is_related && has_ring(g));
    if (!is_related || s->digest != g->state.digest || s->digest == 0) {
        state_adopt(g, s);
    }
}

static void
state_take(struct gateway *g, const struct addr *from, bool secret, struct slice bytes, usec_t now,
           struct gateway_out *out)
{
    struct gateway_state s;
    err_t e = gateway_state_read(bytes, g->label, g->view, now, &s);

    if (!secret) {
        s.keys_stamp = 0;
    }
    if (e) {
        metric_add(g->config.metrics, e == ERR_NOMEM ? M_MALLOC_FAILS : M_GOSSIP_BAD, 1);
    } else {
        metric_add(g->config.metrics, M_CLUSTER_SYNCS, 1);
        if (from && !sender_starts(&s)) {
            gateway_state_skip_dead(&s);
        }
        state_judge(g, &s, from, now, out);
    }
    gateway_state_fini(&s);
}

/* -- entry points ------------------------------------------------------------------------------ */

static void
output_begin(struct gateway_out *out)
{
    *out = (struct gateway_out){ .wake_at = INT64_MAX };
}

static void
output_finish(struct gateway *g, usec_t now, struct gateway_out *out)
{
    candidate_step(g, now, out);
    search_step(g, now, out);
    former_step(g, now, out);
    keys_step(g, now, out);
    out->view = g->is_given ? NULL : g->view;
    out->keys = g->has_new_keys ? &g->keys : NULL;
    g->is_given = true;
    g->has_new_keys = false;
}

void
gateway_tick(struct gateway *g, usec_t now, struct gateway_out *out)
{
    output_begin(out);
    for (unsigned i = 0; i < GATEWAY_INBOX_MAX; i++) {
        struct gateway_inbox_state *s = gateway_inbox_take(g->config.inbox);

        if (!s) {
            break;
        }
        state_take(g, NULL, false, slice_of(s->bytes, s->len), now, out);
        free(s);
    }
    output_finish(g, now, out);
}

void
gateway_on_state(struct gateway *g, const struct addr *from, bool secret, struct slice bytes,
                 usec_t now, struct gateway_out *out)
{
    output_begin(out);
    state_take(g, from, secret, bytes, now, out);
    output_finish(g, now, out);
}

void
gateway_on_doubt(struct gateway *g, node_id id, usec_t now, struct gateway_out *out)
{
    const struct view_node *n = gateway_state_find(&g->state, id);

    output_begin(out);
    if (n) {
        call(&n->info.addr, out);
    }
    output_finish(g, now, out);
}

void
gateway_on_seeds(struct gateway *g, const struct addr *addr, size_t count, usec_t now,
                 struct gateway_out *out)
{
    struct addr *copy = calloc(count + 1, sizeof *copy);

    output_begin(out);
    if (copy) {
        memcpy(copy, addr, count * sizeof *copy);
        free(g->seed);
        g->seed = copy;
        g->seed_count = count;
        g->rounds = 0;
        g->search_at = g->check_at = now;
    }
    output_finish(g, now, out);
}

void
gateway_on_keys(struct gateway *g, const struct keyring *ring, usec_t now, struct gateway_out *out)
{
    output_begin(out);
    keys_use(g, ring);
    output_finish(g, now, out);
}

/* -- life cycle -------------------------------------------------------------------------------- */

struct gateway *
gateway_new(const struct gateway_config *config, usec_t now)
{
    struct gateway *g = calloc(1, sizeof *g);
    struct member_info *self;

    if (!g) {
        return NULL;
    }
    g->config = *config;
    g->label = gossip_codec_label(config->settings->cluster.cluster_name);
    g->found_at = now;
    gateway_former_init(&g->former, config->settings);
    rng_init(&g->rng, config->seed);
    g->seed_next = (uint32_t)rng_next(&g->rng);
    self = &g->config.self;
    self->id = rng_next(&g->rng) | UINT64_C(1) << 63; /* names and addresses are not unique */
    self->features |= CLUSTER_GATEWAY;
    if (config->settings->cluster.cluster_port > 0) { /* the nodes may have it as a seed */
        self->features |= (uint64_t)config->settings->cluster.cluster_port << CLUSTER_SEEDS_SHIFT;
    }
    member_level_set(self, MEMBER_LEVEL);
    memcpy(self->zone, config->settings->cluster.zone,
           strnlen(config->settings->cluster.zone, CLUSTER_ZONE_MAX));
    if (config->keys) {
        g->keys = *config->keys;
        self->keys = keyring_digest(&g->keys);
    }
    g->view = gateway_view_first(self, now);
    if (!g->view) {
        gateway_free(g);
        return NULL;
    }
    return g;
}

void
gateway_free(struct gateway *g)
{
    if (!g) {
        return;
    }
    if (!g->is_given) {
        view_free(g->view);
    }
    gateway_state_fini(&g->state);
    gateway_state_fini(&g->candidate);
    secret_wipe(&g->keys, sizeof g->keys);
    free(g->seed);
    free(g);
}

void
gateway_restore_members(struct gateway *g, struct slice saved, usec_t now)
{
    gateway_former_read(&g->former, saved);
    g->former_at = now + FORMER_AFTER;
}

bool
gateway_write_members(const struct gateway *g, struct buf *out)
{
    return has_ring(g) && gateway_former_write(&g->former, out);
}

const struct member_info *
gateway_self(const struct gateway *g)
{
    return &g->config.self;
}

bool
gateway_write_request(const struct gateway *g, struct buf *out)
{
    return gateway_state_write_request(&g->config.self, g->label, out);
}
