/*
 * leases.c - runs cluster/consensus.c on two to seven nodes under random faults.
 *
 * Messages are lost, late, doubled and reordered. Links are cut, processes end, restart and pause,
 * and clocks drift. Any node may request any entries at any time, take any other node for dead, and
 * skip that node in its own view. It applies a ring late, or not at all. Invariants:
 *
 * - An epoch has one ring.
 * - A requested entry takes effect only in the ring after the one that it is based on.
 * - Within a series of epochs, at most one node may serve a key at any time.
 * - After the last fault every key is served, under one ring.
 *
 * Each mutant breaks one rule, and must be detected.
 *
 * usage: leases [RUNS [FIRST_SEED]]
 */
#include "base/rng.h"
#include "cluster/consensus.h"
#include "cluster/voter.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NODES        7u
#define KEYS         3u
#define QUEUE        2048u
#define EPOCHS       4096u
#define MSEC         USEC_PER_MSEC
#define DRIFT        0.034 /* of each clock */
#define RUNS_DEFAULT 200u
#define MUTANT_RUNS  5000u

#define MUTANTS(X)                                                                                 \
    X(NONE, "none")                                                                                \
    X(DRIFT, "clock rates differ by more than the voters allow for")                               \
    X(EARLY, "voters do not wait for the end of a lease")                                           \
    X(FROM_ANSWER, "a lease counts from the answer")                                               \
    X(REOPEN, "a voter grants leases after it has accepted a ring")                                           \
    X(FORGETFUL, "new voters do not wait for earlier leases")                                      \
    X(LAST_ONLY, "voters wait only for the primaries of the last epoch")                           \
    X(AMNESIA, "a restarted voter keeps its name")                                                 \
    X(ONE_SHORT, "one vote less than a majority is enough")                                        \
    X(OWN_VALUE, "a proposer ignores an accepted ring")                                            \
    X(WIDE, "a node serves keys that its new entries give to another")                             \
    X(HASTY, "a hand-over is enough although the ring before was not clear")                       \
    X(LEFT_OUT, "a node that missed an epoch serves as before")

#define X(name, text) MUTANT_##name,
enum mutant { MUTANTS(X) MUTANT_COUNT };
#undef X
#define X(name, text) text,
static const char *const mutant_text[] = { MUTANTS(X) };
#undef X

struct model_node {
    struct consensus   *consensus; /* NULL: the process has ended */
    uint64_t            run;
    double              rate;
    usec_t              wake_at, paused_until;
    usec_t              view_at, applied_at; /* when its view, and then its workers, follow */
    uint64_t            digest;      /* of the agreed entries that its view is built from */
    unsigned            serving;     /* a bit for each node that serves in that view */
    unsigned            absent;      /* a bit for each node that it takes for dead */
    unsigned            skipped;     /* those of them that its view leaves out */
    unsigned            keys;        /* a bit for each key that is agreed; see view_quorum.h */
    unsigned            keys_in_use; /* by its workers, until applied_at */
    unsigned            served;      /* the nodes that served before, if consensus_status.follows */
    bool                has_skipped; /* in its view */
    uint64_t            doubts;
    struct ring_changes request;
    uint64_t            base;        /* digest of the entries that the request is for */
};

struct packet {
    usec_t              at;
    unsigned            to;
    struct vote_voter   from;
    bool                is_whole; /* it stands for a fetched ring */
    struct vote_message message;
    struct ring_changes changes;
};

struct epoch {
    struct vote_ring     ring;
    struct ring_entries *entries;
};

static struct {
    struct rng        rng;
    enum mutant       mutant;
    usec_t            now;
    unsigned          count;
    unsigned          loss, late; /* percent */
    usec_t            until; /* of the next fault */
    unsigned          cut[NODES];
    struct model_node node[NODES];
    struct packet     queue[QUEUE];
    unsigned          queued;
    struct epoch      epoch[EPOCHS];
    unsigned          epochs;
    bool              is_healed, is_hastened;
    const char       *fault;
    uint64_t          events, decided;
} world;

static unsigned
pick(unsigned below)
{
    return (unsigned)rng_below(&world.rng, below);
}

static usec_t
node_clock(const struct model_node *n)
{
    return 1000 * USEC_PER_SEC + (usec_t)((double)world.now * n->rate);
}

