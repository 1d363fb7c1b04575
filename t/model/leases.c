/*
 * leases.c - runs cluster/consensus.c on two to seven nodes under random faults.
 *
 * Messages are lost, late, doubled and reordered. Links are cut, processes end, restart and pause,
 * and clocks drift. Gossip is the adversary: any node may switch to any ring entries at any time,
 * and may take any other node for dead. Invariants:
 *
 * - An epoch has one ring.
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
#define ENTRIES      64u /* sets of ring entries in a run, at most */
#define QUEUE        2048u
#define EPOCHS       4096u
#define MSEC         USEC_PER_MSEC
#define DRIFT        0.034 /* of each clock */
#define RUNS_DEFAULT 200u
#define MUTANT_RUNS  5000u

#define MUTANTS(X)                                                                                 \
    X(NONE, "none")                                                                                \
    X(DRIFT, "clock rates differ by more than the voters allow for")                               \
    X(EARLY, "voters promise before the end of a lease")                                           \
    X(FROM_ANSWER, "a lease counts from the answer")                                               \
    X(REOPEN, "a voter grants leases after its promise")                                           \
    X(FORGETFUL, "new voters do not wait for earlier leases")                                      \
    X(AMNESIA, "a restarted voter keeps its name")                                                 \
    X(ONE_SHORT, "one vote less than a majority is enough")                                        \
    X(OWN_VALUE, "a proposer ignores an accepted ring")                                            \
    X(WIDE, "a node serves keys that its new entries give to another")                             \
    X(LEFT_OUT, "a node that missed an epoch serves as before")

#define X(name, text) MUTANT_##name,
enum mutant { MUTANTS(X) MUTANT_COUNT };
#undef X
#define X(name, text) text,
static const char *const mutant_text[] = { MUTANTS(X) };
#undef X

struct model_node {
    struct consensus *consensus; /* NULL: the process has ended */
    uint64_t          run;
    double            rate;
    usec_t            wake_at, paused_until, applied_at;
    unsigned          entries; /* index of those in use */
    unsigned          absent;  /* a bit for each node that it takes for dead */
    unsigned          keys;    /* a bit for each key that is agreed; see view_quorum.h */
    unsigned          keys_in_use; /* by its workers, until applied_at */
    uint64_t          doubts;
};

struct packet {
    usec_t              at;
    unsigned            to;
    struct vote_voter   from;
    struct vote_message message;
};

static struct {
    struct rng        rng;
    enum mutant       mutant;
    usec_t            now;
    unsigned          count, entries;
    unsigned          loss, late; /* percent */
    unsigned          serving[ENTRIES], placed[ENTRIES]; /* a bit for each node */
    usec_t            until; /* of the next fault */
    unsigned          cut[NODES];
    struct model_node node[NODES];
    struct packet     queue[QUEUE];
    unsigned          queued;
    struct vote_ring  epoch[EPOCHS];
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
primary_of(unsigned entries, unsigned key)
{
    for (unsigned i = 0; i < world.count; i++) {
        if (world.serving[entries] >> (2 * key + i) % world.count & 1) {
            return (2 * key + i) % world.count;
        }
    }
    return NODES;
}

/* -- mutants, by the linker's --wrap ----------------------------------------------------------- */

bool __real_voter_on_prepare(struct voter *v, const struct vote_message *m, usec_t now,
                             struct vote_message *ret);
bool __wrap_voter_on_prepare(struct voter *v, const struct vote_message *m, usec_t now,
                             struct vote_message *ret);
bool __real_voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now);
bool __wrap_voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now);
bool __real_voter_grant(struct voter *v, node_id id, usec_t now);
bool __wrap_voter_grant(struct voter *v, node_id id, usec_t now);
void __real_voter_next_epoch(struct voter *v, enum voter_entries entries, bool is_new, usec_t now);
void __wrap_voter_next_epoch(struct voter *v, enum voter_entries entries, bool is_new, usec_t now);
bool __real_lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number);
bool __wrap_lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number);
bool __real_ring_plan_is_majority(const struct vote_ring *r, unsigned voters);
bool __wrap_ring_plan_is_majority(const struct vote_ring *r, unsigned voters);

