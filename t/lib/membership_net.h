/*
 * membership_net.h - runs the membership of a few nodes on an in-memory network, for tests.
 *
 * Datagrams take 0.5 ms, full states and probes 1 ms each way, unless that direction is blocked.
 */
#pragma once
#include "base/hash.h"
#include "base/rng.h"
#include "membership/last_run.h"
#include "membership/membership.h"
#include "old_release.h"
#include "proto/gossip_codec.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#ifndef NODES
#define NODES 6
#endif
#define MSEC  USEC_PER_MSEC
#define SEC   USEC_PER_SEC
#define DIGEST_LEN (GOSSIP_CODEC_HEADER + 3 + 16) /* bytes of a state that is no more than that */
#define START (1750000000 * SEC)

/* -- a world ----------------------------------------------------------------------------------- */

enum flight_kind { DATAGRAM, STATE_ASKED, STATE_ANSWERED, PROBE, PROBE_ANSWERED, PROBE_REFUSED,
                   STATE_REFUSED, SHUT_OUT };

struct flight {
    struct flight   *next;
    enum flight_kind kind;
    usec_t           at;
    int              from, to;
    struct buf       bytes;
};

struct one {
    struct settings     settings;
    struct metrics      metrics;
    struct node        *node;    /* for its clock and lease; may be NULL */
    struct member_info  self;
    struct membership  *control; /* NULL: it does not run */
    struct view        *view;    /* the newest it gave */
    usec_t              wake;
    bool                compared; /* it had to compare its copies */
    bool                rejoined; /* it has copied its keys before it served them */
    bool                is_old;   /* its next run acts as release 0.1.0 */
    bool                searches; /* its next run starts isolated, as the daemon does */
    bool                has_disk; /* it has its records in its next run, */
    bool                has_memfile; /* or it has them in a memory file, */
    usec_t              records_at; /* ... as they were then; 0: at its start */
    struct buf          facts;    /* ... with these */
    struct buf          votes;    /* ... and these */
    uint64_t            votes_saved;
    bool                disk_hangs; /* it saves no votes */
    usec_t              works_at; /* when its threads adopt the view */
    bool           copies_late; /* it does not come to an end with copying */
    bool           is_large;    /* the same, but it finishes the keys at all and quorum */
    bool           sweeps_late; /* nor with removing strays */
    bool           moves;       /* its transfers make progress */
    usec_t         restart_time;
    bool           is_stuck;    /* a worker adopts no view */
    unsigned       unacked;     /* frames of records that a replica does not acknowledge */
    bool           was_full;    /* its store has evicted */
    unsigned       taken_over;  /* nodes that have fetched the keys of its stop, */
    usec_t         fetched_at;  /* ... and when one last asked */
    bool           offers_late; /* it keeps unverified records */
    unsigned       slow;        /* enum slow_judge_verdict of its peers */
    unsigned       device;      /* enum cluster_device */
    unsigned            views;
    struct buf          saved_ring; /* the last membership_out.ring, */
    unsigned            ring_saves; /* ... and their number */
    bool                exits;
    unsigned            calls[NODES];
    unsigned            spins; /* turns since it last wanted to sleep */
    unsigned            noted[MEMBERSHIP_MALFORMED_PACKET + 1];
    unsigned            changed[SWIM_REFUSED + 1];
    unsigned            packets;
};

static struct world {
    usec_t         now;
    struct rng     rng;
    struct one     node[NODES];
    bool           cut[NODES][NODES]; /* nothing comes through */
    unsigned       states, whole_states; /* that were sent in push/pull */
    usec_t         delay;             /* of every datagram, beyond the usual */
    bool           refuses;           /* machines without a node refuse connections */
    enum gossip_kind lost;            /* datagrams with such a message are lost; 0: none */
    bool           deaf[NODES];       /* no datagram comes to it */
    int            keys[NODES];       /* nodes with different keys reject each other */
    struct flight *flights;           /* in the order of their time */
} world;

static inline struct addr
addr_of(int i)
{
    return (struct addr){ .ip = { [10] = 0xff, [11] = 0xff, 10, 0, 0, (uint8_t)(i + 1) },
                                  .port = 21211 };
}

/* Returns the node at this address, or -1. */
static inline int
node_at(const struct addr *a)
{
    for (int i = 0; i < NODES; i++) {
        struct addr b = addr_of(i);

        if (memcmp(&b, a, sizeof b) == 0) {
            return i;
        }
    }
    return -1;
}