/* Returns NODES if no node serves. */
static unsigned
primary_of(unsigned serving, unsigned key)
{
    for (unsigned i = 0; i < world.count; i++) {
        if (serving >> (2 * key + i) % world.count & 1) {
            return (2 * key + i) % world.count;
        }
    }
    return NODES;
}

/* -- mutants, by the linker's --wrap ----------------------------------------------------------- */

bool __real_voter_on_prepare(struct voter *v, const struct vote_message *m,
                             struct vote_message *ret);
bool __wrap_voter_on_prepare(struct voter *v, const struct vote_message *m,
                             struct vote_message *ret);
bool __real_voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now);
bool __wrap_voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now);
bool __real_voter_grant(struct voter *v, node_id id, usec_t now);
bool __wrap_voter_grant(struct voter *v, node_id id, usec_t now);
void __real_voter_next_epoch(struct voter *v, const struct voter_past *past, usec_t now);
void __wrap_voter_next_epoch(struct voter *v, const struct voter_past *past, usec_t now);
bool __real_lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number);
bool __wrap_lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number);
bool __real_ring_plan_is_majority(const struct vote_ring *r, unsigned voters);
bool __wrap_ring_plan_is_majority(const struct vote_ring *r, unsigned voters);

bool
__wrap_voter_on_prepare(struct voter *v, const struct vote_message *m, struct vote_message *ret)
{
    bool answers = __real_voter_on_prepare(v, m, ret);

    ret->accepted = world.mutant == MUTANT_OWN_VALUE ? 0 : ret->accepted;
    return answers;
}

bool
__wrap_voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now)
{
    return __real_voter_conflicts(v, i, digest,
                                  now + (world.mutant == MUTANT_EARLY ? LEASE_TIME / 3 : 0));
}

bool
__wrap_voter_grant(struct voter *v, node_id id, usec_t now)
{
    uint64_t accepted = v->accepted;
    bool grants;

    v->accepted = world.mutant == MUTANT_REOPEN ? 0 : accepted;
    grants = __real_voter_grant(v, id, now);
    v->accepted = accepted;
    return grants;
}

void
__wrap_voter_next_epoch(struct voter *v, const struct voter_past *past, usec_t now)
{
    struct voter_past known = *past;

    known.has_same_voters |= world.mutant == MUTANT_FORGETFUL;
    known.was_clear |= world.mutant == MUTANT_LAST_ONLY;
    __real_voter_next_epoch(v, &known, now);
}

bool
__wrap_lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number)
{
    if (world.mutant == MUTANT_FROM_ANSWER) {
        l->round[number % LEASE_ROUNDS].at = l->round[l->asked % LEASE_ROUNDS].at;
    }
    return __real_lease_granted(l, r, voter, number);
}

bool
__wrap_ring_plan_is_majority(const struct vote_ring *r, unsigned voters)
{
    return __real_ring_plan_is_majority(r, voters) ||
           (world.mutant == MUTANT_ONE_SHORT && voters != 0 &&
            __builtin_popcount(voters) >= r->voter_count / 2);
}

/* -- invariants -------------------------------------------------------------------------------- */

/* Faults are worst in the middle of a change. */
static void
world_hasten(void)
{
    if (!world.is_healed && pick(3) == 0) {
        world.is_hastened = true;
        world.until = world.now + (pick(2) == 0 ? 0 : pick(10 * MSEC));
    }
}

/* Returns NULL if no node has used that ring. */
static const struct epoch *
epoch_find(const struct vote_ring *r)
{
    for (unsigned i = world.epochs; i-- > 0;) {
        if (ring_plan_order(&world.epoch[i].ring, r) == 0) {
            return &world.epoch[i];
        }
    }
    return NULL;
}

/* The run of a requested entry is the digest that the request is based on. */
static void
changes_check(const struct epoch *is)
{
    for (const struct epoch *was = world.epoch; was < is; was++) {
        bool is_before = ring_plan_is_same_series(&was->ring, &is->ring) &&
                         was->ring.epoch + 1 == is->ring.epoch;

        for (unsigned i = 0; is_before && i < world.count; i++) {
            const struct ring_entry *op = ring_entries_at(is->entries, i);

            if (!ring_entry_is_same(op, ring_entries_at(was->entries, i)) &&
                op->run != was->ring.digest) {
                world.fault = "an entry was requested for another ring";
            }
        }
    }
}

