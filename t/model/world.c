/*
 * world.c - creates, copies and frees worlds, and calls the membership code.
 *
 * Each call behaves as if all regular timers were due, but no timeout had expired.
 */
#include "world.h"
#include "old_release.h"
#include "proto/gossip_codec.h"
#include "settings/settings.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define LATER (INT64_MAX / 4)

struct model model = { .workers = 1 };
const struct slice model_key = { "key", 3 };

static struct settings settings[2]; /* of joining nodes, and of the first node */
static struct metrics metrics;

/* -- views ------------------------------------------------------------------------------------- */

void
sight_use(struct sight **at, struct sight *s)
{
    struct sight *old = *at;

    if (s) {
        s->users++;
    }
    *at = s;
    if (old && --old->users == 0) {
        view_free(old->view);
        free(old);
    }
}

/*
 * Few nodes have few rings, but building one or scanning all keys is slow. The linker replaces
 * these functions of src/cluster with memoizing wrappers.
 */
struct ring *__real_ring_new(enum ring_placement placement, unsigned replicas,
                             const struct ring_node *nodes, size_t count);
struct ring *__wrap_ring_new(enum ring_placement placement, unsigned replicas,
                             const struct ring_node *nodes, size_t count);
struct ring *
__wrap_ring_new(enum ring_placement placement, unsigned replicas, const struct ring_node *nodes,
                size_t count)
{
    static struct { struct ring *ring; uint64_t of; } known[256];
    static unsigned n;
    uint64_t of = (uint64_t)placement << 60 | (uint64_t)replicas << 56;

    for (size_t i = 0; i < count; i++) {
        of |= ((nodes[i].id - MODEL_ID + 1) << 4 | (nodes[i].index + 1u)) << 8 * i;
    }
    for (unsigned i = 0; i < n; i++) {
        if (known[i].of == of) {
            return ring_hold(known[i].ring);
        }
    }
    assert(n < 256);
    known[n].of = of;
    known[n].ring = __real_ring_new(placement, replicas, nodes, count);
    return ring_hold(known[n++].ring);
}

struct looked {
    const struct ring *ring, *next;
    unsigned           serving;
    bool               answer;
};

static bool
look_up(struct looked known[512], unsigned *n, const struct view *v,
        bool (*look)(const struct view *))
{
    struct looked l = { .ring = v->ring, .next = v->next, .serving = v->self };

    for (uint16_t i = 0; i < v->count; i++) {
        l.serving = l.serving << 2 | (unsigned)v->node[i].serving << 1 | v->node[i].in_ring;
    }
    for (unsigned i = 0; i < *n; i++) {
        if (known[i].ring == l.ring && known[i].next == l.next && known[i].serving == l.serving) {
            return known[i].answer;
        }
    }
    assert(*n < 512);
    l.answer = look(v);
    known[(*n)++] = l;
    return l.answer;
}

bool __real_view_gains(const struct view *v);
bool __wrap_view_gains(const struct view *v);
bool
__wrap_view_gains(const struct view *v)
{
    static struct looked known[512];
    static unsigned n;

    return look_up(known, &n, v, __real_view_gains);
}

bool __real_view_has_orphans(const struct view *v);
bool __wrap_view_has_orphans(const struct view *v);
bool
__wrap_view_has_orphans(const struct view *v)
{
    static struct looked known[512];
    static unsigned n;

    return look_up(known, &n, v, __real_view_has_orphans);
}

/* -- membership -------------------------------------------------------------------------------- */

/* Returns a time after all stamps, so the last writer wins. */
usec_t
world_time(const struct world *w)
{
    usec_t latest = MODEL_START;

    for (int i = 0; i < MODEL_NODES; i++) {
        const struct node *n = w->node[i];

        for (size_t k = 0; n && n->runs && k < ring_entries_count(n->whole.handle.ops); k++) {
            usec_t stamp = ring_entries_at(n->whole.handle.ops, k)->stamp;

            latest = stamp > latest ? stamp : latest;
        }
    }
    for (size_t k = 0; k < ring_entries_count(w->voters.status.entries); k++) {
        usec_t stamp = ring_entries_at(w->voters.status.entries, k)->stamp;

        latest = stamp > latest ? stamp : latest;
    }
    return latest + 1000;
}

/* Makes all regular timers due, and postpones the timeouts. */
static void
control_due(struct membership *c, usec_t now)
{
    c->due = c->out.view_next = c->out.view_soon = c->change->defend_next = c->facts->tell_next = 0;
    c->ring->changed_at = c->majority->skips_until = c->life->slept_until = c->life->taken_until =
        0;
    c->failover->resync_next = c->failover->forget_next = c->out.differs_next =
        c->majority->poll_next = LATER;
    c->barrier->ask_at = 0;
    c->deadline->at = LATER;
    c->deadline->acked_at = now;
    c->leave->unanswered = 0; /* a stopping node decides by what it has heard so far */
    c->barrier->since = c->majority->poll_since = c->votes->request_at = now;
}

