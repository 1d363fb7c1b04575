#include "swim_cluster.h"

#include "invariants.h"
#include "proto/gossip_codec.h"
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ID_FACTOR  0x9e3779b97f4a7c15u
#define ID_INVERSE 0xf1de83e19937733du
static_assert((uint64_t)(ID_FACTOR * ID_INVERSE) == 1, "the id mapping is invertible");

#define SEEDS           3
#define LEAVE_TAKES     (3 * USEC_PER_SEC)
#define LIES_EVERY      (200 * USEC_PER_MSEC)
#define TICKS_IN_A_ROW  1000
#define REDIAL_WITHIN   (20 * USEC_PER_MSEC) /* as src/node/peer/link.c does; of one worker */
#define CLOCK_BEHIND    (3600 * USEC_PER_SEC)
#define GREETING_BYTES  64
#define STATE_COUNT_MAX (1 + CLUSTER_MEMBERS_MAX) /* messages: a digest and all members */
#define STATE_BYTES     (GREETING_BYTES + 4 + GOSSIP_CODEC_HEADER)

enum event_kind {
    EV_START, EV_LEARN, EV_TIMER, EV_PACKET, EV_FAULT, EV_FAULT_END, EV_CYCLE, EV_GONE, EV_LIE,
    EV_CALL, EV_REDIAL,
};

/* A flag in event.number, beside the fault's index. */
#define CYCLE_BLOCKED ((uint64_t)1 << 32)

/* -- names ------------------------------------------------------------------------------------- */

node_id
swim_cluster_id(unsigned node)
{
    return (uint64_t)(node + 1) * ID_FACTOR;
}

unsigned
swim_cluster_node(node_id id)
{
    uint64_t n = id * ID_INVERSE - 1;

    return n < UINT32_MAX ? (unsigned)n : UINT32_MAX;
}

struct addr
swim_cluster_addr(unsigned node)
{
    struct addr a = { .port = SWIM_CLUSTER_PORT };

    a.ip[10] = a.ip[11] = 0xff;
    a.ip[12] = 10;
    a.ip[13] = (uint8_t)(node >> 16);
    a.ip[14] = (uint8_t)(node >> 8);
    a.ip[15] = (uint8_t)node;
    return a;
}

static unsigned
node_at(const struct swim_cluster *w, const struct addr *a)
{
    unsigned n = (unsigned)a->ip[13] << 16 | (unsigned)a->ip[14] << 8 | a->ip[15];

    return a->ip[12] == 10 && a->port == SWIM_CLUSTER_PORT && n < w->config.nodes ? n : UINT32_MAX;
}

bool
swim_cluster_runs(const struct swim_cluster *w, unsigned node)
{
    return w->node[node].swim && !w->node[node].leaving;
}

void
swim_cluster_fail(struct swim_cluster *w, const char *fmt, ...)
{
    va_list args;

    if (!w->failed[0]) {
        va_start(args, fmt);
        vsnprintf(w->failed, sizeof w->failed, fmt, args);
        va_end(args);
    }
}

void
profile_config(struct swim_config *c, enum plan_profile p)
{
    swim_config_defaults(c);
    if (p == PROFILE_LAN) { /* memberlist's */
        c->probe_interval = USEC_PER_SEC;
        c->probe_timeout = 500 * USEC_PER_MSEC;
        c->gossip_interval = 200 * USEC_PER_MSEC;
        c->sync_interval = 30 * USEC_PER_SEC;
        c->alpha = 4;
        c->beta = 6;
    } else if (p == PROFILE_FAST) {
        c->probe_interval = 200 * USEC_PER_MSEC;
        c->probe_timeout = 80 * USEC_PER_MSEC;
        c->alpha = 3;
    }
}

/* -- the hash and the trace -------------------------------------------------------------------- */

static void
hash_add(struct swim_cluster *w, uint64_t x)
{
    w->hash = (w->hash ^ x) * 0x9fb21c651e98df25u;
    w->hash ^= w->hash >> 29;
}

static const char *
message_name(enum gossip_kind k)
{
    static const char *const name[] = { "?",     "ping",    "ack",  "nack", "ping-req",
                                        "alive", "suspect", "dead", "ring", "digest" };

    return name[k <= GOSSIP_DIGEST ? k : 0];
}

static void __attribute__((format(printf, 2, 3)))
trace(const struct swim_cluster *w, const char *fmt, ...)
{
    va_list args;

    if (w->config.trace) {
        fprintf(w->config.trace, "%11.6f ", (double)w->now / 1e6);
        va_start(args, fmt);
        vfprintf(w->config.trace, fmt, args);
        va_end(args);
        fputc('\n', w->config.trace);
    }
}