static void
epoch_check(const struct consensus_status *s)
{
    const struct epoch *known = epoch_find(&s->ring);

    if (known) {
        if (known->ring.digest != ring_entries_digest(s->entries) ||
            !ring_plan_has_same_voters(&known->ring, &s->ring)) {
            world.fault = "an epoch has two rings";
        }
        return;
    }
    assert(world.epochs < EPOCHS);
    world.epoch[world.epochs] = (struct epoch){ s->ring, ring_entries_copy(s->entries, NULL) };
    changes_check(&world.epoch[world.epochs++]);
    world.decided++;
    world_hasten();
}

static bool
node_serves(unsigned i, unsigned key)
{
    const struct model_node *n = &world.node[i];

    return n->consensus && node_clock(n) < consensus_status(n->consensus)->lease_until &&
           (n->keys_in_use >> key & 1) != 0;
}

static void
exclusion_check(unsigned i)
{
    for (unsigned key = 0; key < KEYS; key++) {
        for (unsigned j = 0; j < world.count && node_serves(i, key); j++) {
            if (j != i && node_serves(j, key) &&
                ring_plan_is_same_series(&consensus_status(world.node[i].consensus)->ring,
                                         &consensus_status(world.node[j].consensus)->ring)) {
                world.fault = "two nodes serve a key";
            }
        }
    }
}

/* -- a node ------------------------------------------------------------------------------------ */

static void
packet_send(unsigned from, unsigned to, const struct vote_message *m, bool is_whole)
{
    for (unsigned copies = pick(50) == 0 ? 2 : 1; copies > 0 && world.queued < QUEUE; copies--) {
        unsigned delay = pick(100) >= world.late ? 3 : pick(4) == 0 ? 2500 : 300;
        struct packet *p = &world.queue[world.queued];

        if ((world.cut[from] >> to & 1) == 0 && pick(100) >= world.loss) {
            p->at = world.now + 1 + pick(delay * MSEC);
            p->to = to;
            p->from = (struct vote_voter){ from + 1, world.node[from].run };
            p->is_whole = is_whole;
            p->message = *m;
            p->changes.count = 0;
            if (m->changes) {
                p->changes = *m->changes;
            }
            world.queued++;
        }
    }
}

static void
node_send(void *arg, node_id to, const struct vote_message *m)
{
    const struct model_node *n = arg;

    epoch_check(consensus_status(n->consensus));
    packet_send((unsigned)(n - world.node), (unsigned)to - 1, m, false);
}

static void
node_fetch(void *arg, node_id from)
{
    const struct consensus *other = world.node[from - 1].consensus;

    if (other) {
        struct vote_message news = consensus_news(other);

        packet_send((unsigned)from - 1, (unsigned)((struct model_node *)arg - world.node), &news,
                    true);
    }
}

static void
node_receive(struct model_node *n, struct packet *p)
{
    p->message.changes = &p->changes;
    if (p->is_whole) {
        consensus_learn(n->consensus, &p->message.ring, epoch_find(&p->message.ring)->entries,
                        node_clock(n));
    } else {
        consensus_receive(n->consensus, p->from, &p->message, node_clock(n));
    }
    epoch_check(consensus_status(n->consensus));
}

/* The keys of which the node is the primary in its view. */
static unsigned
node_own_keys(unsigned i)
{
    unsigned keys = 0;

    for (unsigned key = 0; key < KEYS; key++) {
        keys |= (unsigned)(primary_of(world.node[i].serving, key) == i) << key;
    }
    return keys;
}