static inline node_id
id_of(int i)
{
    return 100 + (node_id)i;
}

static inline bool
has_message(struct slice packet, enum gossip_kind kind)
{
    struct gossip_codec_reader r;
    struct gossip_message m;

    cr_assert(
        eq(int, gossip_codec_open(&r, packet, gossip_codec_label("magpie")), GOSSIP_CODEC_OK));
    while (gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        if (m.kind == kind) {
            return true;
        }
    }
    return false;
}

static inline void
fly(enum flight_kind kind, int from, int to, struct slice bytes)
{
    struct flight *f, **at = &world.flights;

    if (to < 0 || world.cut[from][to] || (kind == DATAGRAM && world.deaf[to]) ||
        (kind == DATAGRAM && world.lost != 0 && has_message(bytes, world.lost))) {
        return;
    }
    f = calloc(1, sizeof *f);
    cr_assert(f != NULL);
    *f = (struct flight){ .kind = kind, .from = from, .to = to };
    if (kind == STATE_ASKED || kind == STATE_ANSWERED) {
        world.states++;
        world.whole_states += bytes.len > DIGEST_LEN;
    }
    f->at = world.now + (kind == DATAGRAM ? MSEC / 2 + world.delay : MSEC);
    cr_assert(buf_add(&f->bytes, bytes.ptr, bytes.len));
    if (kind <= STATE_ANSWERED && world.node[from].control &&
        !member_can(&world.node[from].control->self, CAN_IDENTITY)) {
        f->bytes.ptr[3] = f->bytes.ptr[6] = f->bytes.ptr[7] = 0; /* GOSSIP_CODEC_IDENTITY_OLD */
    }
    while (*at && (*at)->at <= f->at) {
        at = &(*at)->next;
    }
    f->next = *at;
    *at = f;
}

/* What a node says to another when it calls, or in answer to what came last. */
static inline struct slice
said_by(int i, bool calls, int to, struct buf *b)
{
    struct addr addr = addr_of(to);

    b->len = 0;
    cr_assert(membership_write_state(world.node[i].control, calls, false, &addr, b));
    return slice_of(b->ptr, b->len);
}

/* Returns a node's unsolicited full state. */
static inline struct slice
state_of(int i, struct buf *b)
{
    return said_by(i, false, i, b);
}

static inline void
obey(int i, const struct membership_out *out)
{
    struct one *n = &world.node[i];

    for (size_t k = 0; k < out->send_count; k++) {
        cr_assert(out->send[k].bytes.len <= GOSSIP_PACKET_MAX);
        fly(DATAGRAM, i, node_at(&out->send[k].addr), out->send[k].bytes);
        n->packets++;
    }
    for (size_t k = 0; k < out->tcp_count; k++) {
        fly(PROBE, i, node_at(&out->tcp[k].addr), SLICE(""));
    }
    for (size_t k = 0; k < out->note_count; k++) {
        n->noted[out->note[k].kind]++;
        if (out->note[k].kind == MEMBERSHIP_MEMBER) {
            n->changed[out->note[k].change]++;
        }
    }
    if (out->votes.len > 0 && !n->disk_hangs) {
        n->votes.len = 0;
        cr_assert(buf_add(&n->votes, out->votes.ptr, out->votes.len));
        n->votes_saved = out->votes_number;
        n->works_at = world.now + MSEC / 10;
    }
    if (out->ring.len > 0) {
        n->saved_ring.len = 0;
        cr_assert(buf_add(&n->saved_ring, out->ring.ptr, out->ring.len));
        n->ring_saves++;
    }
    n->exits = out->exits;
    if (out->view) {
        cr_assert(n->view == NULL || out->view->number > n->view->number);
        view_free(n->view);
        n->view = out->view;
        n->views++;
        n->works_at = world.now + MSEC / 10; /* its threads need a moment */
        n->compared |= n->view->past_lost;
    }
    n->rejoined |= membership_phase(n->control) == PHASE_SYNCING;
    cr_assert(membership_view(n->control) == n->view);
    /* What was said at the very moment for which there is a timer may need another turn. */
    n->spins = out->wake_at > world.now ? 0 : n->spins + 1;
    cr_assert(lt(uint, n->spins, 4u), "node %d would spin", i);
    n->wake = n->works_at > world.now && n->works_at < out->wake_at ? n->works_at : out->wake_at;
    if (out->sync_count > 0) {
        struct addr to[64];
        size_t count = out->sync_count < 64 ? out->sync_count : 64;
        struct buf b = { 0 };

        memcpy(to, out->sync, count * sizeof *to);
        for (size_t k = 0; k < count; k++) {
            int peer = node_at(&to[k]);

            if (peer >= 0) {
                n->calls[peer]++;
                fly(STATE_ASKED, i, peer, said_by(i, true, peer, &b));
            }
        }
        buf_free(&b);
    }
}

