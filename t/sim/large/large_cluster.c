#include "large_cluster.h"
#include "../swim/swim_cluster.h"
#include "base/hash.h"
#include "cluster/swim_impl.h"
#include "membership/step/membership_view.h"
#include "membership/step/membership_whole.h"
#include "settings/write_level.h"
#include <assert.h>
#include <stdio.h>
#include <time.h>

#define START         (INT64_C(1750000000) * USEC_PER_SEC)
#define SEND_TIME     5     /* usec of a system call */
#define ADOPT_TIME    100   /* usec from a view to its use by the workers */
#define APPLY_TIME    500   /* ... until their earlier records are acknowledged */
#define COPY_TIME     50000 /* ... until they have swept and copied */
#define EXIT_TIME     (300 * USEC_PER_MSEC) /* as in the daemon, */
#define TIMER_MIN     USEC_PER_MSEC         /* like this */
#define DATAGRAMS_MAX 512u                  /* in a socket's buffer */
#define RINGS_MAX     64u

enum kind {
    /* inputs */
    DATAGRAM, STATE_ASKED, STATE_ANSWERED, PROBE, PROBE_ANSWERED, PROBE_REFUSED, STOP, DRAIN,
    /* other events */
    RUN, WAKE, ADOPT, APPLIED, COPIED, EXIT, FOREIGN
};

struct input {
    struct input *next;
    enum kind kind;
    unsigned from;
    size_t len;
    char bytes[];
};

static void *
need(void *p)
{
    if (!p) {
        fprintf(stderr, "scale: out of memory\n");
        abort();
    }
    return p;
}

static usec_t
cpu_time(void)
{
    struct timespec t;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return t.tv_sec * USEC_PER_SEC + t.tv_nsec / 1000;
}

/* -- shared rings ------------------------------------------------------------------------------ */

static struct {
    uint64_t digest;
    struct ring *ring;
    usec_t took;
} rings[RINGS_MAX];
static unsigned rings_made;
static usec_t time_saved; /* in the current call */

struct ring *__real_ring_new(enum ring_placement placement, unsigned replicas,
                             const struct ring_node *nodes, size_t count);
struct ring *__wrap_ring_new(enum ring_placement placement, unsigned replicas,
                             const struct ring_node *nodes, size_t count);

struct ring *
__wrap_ring_new(enum ring_placement placement, unsigned replicas, const struct ring_node *nodes,
                size_t count)
{
    uint64_t digest = replicas;
    unsigned at = rings_made % RINGS_MAX;
    usec_t began;

    for (size_t i = 0; i < count; i++) {
        digest += nodes[i].id * (2u * nodes[i].index + 1);
    }
    for (unsigned i = 0; i < RINGS_MAX; i++) {
        if (rings[i].ring && rings[i].digest == digest) {
            time_saved += rings[i].took;
            return ring_hold(rings[i].ring);
        }
    }
    rings_made++;
    ring_free(rings[at].ring);
    began = cpu_time();
    rings[at].ring = need(__real_ring_new(placement, replicas, nodes, count));
    rings[at].took = cpu_time() - began;
    rings[at].digest = digest;
    return ring_hold(rings[at].ring);
}

/* -- the network ------------------------------------------------------------------------------- */

static struct addr
addr_of(unsigned i)
{
    return (struct addr){
        .ip = { [10] = 0xff, [11] = 0xff, 10, 0, (uint8_t)(i >> 8), (uint8_t)i }, .port = 21211
    };
}

unsigned
large_cluster_index(const struct addr *addr)
{
    return (unsigned)addr->ip[14] << 8 | addr->ip[15];
}

static node_id
id_of(unsigned i)
{
    return hash_bytes(&i, sizeof i);
}

usec_t
large_cluster_latency(struct large_cluster *c)
{
    return 100 + (usec_t)rng_below(&c->rng, 150);
}

static void
schedule(struct large_cluster *c, usec_t at, enum kind kind, unsigned node, void *ptr)
{
    event_queue_add(&c->events, (struct event){ .at = at, .kind = kind, .node = node, .ptr = ptr });
}

