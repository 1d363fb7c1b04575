/*
 * nodes.c - simulates a cluster of complete nodes in one process, deterministically from a seed.
 *
 * Each seed generates a plan (fault_plan.h): nodes, clients, replicas, write level and faults.
 * Invariants:
 *
 * - Replies and data loss stay within the guarantees of the write level (history_check.h).
 * - A command takes effect once, even if retried. Only the client's node forwards it.
 * - Replies match their requests and arrive in order and in time.
 * - Queues stay within their limits.
 * - After the last fault all nodes agree on the ring, see each other alive and use their links. A
 *   write through any node is readable through any other.
 * - A graceful stop ends within twice drain_timeout plus 10 s.
 * - A node says "in sync" only if the replicas have the acknowledged writes (sync_check.c).
 * - Only slow nodes are demoted, and service recovers while one stays slow (slow_check.c).
 * - With flash, a start restores exactly what the node had there (flash_probes.c).
 * - The same seed gives the same run.
 *
 * usage: nodes [--seed N] [--seeds N] [--nodes N] [--users N] [--keys N] [--until SECONDS]
 *              [--skip N,N] [--cut SECONDS] [--cuts] [--quorum | --upgrade] [--basic]
 *              [--returns] [--links] [--slow] [--gateways] [--flash] [--prefixes] [--plant WORD]
 *              [--plan] [--trace] [--watch KEY] [--crowd N] [--shrink | --hunt [--mixed] |
 *              --seconds N | --failover | --full | --planted [--page FILE]] [--protocol N]
 *
 * A failure lists each node's last three reasons to compare replicas; --trace shows all of them.
 * --basic omits what load_plan.c adds to a plan. --returns lets single nodes return to a full
 * cluster; it has no effect beside --basic, --cuts, --quorum or --upgrade.
 * --links adds a long fault of one link or of a node's TCP, and checks the service (link_faults.c).
 * --slow adds nodes that stay slow, or one that is far away (slow_plan.c).
 * --gateways adds a gateway to each machine (gateway_run.c). --crowd compares a failover beside N
 * gateways with one without (gateway_crowd.h).
 * --flash gives each node a flash file (flash_plan.c); the default ends with such seeds.
 * --prefixes lets clients delete by prefix, unless there is --quorum, --links, --slow or --flash.
 * --seconds runs seeds for that long, in the modes that the default gives them; so does --mixed.
 * --quorum changes the plan for the checks of exactness.h. --upgrade mixes in nodes without voters.
 * --protocol mixes in nodes of that level (types/member_level.h); long runs do so for each level.
 * --cuts generates network partitions (partition_plan.c) instead of mixed faults; the default does
 * both. --shrink minimizes a failing run. --hunt runs each seed in its own process and lists the
 * failures. --planted finds the first seed that detects each mutant (mutants.h). --failover checks
 * the waits after single faults (failover_times.h). --full checks the hits that a full cluster
 * loses (full_cache.h). The default runs a part of --failover and a fixed number of seeds. With
 * LONG_RUN (effort.h) it runs more seeds, --failover, --full and --crowd 40. LONG_RUN=all adds
 * t/sim/seeds, and the mutants with their known seeds.
 */
#include "cluster/failover_times.h"
#include "cluster/exemptions.h"
#include "cluster/full_cache.h"
#include "cluster/gateway_crowd.h"
#include "cluster/seed_search.h"
#include "effort.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MIXED_SEEDS 40u
#define EXACT_PERCENT_MIN 8u /* of the operations of mixed seeds; about 20 are usual */
#define LEVEL_SEEDS 4u /* for each protocol level */
#define FLASH_SEEDS effort(1, 10)

/* Keeps the changed options if the run still fails. */
static bool
shrink_try(struct run_options *w, const struct run_options *other)
{
    if (!run_options_fails(other, other->seed, NULL)) {
        return false;
    }
    *w = *other;
    printf("still fails: %s\n", run_options_text(w, w->seed));
    return true;
}

static void
shrink_numbers(struct run_options *w)
{
    struct plan p;

    run_options_plan(w, w->seed, &p);
    for (double cut = (double)p.until / 2e6; cut > 0.05; cut /= 2) {
        struct run_options other = *w;

        other.cut = cut;
        if (!shrink_try(w, &other)) {
            break;
        }
    }
    for (unsigned n = p.users / 2; n > 0; n /= 2) {
        struct run_options other = *w;

        other.users = n;
        if (!shrink_try(w, &other)) {
            break;
        }
    }
    for (unsigned n = p.depth / 2; n > 0; n /= 2) {
        struct run_options other = *w;

        other.depth = n;
        if (!shrink_try(w, &other)) {
            break;
        }
    }
}