/* Builds a view of the agreed ring. The node knows of an end or a restart only without a cut. */
static void
node_view(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct consensus_status *s = consensus_status(n->consensus);
    unsigned serving = 0;
    struct plan_member all[NODES];
    err_t e;

    for (unsigned j = 0; j < world.count; j++) {
        const struct ring_entry *op = ring_entries_find(s->entries, j + 1);
        bool has_ended = !world.node[j].consensus && (world.cut[i] >> j & 1) == 0;

        all[j] = (struct plan_member){
            .id = j + 1,
            .run = world.node[j].run,
            .state = has_ended ? PLAN_ENDED : n->absent >> j & 1 ? PLAN_ABSENT : PLAN_LIVE,
            .is_placed = cluster_entry_votes(op),
            .serves = cluster_entry_is_serving(op) && (n->skipped >> j & 1) == 0,
        };
        serving |= (unsigned)all[j].serves << j;
    }
    if (n->digest != s->ring.digest || n->serving != serving) {
        bool follows = s->follows == n->digest || world.mutant == MUTANT_HASTY;

        n->applied_at = world.now + pick(20 * MSEC);
        n->served = follows && n->skipped == 0 && !n->has_skipped ? n->serving : 0;
    }
    n->has_skipped = n->skipped != 0;
    n->digest = s->ring.digest;
    n->serving = serving;
    n->view_at = INT64_MAX;
    n->keys &= world.mutant == MUTANT_WIDE ? ~0u : node_own_keys(i);
    e = consensus_set_members(n->consensus, (struct plan_members){ all, world.count },
                              n->digest + n->skipped);
    assert(e == ERR_OK);
}

/* Requests entries by which these nodes serve, and those own keys. */
static void
node_request(struct model_node *n, unsigned serving, unsigned placed)
{
    const struct consensus_status *s = consensus_status(n->consensus);

    n->request.count = 0;
    n->base = s->ring.digest;
    for (unsigned j = 0; j < ring_entries_count(s->entries); j++) {
        struct ring_entry op = *ring_entries_at(s->entries, j);
        uint8_t state = serving >> j & 1 ? RING_UP : placed >> j & 1 ? RING_SYNCING : RING_JOINING;

        if (op.state != state) {
            op.state = state;
            op.stamp++;
            op.run = n->base;
            (void)ring_changes_add(&n->request, &op);
        }
    }
}

/* The ring barrier: returns the keys whose former primary has applied the node's ring. */
static unsigned
node_handed_keys(unsigned i)
{
    const struct model_node *n = &world.node[i];
    unsigned keys = 0;

    for (unsigned key = 0; key < KEYS && n->served != 0; key++) {
        const struct model_node *was = &world.node[primary_of(n->served, key)];

        keys |= (unsigned)(was->consensus && was->digest == n->digest &&
                           world.now >= was->applied_at) << key;
    }
    return keys & node_own_keys(i);
}

/* As membership_votes_step() and membership_quorum_step(). */
static void
node_step(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct consensus_status *s = consensus_status(n->consensus);
    struct consensus_report report = { .uses_leases = true, .is_settled = true };
    usec_t left;

    if (world.now >= n->view_at) {
        node_view(i);
    }
    if (world.is_healed) {
        node_request(n, ~0u, ~0u);
    }
    report.request = n->base == s->ring.digest ? &n->request : NULL;
    report.founds = 2 * (unsigned)__builtin_popcount(n->absent) < world.count ? s->entries : NULL;
    report.applied = world.now >= n->applied_at ? n->digest : 0;
    report.is_waiting = n->keys != node_own_keys(i);
    left = consensus_step(n->consensus, &report, node_clock(n)) - node_clock(n);
    if (n->digest != s->ring.digest && n->view_at == INT64_MAX) {
        n->view_at = world.now + pick(pick(8) == 0 && !world.is_healed ? 1500 * MSEC : 10 * MSEC);
    }
    n->wake_at = world.now + 1 + (usec_t)((double)left / n->rate);
    n->wake_at = world.now < n->applied_at && n->applied_at < n->wake_at ? n->applied_at
                                                                         : n->wake_at;
    n->wake_at = n->view_at < n->wake_at ? n->view_at : n->wake_at;
    if ((!s->is_verified || s->doubts != n->doubts) && world.mutant != MUTANT_LEFT_OUT) {
        n->keys = n->keys_in_use = 0;
    }
    n->keys = s->is_agreed && s->is_verified ? node_own_keys(i) : n->keys;
    n->keys |= s->is_verified && n->digest == s->ring.digest ? node_handed_keys(i) : 0;
    n->keys_in_use = world.now >= n->applied_at ? n->keys : n->keys_in_use;
    n->doubts = s->doubts;
    epoch_check(s);
    exclusion_check(i);
    world.events++;
}