/* Applies the output of a membership call. */
static void
control_obey(struct world *w, int i, const struct membership_out *out)
{
    struct node *n = w->node[i];

    for (size_t k = 0; k < out->send_count; k++) {
        unsigned to = out->send[k].addr.port - 1u;
        struct gossip_codec_reader r;
        struct gossip_message m;

        if (gossip_codec_open(&r, out->send[k].bytes, n->whole.handle.label) == GOSSIP_CODEC_OK &&
            gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK && m.kind == GOSSIP_AGREED) {
            w->agreed[i][to] = m.ring_digest;
        }
    }
    if (out->view) {
        struct sight *s = calloc(1, sizeof *s);

        assert(s && out->view != (n->made ? n->made->view : NULL));
        s->view = out->view;
        sight_use(&n->made, s);
    }
    assert(n->whole.handle.view == n->made->view);
}

/* Mutants RULE_AGREE and RULE_TOLD: skip the ring barrier. RULE_COPY: a node that was declared dead
 * asks to serve again at once. */
static void
control_break(struct membership *c)
{
    if (membership_barrier_is_open(c) && (model.without == RULE_AGREE ||
                       (model.without == RULE_TOLD && c->self.phase == PHASE_SYNCING))) {
        c->barrier->state = BARRIER_PASSED;
        c->out.view_stale = true;
    }
    if (model.without == RULE_COPY && c->self.phase == PHASE_UP &&
        c->change->kind == CHANGE_RESYNC) {
        c->votes->request.count = 0;
        membership_request_own(c, CHANGE_SERVE, RING_UP, c->barrier->since + 1);
    }
}

/* applied_view_update(): true if records sent under an older ring are still in flight. */
static bool
worker_owes(const struct node *n, unsigned k)
{
    for (int j = 0; j < MODEL_NODES; j++) {
        for (unsigned f = 0; f < n->track[k][j].flights; f++) {
            if (n->track[k][j].flight[f].facts < n->lives[k]->view->ring_number) {
                return true;
            }
        }
    }
    return false;
}

/* membership_progress_get() */
static struct membership_progress
node_works(struct node *n)
{
    struct membership_progress work = { .seen = UINT64_MAX,
                                        .adopted = UINT64_MAX,
                                        .swept = n->swept,
                                        .copied = UINT64_MAX,
                                        .gap = n->gap,
                                        .unverified = n->hidden,
                                        .dropped_at = n->missed_live ? MODEL_START / USEC_PER_SEC
                                                                     : 0 };

    for (unsigned k = 0; k < model.workers; k++) {
        uint64_t seen = n->lives[k]->view->number, number = worker_owes(n, k) ? 0 : seen;

        work.seen = seen < work.seen ? seen : work.seen;
        work.adopted = number < work.adopted ? number : work.adopted;
        work.copied = n->copied[k] < work.copied ? n->copied[k] : work.copied;
    }
    n->gap = 0;
    return work;
}

void
node_control(struct world *w, int i)
{
    struct node *n = w->node[i];
    struct membership *c = &n->whole.handle;

    for (int round = 0; round < 6; round++) {
        struct membership_progress work = node_works(n);
        uint64_t digest = c->digest;
        const struct view *view = c->view;
        enum member_phase phase = (enum member_phase)c->self.phase;
        bool agreed = !membership_barrier_is_open(c), copied = n->whole.anti_entropy.copied;
        struct membership_out out;
        usec_t now = world_time(w);

        control_due(c, now);
        control_break(c);
        membership_report_progress(c, &work, now, &out);
        control_break(c);
        control_obey(w, i, &out);
        if (digest == c->digest && view == c->view && phase == c->self.phase &&
            agreed == !membership_barrier_is_open(c) && copied == n->whole.anti_entropy.copied &&
            !c->out.view_stale) {
            break;
        }
    }
}

static struct addr
addr_of(int i)
{
    return (struct addr){ .ip = { [15] = 1 }, .port = (uint16_t)(i + 1) };
}

/* The model has no strangers, and its packets no identity. */
__typeof__(membership_identity_admits_datagram) __wrap_membership_identity_admits_datagram;
__typeof__(membership_identity_admits_state) __wrap_membership_identity_admits_state;