static void
trace_packet(struct swim_cluster *w, const struct packet *p)
{
    static const char *const kind[] = { "datagram", "sync",     "want",   "push",
                                        "pull",     "tcp-ping", "tcp-ack", "tcp-refused" };

    hash_add(w, (uint64_t)p->from << 32 | p->to);
    hash_add(w, (uint64_t)p->kind << 32 | p->bytes);
    for (uint32_t i = 0; i < p->count; i++) {
        const struct gossip_message *m = &p->message[i];

        hash_add(w, m->id + m->kind + m->incarnation + m->seq);
    }
    if (!w->config.trace) {
        return;
    }
    trace(w, "%u <- %u %s of %u bytes", p->to, p->from, kind[p->kind], p->bytes);
    for (uint32_t i = 0; i < p->count && p->kind == PACKET_UDP; i++) {
        const struct gossip_message *m = &p->message[i];
        node_id id = m->info ? m->info->id : m->id;

        fprintf(w->config.trace, "%17s %s %u inc %" PRIu64 " seq %u from %d\n", "",
                message_name(m->kind), swim_cluster_node(id),
                m->info ? m->info->incarnation : m->incarnation, m->seq,
                (int)swim_cluster_node(m->from));
    }
}

static void
trace_change(struct swim_cluster *w, unsigned node, const struct swim_change *c)
{
    static const char *const kind[] = { "joined",   "changed", "suspected", "refuted",
                                        "died",     "returned", "left",      "forgotten",
                                        "accused",  "conflict", "refused" };

    hash_add(w, c->id * 31 + c->kind);
    hash_add(w, c->from + node);
    trace(w, "%u: %d %s (reported by %d)", node, (int)swim_cluster_node(c->id), kind[c->kind],
          (int)swim_cluster_node(c->from));
}

/* -- packets ----------------------------------------------------------------------------------- */

static void *
need(void *p)
{
    if (!p) {
        abort();
    }
    return p;
}

static void
packets_init(struct packets *q)
{
    q->first = NULL;
    q->last = &q->first;
    q->count = 0;
}

static void
packets_add(struct packets *q, struct packet *p)
{
    if (q->count >= SWIM_CLUSTER_QUEUE) {
        free(p);
        return;
    }
    p->next = NULL;
    *q->last = p;
    q->last = &p->next;
    q->count++;
}

static struct packet *
packets_take(struct packets *q)
{
    struct packet *p = q->first;

    if (p) {
        q->first = p->next;
        q->last = q->first ? q->last : &q->first;
        q->count--;
    }
    return p;
}

static void
packets_clear(struct packets *q)
{
    for (struct packet *p = packets_take(q); p; p = packets_take(q)) {
        free(p);
    }
}

static struct packet *
packet_new(unsigned from, unsigned to, enum packet_kind kind, size_t count)
{
    struct packet *p = need(malloc(sizeof *p + count * sizeof p->message[0]));

    *p = (struct packet){ .from = from, .to = to, .kind = kind, .count = (uint32_t)count,
                          .from_id = swim_cluster_id(from) };
    return p;
}

/* Computes the packet's size, and points its messages at permanent copies of their data. */
static void
packet_seal(struct swim_cluster *w, struct packet *p)
{
    size_t bytes = p->kind == PACKET_UDP ? GOSSIP_OVERHEAD
                   : w->config.digests && p->kind <= PACKET_PULL ? STATE_BYTES : GREETING_BYTES;

    for (uint32_t i = 0; i < p->count; i++) {
        struct gossip_message *m = &p->message[i];

        m->info = m->kind == GOSSIP_ALIVE ? member_cache_keep(w->infos, m->info) : NULL;
        bytes += gossip_size(m);
    }
    p->bytes = (uint32_t)bytes;
}

/* Encodes the packet and decodes it again. */
static void
packet_code(struct swim_cluster *w, struct packet *p)
{
    static char bytes[GOSSIP_STATE_MAX];
    struct gossip_codec_header h = { .label = gossip_codec_label("sim"),
                                     .from = p->from_id,
                                     .version = 1 };
    struct gossip_codec_reader r;
    size_t n = gossip_codec_write_header(&h, bytes, sizeof bytes);

    for (uint32_t i = 0; i < p->count; i++) {
        size_t wrote = gossip_codec_write(&p->message[i], bytes + n, sizeof bytes - n);

        if (wrote == 0 || wrote != gossip_size(&p->message[i])) {
            swim_cluster_fail(w, "a message of kind %d was written as %zu bytes, not %zu",
                              (int)p->message[i].kind, wrote, gossip_size(&p->message[i]));
        }
        n += wrote;
    }
    if (gossip_codec_open(&r, slice_of(bytes, n), h.label) != GOSSIP_CODEC_OK ||
        r.header.from != p->from_id) {
        swim_cluster_fail(w, "a header was not read as it was written");
        return;
    }
    for (uint32_t i = 0; i < p->count; i++) {
        struct gossip_message m;

        if (gossip_codec_next(&r, &m) != GOSSIP_CODEC_OK || m.kind != p->message[i].kind) {
            swim_cluster_fail(w, "message %u of %u was not read as it was written", i, p->count);
            return;
        }
        m.info = m.kind == GOSSIP_ALIVE ? member_cache_keep(w->infos, m.info) : NULL;
        p->message[i] = m;
    }
}