static inline void
arrive(struct flight *f)
{
    struct one *n = &world.node[f->to];
    struct addr from = addr_of(f->from);
    struct slice bytes = slice_of(f->bytes.ptr, f->bytes.len);
    struct membership_out out;
    struct buf b = { 0 };
    uint64_t nonce;

    if (f->kind == PROBE && !n->control && world.refuses) {
        fly(PROBE_REFUSED, f->to, f->from, SLICE(""));
    }
    if (f->kind == STATE_ASKED && !n->control && world.refuses && world.node[f->from].searches) {
        fly(STATE_REFUSED, f->to, f->from, SLICE(""));
    }
    if (!n->control || world.cut[f->from][f->to]) {
        return;
    }
    if (world.keys[f->from] != world.keys[f->to] && f->kind != SHUT_OUT) {
        if (f->kind == STATE_ASKED) {
            fly(SHUT_OUT, f->to, f->from, SLICE(""));
        }
        return;
    }
    switch (f->kind) {
    case DATAGRAM:
        membership_datagram(n->control, &from, bytes, world.now, &out);
        break;
    case STATE_ASKED:
    case STATE_ANSWERED:
        membership_on_state(n->control, f->kind == STATE_ANSWERED, false, &from, bytes, world.now,
                            &out);
        break;
    case PROBE:
        fly(PROBE_ANSWERED, f->to, f->from, slice_of(&n->self.nonce, sizeof n->self.nonce));
        return;
    case PROBE_ANSWERED:
        memcpy(&nonce, bytes.ptr, sizeof nonce);
        membership_probe_answered(n->control, id_of(f->from), nonce, world.now, &out);
        break;
    case PROBE_REFUSED:
        membership_evidence(n->control, id_of(f->from), EVIDENCE_REFUSED, world.now, &out);
        break;
    case STATE_REFUSED:
        membership_call_refused(n->control, &from);
        membership_tick(n->control, world.now, &out);
        break;
    case SHUT_OUT:
        membership_locked_out(n->control, world.now, &out);
        break;
    }
    obey(f->to, &out);
    if (f->kind == STATE_ASKED) {
        fly(STATE_ANSWERED, f->to, f->from, said_by(f->to, false, f->from, &b));
        buf_free(&b);
    }
}

/* Runs membership's timers and reports the progress of the node's threads. */
static inline void
work(int i, struct membership_out *out)
{
    struct one *n = &world.node[i];
    const struct view *v = n->view;
    bool is_late = n->copies_late || (n->is_large && v->part != VIEW_PART_PRIORITY);
    /* As in ownership_cleanup(). */
    bool awaits_ring = v->self != VIEW_NO_NODE && v->node[v->self].info.phase == PHASE_JOINING &&
                       !(v->past_lost && v->restored.marks);
    struct membership_progress done = { .seen = n->is_stuck ? 0 : v->number,
                                        .adopted = n->unacked > 0 ? 0 : v->number,
                                        .unacked = n->unacked,
                                        .swept = n->sweeps_late || awaits_ring ? 0 : v->held_number,
                                        .copied = is_late ? 0 : v->copies,
                                        .unverified = n->offers_late,
                                        .was_full = n->was_full,
                                        .taken_over = n->taken_over,
                                        .slow = n->slow,
                                        .device = n->device,
                                        .fetched_at = (uint64_t)n->fetched_at,
                                        .moved_at = n->moves ? (uint64_t)world.now : 0,
                                        .parted = v->parting.is_due ? v->ring_number : 0,
                                        .restart = cluster_restart_bits(n->restart_time),
                                        .votes_saved = n->votes_saved };

    if (n->works_at <= world.now) {
        membership_report_progress(n->control, &done, world.now, out);
    } else {
        membership_tick(n->control, world.now, out);
    }
}