bool
__wrap_membership_identity_admits_datagram(struct membership *c,
                                           const struct gossip_codec_header *h)
{
    (void)c, (void)h;
    return true;
}

bool
__wrap_membership_identity_admits_state(struct membership *c,
                                        const struct membership_caller *caller, usec_t now)
{
    (void)c, (void)caller, (void)now;
    return true;
}

void
node_hear(struct world *w, int i, int from, bool state, const struct gossip_message *m,
          size_t count)
{
    struct node *n = world_own(w, i);
    struct gossip_codec_header h = { .label = n->whole.handle.label, .version = GOSSIP_CODEC_FORMAT,
                                     .from = MODEL_ID + (unsigned)from, .nonce = 1 };
    struct addr addr = addr_of(from);
    char bytes[4096];
    size_t len = gossip_codec_write_header(&h, bytes, sizeof bytes);
    struct membership_out out;
    usec_t now = world_time(w);

    for (size_t k = 0; k < count; k++) {
        len += gossip_codec_write(&m[k], bytes + len, sizeof bytes - len);
    }
    control_due(&n->whole.handle, now);
    control_break(&n->whole.handle);
    if (state) {
        membership_on_state(&n->whole.handle, false, false, &addr, slice_of(bytes, len), now, &out);
    } else {
        membership_datagram(&n->whole.handle, &addr, slice_of(bytes, len), now, &out);
    }
    control_obey(w, i, &out);
    node_control(w, i);
}

/* -- nodes ------------------------------------------------------------------------------------- */

static void
settings_init(void)
{
    struct err_detail d;

    for (int i = 0; i < 2; i++) {
        settings_defaults(&settings[i]);
        assert(settings_set(&settings[i], "join", i == 0 ? "others" : "", &d) == ERR_OK);
        assert(settings_set(&settings[i], "replicas", "2", &d) == ERR_OK);
    }
}

void
node_start(struct world *w, int i, bool alone)
{
    struct node *n = world_own(w, i);
    struct member_info self = { .id = MODEL_ID + (unsigned)i, .nonce = ++n->run, .addr = addr_of(i),
                                .client_port = 1, .workers = (uint16_t)model.workers };
    struct membership_config config = { .settings = &settings[alone], .metrics = &metrics,
                                        .self = self, .seed = 1, .skips_search = true };
    struct membership *c;

    assert(!n->runs);
    snprintf(config.self.host, sizeof config.self.host, "n%d", i);
    c = membership_new(&config, MODEL_START);
    assert(c);
    if (model.facts) {
        old_release_drop_votes(c);
        old_release_act(c, MEMBER_LEVEL, MODEL_START);
    }
    n->whole = *(struct membership_whole *)c;
    (void)membership_whole_link(&n->whole);
    n->consensus = *c->consensus;
    n->whole.handle.consensus = &n->consensus;
    consensus_free(c->consensus);
    n->swim = *c->swim;
    n->whole.handle.swim = &n->swim;
    n->whole.handle.life->join_until = LATER;
    free(c->swim);
    free(c);
    n->runs = true;
    n->made = calloc(1, sizeof *n->made);
    assert(n->made);
    *n->made = (struct sight){ n->whole.handle.view, 1 };
    n->whole.handle.out.view_given = true;
    for (unsigned k = 0; k < model.workers; k++) {
        sight_use(&n->lives[k], n->made);
        n->copied[k] = 0;
        memset(n->track[k], 0, sizeof n->track[k]);
    }
    n->swept = n->offered = 0;
    n->gap = 0;
    n->hidden = false;
    n->record = n->told = 0;
    n->missed_live = false;
    node_control(w, i);
    if (alone) {
        w->voters = n->consensus;
    }
}

/* Ends the process. Its records in flight may still arrive. */
void
node_end(struct node *n)
{
    struct membership *c = &n->whole.handle;

    if (!n->runs) {
        return;
    }
    n->runs = false;
    n->record = n->told = 0;
    sight_use(&n->made, NULL);
    for (unsigned k = 0; k < model.workers; k++) {
        sight_use(&n->lives[k], NULL);
    }
    ring_entries_free(c->ops);
    membership_rings_fini(&c->saved->rings);
    membership_rings_fini(&c->packet->rings);
    buf_free(&c->out.bytes);
    struct array *lists[] = { &c->others->absent,
                              &c->out.send,
                              &c->out.sync,
                              &c->out.tcp,
                              &c->out.note,
                              &c->out.changed,
                              &c->packet->message,
                              &c->packet->info,
                              &c->majority->heard,
                              &c->barrier->confirmed,
                              &c->barrier->neighbours,
                              &c->superseded->deaths };

    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        free(lists[i]->items);
    }
    *c = (struct membership){ 0 };
}

