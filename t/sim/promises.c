/*
 * promises.c - checks whole simulated clusters against doc/failures.md, with all features on.
 *
 * Unlike nodes.c it has no probe in the nodes: judged/judge.h sees only the replies that clients
 * get, and the failures of the scenario.
 *
 * usage: promises [--seed N] [--seeds N] [--only EPISODE] [--changes] [--copies]
 *                 [--mutant NAME] [--trace] [--watch KEY]
 *
 * Without arguments it runs each kind of episode once, and with LONG_RUN (effort.h) about 100 more
 * seeds and the mutants. Each of several seeds runs in a process of its own, so that all failing
 * ones are listed.
 */
#include "effort.h"
#include "judged/copies.h"
#include "judged/episode.h"
#include "judged/mutants.h"
#include "judged/watch.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define MUTANT_SEEDS  50u /* at most */
#define ROOMY_SEED    61u /* its cluster is half full, and so has all keys to lose */
#define EXACT_PERCENT 25u /* of the reads of a batch at least, for which no miss was allowed */

struct options {
    uint64_t seed, seeds;
    enum failure only;
    bool traces, asserts_copies, changes;
    const char *watched;
};

struct totals {
    uint64_t seeds, passed, reads, exact;
};

/* The cluster that the seeds of a family start from. */
static struct scenario scenario;
static struct testbed testbed;
static struct workload workload;

static void
seed_choose(const struct options *o, uint64_t seed)
{
    static char repeat[128];

    snprintf(repeat, sizeof repeat, "t/sim/promises --seed %" PRIu64 "%s%s%s%s%s%s", seed,
             o->only != FAILURES ? " --only " : "",
             o->only != FAILURES ? scenario_word(o->only) : "",
             o->asserts_copies ? " --copies" : "", o->changes ? " --changes" : "",
             mutant_current != MUTANT_NONE ? " --mutant " : "",
             mutant_current != MUTANT_NONE ? mutant_rows[mutant_current].word : "");
    scenario_draw(&scenario, seed, o->only, o->changes);
    testbed.world.repeat = repeat;
}

static void
family_begin(const struct options *o, uint64_t seed)
{
    seed_choose(o, seed);
    testbed_start(&testbed, &scenario, seed / SCENARIO_FAMILY);
    seed_choose(o, seed);
    testbed.world.trace = o->traces;
    if (o->watched != NULL) {
        watch_start(&testbed, o->watched);
    }
    workload_init(&workload, &testbed);
    workload.judge.reserved_at = scenario.gets_levels_late ? INT64_MAX : 0;
    workload_await_sync(&workload);
    workload_fill(&workload);
    if (scenario.gets_levels_late) {
        episode_change_settings(&workload, CHANGES_RULES, 0);
        workload.judge.reserved_at = testbed.world.now;
        workload_rest(&workload);
        copies_assert(&testbed);
    }
    workload.judge.reads = workload.judge.exact = 0;
}

static void
seed_run(const struct options *o, uint64_t seed, struct totals *sum)
{
    struct workload *w = &workload;

    seed_choose(o, seed);
    rng_init(&w->rng, seed);
    for (unsigned i = 0; i < scenario.count; i++) {
        episode_run(w, &scenario, &scenario.episode[i]);
    }
    w->pace = WORKLOAD_HURRIES;
    testbed_run(&testbed, 300 * USEC_PER_MSEC);
    workload_rest(w);
    if (o->asserts_copies) {
        copies_assert(&testbed);
    }
    w->ledger.written++;
    workload_audit(w, LEVEL_ALL, true);
    workload_audit(w, LEVEL_QUORUM, true);
    sum->reads += w->judge.reads;
    sum->exact += w->judge.exact;
    sum->passed++;
}

/* Returns true in a new process, and false in this one when that has ended. */
static bool
process_forks(uint64_t seed)
{
    int status = 0;
    pid_t child = fflush(NULL) == 0 ? fork() : -1;

    sim_need(child == 0 || (child > 0 && waitpid(child, &status, 0) == child));
    if (WIFSIGNALED(status)) {
        fprintf(stderr, "promises: seed %" PRIu64 " ends by signal %d\n", seed, WTERMSIG(status));
    }
    return child == 0;
}

/* Runs the seeds of one family, each with every failure up to `last`. sum is in shared memory. */
static void
family_run(struct options o, enum failure last, struct totals *sum)
{
    sum->seeds += o.seeds * (last - o.only + 1);
    if (!process_forks(o.seed)) {
        return;
    }
    family_begin(&o, o.seed);
    for (; o.only <= last; o.only++) {
        for (uint64_t seed = o.seed; seed < o.seed + o.seeds; seed++) {
            if (process_forks(seed)) {
                seed_run(&o, seed, sum);
                _exit(fflush(NULL) != 0);
            }
        }
    }
    _exit(0);
}

static void
seeds_run(struct options o, struct totals *sum)
{
    for (uint64_t end = o.seed + o.seeds; o.seed < end; o.seed += o.seeds) {
        o.seeds = SCENARIO_FAMILY - o.seed % SCENARIO_FAMILY;
        o.seeds = o.seed + o.seeds < end ? o.seeds : end - o.seed;
        family_run(o, o.only, sum);
    }
}