void
large_cluster_at(struct large_cluster *c, usec_t at, void *ptr)
{
    schedule(c, at, FOREIGN, 0, ptr);
}

static void
transmit(struct large_cluster *c, enum kind kind, unsigned from, unsigned to, struct slice bytes)
{
    struct input *in = need(malloc(sizeof *in + bytes.len));
    struct large_node *n = &c->node[from];
    usec_t at;

    *in = (struct input){ .kind = kind, .from = from, .len = bytes.len };
    memcpy(in->bytes, bytes.ptr, bytes.len);
    n->busy_until = (n->busy_until > c->now ? n->busy_until : c->now) + SEND_TIME;
    at = n->busy_until + large_cluster_latency(c) + (usec_t)bytes.len / 1000; /* 8 Gbit/s */
    if (kind == STATE_ASKED || kind == PROBE) {
        at += 4 * large_cluster_latency(c); /* connect and hello */
    }
    schedule(c, at, kind, to, in);
}

static void
state_send(struct large_cluster *c, enum kind kind, unsigned from, unsigned to)
{
    struct addr addr = addr_of(to);
    struct buf b = { 0 };

    if (membership_write_state(c->node[from].control, kind == STATE_ASKED, false, &addr, &b)) {
        c->sent.states++;
        c->sent.state_bytes += b.len;
        transmit(c, kind, from, to, slice_of(b.ptr, b.len));
    }
    buf_free(&b);
}

/* -- the main thread --------------------------------------------------------------------------- */

static void
node_obey(struct large_cluster *c, unsigned i, const struct membership_out *out)
{
    struct large_node *n = &c->node[i];
    usec_t wake;

    if (out->view) {
        schedule(c, n->busy_until + ADOPT_TIME, ADOPT, i, out->view);
    }
    for (size_t k = 0; k < out->send_count; k++) {
        c->sent.datagrams++;
        c->sent.datagram_bytes += out->send[k].bytes.len;
        transmit(c, DATAGRAM, i, large_cluster_index(&out->send[k].addr), out->send[k].bytes);
    }
    for (size_t k = 0; k < out->tcp_count; k++) {
        transmit(c, PROBE, i, large_cluster_index(&out->tcp[k].addr), SLICE(""));
    }
    for (size_t k = 0; k < out->sync_count; k++) {
        state_send(c, STATE_ASKED, i, large_cluster_index(&out->sync[k]));
    }
    wake = out->wake_at < n->busy_until + TIMER_MIN ? n->busy_until + TIMER_MIN : out->wake_at;
    if (wake != n->wake_at) {
        n->wake_at = wake;
        schedule(c, wake, WAKE, i, NULL);
    }
    if (!n->has_left && membership_has_left(n->control)) {
        n->has_left = true;
        schedule(c, n->busy_until + EXIT_TIME, EXIT, i, NULL);
    }
}

static void
input_handle(struct large_cluster *c, struct membership *m, const struct input *in,
             struct membership_out *out)
{
    struct addr from = addr_of(in->from);
    struct slice bytes = slice_of(in->bytes, in->len);

    if (in->kind == DATAGRAM) {
        membership_datagram(m, &from, bytes, c->now, out);
    } else if (in->kind == STATE_ASKED || in->kind == STATE_ANSWERED) {
        membership_on_state(m, in->kind == STATE_ANSWERED, false, &from, bytes, c->now, out);
    } else if (in->kind == PROBE_ANSWERED) {
        const struct member_info *known = membership_find(m, id_of(in->from));

        membership_probe_answered(m, id_of(in->from), known ? known->nonce : 0, c->now, out);
    } else if (in->kind == PROBE_REFUSED) {
        membership_evidence(m, id_of(in->from), EVIDENCE_REFUSED, c->now, out);
    } else if (in->kind == STOP || in->kind == DRAIN) {
        membership_leave(m, in->kind == DRAIN, c->now, out);
    } else {
        membership_tick(m, c->now, out);
    }
}