static void
packet_travel(struct swim_cluster *w, struct packet *p, usec_t delay)
{
    event_queue_add(&w->events, (struct event){ .at = w->now + delay, .kind = EV_PACKET,
                                                .node = p->to, .ptr = p });
}

/* True if the packet opens a connection. */
static bool
packet_connects(const struct swim_cluster *w, const struct packet *p)
{
    return p->kind == PACKET_SYNC || p->kind == PACKET_TCP_PING ||
           (p->kind == PACKET_PUSH && w->config.digests);
}

static void
packet_transmit(struct swim_cluster *w, struct packet *p)
{
    usec_t delay[2];

    if (p->kind == PACKET_UDP) {
        unsigned copies = sim_latency_datagram(&w->wire, &w->rng, p->from, p->to, delay);

        w->figures.datagrams++;
        if (copies == 2) {
            size_t size = sizeof *p + p->count * sizeof p->message[0];

            packet_travel(w, memcpy(need(malloc(size)), p, size), delay[1]);
        }
        delay[0] = copies ? delay[0] : WIRE_NEVER;
    } else if (packet_connects(w, p)) {
        delay[0] = sim_latency_connect(&w->wire, &w->rng, p->from, p->to);
    } else {
        delay[0] = sim_latency_answer(&w->wire, &w->rng, p->from, p->to);
    }
    if (delay[0] == WIRE_NEVER) {
        w->figures.lost++;
        free(p);
    } else {
        packet_travel(w, p, delay[0]);
    }
}

/* Hands a packet to its sender's socket. */
static void
packet_send(struct swim_cluster *w, struct packet *p)
{
    struct sim_node *n = &w->node[p->from];

    packet_seal(w, p);
    if (p->kind == PACKET_UDP) {
        n->sent++;
        n->sent_bytes += p->bytes;
        for (uint32_t i = 0; i < p->count; i++) {
            n->messages[p->message[i].kind]++;
        }
        if (p->bytes > GOSSIP_PACKET_MAX) {
            swim_cluster_fail(w, "node %u sent a datagram of %u bytes", p->from, p->bytes);
        }
    } else {
        n->stream_bytes += p->bytes;
        n->connections += packet_connects(w, p);
    }
    if (w->config.codec) {
        packet_code(w, p);
    }
    if (n->io > 0) {
        packets_add(&n->out, p);
    } else {
        packet_transmit(w, p);
    }
}

/* Sends a node's full state or only its digest. asked: it replies to a digest. */
static void
state_send(struct swim_cluster *w, unsigned from, unsigned to, enum packet_kind kind, bool whole,
           bool asked)
{
    static struct gossip_message message[STATE_COUNT_MAX];
    const struct swim *s = w->node[from].swim;
    struct packet *p;
    size_t count = 0;

    if (w->config.digests) {
        message[count++] = (struct gossip_message){ .kind = GOSSIP_DIGEST,
                                                    .digest = swim_digest(s) };
    }
    for (size_t i = 0; whole && count < STATE_COUNT_MAX && swim_state_at(s, i, &message[count]);
         i++) {
        count++;
    }
    p = packet_new(from, to, kind, count);
    p->asked = asked;
    memcpy(p->message, message, count * sizeof message[0]);
    packet_send(w, p);
}

/* Starts a push/pull. Sends only a digest to a member that is known to be alive. */
static void
sync_send(struct swim_cluster *w, unsigned from, unsigned to)
{
    const struct swim *s = w->node[from].swim;
    struct addr addr = swim_cluster_addr(to);
    bool whole = w->config.digests;
    struct swim_member m;

    for (size_t i = 1; whole && swim_member_at(s, i, &m); i++) {
        whole = m.state != MEMBER_ALIVE || memcmp(&m.info->addr, &addr, sizeof addr) != 0;
    }
    state_send(w, from, to, whole ? PACKET_PUSH : PACKET_SYNC, whole, false);
}

/* True if the sender's digest equals the node's current one. */
static bool
sync_is_same(const struct swim_cluster *w, unsigned node, const struct packet *p)
{
    return p->count > 0 && p->message[0].kind == GOSSIP_DIGEST &&
           p->message[0].digest == swim_digest(w->node[node].swim);
}

/* -- steps ------------------------------------------------------------------------------------- */