/* Tells a node which others are dead. It skips them in its view if it is in a minority. */
static void
node_learn(unsigned i, unsigned absent)
{
    struct model_node *n = &world.node[i];

    if (n->consensus) {
        n->absent = absent & ~(1u << i) & ((1u << world.count) - 1);
        n->skipped = 2 * (unsigned)__builtin_popcount(n->absent) < world.count ? 0 : n->absent;
        n->wake_at = n->view_at = world.now;
    }
}

/* Starts a process with any earlier ring, as from a disk. */
static void
node_start(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct epoch *saved = &world.epoch[pick(world.epochs)];
    struct consensus_config config = { .send = node_send, .fetch = node_fetch, .arg = n };

    consensus_free(n->consensus);
    *n = (struct model_node){ .run = n->run + (world.mutant != MUTANT_AMNESIA || n->run == 0),
                              .rate = n->rate };
    config.self = (struct vote_voter){ i + 1, n->run };
    n->consensus = consensus_new(&config, node_clock(n));
    assert(n->consensus);
    consensus_learn(n->consensus, &saved->ring, saved->entries, node_clock(n));
    node_learn(i, world.cut[i]);
}

/* -- a run ------------------------------------------------------------------------------------- */

/* Cuts the nodes in side from the others, or one link in one direction. */
static void
network_cut(unsigned side)
{
    for (unsigned i = 0; i < world.count; i++) {
        world.cut[i] = side == 0 ? 0 : side >> i & 1 ? ~side : side;
    }
    if (side == 0 && pick(6) == 0) {
        world.cut[pick(world.count)] = 1u << pick(world.count);
    }
}

/* Tells most nodes on one side of the cut. Some request that mostly its running nodes serve. */
static void
gossip_spread(unsigned side)
{
    unsigned running = 0, all = 1u << world.count, serving, placed = pick(2) == 0 ? ~0u : pick(all);

    for (unsigned i = 0; i < world.count; i++) {
        running |= (unsigned)(world.node[i].consensus != NULL) << i;
    }
    serving = running & side & (pick(2) == 0 ? ~0u : pick(all) | pick(all));
    for (unsigned i = 0; i < world.count; i++) {
        if ((side & running) >> i & 1 && pick(30) != 0) {
            node_learn(i, world.cut[i]);
            node_request(&world.node[i], pick(4) == 0 ? pick(all) : serving, placed);
        }
    }
}

static void
fault_inject(void)
{
    unsigned i = pick(world.count), kind = pick(world.is_hastened ? 4 : 10);
    struct model_node *n = &world.node[i];

    world.is_hastened = false;
    if (kind < 2) {
        network_cut(kind == 0 ? 1u << i : pick(1u << world.count));
    } else if (kind == 2) {
        n->paused_until = world.now + pick(2000 * MSEC);
    } else if (kind == 3 && pick(3) == 0) {
        consensus_free(n->consensus);
        n->consensus = NULL;
    } else if (kind == 3 || (kind == 4 && !n->consensus)) {
        node_start(i);
    } else if (kind == 4) {
        node_learn(i, pick(1u << world.count));
    } else if (kind < 8) {
        network_cut(0);
    }
    for (unsigned sides = pick(8) == 0 ? 0 : 1 + pick(2); sides > 0; sides--) {
        gossip_spread(~world.cut[pick(world.count)]);
    }
}

/* Runs the next event before that time. Returns false if there is none. */
static bool
world_step(usec_t until)
{
    unsigned packet = QUEUE, node = NODES;

    for (unsigned k = 0; k < world.queued + world.count; k++) {
        unsigned i = k < world.queued ? world.queue[k].to : k - world.queued;
        usec_t at = k < world.queued ? world.queue[k].at : world.node[i].wake_at;

        at = at > world.node[i].paused_until ? at : world.node[i].paused_until;
        if (at < until && (k < world.queued || world.node[i].consensus)) {
            until = at;
            node = i;
            packet = k < world.queued ? k : QUEUE;
        }
    }
    world.now = until > world.now ? until : world.now;
    if (packet != QUEUE) {
        struct packet p = world.queue[packet];

        world.queue[packet] = world.queue[--world.queued];
        if (world.node[node].consensus) {
            node_receive(&world.node[node], &p);
        }
    }
    if (node != NODES && world.node[node].consensus) {
        node_step(node);
    }
    return node != NODES && !world.fault;
}