/* The world goes on for so long. */
static inline void
pass(usec_t time)
{
    const usec_t end = world.now + time;

    for (;;) {
        usec_t next = end;
        struct flight *f = world.flights;
        struct membership_out out;

        for (int i = 0; i < NODES; i++) {
            if (world.node[i].control && world.node[i].wake < next) {
                next = world.node[i].wake;
            }
        }
        if (f && f->at <= next) {
            world.flights = f->next;
            world.now = f->at;
            arrive(f);
            buf_free(&f->bytes);
            free(f);
            continue;
        }
        world.now = next;
        if (next == end) {
            return;
        }
        for (int i = 0; i < NODES; i++) {
            if (world.node[i].control && world.node[i].wake <= next) {
                work(i, &out);
                obey(i, &out);
            }
        }
    }
}

static inline void
set(int i, const char *name, const char *value)
{
    struct err_detail d = { "" };

    cr_assert(eq(int, settings_set(&world.node[i].settings, name, value, &d), ERR_OK), "%s",
              d.text);
}

/* A new run of a node. */
static inline void
start(int i)
{
    struct one *n = &world.node[i];
    struct membership_config config = { .settings = &n->settings, .metrics = &n->metrics };
    struct membership_out out;

    cr_assert(n->control == NULL);
    n->self = (struct member_info){ .id = id_of(i), .nonce = (uint64_t)world.now + (uint64_t)i,
                                    .addr = addr_of(i), .client_port = 11211, .workers = 2 };
    snprintf(n->self.host, sizeof n->self.host, "10.0.0.%d", i + 1);
    if (n->has_disk && !n->is_old) { /* its voter_run follows these */
        n->self.features = CLUSTER_NAMED;
        strcpy(n->self.release, "0.2.0");
    }
    config.self = n->self;
    config.node = n->node;
    config.skips_search = !n->searches;
    config.seed = rng_next(&world.rng);
    n->control = membership_new(&config, world.now);
    cr_assert(n->control != NULL);
    if (n->is_old) {
        old_release_act(n->control, 1, world.now);
    }
    if (n->has_disk) {
        usec_t until = n->records_at != 0 ? n->records_at : world.now;
        struct last_run_files files = { .disk = { .until = until,
                                                  .ring = slice_of(n->facts.ptr, n->facts.len) } };

        (void)membership_resume(n->control, &files, world.now);
    }
    if (n->has_memfile) {
        membership_has_memfile(n->control, world.now, slice_of(n->facts.ptr, n->facts.len),
                               world.now);
    }
    if (n->has_disk && !n->is_old) {
        membership_has_disk(n->control, slice_of(n->votes.ptr, n->votes.len), world.now);
    }
    n->votes_saved = 0;
    membership_tick(n->control, world.now, &out);
    obey(i, &out);
}

/* Its process ends, without a word. */
static inline void
stop(int i)
{
    struct one *n = &world.node[i];

    if (n->control && (n->has_disk || n->has_memfile) &&
        !membership_keeps_saved_ring(n->control)) {
        n->facts.len = 0;
        cr_assert(membership_write_ring(n->control, &n->facts));
        if (membership_has_left(n->control)) {
            cr_assert(membership_write_clean_stop(n->control, &n->facts));
        }
    }
    membership_free(n->control);
    view_free(n->view);
    n->control = NULL;
    n->view = NULL;
}

/* Its process ends after it has handed its keys over. */
static inline void
stop_cleanly(int i, bool for_good)
{
    struct membership_out out;

    membership_leave(world.node[i].control, for_good, world.now, &out);
    obey(i, &out);
    while (!membership_has_left(world.node[i].control)) {
        pass(10 * MSEC);
    }
    pass(300 * MSEC);
    stop(i);
}

static inline void
seeds(int i, int from, int to)
{
    struct addr addr[NODES];
    struct membership_out out;
    size_t count = 0;

    for (int k = from; k < to; k++) {
        addr[count++] = addr_of(k);
    }
    membership_seeds(world.node[i].control, addr, count, world.now, &out);
    obey(i, &out);
}

static inline void
setup(void)
{
    memset(&world, 0, sizeof world);
    world.now = START;
    rng_init(&world.rng, 11);
    for (int i = 0; i < NODES; i++) {
        settings_defaults(&world.node[i].settings);
        set(i, "join", "somewhere");
        set(i, "replicas", "1"); /* where that matters it is said */
    }
}