static void
node_wake(struct large_cluster *c, unsigned i)
{
    struct large_node *n = &c->node[i];

    if (!n->is_queued) {
        n->is_queued = true;
        schedule(c, n->busy_until > c->now ? n->busy_until : c->now, RUN, i, NULL);
    }
}

static struct input *
input_take(struct large_node *n)
{
    struct input *in = n->first;

    if (in) {
        n->first = in->next;
        n->last = n->first ? n->last : &n->first;
        n->datagrams -= in->kind == DATAGRAM;
    }
    return in;
}

/* Makes one call of membership. */
static void
node_run(struct large_cluster *c, unsigned i)
{
    struct large_node *n = &c->node[i];
    struct input *in = n->has_progress ? NULL : input_take(n);
    usec_t began = c->counts_cpu ? cpu_time() : 0;
    struct membership_out out;

    time_saved = 0;
    if (in) {
        input_handle(c, n->control, in, &out);
    } else if (n->has_progress) {
        membership_report_progress(n->control, &n->work, c->now, &out);
    } else {
        membership_tick(n->control, c->now, &out);
    }
    n->has_progress = false;
    n->busy_until = c->now + (c->counts_cpu ? cpu_time() - began + time_saved : 0);
    node_obey(c, i, &out);
    if (in && in->kind == STATE_ASKED) {
        state_send(c, STATE_ANSWERED, i, in->from);
    } else if (in && in->kind == PROBE) {
        transmit(c, PROBE_ANSWERED, i, in->from, SLICE(""));
    }
    free(in);
    if (n->first) {
        node_wake(c, i);
    }
}

static void
node_receive(struct large_cluster *c, unsigned i, struct input *in)
{
    struct large_node *n = &c->node[i];

    if (!n->control && !n->has_vanished && in->kind == PROBE) {
        transmit(c, PROBE_REFUSED, i, in->from, SLICE(""));
    }
    if (!n->control || (in->kind == DATAGRAM && n->datagrams == DATAGRAMS_MAX)) {
        free(in);
        return;
    }
    n->datagrams += in->kind == DATAGRAM;
    *n->last = in;
    n->last = &in->next;
    node_wake(c, i);
}

static void
node_end(struct large_node *n)
{
    while (n->first) {
        free(input_take(n));
    }
    membership_free(n->control);
    view_free(n->used);
    *n = (struct large_node){ .last = &n->first };
}

/* -- events ------------------------------------------------------------------------------------ */

static void
node_adopt(struct large_cluster *c, unsigned i, struct view *v)
{
    view_free(c->node[i].used);
    c->node[i].used = v;
    c->node[i].work.seen = v->number;
    c->on_view(c, i);
    for (int late = 0; late <= 1; late++) {
        event_queue_add(&c->events,
                        (struct event){ .at = c->now + (late ? COPY_TIME : APPLY_TIME), .node = i,
                                        .kind = late ? COPIED : APPLIED, .number = v->number });
    }
}

/* As resync_is_told(): a primary sends pages only to a node that it knows to be alive. */
static bool
node_can_copy(const struct large_cluster *c, unsigned i)
{
    for (unsigned k = 0; !view_is_serving(c->node[i].used) && k < c->count; k++) {
        const struct view *v = c->node[k].used;
        uint16_t at = v ? view_find(v, id_of(i)) : 0;

        if (v && (at == VIEW_NO_NODE || v->node[at].state >= MEMBER_DEAD)) {
            return c->node[i].used->copies == 0;
        }
    }
    return true;
}

static void
node_finish_copy(struct large_cluster *c, const struct event *e)
{
    struct large_node *n = &c->node[e->node];
    struct event later = *e;

    if (!node_can_copy(c, e->node)) {
        later.at += COPY_TIME;
        event_queue_add(&c->events, later);
        return;
    }
    n->work.swept = n->used->held_number;
    n->work.copied = n->used->copies;
    n->has_progress = true;
    node_wake(c, e->node);
}