static void
timer_arm(struct swim_cluster *w, unsigned node)
{
    struct sim_node *n = &w->node[node];
    usec_t at = n->wake_at > w->now ? n->wake_at : w->now;

    if (at < n->timer_at) {
        n->timer_at = at;
        event_queue_add(&w->events, (struct event){ .at = at, .kind = EV_TIMER, .node = node });
    }
}

static void
change_count(struct swim_cluster *w, unsigned node, const struct swim_change *c)
{
    w->figures.suspicions += c->kind == SWIM_SUSPECTED;
    w->figures.deaths += c->kind == SWIM_DIED;
    w->figures.refuted += c->kind == SWIM_REFUTED;
    w->figures.returned += c->kind == SWIM_RETURNED;
    w->figures.accused += c->kind == SWIM_SELF_REFUTED;
    trace_change(w, node, c);
    if (w->config.on_change) {
        w->config.on_change(w, node, c);
    }
}

static void
node_step(struct swim_cluster *w, unsigned node, const struct swim_event *ev)
{
    struct sim_node *n = &w->node[node];
    struct swim_out out;

    if (swim_step(n->swim, ev, SWIM_CLUSTER_START + w->now, &out) != ERR_OK) {
        swim_cluster_fail(w, "node %u is out of memory", node);
        return;
    }
    for (size_t i = 0; i < out.change_count; i++) {
        change_count(w, node, &out.change[i]);
    }
    for (size_t i = 0; i < out.send_count; i++) {
        const struct swim_send *s = &out.send[i];
        unsigned to = node_at(w, &s->addr);

        if (to < w->config.nodes) {
            struct packet *p = packet_new(node, to, PACKET_UDP, s->count);

            memcpy(p->message, s->message, s->count * sizeof p->message[0]);
            packet_send(w, p);
        }
    }
    for (size_t i = 0; i < out.sync_count; i++) {
        unsigned to = node_at(w, &out.sync[i]);

        if (to < w->config.nodes && to != node) {
            sync_send(w, node, to);
        }
    }
    for (size_t i = 0; i < out.tcp_count; i++) {
        unsigned to = node_at(w, &out.tcp[i].addr);

        if (to < w->config.nodes) {
            struct packet *p = packet_new(node, to, PACKET_TCP_PING, 0);

            p->asked = out.tcp[i].id;
            packet_send(w, p);
        }
    }
    n->wake_at = out.wake_at - SWIM_CLUSTER_START;
    timer_arm(w, node);
    if (w->safety) {
        invariants_check(w, node, ev, &out);
    }
}

/* Delivers a packet to its receiver, and frees it. */
static void
packet_deliver(struct swim_cluster *w, struct packet *p)
{
    struct swim_event ev = { .from = p->from_id, .addr = swim_cluster_addr(p->from),
                             .message = p->message, .count = p->count };

    switch (p->kind) {
    case PACKET_UDP:
        ev.kind = SWIM_PACKET;
        node_step(w, p->to, &ev);
        break;
    case PACKET_PUSH:
        ev.kind = SWIM_STATE;
        node_step(w, p->to, &ev);
        state_send(w, p->to, p->from, PACKET_PULL, !sync_is_same(w, p->to, p), false);
        break;
    case PACKET_SYNC:
        if (w->config.digests) {
            state_send(w, p->to, p->from, PACKET_PULL, !sync_is_same(w, p->to, p), true);
        } else {
            packet_send(w, packet_new(p->to, p->from, PACKET_WANT, 0));
        }
        break;
    case PACKET_WANT:
        state_send(w, p->to, p->from, PACKET_PUSH, true, false);
        break;
    case PACKET_PULL:
        ev.kind = SWIM_STATE;
        node_step(w, p->to, &ev);
        if (p->asked && !sync_is_same(w, p->to, p)) {
            state_send(w, p->to, p->from, PACKET_PUSH, true, false); /* retry with the full state */
        }
        break;
    case PACKET_TCP_PING:
        if (p->asked == swim_cluster_id(p->to)) {
            packet_send(w, packet_new(p->to, p->from, PACKET_TCP_ACK, 0));
        }
        break;
    case PACKET_TCP_ACK:
        ev = (struct swim_event){ .kind = SWIM_TCP_ACK, .id = p->from_id };
        node_step(w, p->to, &ev);
        break;
    case PACKET_TCP_REFUSED:
        ev = (struct swim_event){ .kind = SWIM_CALL_REFUSED, .id = p->from_id };
        node_step(w, p->to, &ev);
        break;
    }
    free(p);
}

/* -- node life cycle --------------------------------------------------------------------------- */

static void
node_seeds(struct swim_cluster *w, unsigned node)
{
    for (unsigned i = 0; i < SEEDS && i < w->config.nodes; i++) {
        if (i != node) {
            node_step(w, node,
                      &(struct swim_event){ .kind = SWIM_SEED, .addr = swim_cluster_addr(i) });
        }
    }
}