static void
world_run(usec_t time)
{
    for (world.until = world.now + time; world_step(world.until);) {
    }
}

/* Makes the first epoch, in which all nodes serve and the first one votes. */
static void
world_found(void)
{
    struct ring_entries *entries = ring_entries_new();

    assert(entries);
    while (world.epochs > 0) {
        ring_entries_free(world.epoch[--world.epochs].entries);
    }
    for (unsigned i = 0; i < world.count; i++) {
        struct ring_entry op = { .kind = RING_ENTRY_MEMBER, .node = i + 1, .weight = 1 };

        (void)ring_entries_merge(entries, &op);
    }
    world.epoch[world.epochs++] = (struct epoch){
        .ring = { .peak = world.count, .generation = 1, .digest = ring_entries_digest(entries),
                  .voter_count = 1, .voter = { { 1, 1 } } },
        .entries = entries,
    };
}

static void
world_begin(uint64_t seed)
{
    double drift = world.mutant == MUTANT_DRIFT ? 6 * DRIFT : DRIFT;

    rng_init(&world.rng, seed);
    world.now = 0;
    world.queued = 0;
    world.fault = NULL;
    world.is_healed = world.is_hastened = false;
    world.count = 2 + pick(NODES - 1);
    world.loss = pick(3) == 0 ? 10 : pick(4) == 0 ? 30 : 0;
    world.late = pick(3) == 0 ? 20 : pick(4) == 0 ? 70 : 1;
    memset(world.cut, 0, sizeof world.cut);
    world_found();
    for (unsigned i = 0; i < NODES; i++) {
        consensus_free(world.node[i].consensus);
        world.node[i] = (struct model_node){ .rate = pick(2) ? 1 + drift : 1 - drift };
    }
}

/* Starts the processes that have ended, and tells all nodes that all are alive. */
static void
world_heal(void)
{
    memset(world.cut, 0, sizeof world.cut);
    for (unsigned i = 0; i < world.count; i++) {
        if (!world.node[i].consensus) {
            node_start(i);
        }
    }
    for (unsigned i = 0; i < world.count; i++) {
        node_learn(i, 0);
    }
}

/* Returns the violated invariant, or NULL. */
static const char *
world_try(uint64_t seed)
{
    world_begin(seed);
    world_heal();
    for (unsigned faults = 10 + pick(40); faults > 0 && !world.fault; faults--) {
        world_run(pick(3) == 0 ? pick(30 * MSEC) : pick(1500 * MSEC));
        fault_inject();
    }
    world.loss = world.late = 0;
    world.is_healed = true;
    world_heal();
    world_run(world.fault ? 0 : 6 * USEC_PER_SEC);
    for (unsigned key = 0; key < KEYS && !world.fault; key++) {
        world.fault =
            node_serves(primary_of(~0u, key), key) ? NULL : "a key is unserved in the end";
    }
    return world.fault;
}

static bool
mutants_are_detected(void)
{
    bool all = true;

    for (world.mutant = MUTANT_NONE + 1; world.mutant < MUTANT_COUNT; world.mutant++) {
        uint64_t seed = 1;

        /* Only a broken promise counts, not a cluster that is stuck. */
        while (seed < MUTANT_RUNS && (!world_try(seed) || strstr(world.fault, "in the end"))) {
            seed++;
        }
        printf("mutant: %s: seed %" PRIu64 ": %s\n", mutant_text[world.mutant], seed,
               seed < MUTANT_RUNS ? world.fault : "NOT DETECTED");
        all = all && seed < MUTANT_RUNS;
    }
    return all;
}

int
main(int argc, char **argv)
{
    uint64_t runs = argc > 1 ? strtoull(argv[1], NULL, 10) : RUNS_DEFAULT;
    uint64_t first = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;

    for (uint64_t seed = first; seed < first + runs; seed++) {
        if (world_try(seed)) {
            printf("leases: seed %" PRIu64 ", %u nodes, at %.3f s: %s\n", seed, world.count,
                   (double)world.now / 1e6, world.fault);
            return 1;
        }
    }
    printf("leases: %" PRIu64 " runs, %" PRIu64 " events, %" PRIu64 " epochs\n", runs, world.events,
           world.decided);
    bool ok = argc > 1 || mutants_are_detected();
    world_begin(0);
    return !ok;
}
