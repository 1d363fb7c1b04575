/*
 * regions.c - checks the promise of the regions on two or three whole simulated clusters.
 *
 * distant/checker.h has the rules, and distant/script.c the faults.
 *
 * usage: regions [--seed N] [--seeds N] [--mutant NAME] [--trace] [--watch KEY]
 *
 * Without arguments it runs a few seeds. With LONG_RUN (effort.h) it runs more, those that have
 * exposed bugs, and the mutants. Each of several seeds runs in a process of its own, so that all
 * failing ones are listed.
 */
#include "distant/checker.h"
#include "distant/mutants.h"
#include "distant/script.h"
#include "effort.h"
#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define MUTANT_SEEDS   400u /* at most */
#define JUDGED_PERCENT 50u  /* of the reads of a batch at least, which were made in sync */

/* These have exposed the mutants. The search goes on from there if one no longer does. */
static const unsigned mutant_seeds[MUTANTS] = {
    [MUTANT_COPYLESS] = 7, [MUTANT_PAIRED] = 9,    [MUTANT_UNCHECKED] = 63,
    [MUTANT_EVICTED] = 80, [MUTANT_UNTOUCHED] = 8,
};

struct options {
    uint64_t seed, seeds;
    bool traces;
};

/* In shared memory. */
static struct totals {
    uint64_t seeds, passed, reads, judged, exact;
} *sum;

static void
seed_run(uint64_t seed, bool traces)
{
    static char repeat[96];

    snprintf(repeat, sizeof repeat, "t/sim/regions --seed %" PRIu64 "%s%s", seed,
             mutant_current != MUTANT_NONE ? " --mutant " : "",
             mutant_current != MUTANT_NONE ? mutant_word(mutant_current) : "");
    sim_clock_init(&globe.world, seed);
    globe.world.repeat = repeat;
    globe.world.trace = traces;
    globe_start(seed);
    script_play();
    checker_count(&sum->reads, &sum->judged, &sum->exact);
    sum->passed++;
}

/* Runs a seed in a new process. Returns true if it passes. */
static bool
seed_passes(uint64_t seed, bool is_quiet)
{
    int status = 0;
    pid_t child = fflush(NULL) == 0 ? fork() : -1;

    if (child == 0) {
        sim_need(!is_quiet ||
                 (freopen("/dev/null", "w", stdout) && freopen("/dev/null", "w", stderr)));
        seed_run(seed, false);
        _exit(fflush(NULL) != 0);
    }
    sim_need(child > 0 && waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status)) {
        fprintf(stderr, "regions: seed %" PRIu64 " ends by signal %d\n", seed, WTERMSIG(status));
    }
    sum->seeds++;
    return status == 0;
}

static void
known_seeds_run(void)
{
    static const struct {
        unsigned seed;
        const char *bug;
    } rows[] = {
        { 109, "a node with a slow clock declared a gap below its saved mark" },
        { 200054, "a late status lowered the marks" },
        { 90, "deletions by prefix failed one after the other beside a dead node" },
        { 200010, "the start of an agent made the versions jump ahead" },
        { 1000350, "a region that was added again brought a flushed value back" },
        { 1003616, "a node that stopped gave a region up after the reset of a connection" },
        { 20002001, "the versions jumped past a delayed flush before it was due" },
        { 20002400, "a write that a flush had taken was erased in a region that kept flushes out" },
        { 20001060, "a region that returned empty had lost its repeats" },
        { 20021546, "a node crashed with repeats before its starting member had a report" },
        { 20030145, "a tenant's flush hid its deletion by prefix from another region" },
        { 20031719, "a region lost its repeats with its list of regions" },
        { 20041130, "a deletion of a whole pool by its prefix passed for a flush" },
        { 354, "a region took files from a crash for those of a member that had returned" },
        { 3000174, "a replica forgot the touch of a copy that its primary had evicted" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (!seed_passes(rows[i].seed, false)) {
            fprintf(stderr, "regions: that seed once showed that %s\n", rows[i].bug);
        }
    }
}

static bool
mutant_is_found(enum mutant m, uint64_t first, uint64_t count)
{
    uint64_t seed = first;

    mutant_current = m;
    while (seed < first + count && seed_passes(seed, true)) {
        seed++;
    }
    bool is_found = seed < first + count;

    printf("regions: mutant %s %s seed %" PRIu64 "\n", mutant_word(m),
           is_found ? "fails" : "passes up to", seed);
    return is_found;
}

static struct options
options_parse(int argc, char **argv)
{
    struct options o = { .seed = 1, .seeds = argc > 1 ? 1 : effort(6, 200) };

    for (int i = 1; i < argc; i++) {
        const char *name = argv[i], *value = i + 1 < argc ? argv[i + 1] : "";
        unsigned mutant = 0;

        while (mutant < MUTANTS && strcmp(value, mutant_word((enum mutant)mutant)) != 0) {
            mutant++;
        }
        if (strcmp(name, "--trace") == 0) {
            o.traces = true;
            continue;
        }
        if (strcmp(name, "--seed") == 0 || strcmp(name, "--seeds") == 0) {
            *(name[6] == 's' ? &o.seeds : &o.seed) = strtoull(value, NULL, 10);
        } else if (strcmp(name, "--watch") == 0) {
            globe.watched = value;
        } else if (strcmp(name, "--mutant") == 0 && mutant < MUTANTS) {
            mutant_current = (enum mutant)mutant;
        } else {
            fprintf(stderr, "regions: unknown option or value: %s %s\n", name, value);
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

    sum = mmap(NULL, sizeof *sum, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    sim_need(sum != MAP_FAILED);
    if (o.seeds == 1) { /* in this process, for a debugger */
        seed_run(o.seed, o.traces);
        return 0;
    }
    if (mutant_current != MUTANT_NONE) {
        return !mutant_is_found(mutant_current, o.seed, o.seeds);
    }
    for (uint64_t seed = o.seed; seed < o.seed + o.seeds; seed++) {
        (void)seed_passes(seed, false);
    }
    if (argc == 1 && effort_is_long()) {
        known_seeds_run();
    }
    printf("regions: %" PRIu64 " seeds, %" PRIu64 " failed; %" PRIu64 " reads, %" PRIu64
           " of them in sync; %" PRIu64 " had to find their key\n",
           sum->seeds, sum->seeds - sum->passed, sum->reads, sum->judged, sum->exact);
    if (sum->judged * 100 < sum->reads * JUDGED_PERCENT) {
        printf("regions: less than %u %% in sync, so the checks say too little\n", JUDGED_PERCENT);
        return 1;
    }
    bool is_right = sum->passed == sum->seeds;

    for (unsigned m = MUTANT_NONE + 1; argc == 1 && is_right && m < effort(0, MUTANTS); m++) {
        is_right = mutant_is_found((enum mutant)m, mutant_seeds[m], MUTANT_SEEDS);
    }
    return !is_right;
}