static const struct member_info *
info_share(void *arg, const struct member_info *info)
{
    return member_cache_keep(arg, info);
}

static void
info_release(void *arg, const struct member_info *info)
{
    (void)arg; /* all are kept until the run ends */
    (void)info;
}

/* clock: the node's wall clock. */
static void
node_start(struct swim_cluster *w, unsigned node, usec_t clock)
{
    struct sim_node *n = &w->node[node];
    struct swim_config c = w->config.swim;

    assert(!n->swim);
    memset(&c.self, 0, sizeof c.self);
    c.seed = rng_next(&w->rng);
    c.self.id = swim_cluster_id(node);
    c.self.incarnation = (uint64_t)(clock / USEC_PER_SEC);
    c.self.nonce = (uint64_t)clock;
    c.self.addr = swim_cluster_addr(node);
    c.self.client_port = 11211;
    c.self.weight = 1;
    c.self.workers = 4;
    c.self.phase = PHASE_UP;
    c.self.version_min = CLUSTER_VERSION_MIN;
    c.self.version_max = CLUSTER_VERSION;
    snprintf(c.self.host, sizeof c.self.host, "10.%u.%u.%u", node >> 16, node >> 8 & 255,
             node & 255);
    if (!w->config.own_infos) {
        c.share = info_share;
        c.release = info_release;
        c.share_arg = w->infos;
    }
    n->swim = need(swim_new(&c, SWIM_CLUSTER_START + w->now));
    n->leaving = n->left = false;
    n->started = true;
    n->runs++;
    n->timer_at = INT64_MAX;
    trace(w, "%u starts with incarnation %" PRIu64, node, c.self.incarnation);
    if (w->safety) {
        invariants_started(w, node);
    }
    node_step(w, node, &(struct swim_event){ .kind = SWIM_TICK });
}

/* Breaks all data links to a node and schedules the reconnects. */
static void
links_break(struct swim_cluster *w, unsigned node)
{
    for (unsigned i = 0; i < w->config.nodes; i++) {
        if (i != node && w->node[i].swim) {
            usec_t at = w->now + (usec_t)rng_below(&w->rng, REDIAL_WITHIN);

            event_queue_add(
                &w->events,
                (struct event){ .at = at, .kind = EV_REDIAL, .node = i, .number = node });
        }
    }
}

/* Reconnects one link, like a probe: a running node replies. */
static void
link_redial(struct swim_cluster *w, unsigned node, unsigned to)
{
    struct packet *p;

    if (w->node[node].swim) {
        p = packet_new(node, to, PACKET_TCP_PING, 0);
        p->asked = swim_cluster_id(to);
        packet_send(w, p);
    }
}

static void
node_stop(struct swim_cluster *w, unsigned node)
{
    struct sim_node *n = &w->node[node];

    if (n->swim) {
        trace(w, "%u exits", node);
        n->left = n->leaving;
        n->leaving = false;
        swim_free(n->swim);
        n->swim = NULL;
        packets_clear(&n->in);
        packets_clear(&n->out);
        if (w->config.refuses) {
            links_break(w, node);
        }
    }
}

void
swim_cluster_crash(struct swim_cluster *w, unsigned node)
{
    struct sim_node *n = &w->node[node];

    n->leaving = false;
    node_stop(w, node);
}

void
swim_cluster_restart(struct swim_cluster *w, unsigned node, usec_t behind)
{
    if (!w->node[node].swim) {
        node_start(w, node, SWIM_CLUSTER_START + w->now - behind);
        node_seeds(w, node);
    }
}

void
swim_cluster_leave(struct swim_cluster *w, unsigned node)
{
    struct sim_node *n = &w->node[node];

    if (n->swim && !n->leaving) {
        n->leaving = true;
        node_step(w, node, &(struct swim_event){ .kind = SWIM_LEAVE });
        event_queue_add(&w->events, (struct event){ .at = w->now + LEAVE_TAKES, .kind = EV_GONE,
                                                    .node = node, .number = n->runs });
    }
}

void
swim_cluster_change(struct swim_cluster *w, unsigned node)
{
    struct swim_member self;
    struct member_info info;

    if (swim_cluster_runs(w, node) && swim_member_at(w->node[node].swim, 0, &self)) {
        memcpy(&info, self.info, sizeof info);
        info.weight++;
        node_step(w, node, &(struct swim_event){ .kind = SWIM_INFO, .info = &info });
    }
}

static void
node_block(struct swim_cluster *w, unsigned node, bool timers)
{
    w->node[node].io++;
    w->node[node].stop += timers;
    trace(w, "%u: %s", node, timers ? "stopped" : "I/O blocked");
}