static struct array
ids_copy(const struct array *was)
{
    struct array ret = { 0 };

    for (size_t i = 0; i < was->count; i++) {
        assert(array_append(&ret, (const node_id *)was->items + i, sizeof(node_id)));
    }
    return ret;
}

static struct node *
node_copy(const struct node *was)
{
    struct node *n = malloc(sizeof *n);
    struct membership *c;

    assert(n);
    *n = *was;
    n->users = 1;
    if (!n->runs) {
        return n;
    }
    c = membership_whole_link(&n->whole);
    c->swim = &n->swim;
    c->out.bytes = (struct buf){ 0 };
    c->others->absent = c->out.send = c->out.sync = c->out.tcp = c->out.note = c->out.changed =
        c->packet->message = c->packet->info = (struct array){ 0 };
    c->barrier->confirmed = ids_copy(&was->whole.handle.barrier->confirmed);
    c->barrier->neighbours = ids_copy(&was->whole.handle.barrier->neighbours);
    c->majority->heard = ids_copy(&was->whole.handle.majority->heard);
    *c->superseded = (struct membership_superseded){ .size = 0 }; /* only reports use it */
    c->consensus = &n->consensus;
    c->ops = ring_entries_copy(was->whole.handle.ops, NULL);
    /* No modelled node restarts with records. */
    if (!c->ops || !membership_rings_init(&c->saved->rings) ||
        !membership_rings_init(&c->packet->rings)) {
        abort();
    }
    n->made->users++;
    for (unsigned k = 0; k < model.workers; k++) {
        n->lives[k]->users++;
    }
    return n;
}

static void
node_drop(struct node *n)
{
    if (n && --n->users == 0) {
        node_end(n);
        free(n);
    }
}

struct node *
world_own(struct world *w, int i)
{
    struct node *n = w->node[i];

    if (!n) {
        n = calloc(1, sizeof *n);
        assert(n);
        n->users = 1;
    } else if (n->users > 1) {
        n->users--;
        n = node_copy(n);
    }
    return w->node[i] = n;
}

/* -- worlds ------------------------------------------------------------------------------------ */

struct world *
world_copy(const struct world *was)
{
    struct world *w = malloc(sizeof *w);

    assert(w);
    *w = *was;
    for (int i = 0; i < MODEL_NODES; i++) {
        if (w->node[i]) {
            w->node[i]->users++;
        }
    }
    return w;
}

void
world_free(struct world *w)
{
    for (int i = 0; i < MODEL_NODES; i++) {
        node_drop(w->node[i]);
    }
    free(w);
}

/* Finds a key hash with these owners. */
static uint64_t
key_find(const struct view *v, unsigned first, unsigned second, unsigned third)
{
    struct ring_node nodes[MODEL_NODES];
    char host[MODEL_NODES][8];
    struct ring *all;

    for (unsigned i = 0; i < MODEL_NODES; i++) {
        snprintf(host[i], sizeof host[i], "n%u", i);
        nodes[i] = (struct ring_node){ .id = MODEL_ID + i, .host = host[i], .port = 1, .zone = "",
                                       .weight = v->node[0].info.weight, .index = (uint16_t)i };
    }
    all = ring_new(v->placement, v->replicas, nodes, MODEL_NODES);
    for (uint64_t p = 0; p < CLUSTER_PARTITIONS; p++) {
        uint16_t owner[CLUSTER_OWNERS_MAX];

        if (ring_owners(v->ring, model_key, p << 52, owner) == 2 &&
            node_of(v, owner[0]) == (int)first && node_of(v, owner[1]) == (int)second &&
            ring_owner(all, model_key, p << 52) == third) {
            ring_free(all);
            return p << 52;
        }
    }
    assert(!"a key with these owners");
    return 0;
}

struct world *
world_new(unsigned nodes, unsigned first, unsigned second, unsigned third)
{
    struct world *w = calloc(1, sizeof *w);
    struct consensus *first_voters;

    assert(w);
    settings_init();
    first_voters = consensus_new(NULL, 0);
    w->voters = *first_voters;
    consensus_free(first_voters);
    for (int i = 0; i < MODEL_NODES; i++) {
        (void)world_own(w, i);
    }
    for (unsigned i = 0; i < nodes; i++) {
        node_start(w, (int)i, i == 0);
        world_settle(w, NULL);
    }
    model.hash = key_find(w->node[0]->made->view, first, second, third);
    w->version = w->floor = FIRST_VERSION;
    w->node[first]->record = w->node[first]->told = FIRST_VERSION;
    w->node[second]->record = w->node[second]->told = FIRST_VERSION;
    return w;
}