/* Minimizes a failing run: omits all that the failure does not need. */
static int
shrink(struct run_options *w)
{
    struct run_options other;
    struct plan p;

    w->quiet = true;
    w->trace = w->plan = false;
    if (!run_options_fails(w, w->seed, NULL)) {
        printf("seed %" PRIu64 " does not fail\n", w->seed);
        return 1;
    }
    run_options_plan(w, w->seed, &p);
    for (unsigned i = p.faults; i-- > 0;) {
        other = *w;
        other.skip |= 1u << i;
        (void)shrink_try(w, &other);
    }
    shrink_numbers(w);
    other = *w;
    other.large = 0;
    (void)shrink_try(w, &other);
    printf("repeat with: %s\n", run_options_text(w, w->seed));
    w->quiet = false;
    w->plan = true;
    (void)run_options_fails(w, w->seed, NULL);
    return 0;
}

/* -- many seeds -------------------------------------------------------------------------------- */

static double
seconds(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void
figures_print(const struct run_figures *f, uint64_t seeds, double took)
{
    printf(
        "nodes: %" PRIu64 " seeds in %.1f s, %" PRIu64 " events, %" PRIu64 " operations: %" PRIu64
        " hits, %" PRIu64 " misses, %" PRIu64 " unknown, %" PRIu64 " errors, %" PRIu64
        " exact\n"
        "nodes: %" PRIu64 " commands executed, %" PRIu64 " forwarded in %" PRIu64
        " frames, %" PRIu64 " evictions; settled within %.1f s\n"
        "nodes: %" PRIu64 " background keys; %" PRIu64 " hits exempt, %" PRIu64
        " operations linearized, %" PRIu64
        " keys undecided; nodes disagreed on the ring for %.0f s of %.0f\n",
        seeds, took, f->events, f->operations, f->hits, f->misses, f->unknown, f->errors,
        f->exact, f->executed, f->forwarded, f->frames, f->evictions, (double)f->settled_max / 1e6,
        f->background, f->exempt, f->linearized, f->undecided, (double)f->disputed / 1e6,
        (double)f->talked / 1e6);
    printf("nodes: %" PRIu64 " records left with a returning node, %" PRIu64 " doubts overruled\n",
           f->left, f->unchanged);
    if (seeds >= MIXED_SEEDS) {
        exemptions_print();
    }
    if (f->flash.written > 0) {
        printf("nodes: flash: %" PRIu64 " values written, %" PRIu64 " rewritten, %" PRIu64
               " regions freed; %" PRIu64 " hits, %" PRIu64 " misses; %" PRIu64
               " values restored, %" PRIu64 " of them copied again\n",
               f->flash.written, f->flash.rewritten, f->flash.regions, f->flash.hits,
               f->flash.misses, f->flash.restored, f->flash.recopied);
    }
}

/* Checks determinism: the same seed must give the same trace hash. */
static void
check_repeat(const struct run_options *w, uint64_t seed, uint64_t hash)
{
    struct run_figures figures = { 0 };

    if (run_options_run(w, seed, &figures) != hash) {
        fprintf(stderr, "nodes: seed %" PRIu64 " is not deterministic: the second run differs\n",
                seed);
        exit(1);
    }
}

static uint64_t
run_listed(const struct run_options *w, const char *path, struct run_figures *figures)
{
    FILE *f = fopen(path, "r");
    char line[200];
    uint64_t count = 0;

    while (f && fgets(line, sizeof line, f)) {
        if (line[0] >= '0' && line[0] <= '9') {
            struct run_options one = *w;

            one.cuts = strstr(line, " --cuts") != NULL;
            one.quorum = strstr(line, " --quorum") != NULL;
            one.upgrade = strstr(line, " --upgrade") != NULL;
            one.returns = strstr(line, " --returns") != NULL;
            one.links = strstr(line, " --links") != NULL;
            one.slow = strstr(line, " --slow") != NULL;
            one.gateways = strstr(line, " --gateways") != NULL;
            one.flash = strstr(line, " --flash") != NULL;
            one.prefixes = strstr(line, " --prefixes") != NULL;
            one.basic = strstr(line, " --basic") != NULL;
            (void)run_options_run(&one, strtoull(line, NULL, 10), figures);
            count++;
        }
    }
    if (f) {
        fclose(f);
    }
    return count;
}

/* Runs one seed in the modes that its number selects. */
static void
run_mixed(const struct run_options *w, uint64_t seed, struct run_figures *figures)
{
    struct run_options one = run_options_mix(w, seed);
    uint64_t hash = run_options_run(&one, seed, figures);

    if (seed % 50 == 1) {
        check_repeat(&one, seed, hash);
    }
}

/* Fails a batch of mixed seeds in which exemptions have replaced the exact check of quorum keys. */
static int
batch_judge(const struct run_figures *f, uint64_t seeds)
{
    if (seeds < MIXED_SEEDS || f->exact * 100 >= f->operations * EXACT_PERCENT_MIN) {
        return 0;
    }
    fprintf(stderr, "nodes: less than %u %% of the operations were checked exactly\n",
            EXACT_PERCENT_MIN);
    return 1;
}

static int
run_timed(const struct run_options *w, double time)
{
    struct run_figures figures = { 0 };
    double began = seconds();
    uint64_t count = 0;

    while (seconds() - began < time) {
        run_mixed(w, w->seed + count++, &figures);
    }
    figures_print(&figures, count, seconds() - began);
    return batch_judge(&figures, count);
}

/* Mixes each other protocol level with this build's, also the next one. Returns the seeds run. */
static uint64_t
run_levels(const struct run_options *w, uint64_t seed, struct run_figures *figures)
{
    struct run_options one = *w;
    uint64_t count = 0;

    for (one.protocol = 1; one.protocol <= MEMBER_LEVEL + 1; one.protocol++) {
        for (unsigned i = 0; one.protocol != MEMBER_LEVEL && i < LEVEL_SEEDS; i++) {
            one.cuts = i % 4 == 3;
            one.gateways = i % 2 == 1;
            (void)run_options_run(&one, seed + count++, figures);
        }
    }
    return count;
}

static int
run_check(const struct run_options *w)
{
    static const unsigned each_mode[] = { 2, 3 * 4, 5 * 7, 11 * 13 }; /* see run_options_mix() */
    const char *top = getenv("top_srcdir");
    double began = seconds();
    struct run_figures figures = { 0 };
    struct run_options flash = *w;
    uint64_t count, seed = getenv("SOAK_SECONDS") ? (uint64_t)getpid() << 16 : 1;
    bool runs_all = effort_is_long() && strcmp(getenv("LONG_RUN"), "all") == 0;
    char path[4096];

    snprintf(path, sizeof path, "%s/t/sim/seeds", top ? top : ".");
    count = runs_all ? run_listed(w, path, &figures) : 0;
#ifndef MAGPIE_SANITIZERS /* virtual times and the checks are the same in every build */
    failover_times_check(seed, 2, effort_is_long(), false);
    if (effort_is_long()) {
        full_cache_check(1, 1, false);
        gateway_crowd_check(1, 40);
    }
    if (runs_all && seed_search_known() != 0) {
        return 1;
    }
#endif
    for (unsigned i = 0; i < effort(sizeof each_mode / sizeof *each_mode, MIXED_SEEDS); i++) {
        run_mixed(w, seed + (effort_is_long() ? i : each_mode[i] - 1), &figures);
        count++;
    }
    count += effort_is_long() ? run_levels(w, seed, &figures) : 0;
    flash.flash = true;
    for (unsigned i = 0; i < FLASH_SEEDS; i++, count++) {
        run_mixed(&flash, seed + i, &figures);
    }
    figures_print(&figures, count, seconds() - began);
    return batch_judge(&figures, count);
}

static int
run_seeds(const struct run_options *w)
{
    double began = seconds();
    struct run_figures figures = { 0 };

    for (uint64_t seed = w->seed; seed < w->seed + w->seeds; seed++) {
        uint64_t hash = run_options_run(w, seed, &figures);

        if (w->seeds == 1) {
            struct run_options again = *w;

            again.plan = again.trace = false;
            check_repeat(&again, seed, hash);
            printf("seed %" PRIu64 ": trace %016" PRIx64 ", twice\n", seed, hash);
        }
    }
    figures_print(&figures, w->seeds, seconds() - began);
    return 0;
}

/* -- the command line -------------------------------------------------------------------------- */

static enum mutant
mutant_find(const char *word)
{
    for (unsigned i = 0; i < MUTANTS; i++) {
        if (strcmp(word, mutant_word((enum mutant)i)) == 0) {
            return (enum mutant)i;
        }
    }
    fprintf(stderr, "nodes: unknown mutant '%s'\n", word);
    exit(2);
}

static uint32_t
skip_read(char *list)
{
    uint32_t bits = 0;

    for (char *at = strtok(list, ","); at; at = strtok(NULL, ",")) {
        bits |= 1u << strtoul(at, NULL, 10);
    }
    return bits;
}

/* The selected mode. If none is set, the seeds are simply run. */
struct task {
    bool shrink, hunt, planted, failover, full;
    const char *page;
    unsigned crowd;
    double seconds;
};

static void
option_flag(struct run_options *w, struct task *t, const char *name)
{
    static const char *const names[] = { "--plan",   "--trace", "--fixed", "--cuts",
                                         "--quorum", "--shrink", "--hunt",  "--planted",
                                         "--failover", "--upgrade", "--basic", "--returns",
                                         "--full", "--links", "--slow", "--gateways", "--flash",
                                         "--mixed", "--prefixes" };
    bool *const flags[] = { &w->plan, &w->trace, &w->fixed, &w->cuts,
                            &w->quorum, &t->shrink, &t->hunt, &t->planted, &t->failover,
                            &w->upgrade, &w->basic, &w->returns, &t->full, &w->links, &w->slow,
                            &w->gateways, &w->flash, &w->mixed, &w->prefixes };

    for (unsigned i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (strcmp(name, names[i]) == 0) {
            *flags[i] = true;
            return;
        }
    }
    fprintf(stderr, "nodes: unknown option %s\n", name);
    exit(2);
}

static bool
option_value(struct run_options *w, const char *name, char *value)
{
    double n = value ? strtod(value, NULL) : 0;

#define VALUE(word, field, type)                                                                   \
    if (strcmp(name, word) == 0 && value) {                                                        \
        w->field = (type)n;                                                                        \
        return true;                                                                               \
    }
    VALUE("--seed", seed, uint64_t)
    VALUE("--seeds", seeds, uint64_t)
    VALUE("--nodes", nodes, unsigned)
    VALUE("--users", users, unsigned)
    VALUE("--clients", users, unsigned)
    VALUE("--keys", keys, unsigned)
    VALUE("--until", until, double)
    VALUE("--cut", cut, double)
    VALUE("--depth", depth, unsigned)
    VALUE("--large", large, unsigned)
    VALUE("--protocol", protocol, uint8_t)
    VALUE("--watch", watch, int)
#undef VALUE
    if (strcmp(name, "--skip") == 0 && value) {
        w->skip = skip_read(value);
        return true;
    }
    if (strcmp(name, "--plant") == 0 && value) {
        w->mutant = mutant_find(value);
        return true;
    }
    return false;
}

int
main(int argc, char **argv)
{
    struct run_options w = { .seed = 1, .seeds = 1, .watch = -1, .large = UINT32_MAX };
    struct task t = { 0 };

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--page") == 0 && argv[i + 1]) {
            t.page = argv[++i];
        } else if (strcmp(argv[i], "--crowd") == 0 && argv[i + 1]) {
            t.crowd = (unsigned)atoi(argv[++i]);
        } else if (strcmp(argv[i], "--seconds") == 0 && argv[i + 1]) {
            t.seconds = atof(argv[++i]);
        } else if (option_value(&w, argv[i], argv[i + 1])) {
            i++;
        } else {
            option_flag(&w, &t, argv[i]);
        }
    }
    if (w.nodes + 2 >= SITES_MAX || w.users > USERS_MAX) {
        fprintf(stderr, "nodes: at most %d nodes and %d clients\n", SITES_MAX - 3, USERS_MAX);
        return 2;
    }
    if (argc == 1) {
        return run_check(&w);
    }
    if (t.planted) {
        return seed_search_planted(t.page) != 0;
    }
    if (t.failover) {
        failover_times_check(w.seed, w.seeds, true, w.trace);
        return 0;
    }
    if (t.crowd > 0) {
        gateway_crowd_check(w.seed, t.crowd);
        return 0;
    }
    if (t.full) {
        full_cache_check(w.seed, w.seeds, w.trace);
        return 0;
    }
    if (t.seconds > 0) {
        return run_timed(&w, t.seconds);
    }
    if (t.hunt) {
        return seed_search_seeds(&w) != 0;
    }
    return t.shrink ? shrink(&w) : run_seeds(&w);
}