static void
node_read_all(struct swim_cluster *w, unsigned node)
{
    struct sim_node *n = &w->node[node];

    for (struct packet *p = packets_take(&n->in); p; p = packets_take(&n->in)) {
        if (n->swim) {
            packet_deliver(w, p);
        } else {
            free(p);
        }
    }
}

static void
node_unblock(struct swim_cluster *w, unsigned node, bool timers)
{
    struct sim_node *n = &w->node[node];

    n->io--;
    n->stop -= timers;
    if (n->io > 0) {
        return;
    }
    trace(w, "%u resumes", node);
    for (struct packet *p = packets_take(&n->out); p; p = packets_take(&n->out)) {
        packet_transmit(w, p);
    }
    /* An event loop may handle its timers or its sockets first. */
    if (timers && n->swim && rng_below(&w->rng, 2)) {
        node_step(w, node, &(struct swim_event){ .kind = SWIM_TICK });
    }
    node_read_all(w, node);
    if (n->swim) {
        timer_arm(w, node);
    }
}

/* -- faults ------------------------------------------------------------------------------------ */

static void
cycle_turn(struct swim_cluster *w, unsigned index, bool blocked)
{
    const struct fault *f = &w->plan.fault[index];
    bool over = w->now >= f->until;
    usec_t next = w->now + (blocked ? f->pause : f->length);

    for (unsigned i = 0; i < w->config.nodes; i++) {
        if (!nodes_has(&f->nodes, i, w->config.nodes)) {
            continue;
        }
        if (blocked) {
            node_unblock(w, i, f->kind == FAULT_STOP);
        } else if (!over) {
            node_block(w, i, f->kind == FAULT_STOP);
        }
    }
    if (!over) {
        event_queue_add(&w->events,
                        (struct event){ .at = next < f->until ? next : f->until,
                                        .kind = EV_CYCLE,
                                        .number = index | (blocked ? 0 : CYCLE_BLOCKED) });
    }
}

static void
fault_begin(struct swim_cluster *w, unsigned index)
{
    const struct fault *f = &w->plan.fault[index];

    if (f->kind <= FAULT_PARTITION) {
        sim_latency_begin(&w->wire, f);
        return;
    }
    if (f->kind == FAULT_IO || f->kind == FAULT_STOP) {
        cycle_turn(w, index, false);
        return;
    }
    if (f->kind == FAULT_LIES) {
        event_queue_add(&w->events,
                        (struct event){ .at = w->now, .kind = EV_LIE, .number = index });
        return;
    }
    for (unsigned i = 0; i < w->config.nodes; i++) {
        if (!nodes_has(&f->nodes, i, w->config.nodes)) {
            continue;
        }
        if (f->kind == FAULT_LEAVE) {
            swim_cluster_leave(w, i);
        } else if (f->kind == FAULT_CHANGE) {
            swim_cluster_change(w, i);
        } else {
            swim_cluster_crash(w, i);
        }
    }
}

/* True if another fault keeps the node down. */
static bool
node_is_kept_down(const struct swim_cluster *w, unsigned node)
{
    for (unsigned i = 0; i < w->plan.count; i++) {
        const struct fault *f = &w->plan.fault[i];

        if ((f->kind == FAULT_CRASH || f->kind == FAULT_CRASH_OLD || f->kind == FAULT_LEAVE) &&
            f->at <= w->now && (f->until == 0 || f->until > w->now) &&
            nodes_has(&f->nodes, node, w->config.nodes)) {
            return true;
        }
    }
    return false;
}

static void
fault_end(struct swim_cluster *w, unsigned index)
{
    const struct fault *f = &w->plan.fault[index];

    if (f->kind <= FAULT_PARTITION) {
        sim_latency_end(&w->wire, f);
        return;
    }
    if (f->kind != FAULT_CRASH && f->kind != FAULT_CRASH_OLD && f->kind != FAULT_LEAVE) {
        return;
    }
    for (unsigned i = 0; i < w->config.nodes; i++) {
        if (nodes_has(&f->nodes, i, w->config.nodes) && w->node[i].started &&
            !node_is_kept_down(w, i)) {
            if (w->node[i].leaving) { /* restarted before it has exited */
                node_stop(w, i);
            }
            swim_cluster_restart(w, i, f->kind == FAULT_CRASH_OLD ? CLOCK_BEHIND : 0);
        }
    }
}