static void
event_handle(struct large_cluster *c, const struct event *e)
{
    struct large_node *n = &c->node[e->node];

    if (e->kind < RUN) {
        node_receive(c, e->node, e->ptr);
    } else if (e->kind == FOREIGN) {
        c->on_event(c, e->ptr);
    } else if (!n->control) {
        view_free(e->kind == ADOPT ? e->ptr : NULL);
    } else if (e->kind == RUN) {
        n->is_queued = false;
        node_run(c, e->node);
    } else if (e->kind == ADOPT) {
        node_adopt(c, e->node, e->ptr);
    } else if (e->kind == EXIT) {
        node_end(n);
        c->on_view(c, e->node);
    } else if (e->kind == APPLIED) {
        n->work.adopted = e->number;
        n->has_progress = true;
        node_wake(c, e->node);
    } else if (e->kind == COPIED && n->used && e->number == n->used->number) {
        node_finish_copy(c, e);
    } else if (e->kind == WAKE && e->at == n->wake_at) {
        node_wake(c, e->node);
    }
}

void
large_cluster_run(struct large_cluster *c, usec_t time)
{
    usec_t end = c->now + time;
    struct event e;

    while (c->events.count > 0 && c->events.heap[0].at <= end && event_queue_take(&c->events, &e)) {
        c->now = e.at;
        event_handle(c, &e);
    }
    c->now = end;
}

/* -- nodes ------------------------------------------------------------------------------------- */

static struct membership *
node_make(struct large_cluster *c, unsigned i)
{
    struct membership_config config = {
        .settings = &c->settings,
        .metrics = &c->node[i].metrics,
        .seed = rng_next(&c->rng),
        .skips_search = true, /* it measures the changes of the ring */
        .self = { .id = id_of(i), .nonce = (uint64_t)c->now, .addr = addr_of(i), .workers = 4,
                  .client_port = 11211, .features = CLUSTER_NAMED, .release = "0.2.0" },
    };

    snprintf(config.self.host, sizeof config.self.host, "10.0.%u.%u", i >> 8 & 255, i & 255);
    if (c->zones > 0) {
        snprintf(c->settings.cluster.zone, sizeof c->settings.cluster.zone, "z%u", i % c->zones);
    }
    c->node[i].has_vanished = false;
    return c->node[i].control = need(membership_new(&config, c->now));
}

void
large_cluster_start(struct large_cluster *c, unsigned i)
{
    struct addr seed = addr_of(0);
    struct membership_out out;

    membership_seeds(node_make(c, i), &seed, 1, c->now, &out);
    c->node[i].busy_until = c->now;
    node_obey(c, i, &out);
}

void
large_cluster_leave(struct large_cluster *c, unsigned i, bool for_good)
{
    transmit(c, for_good ? DRAIN : STOP, i, i, SLICE(""));
}

void
large_cluster_vanish(struct large_cluster *c, unsigned i)
{
    node_end(&c->node[i]);
    c->node[i].has_vanished = true;
}

/* Gives a node the ring of a settled cluster.  Thousands of real joins would take hours. */
static void
node_place(struct large_cluster *c, struct membership *m, unsigned running)
{
    struct ring_entry op = { .kind = RING_ENTRY_PLACEMENT, .stamp = 1, .proposer = 1,
                             .replicas = (uint8_t)c->settings.cluster.replicas };

    (void)ring_entries_merge(m->ops, &op);
    for (unsigned k = 0; k < running; k++) {
        const struct member_info *other = &c->node[k].control->self;

        op = (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .node = other->id, .weight = 1,
                                  .stamp = START - USEC_PER_SEC, .proposer = other->id,
                                  .client_port = other->client_port, .run = other->nonce };
        memcpy(op.host, other->host, sizeof op.host);
        memcpy(op.zone, other->zone, sizeof op.zone);
        (void)ring_entries_merge(m->ops, &op);
    }
    m->digest = m->ring->view_digest = m->ring->applied_digest = ring_entries_digest(m->ops);
    m->life->has_met = true;
    membership_life_on(m, LIFE_ON_SERVE);
    m->self.ring_ops = ring_entries_count(m->ops);
    m->self.ring_digest = m->digest;
    view_free(m->view);
    m->view = need(view_new(1, m->self.id, NULL, 0, m->ops));
    m->self.ready = m->view->next_ring_id;
}

