/*
 * leases.c - runs cluster/consensus.c on two to seven nodes under random faults.
 *
 * Messages are lost, late, doubled and reordered. Links are cut, processes end, restart and pause,
 * and clocks drift. Any node may request any entries at any time, take any other node for dead, and
 * skip that node in its own view. It applies a ring late, or not at all. Invariants:
 *
 * - An epoch has one ring.
 * - A requested entry takes effect only in the ring after the one that it is based on.
 * - Within a series of epochs, at most one node may serve a key at any time. If all nodes have
 *   disks, that holds without exception.
 * - After the last fault every key is served, under one ring.
 *
 * Each mutant breaks one rule, and must be detected. Only LONG_RUN (effort.h) runs them.
 *
 * usage: leases [RUNS [FIRST_SEED]]
 */
#include "effort.h"
#include "leases_world.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DRIFT        0.034 /* of each clock */
#define RUNS_DEFAULT effort(40, 200)
#define MUTANT_RUNS  50000u

/* These seeds have detected the rare mutants; the search goes on from there. */
static const uint64_t known_seed[MUTANT_COUNT] = { [MUTANT_REOPEN] = 33890,
                                                   [MUTANT_WRITTEN_OFF] = 4530 };

#define X(name, text) text,
static const char *const mutant_text[] = { MUTANTS(X) };
#undef X

struct world world;

/* -- mutants, by the linker's --wrap ----------------------------------------------------------- */

struct vote_message __real_voter_answer(const struct voter *v);
struct vote_message __wrap_voter_answer(const struct voter *v);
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

struct vote_message
__wrap_voter_answer(const struct voter *v)
{
    struct vote_message answer = __real_voter_answer(v);

    answer.accepted = world.mutant == MUTANT_OWN_VALUE ? 0 : answer.accepted;
    return answer;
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

    known.knows_leases |= world.mutant == MUTANT_FORGETFUL;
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

/* Ends some processes, or starts all that have ended behind a cut of their own. */
static void
outage_toggle(void)
{
    unsigned ended = 0, ending = pick(1u << world.count);

    for (unsigned i = 0; i < world.count; i++) {
        ended |= (unsigned)(world.node[i].consensus == NULL) << i;
    }
    network_cut(ended);
    for (unsigned i = 0; i < world.count; i++) {
        if (ended >> i & 1) {
            node_start(i);
        } else if (ended == 0 && ending >> i & 1) {
            consensus_free(world.node[i].consensus);
            world.node[i].consensus = NULL;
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
        n->saves ^= world.disks == DISKS_SOME && n->disk.voter_run != 0;
    } else if (kind < 8) {
        network_cut(0);
    } else if (kind == 8 && world.disks != DISKS_NONE) {
        outage_toggle();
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
        .ring = { .rank = world.count, .generation = 1, .digest = ring_entries_digest(entries),
                  .voter_count = 1, .voter = { { 1, RUN_STEP } } },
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
    world.disks = (enum disks)pick(3);
    memset(world.cut, 0, sizeof world.cut);
    world_found();
    for (unsigned i = 0; i < NODES; i++) {
        consensus_free(world.node[i].consensus);
        world.node[i] = (struct model_node){ .rate = pick(2) ? 1 + drift : 1 - drift };
        if (world.disks == DISKS_ALL || (world.disks == DISKS_SOME && pick(3) != 0)) {
            world.node[i].disk.voter_run = RUN_STEP;
        }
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
    world_run(world.disks == DISKS_ALL ? 100 * MSEC : 0); /* all save their names */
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
        uint64_t seed = known_seed[world.mutant] != 0 ? known_seed[world.mutant] : 1;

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
    bool ok = argc > 1 || !effort_is_long() || mutants_are_detected();
    world_begin(0);
    return !ok;
}