/* Forges a datagram with an incarnation that the member never announced. */
static void
fault_lie(struct swim_cluster *w, unsigned index)
{
    const struct fault *f = &w->plan.fault[index];
    unsigned from = f->nodes.number % w->config.nodes;
    unsigned to = (unsigned)rng_below(&w->rng, w->config.nodes);
    unsigned about = (unsigned)rng_below(&w->rng, w->config.nodes);
    struct swim_member m;

    if (from != to && about != to && w->node[about].swim &&
        swim_member_at(w->node[about].swim, 0, &m)) {
        struct packet *p = packet_new(from, to, PACKET_UDP, 1);
        struct member_info info;

        memcpy(&info, m.info, sizeof info);
        info.incarnation += 10;
        memset(&p->message[0], 0, sizeof p->message[0]);
        p->message[0].kind = GOSSIP_ALIVE;
        p->message[0].info = &info;
        packet_seal(w, p);
        packet_transmit(w, p);
    }
    if (w->now + LIES_EVERY < f->until) {
        event_queue_add(&w->events, (struct event){ .at = w->now + LIES_EVERY, .kind = EV_LIE,
                                                    .number = index });
    }
}

/* -- the loop ---------------------------------------------------------------------------------- */

/* Gives a node the list of all others, as after a push/pull. */
static void
node_learn(struct swim_cluster *w, unsigned node)
{
    unsigned n = w->config.nodes;
    struct gossip_message *message = need(calloc(n, sizeof *message));
    size_t count = 0;

    for (unsigned i = 0; i < n; i++) {
        struct swim_member m;

        if (i != node && w->node[i].swim && swim_member_at(w->node[i].swim, 0, &m)) {
            message[count++] = (struct gossip_message){ .kind = GOSSIP_ALIVE,
                                                        .state = MEMBER_ALIVE, .info = m.info };
        }
    }
    node_step(w, node,
              &(struct swim_event){ .kind = SWIM_STATE, .from = swim_cluster_id((node + 1) % n),
                                    .addr = swim_cluster_addr((node + 1) % n), .message = message,
                                    .count = count });
    free(message);
    node_seeds(w, node);
}

static void
timer_due(struct swim_cluster *w, const struct event *ev)
{
    struct sim_node *n = &w->node[ev->node];

    if (!n->swim || ev->at != n->timer_at) {
        return; /* of an earlier process, or superseded */
    }
    n->timer_at = INT64_MAX;
    if (n->stop > 0) {
        return;
    }
    if (n->wake_at > w->now) {
        timer_arm(w, ev->node);
        return;
    }
    n->same_time = n->last_tick == w->now ? n->same_time + 1 : 0;
    n->last_tick = w->now;
    if (n->same_time > TICKS_IN_A_ROW) {
        swim_cluster_fail(w, "node %u is in a busy loop", ev->node);
    }
    node_step(w, ev->node, &(struct swim_event){ .kind = SWIM_TICK });
}

static void
packet_arrives(struct swim_cluster *w, struct packet *p)
{
    struct sim_node *n = &w->node[p->to];

    trace_packet(w, p);
    if (!n->swim) {
        if (p->kind == PACKET_TCP_PING && w->config.refuses) {
            packet_transmit(w, packet_new(p->to, p->from, PACKET_TCP_REFUSED, 0));
        }
        free(p);
    } else if (n->io > 0) {
        packets_add(&n->in, p);
    } else {
        packet_deliver(w, p);
    }
}

static void
event_handle(struct swim_cluster *w, const struct event *ev)
{
    switch ((enum event_kind)ev->kind) {
    case EV_START:
        node_start(w, ev->node, SWIM_CLUSTER_START + w->now);
        if (w->config.joining) {
            node_seeds(w, ev->node);
        }
        break;
    case EV_LEARN:
        if (swim_cluster_runs(w, ev->node)) {
            node_learn(w, ev->node);
        }
        break;
    case EV_TIMER:
        timer_due(w, ev);
        break;
    case EV_PACKET:
        packet_arrives(w, ev->ptr);
        break;
    case EV_FAULT:
        fault_begin(w, (unsigned)ev->number);
        break;
    case EV_FAULT_END:
        fault_end(w, (unsigned)ev->number);
        break;
    case EV_CYCLE:
        cycle_turn(w, (unsigned)(ev->number & UINT32_MAX), ev->number & CYCLE_BLOCKED);
        break;
    case EV_GONE:
        if (w->node[ev->node].leaving && w->node[ev->node].runs == ev->number) {
            node_stop(w, ev->node);
        }
        break;
    case EV_LIE:
        fault_lie(w, (unsigned)ev->number);
        break;
    case EV_CALL:
        w->config.on_call(w, ev->number);
        break;
    case EV_REDIAL:
        link_redial(w, ev->node, (unsigned)ev->number);
        break;
    }
}

void
swim_cluster_run(struct swim_cluster *w, usec_t until)
{
    struct event ev;

    while (!w->failed[0] && w->events.count > 0 && w->events.heap[0].at <= until) {
        (void)event_queue_take(&w->events, &ev);
        w->now = ev.at;
        w->figures.events++;
        hash_add(w, (uint64_t)ev.at);
        hash_add(w, (uint64_t)ev.kind << 32 | ev.node);
        event_handle(w, &ev);
    }
    w->now = until > w->now ? until : w->now;
}