static inline void
teardown(void)
{
    while (world.flights) {
        struct flight *f = world.flights;

        world.flights = f->next;
        buf_free(&f->bytes);
        free(f);
    }
    for (int i = 0; i < NODES; i++) {
        stop(i);
        buf_free(&world.node[i].facts);
        buf_free(&world.node[i].votes);
        buf_free(&world.node[i].saved_ring);
    }
}

/* The first of them is the first of its cluster, the others join it. */
static inline void
cluster(int count)
{
    set(0, "join", "");
    set(0, "cluster", "yes");
    start(0);
    for (int i = 1; i < count; i++) {
        start(i);
        seeds(i, 0, 1);
        pass(100 * MSEC);
    }
    pass(5 * SEC);
    for (int i = 0; i < count; i++) {
        world.node[i].compared = world.node[i].rejoined = false;
    }
}

/* The same with nodes of release 0.1.0. */
static inline void
cluster_of_old_nodes(int count)
{
    for (int i = 0; i < count; i++) {
        world.node[i].is_old = true;
    }
    cluster(count);
}

/* The same, each key on two of them. */
static inline void
cluster_with_copies(int count)
{
    for (int i = 0; i < count; i++) {
        set(i, "replicas", "2");
    }
    cluster(count);
}

/* Returns how many nodes are in the ring, in one node's view. */
static inline unsigned
places(int i)
{
    unsigned count = 0;

    for (unsigned k = 0; k < world.node[i].view->count; k++) {
        count += world.node[i].view->node[k].in_ring;
    }
    return count;
}

static inline unsigned
acting(int i)
{
    unsigned count = 0;

    for (unsigned k = 0; k < world.node[i].view->count; k++) {
        count += world.node[i].view->node[k].serving;
    }
    return count;
}

static inline enum member_state
state_at(int i, int of)
{
    uint16_t k = view_find(world.node[i].view, id_of(of));

    return k == VIEW_NO_NODE ? MEMBER_LEFT : world.node[i].view->node[k].state;
}

/* Checks that all running nodes have one ring, with `in_ring` members of which `act` serve. */
static inline void
agree(unsigned in_ring, unsigned act)
{
    const struct view *first = NULL;

    for (int i = 0; i < NODES; i++) {
        const struct view *v = world.node[i].view;

        if (!world.node[i].control) {
            continue;
        }
        first = first ? first : v;
        cr_expect(eq(u64, v->ring_digest, first->ring_digest), "node %d", i);
        cr_expect(eq(u32, v->ring_ops, first->ring_ops), "node %d", i);
        cr_expect(eq(uint, places(i), in_ring), "node %d", i);
        cr_expect(eq(uint, acting(i), act), "node %d", i);
        cr_expect(v->self != VIEW_NO_NODE && v->node[v->self].info.id == id_of(i));
    }
}

static inline bool
serving(int i)
{
    return membership_phase(world.node[i].control) == PHASE_UP &&
           view_is_serving(world.node[i].view) && !world.node[i].view->waits;
}

static inline const struct view_node *
shown(int i, int peer)
{
    return &world.node[i].view->node[view_find(world.node[i].view, id_of(peer))];
}

static inline void
start_again(int i)
{
    world.node[i].rejoined = false;
    start(i);
    seeds(i, 0, 3);
}

/* Nodes with different letters cannot talk. */
static inline void
partition(const char *side)
{
    memset(world.cut, 0, sizeof world.cut);
    for (size_t i = 0; side[i] != '\0'; i++) {
        for (size_t k = 0; side[k] != '\0'; k++) {
            world.cut[i][k] = side[i] != side[k];
        }
    }
}

/* True if some of the node's restored records at that level have this worth. */
static inline bool
has_worth(int i, enum write_level level, enum start_worth worth)
{
    const struct view_restored *r = &world.node[i].view->restored;

    return r->worth[START_LAST][level] == worth || r->worth[START_EARLIER][level] == worth;
}

/* True if the node hides its restored records at level all. */
static inline bool
hides(int i)
{
    return has_worth(i, WRITE_LEVEL_ALL, START_HIDDEN);
}

/* True if it drops those that no other node confirms. */
static inline bool
drops(int i)
{
    return has_worth(i, WRITE_LEVEL_ALL, START_IF_CONFIRMED);
}