/* Runs each kind of episode once. Those that need a certain cluster have a seed of their own. */
static void
kinds_run(struct totals *sum)
{
    family_run((struct options){ .seed = 1, .seeds = 1 }, FAILURE_DEVICE_DRAIN, sum);
    for (enum failure kind = FAILURE_STALLS; kind < FAILURE_ZONE; kind++) {
        seeds_run((struct options){ .seed = ROOMY_SEED, .seeds = 1, .only = kind }, sum);
    }
    seeds_run((struct options){ .seed = 342, .seeds = 1, .only = FAILURE_ZONE }, sum);
    seeds_run((struct options){ .seed = 340, .seeds = 1, .only = FAILURE_SITE }, sum);
}

/* Runs the seeds that have a rare course of events. */
static void
rare_seeds_run(struct totals *sum)
{
    static const struct {
        enum failure kind;
        unsigned seed;
        const char *why;
    } rows[] = {
        { FAILURES, 20402, "a returning node has the only record of a touch" },
        { FAILURES, 7701316, "a returning node gets its own new record back" },
        { FAILURE_SWITCH_PAUSES, 8100817, "a probe is under way when the switch pauses" },
        { FAILURES, 9102869, "a node crashes just after a pause of the switch" },
        { FAILURES, 9302381, "locks follow a pause of the switch" },
        { FAILURES, 9460404, "a node takes over from one that gossip still shows as starting" },
        { FAILURES, 9461092, "a node that is cut off retries a held command on itself" },
        { FAILURES, 9600186, "a node steps down while another one returns" },
        { FAILURES, 9602248, "a node stops while its successor has yet to copy its keys" },
        { FAILURES, 9602921, "a node had lost its place before most others were lost" },
        { FAILURES, 9603725, "one of two nodes is away, beside a former voter" },
        { FAILURES, 10001167, "the voters wait for the offers of a slow resync" },
        { FAILURES, 10201764, "the half with the lowest id stops for good" },
        { FAILURES, 10302857, "the only node that took the keys over loses its files" },
        { FAILURES, 10303705, "a replica drains to nodes that are then lost, and returns" },
        { FAILURE_STOP_LOST, 10400209, "drained nodes return, and the last one does not" },
        { FAILURES, 9701290, "a returning node evicts its copy between two repairs" },
        { FAILURES, 27020279, "the nodes of a zone are back after a long split" },
        { FAILURES, 27020326, "two replaced owners return, and the later ones do not" },
        { FAILURE_EARLY, 19, "late nodes start beside one that has written alone" },
        { FAILURES, 28021177, "one of the last two nodes stops while drained ones join" },
        { FAILURES, 32002592, "the drains of stops in turn would overflow the last nodes" },
        { FAILURE_STOP_LOST, 33000070, "a ring names a primary of an unknown release" },
        { FAILURES, 31001775, "a wiped node with stale seeds meets the former members" },
        { FAILURES, 31002601, "nodes reveal their values at all in turn, beside quorum keys" },
        { FAILURES, 32000172, "a drain leaves the keys on one node, which is lost" },
        { FAILURES, 32001556, "a site stops just after its machines were replaced" },
        { FAILURES, 32002167, "a node misses the gossip that another one has started" },
        { FAILURE_STOP_LOST, 33000144, "each further node that starts brings a later ring" },
        { FAILURE_STOP_LOST, 33000146, "such a ring deposes the only node that serves" },
        { FAILURE_STOP_LOST, 33000244, "a gateway asks a node of a minority for its ring" },
        { FAILURE_STOP_LOST, 33001002, "the second of four nodes stops, and the last one is lost" },
        { FAILURE_STOP_LOST, 33001005, "the same, but it steps down without a drain" },
        { FAILURES, 31003487, "after a split, a spare copy reaches the primary first" },
        { FAILURES, 40000097, "notes on earlier touches meet the last node of a shutdown" },
        { FAILURES, 42000020, "a node starts just before the wait for earlier starts ends" },
        { FAILURES, 42000382, "one of two survivors sees the deaths of the others late" },
        { FAILURES, 43002626, "most nodes replace two stopped ones, and are then lost" },
        { FAILURES, 43004606, "a wiped node sees a ring that names absent primaries" },
        { FAILURES, 45001749, "a replaced node joins beside nodes that hide records" },
        { FAILURES, 45005222, "half of a full cluster stops, with small pools and no reserves" },
        { FAILURES, 45007628, "the last of five nodes is wiped, and two more drop values at all" },
        { FAILURES, 45011579, "a node is cut off while it requests a change of the ring" },
        { FAILURES, 45016431, "two rebooted seeds meet, and only one knows the node that runs" },
        { FAILURES, 45018083, "of two survivors, only one hears that the other nodes are dead" },
        { FAILURES, 45018602, "a node's saved votes have a ring from before it joined" },
        { FAILURES, 45019235, "new nodes join a minority that has most of the voters" },
        { FAILURES, 45023780, "a node hides a value, and learns of a note on its earlier touch" },
        { FAILURES, 45028245, "overlapping reboots leave all keys to one of six nodes" },
        { FAILURES, 45032941, "a repair doubts a value after both of its replicas were out" },
        { FAILURE_REBOOTS, 37001008, "two slow drains end while the last holder of a key is down" },
        { FAILURE_REBOOTS, 37001016, "a slow drain meets hidden records; later a voter is lost" },
        { FAILURE_REBOOTS, 37001017, "a slow drain ends just as the last awaited node is back" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint64_t failed = sum->seeds - sum->passed;

        seeds_run((struct options){ .seed = rows[i].seed, .seeds = 1, .only = rows[i].kind }, sum);
        if (sum->seeds - sum->passed > failed) {
            fprintf(stderr, "promises: in that run, %s\n", rows[i].why);
        }
    }
}

/* Returns false unless some seed exposes the mutant. Overwrites *sum. */
static bool
mutant_is_found(enum mutant m, struct totals *sum)
{
    const struct mutant_row *row = &mutant_rows[m];

    *sum = (struct totals){ 0 };
    if (process_forks(0)) {
        mutant_current = m;
        sim_need(freopen("/dev/null", "w", stdout) && freopen("/dev/null", "w", stderr));
        for (uint64_t n = 0; n < MUTANT_SEEDS && sum->passed == sum->seeds; n += 5) {
            seeds_run((struct options){ .seed = row->seed + n, .seeds = 5, .only = row->only },
                      sum);
        }
        _exit(0);
    }
    printf("promises: mutant %s fails %" PRIu64 " of %" PRIu64 " seeds\n", row->word,
           sum->seeds - sum->passed, sum->seeds);
    return sum->passed < sum->seeds;
}

/* Returns false if the option is unknown, or its value. */
static bool
option_take(struct options *o, const char *name, const char *value)
{
    if (strcmp(name, "--seed") == 0 || strcmp(name, "--seeds") == 0) {
        *(name[6] == 's' ? &o->seeds : &o->seed) = strtoull(value, NULL, 10);
        return true;
    }
    if (strcmp(name, "--watch") == 0) {
        o->watched = value;
        return true;
    }
    for (enum failure f = 0; strcmp(name, "--only") == 0 && f < FAILURES; f++) {
        if (strcmp(value, scenario_word(f)) == 0) {
            o->only = f;
            return true;
        }
    }
    for (enum mutant m = 0; strcmp(name, "--mutant") == 0 && m < MUTANTS; m++) {
        if (strcmp(value, mutant_rows[m].word) == 0) {
            mutant_current = m;
            return true;
        }
    }
    return false;
}

static struct options
options_parse(int argc, char **argv)
{
    struct options o = { .seed = 1, .seeds = 1, .only = FAILURES };

    for (int i = 1; i < argc; i++) {
        const char *name = argv[i], *value = i + 1 < argc ? argv[i + 1] : "";
        bool *flag = strcmp(name, "--trace") == 0     ? &o.traces
                     : strcmp(name, "--copies") == 0  ? &o.asserts_copies
                     : strcmp(name, "--changes") == 0 ? &o.changes
                                                      : NULL;

        if (flag != NULL) {
            *flag = true;
            continue;
        }
        if (!option_take(&o, name, value)) {
            fprintf(stderr,
                    "promises: unknown option or value: %s %s; see t/sim/judged/README.md\n", name,
                    value);
            exit(2);
        }
        i++;
    }
    return o;
}

int
main(int argc, char **argv)
{
    struct options o = options_parse(argc, argv);
    struct totals *sum =
        mmap(NULL, sizeof *sum, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    sim_need(sum != MAP_FAILED);
    if (argc > 1 && o.seeds == 1) { /* in this process, for a debugger */
        family_begin(&o, o.seed);
        seed_run(&o, o.seed, sum);
        printf("promises: the seed passes\n");
        return 0;
    }
    if (argc == 1) {
        kinds_run(sum);
        if (effort_is_long()) {
            rare_seeds_run(sum);
        }
        family_run((struct options){ .seed = 100, .seeds = 4, .changes = true }, FAILURE_CRASH,
                   sum);
        for (uint64_t family = 0; family < effort(0, 11); family++) {
            seeds_run((struct options){ .seed = family * SCENARIO_FAMILY + 1,
                                        .seeds = 7,
                                        .only = FAILURES,
                                        .asserts_copies = true },
                      sum);
        }
    } else {
        seeds_run(o, sum);
    }
    printf("promises: %" PRIu64 " seeds, %" PRIu64 " failed; %" PRIu64 " reads, of which %" PRIu64
           " had to find their key\n",
           sum->seeds, sum->seeds - sum->passed, sum->reads, sum->exact);
    if (sum->exact * 100 < sum->reads * EXACT_PERCENT) {
        printf("promises: that is less than %u %%, so the checks say too little\n", EXACT_PERCENT);
        return 1;
    }
    bool is_right = sum->passed == sum->seeds;

    for (unsigned m = MUTANT_UNKEPT; argc == 1 && is_right && m < effort(0, MUTANTS); m++) {
        is_right = mutant_is_found((enum mutant)m, sum);
    }
    return !is_right;
}