void
swim_cluster_call(struct swim_cluster *w, usec_t at, uint64_t number)
{
    event_queue_add(&w->events, (struct event){ .at = at, .kind = EV_CALL, .number = number });
}

/* -- setup and teardown ------------------------------------------------------------------------ */

void
swim_cluster_init(struct swim_cluster *w, const struct swim_cluster_config *config,
                  const struct plan *plan)
{
    usec_t interval = config->swim.probe_interval;

    memset(w, 0, sizeof *w);
    w->config = *config;
    w->hash = config->seed;
    w->infos = member_cache_new();
    rng_init(&w->rng, config->seed);
    sim_latency_init(&w->wire, config->nodes);
    w->wire.loss = config->loss;
    w->node = need(calloc(config->nodes, sizeof *w->node));
    w->safety = config->check ? invariants_new(config->nodes) : NULL;
    for (unsigned i = 0; i < config->nodes; i++) {
        usec_t at = config->joining ? (usec_t)rng_below(&w->rng, (uint64_t)interval) : 0;

        packets_init(&w->node[i].in);
        packets_init(&w->node[i].out);
        event_queue_add(&w->events, (struct event){ .at = at, .kind = EV_START, .node = i });
    }
    for (unsigned i = 0; !config->joining && i < config->nodes; i++) {
        event_queue_add(&w->events, (struct event){ .kind = EV_LEARN, .node = i });
    }
    if (!plan) {
        return;
    }
    w->plan = *plan;
    for (unsigned i = 0; i < plan->count; i++) {
        const struct fault *f = &plan->fault[i];

        event_queue_add(&w->events, (struct event){ .at = f->at, .kind = EV_FAULT, .number = i });
        if (f->until) {
            event_queue_add(&w->events,
                            (struct event){ .at = f->until, .kind = EV_FAULT_END, .number = i });
        }
    }
}

void
swim_cluster_fini(struct swim_cluster *w)
{
    struct event ev;

    while (event_queue_take(&w->events, &ev)) {
        if (ev.kind == EV_PACKET) {
            free(ev.ptr);
        }
    }
    event_queue_fini(&w->events);
    for (unsigned i = 0; i < w->config.nodes; i++) {
        swim_free(w->node[i].swim);
        packets_clear(&w->node[i].in);
        packets_clear(&w->node[i].out);
    }
    free(w->node);
    invariants_free(w->safety);
    member_cache_free(w->infos);
}

/* True if node i's view of another node j is correct. */
static bool
node_agrees(const struct swim_cluster *w, unsigned i, unsigned j, char *why, size_t size)
{
    const struct sim_node *n = &w->node[j];
    struct swim_member held, self;

    if (!n->started) {
        return true;
    }
    if (!swim_member_find(w->node[i].swim, swim_cluster_id(j), &held)) {
        if (n->swim) {
            snprintf(why, size, "node %u does not know node %u", i, j);
        }
        return !n->swim;
    }
    if (!n->swim) {
        if (held.state == MEMBER_ALIVE || held.state == MEMBER_SUSPECT) {
            snprintf(why, size, "node %u sees the terminated node %u as %s", i, j,
                     held.state == MEMBER_ALIVE ? "alive" : "suspect");
        }
        return held.state == MEMBER_DEAD || held.state == MEMBER_LEFT;
    }
    if (held.state != MEMBER_ALIVE) {
        snprintf(why, size, "node %u sees the running node %u as %s", i, j,
                 held.state == MEMBER_SUSPECT ? "suspect"
                 : held.state == MEMBER_DEAD  ? "dead"
                                              : "left");
        return false;
    }
    if (!swim_member_at(n->swim, 0, &self) || held.info->nonce != self.info->nonce ||
        held.info->incarnation != self.info->incarnation ||
        held.info->weight != self.info->weight) {
        snprintf(why, size, "node %u has outdated data about node %u", i, j);
        return false;
    }
    return true;
}

bool
swim_cluster_agrees(const struct swim_cluster *w, char *why, size_t size)
{
    size_t running = 0;

    for (unsigned i = 0; i < w->config.nodes; i++) {
        running += w->node[i].swim != NULL;
    }
    for (unsigned i = 0; i < w->config.nodes; i++) {
        if (!w->node[i].swim) {
            continue;
        }
        if (w->node[i].leaving) {
            snprintf(why, size, "node %u is leaving", i);
            return false;
        }
        for (unsigned j = 0; j < w->config.nodes; j++) {
            if (i != j && !node_agrees(w, i, j, why, size)) {
                return false;
            }
        }
        if (swim_alive(w->node[i].swim) != running) {
            snprintf(why, size, "node %u counts %zu alive, there are %zu", i,
                     swim_alive(w->node[i].swim), running);
            return false;
        }
    }
    return true;
}