static usec_t
haste(void)
{
    return world.mutant == MUTANT_EARLY ? LEASE_TIME / 3 : 0;
}

bool
__wrap_voter_on_prepare(struct voter *v, const struct vote_message *m, usec_t now,
                        struct vote_message *ret)
{
    bool answers = __real_voter_on_prepare(v, m, now + haste(), ret);

    ret->accepted = world.mutant == MUTANT_OWN_VALUE ? 0 : ret->accepted;
    return answers;
}

bool
__wrap_voter_conflicts(const struct voter *v, size_t i, uint64_t digest, usec_t now)
{
    return __real_voter_conflicts(v, i, digest, now + haste());
}

bool
__wrap_voter_grant(struct voter *v, node_id id, usec_t now)
{
    return __real_voter_grant(v, id, now) || world.mutant == MUTANT_REOPEN;
}

void
__wrap_voter_next_epoch(struct voter *v, enum voter_entries entries, bool is_new, usec_t now)
{
    __real_voter_next_epoch(v, entries, is_new && world.mutant != MUTANT_FORGETFUL, now);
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

static void
epoch_check(const struct vote_ring *r)
{
    for (unsigned i = world.epochs; i-- > 0;) {
        const struct vote_ring *known = &world.epoch[i];

        if (ring_plan_order(known, r) == 0) {
            if (known->digest != r->digest || !ring_plan_has_same_voters(known, r)) {
                world.fault = "an epoch has two rings";
            }
            return;
        }
    }
    assert(world.epochs < EPOCHS);
    world.epoch[world.epochs++] = *r;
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
node_send(void *arg, node_id to, const struct vote_message *m)
{
    const struct model_node *n = arg;
    unsigned from = (unsigned)(n - world.node);

    for (unsigned copies = pick(50) == 0 ? 2 : 1; copies > 0 && world.queued < QUEUE; copies--) {
        unsigned delay = pick(100) >= world.late ? 3 : pick(4) == 0 ? 2500 : 300;

        if ((world.cut[from] >> (to - 1) & 1) == 0 && pick(100) >= world.loss) {
            world.queue[world.queued++] = (struct packet){ .at = world.now + 1 + pick(delay * MSEC),
                                                           .to = (unsigned)to - 1,
                                                           .from = { from + 1, n->run },
                                                           .message = *m };
        }
    }
}

/* The keys of which the node is the primary by its entries. */
static unsigned
node_own_keys(unsigned i)
{
    unsigned keys = 0;

    for (unsigned key = 0; key < KEYS; key++) {
        keys |= (unsigned)(primary_of(world.node[i].entries, key) == i) << key;
    }
    return keys;
}

/* As membership_quorum_step(). */
static void
node_step(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct consensus_status *s = consensus_status(n->consensus);
    struct consensus_report report = {
        .is_applied = world.now >= n->applied_at,
        .is_settled = true,
        .may_found = 2 * (unsigned)__builtin_popcount(n->absent) < world.count,
    };
    usec_t left = consensus_step(n->consensus, &report, node_clock(n)) - node_clock(n);

    n->wake_at = world.now + 1 + (usec_t)((double)left / n->rate);
    n->wake_at = !report.is_applied && n->applied_at < n->wake_at ? n->applied_at : n->wake_at;
    if ((!s->is_verified || s->doubts != n->doubts) && world.mutant != MUTANT_LEFT_OUT) {
        n->keys = n->keys_in_use = 0;
    }
    n->keys = s->is_agreed && s->is_verified ? node_own_keys(i) : n->keys;
    n->keys_in_use = report.is_applied ? n->keys : n->keys_in_use;
    n->doubts = s->doubts;
    epoch_check(&s->ring);
    exclusion_check(i);
    world.events++;
}

/* Gives a node new entries and members. It knows of an end or a restart only without a cut. */
static void
node_learn(unsigned i, unsigned entries, unsigned absent)
{
    struct model_node *n = &world.node[i];
    struct plan_member all[NODES];
    err_t e;

    if (!n->consensus) {
        return;
    }
    n->absent = absent & ~(1u << i) & ((1u << world.count) - 1);
    for (unsigned j = 0; j < world.count; j++) {
        bool has_ended = !world.node[j].consensus && (world.cut[i] >> j & 1) == 0;

        all[j] = (struct plan_member){
            .id = j + 1,
            .run = world.node[j].run,
            .state = has_ended ? PLAN_ENDED : n->absent >> j & 1 ? PLAN_ABSENT : PLAN_LIVE,
            .is_placed = (world.placed[entries] >> j & 1) != 0,
            .serves = (world.serving[entries] >> j & 1) != 0,
        };
    }
    n->applied_at = entries != n->entries ? world.now + pick(20 * MSEC) : n->applied_at;
    n->entries = entries;
    n->keys &= world.mutant == MUTANT_WIDE ? ~0u : node_own_keys(i);
    e = consensus_set_members(n->consensus, (struct plan_members){ all, world.count }, entries + 1);
    assert(e == ERR_OK);
    n->wake_at = world.now;
}

static void
node_start(unsigned i, unsigned entries)
{
    struct model_node *n = &world.node[i];

    consensus_free(n->consensus);
    *n = (struct model_node){ .run = n->run + (world.mutant != MUTANT_AMNESIA || n->run == 0),
                              .rate = n->rate };
    n->consensus = consensus_new(
        &(struct consensus_config){ .self = { i + 1, n->run }, .send = node_send, .arg = n },
        node_clock(n));
    assert(n->consensus);
    node_learn(i, entries, world.cut[i]);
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

/* Returns earlier entries, or new ones in which mostly the running nodes of that side serve. */
static unsigned
entries_pick(unsigned side)
{
    unsigned running = 0, all = 1u << world.count;

    if (pick(6) == 0 || world.entries == ENTRIES) {
        return pick(world.entries);
    }
    for (unsigned i = 0; i < world.count; i++) {
        running |= (unsigned)(world.node[i].consensus != NULL) << i;
    }
    world.serving[world.entries] = running & side & (pick(2) == 0 ? ~0u : pick(all) | pick(all));
    world.placed[world.entries] = pick(2) == 0 ? ~0u : pick(all);
    return world.entries++;
}

/* Gives most nodes on one side the same entries. */
static void
gossip_spread(unsigned side)
{
    unsigned entries = entries_pick(side);

    for (unsigned i = 0; i < world.count; i++) {
        if ((side >> i & 1) != 0 && pick(30) != 0) {
            node_learn(i, entries, world.cut[i]);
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
        node_start(i, pick(world.entries));
    } else if (kind == 4) {
        node_learn(i, pick(world.entries), pick(1u << world.count));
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
            consensus_receive(world.node[node].consensus, p.from, &p.message,
                              node_clock(&world.node[node]));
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

static void
world_begin(uint64_t seed)
{
    double drift = world.mutant == MUTANT_DRIFT ? 6 * DRIFT : DRIFT;

    rng_init(&world.rng, seed);
    world.now = 0;
    world.queued = world.epochs = 0;
    world.fault = NULL;
    world.is_healed = world.is_hastened = false;
    world.count = 2 + pick(NODES - 1);
    world.loss = pick(3) == 0 ? 10 : pick(4) == 0 ? 30 : 0;
    world.late = pick(3) == 0 ? 20 : pick(4) == 0 ? 70 : 1;
    memset(world.cut, 0, sizeof world.cut);
    world.serving[0] = world.placed[0] = ~0u;
    world.entries = 1;
    for (unsigned i = 0; i < NODES; i++) {
        consensus_free(world.node[i].consensus);
        world.node[i] = (struct model_node){ .rate = pick(2) ? 1 + drift : 1 - drift };
    }
}

/* Starts the processes that have ended, and gives all nodes the same entries. */
static void
world_heal(void)
{
    memset(world.cut, 0, sizeof world.cut);
    for (unsigned i = 0; i < world.count; i++) {
        if (!world.node[i].consensus) {
            node_start(i, 0);
        }
    }
    for (unsigned i = 0; i < world.count; i++) {
        node_learn(i, 0, 0);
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
        world.fault = node_serves(primary_of(0, key), key) ? NULL : "a key is unserved in the end";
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