static const struct member_info *
info_share(void *arg, const struct member_info *info)
{
    return member_cache_keep(arg, info);
}

static void
info_release(void *arg, const struct member_info *info)
{
    (void)arg;
    (void)info;
}

/* Returns the agreed ring for those entries, in which the lowest ids vote. */
static struct vote_ring
ring_make(const struct large_cluster *c, unsigned running)
{
    const struct membership *m = c->node[0].control;
    struct vote_ring r = { .rank = running, .generation = 1, .epoch = 1, .digest = m->digest };

    for (; r.voter_count < VOTERS_MAX && r.voter_count < running; r.voter_count++) {
        const struct ring_entry *op = ring_entries_at(m->ops, 1u + r.voter_count);

        r.voter[r.voter_count] = (struct vote_voter){ .id = op->node, .run = op->run };
    }
    return r;
}

/* Gives it the members and the agreed ring. */
static void
node_introduce(struct large_cluster *c, struct membership *m, const struct swim_event *state,
               const struct vote_ring *ring)
{
    struct swim_config config = m->swim->config;
    struct swim_out out;

    config.self = m->self;
    config.share = info_share;
    config.release = info_release;
    config.share_arg = c->infos;
    swim_free(m->swim);
    m->swim = need(swim_new(&config, c->now));
    (void)swim_step(m->swim, state, c->now, &out);
    view_free(m->view);
    m->view = NULL;
    need(membership_view_init(m) ? m : NULL);
    m->out.view_stale = true; /* the next view tells the consensus of the members */
    consensus_learn(m->consensus, ring, m->ops, c->now);
    m->ring->agreed = *ring;
}

void
large_cluster_init(struct large_cluster *c, unsigned count, unsigned running, uint64_t seed)
{
    struct gossip_message *alive = need(calloc(running, sizeof *alive));
    struct swim_event state = { .kind = SWIM_STATE, .message = alive, .count = running };
    struct err_detail d = { "" };

    c->node = need(calloc(count, sizeof *c->node));
    c->count = count;
    c->infos = member_cache_new();
    c->now = START;
    rng_init(&c->rng, seed);
    settings_defaults(&c->settings);
    need(settings_set(&c->settings, "join", "unused.invalid", &d) == ERR_OK ? c : NULL);
    if (c->at_quorum) {
        c->settings.cluster.write_level = WRITE_LEVEL_QUORUM;
        c->settings.cluster.replicas = 3;
    }
    for (unsigned i = 0; i < count; i++) {
        c->node[i].last = &c->node[i].first;
    }
    for (unsigned i = 0; i < running; i++) {
        alive[i] = (struct gossip_message){ .kind = GOSSIP_ALIVE, .info = &node_make(c, i)->self };
    }
    for (unsigned i = 0; i < running; i++) {
        node_place(c, c->node[i].control, running);
    }
    for (unsigned i = 0; i < running; i++) {
        struct vote_ring ring = ring_make(c, running);

        node_introduce(c, c->node[i].control, &state, &ring);
        node_wake(c, i);
    }
    free(alive);
}

void
large_cluster_fini(struct large_cluster *c)
{
    struct event e;

    for (unsigned i = 0; i < c->count; i++) {
        node_end(&c->node[i]);
    }
    while (event_queue_take(&c->events, &e)) {
        assert(e.kind != FOREIGN);
        event_handle(c, &e);
    }
    event_queue_fini(&c->events);
    free(c->node);
    member_cache_free(c->infos);
    for (unsigned i = 0; i < RINGS_MAX; i++) {
        ring_free(rings[i].ring);
        rings[i].ring = NULL;
    }
}
