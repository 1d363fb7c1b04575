/*
 * members.c - simulates SWIM on many nodes in one process, in virtual time.
 *
 * It first checks that mutants are detected and shrunk. It then runs clusters under random faults
 * and checks invariants, convergence and determinism. Measurements come last (swim_metrics.h).
 *
 * usage: members [option...]
 *   --full             more seeds, all measurements, 5,000 nodes
 *   --page FILE        with --full: writes the figures there
 *   --only WORD        only the measurement of this name; "trials": only the clusters under faults
 *   --first N          the first seed
 *   --trials N         how many seeds
 *   --jobs N           processes at a time
 * one run, as a failure prints it:
 *   --seed N           the seed
 *   --nodes N          the number of nodes
 *   --until SECONDS    fail if the nodes do not agree by then
 *   --keep N,N...      keep only these faults of the plan; or "none"
 *   --plain            nodes know each other from the start; messages are not encoded
 *   --bug NAME         a mutant: lies, forget
 *   --trace            print all events
 */
#include "effort.h"
#include "engine/process_pool.h"
#include "swim/swim_metrics.h"
#include "swim/swim_trial.h"
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TRIALS      effort(20, 100)
#define TRIALS_FULL 5000
#define BATCH       500

struct options {
    struct swim_metrics metrics;
    const char *page;
    uint64_t first;
    unsigned trials;
    /* One run. */
    bool one, trace, plain;
    struct plan plan;
    uint64_t keep;
    unsigned nodes;
    const char *bug;
    usec_t until;
};

static void __attribute__((noreturn, format(printf, 1, 2)))
fail(const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    fprintf(stderr, "members: ");
    vfprintf(stderr, fmt, args);
    fputc('\n', stderr);
    va_end(args);
    exit(1);
}

/* -- mutants ----------------------------------------------------------------------------------- */

static void
mutant_add(struct plan *p, const char *bug)
{
    if (strcmp(bug, "lies") == 0) {
        p->fault[p->count++] = (struct fault){ .kind = FAULT_LIES,
                                               .nodes = { .kind = NODES_ONE, .number = 1 },
                                               .at = 2 * USEC_PER_SEC,
                                               .until = p->quiet };
    } else if (strcmp(bug, "forget") == 0) {
        p->forget = true;
        p->joining = false; /* otherwise some nodes never meet */
    } else {
        fail("unknown mutant '%s'", bug);
    }
}

/* -- self-tests -------------------------------------------------------------------------------- */

static void
test_events(void)
{
    struct event_queue e = { 0 };
    struct event ev, before = { .at = -1 };
    struct rng r;
    unsigned taken = 0;

    rng_init(&r, 1);
    for (unsigned i = 0; i < 5000; i++) {
        event_queue_add(&e, (struct event){ .at = (usec_t)rng_below(&r, 500), .node = i });
        if (i % 3 == 0 && event_queue_take(&e, &ev)) {
            taken++;
        }
    }
    while (event_queue_take(&e, &ev)) {
        assert(ev.at > before.at || (ev.at == before.at && ev.order > before.order));
        before = ev;
        taken++;
    }
    assert(taken == 5000);
    event_queue_fini(&e);
}

static void
test_wire(void)
{
    struct fault f = { .kind = FAULT_LOSS,
                       .nodes = { .kind = NODES_ONE, .number = 1 },
                       .peers = { .kind = NODES_ALL },
                       .p = 0.25 };
    struct fault cut = { .kind = FAULT_PARTITION, .nodes = { .kind = NODES_FIRST, .number = 2 } };
    unsigned arrived = 0;
    struct sim_latency w;
    struct rng r;
    usec_t delay[2];

    rng_init(&r, 1);
    sim_latency_init(&w, 4);
    sim_latency_begin(&w, &f);
    for (unsigned i = 0; i < 10000; i++) {
        arrived += sim_latency_datagram(&w, &r, 1, 2, delay);
        assert(sim_latency_datagram(&w, &r, 2, 1, delay) == 1 && delay[0] >= 200 &&
               delay[0] <= 1000);
    }
    assert(arrived > 7300 && arrived < 7700);
    sim_latency_end(&w, &f);
    sim_latency_begin(&w, &cut);
    assert(sim_latency_datagram(&w, &r, 0, 1, delay) == 1 &&
           sim_latency_datagram(&w, &r, 2, 3, delay) == 1);
    assert(sim_latency_datagram(&w, &r, 1, 2, delay) == 0 &&
           sim_latency_datagram(&w, &r, 2, 1, delay) == 0);
    assert(sim_latency_connect(&w, &r, 0, 3) == WIRE_NEVER &&
           sim_latency_connect(&w, &r, 0, 1) != WIRE_NEVER);
}

/* Checks that a mutant is detected, and that its run shrinks to a few faults. */
static void
test_bug(const char *bug, unsigned seeds, unsigned faults)
{
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct plan plan;
        uint64_t keep;
        struct swim_trial t;

        plan_draw(&plan, seed, 0);
        mutant_add(&plan, bug);
        keep = ((uint64_t)1 << plan.count) - 1;
        swim_trial_run_apart(&t, &plan);
        if (!t.failed) {
            continue;
        }
        swim_trial_shrink(&plan, &keep);
        swim_trial_run_apart(&t, &plan);
        printf("members: mutant '%s' detected with seed %" PRIu64
               ", shrunk to %u faults and %u nodes: %s\n",
               bug, seed, plan.count, plan.nodes, t.why);
        if (!t.failed || plan.count > faults) {
            swim_trial_report(&plan, keep, &t, stderr);
            fail("mutant '%s' needs more than %u faults", bug, faults);
        }
        return;
    }
    fail("mutant '%s' survives %u seeds", bug, seeds);
}

/* -- random faults ----------------------------------------------------------------------------- */

/* Regression seeds. */
static const uint64_t found[] = {
    2317, /* a node that survived three others suspected them forever */
};

/* One in this many runs is repeated: the trace hash must be the same. */
#define TWICE 8

struct batch {
    uint64_t first;
};

static void
batch_one(unsigned i, void *result, const void *arg)
{
    const struct batch *b = arg;
    struct swim_trial *t = result, again;
    struct plan plan;

    plan_draw(&plan, b->first + i, 0);
    swim_trial_run(t, &plan, NULL);
    if (i % TWICE == 0 && !t->failed) {
        swim_trial_run(&again, &plan, NULL);
        if (again.hash != t->hash) {
            t->failed = true;
            snprintf(t->why, sizeof t->why, "not deterministic: the second run differs");
        }
    }
}

static void __attribute__((noreturn))
show_failure(uint64_t seed)
{
    struct plan plan;
    uint64_t keep;
    struct swim_trial t;

    plan_draw(&plan, seed, 0);
    keep = ((uint64_t)1 << plan.count) - 1;
    swim_trial_run_apart(&t, &plan);
    if (t.failed) {
        swim_trial_report(&plan, keep, &t, stderr);
        fprintf(stderr, "members: shrinking\n");
        swim_trial_shrink(&plan, &keep);
        swim_trial_run_apart(&t, &plan);
        swim_trial_report(&plan, keep, &t, stderr);
    }
    fail("seed %" PRIu64 " failed", seed);
}

static int
compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

static void
run_found(void)
{
    for (size_t i = 0; i < sizeof found / sizeof found[0]; i++) {
        struct plan plan;
        struct swim_trial t;

        plan_draw(&plan, found[i], 0);
        swim_trial_run_apart(&t, &plan);
        if (t.failed) {
            show_failure(found[i]);
        }
    }
}

static void
run_trials(const struct options *o, FILE *page)
{
    struct swim_trial *t = calloc(o->trials, sizeof *t);
    double *agreed = calloc(o->trials, sizeof *agreed);
    struct swim_cluster_figures sum = { 0 };
    uint64_t hash = 0;

    if (!t || !agreed) {
        abort();
    }
    for (unsigned i = 0; i < o->trials; i += BATCH) {
        unsigned n = o->trials - i < BATCH ? o->trials - i : BATCH;
        struct batch b = { .first = o->first + i };
        unsigned died = process_pool_run(o->metrics.jobs, n, sizeof *t, t + i, batch_one, &b);

        for (unsigned k = i; k < i + n; k++) {
            if (t[k].failed || k == i + died) {
                show_failure(o->first + k);
            }
            agreed[k] = t[k].agreed;
            hash = hash * 31 + t[k].hash;
            sum.events += t[k].figures.events;
            sum.datagrams += t[k].figures.datagrams;
            sum.suspicions += t[k].figures.suspicions;
            sum.deaths += t[k].figures.deaths;
            sum.returned += t[k].figures.returned;
            sum.accused += t[k].figures.accused;
        }
    }
    qsort(agreed, o->trials, sizeof *agreed, compare_doubles);
    for (FILE *out = stdout; out; out = out == page ? NULL : page) {
        fprintf(out, "%s%u seeds from %" PRIu64 ": %" PRIu64 " events, %" PRIu64 " datagrams, %"
                PRIu64 " suspicions, %" PRIu64 " deaths, %" PRIu64 " returns, %" PRIu64
                " refutations; all agreed %.2f s after the last fault in half of the runs, "
                "%.1f s in 99 %%, %.1f s in the worst; hash %016" PRIx64 "\n",
                out == page ? "" : "members: ", o->trials, o->first, sum.events, sum.datagrams,
                sum.suspicions, sum.deaths, sum.returned, sum.accused, agreed[o->trials / 2],
                agreed[o->trials * 99 / 100], agreed[o->trials - 1], hash);
    }
    fflush(stdout);
    free(agreed);
    free(t);
}

static int
run_one(struct options *o)
{
    struct plan plan, kept;
    struct swim_trial t;

    plan_draw(&plan, o->plan.seed, o->nodes);
    if (o->bug) {
        mutant_add(&plan, o->bug);
    }
    kept = plan;
    kept.count = 0;
    for (unsigned i = 0; i < plan.count; i++) {
        if (o->keep >> i & 1) {
            kept.fault[kept.count++] = plan.fault[i];
        }
    }
    if (o->plain) {
        kept.joining = kept.codec = false;
    }
    kept.until = o->until;
    swim_trial_run(&t, &kept, o->trace ? stdout : NULL);
    if (t.failed) {
        swim_trial_report(&kept, o->keep & (((uint64_t)1 << plan.count) - 1), &t, stderr);
    }
    printf("members: seed %" PRIu64 ", %u nodes, %u faults: %s, agreed after %.2f s, hash %016"
           PRIx64 "\n", kept.seed, kept.nodes, kept.count, t.failed ? "FAILED" : "ok", t.agreed,
           t.hash);
    return t.failed;
}

/* -- the command line -------------------------------------------------------------------------- */

static uint64_t
parse_keep(const char *s)
{
    uint64_t ret = 0;

    while (*s >= '0' && *s <= '9') {
        char *end;

        ret |= (uint64_t)1 << (strtoul(s, &end, 10) & 63);
        s = *end == ',' ? end + 1 : end;
    }
    return ret;
}

static void
parse_options(struct options *o, char **argv)
{
    for (char **a = argv + 1; *a; a++) {
        const char *name = *a, *value = a[1] ? a[1] : "";

        if (strcmp(name, "--full") == 0) {
            o->metrics.full = true;
            continue;
        } else if (strcmp(name, "--plain") == 0) {
            o->plain = true;
            continue;
        } else if (strcmp(name, "--trace") == 0) {
            o->trace = true;
            continue;
        } else if (strcmp(name, "--page") == 0) {
            o->page = value;
        } else if (strcmp(name, "--only") == 0) {
            o->metrics.only = value;
        } else if (strcmp(name, "--first") == 0) {
            o->first = strtoull(value, NULL, 0);
        } else if (strcmp(name, "--trials") == 0) {
            o->trials = (unsigned)strtoul(value, NULL, 0);
        } else if (strcmp(name, "--jobs") == 0) {
            o->metrics.jobs = (unsigned)strtoul(value, NULL, 0);
        } else if (strcmp(name, "--seed") == 0) {
            o->plan.seed = strtoull(value, NULL, 0);
            o->one = true;
        } else if (strcmp(name, "--nodes") == 0) {
            o->nodes = (unsigned)strtoul(value, NULL, 0);
        } else if (strcmp(name, "--until") == 0) {
            o->until = (usec_t)(strtod(value, NULL) * 1e6);
        } else if (strcmp(name, "--keep") == 0) {
            o->keep = parse_keep(value);
        } else if (strcmp(name, "--bug") == 0) {
            o->bug = value;
        } else {
            fail("unknown option %s", name);
        }
        if (!*value) {
            fail("%s needs a value", name);
        }
        a++;
    }
}

/* The page's section on the model checker. */
static const char page_model[] =
    "\n"
    "## Model checking of ring changes\n"
    "\n"
    "`t/model/places` explores all event orders for two or three nodes and one key. It searches "
    "breadth-first up to a state limit, then takes random walks. `contrib/check seeds` visits a"
    " few thousand states per scenario, `make model` 300,000. src/membership, views and rings are"
    " the real code. SWIM, the voters and the workers are models; `--facts 1` runs without voters. "
    "Each rule in t/model/workers.c names the function it models; change both together.\n"
    "\n"
    "Scenarios: a node crashes and returns, is wrongly declared dead, joins, stops temporarily or"
    " leaves; records are dropped; a majority poll times out. They use levels `one` "
    "and `all`, and one or two workers.\n"
    "\n"
    "Invariants:\n"
    "\n"
    "- No node returns a value older than an acknowledged write. At level `one`, writes that only"
    " a crashed node stored are exempt.\n"
    "- A key never has two primaries under the same ring entries.\n"
    "- A resync never restores a replaced value.\n"
    "- Without further faults, all nodes agree on the ring and serve. The replicas store the "
    "newest version that any running node had, and no other copy remains. "
    "This is checked on a sample of states.\n"
    "\n"
    "The handoff of an unverified record to its primary is one atomic step. The invariants need "
    "it, because that record may be the only one with the newest version. Six mutants each omit "
    "one rule, and each must be detected.\n"
    "\n"
    "At level `one`, a node that has missed a write can become the primary before it learns of "
    "that. It serves the older value until the former primary has handed the newer one off, so "
    "these scenarios check only the final state.\n"
    "\n"
    "Not modelled: evictions, notes on removals, repairs, offers and their verdicts, the timeout "
    "of the ring barrier, clock skew, "
    "`flush_all`, lasting partitions, frames that arrive during a loop iteration, and the loss of"
    " both owners of a key. These levels have no leases, so a deposed node may return old values "
    "until it learns of that. Its writes, and those of a minority, need only become visible "
    "eventually.\n";

/* Buffers the page until the end, so an interrupted run keeps the old one. */
static FILE *
page_open(const char *name, char **text, size_t *size)
{
    FILE *page = name ? open_memstream(text, size) : NULL;

    if (page) {
        fprintf(page,
                "# Results of the simulators\n\n"
                "Generated by `make sim` (t/sim/members.c). Many instances of src/cluster/swim.c "
                "run in one process, in virtual time. Simulated links take 0.2 to 1 ms one way. "
                "Seeds are fixed, so the same code gives the same figures, except for memory.\n\n"
                "## Faults\n\n"
                "Clusters of 3 to 32 nodes run for 10 to 60 s under loss, delay, duplicates, "
                "one-way blocks, partitions, blocked I/O, stopped processes, crashes, restarts "
                "with a wrong clock, and leaves. Invariants are checked after every step. In the "
                "end all nodes must agree and gossip must stop.\n\n");
    }
    return page;
}

static void
page_close(FILE *page, const char *name, char **text, const size_t *size)
{
    FILE *out = fopen(name, "w");
    bool ok = fputs(page_model, page) >= 0 && fclose(page) == 0 && out &&
              fwrite(*text, 1, *size, out) == *size;

    if ((out && fclose(out) != 0) || !ok) {
        fail("cannot write %s", name);
    }
    free(*text);
}

int
main(int argc, char **argv)
{
    struct options o = { .first = 1, .keep = UINT64_MAX };
    char *text = NULL;
    size_t size = 0;

    (void)argc;
    o.metrics.jobs = process_pool_jobs();
    if (getenv("SOAK_SECONDS")) {
        o.first = (uint64_t)getpid() << 16; /* each soak uses new seeds */
    }
    parse_options(&o, argv);
    if (o.one) {
        return run_one(&o);
    }
    o.trials = o.trials ? o.trials : o.metrics.full ? TRIALS_FULL : TRIALS;
    o.metrics.page = page_open(o.page, &text, &size);
    if (!o.metrics.only) {
        test_events();
        test_wire();
        test_bug("lies", 20, 1);
        test_bug("forget", 200, 3);
    }
    if (!o.metrics.only || strcmp(o.metrics.only, "trials") == 0) {
        run_found();
        run_trials(&o, o.metrics.page);
    }
    if (getenv("SOAK_SECONDS")) {
        return 0; /* the measurements use fixed seeds */
    }
    if (effort_is_long() || o.metrics.full || o.metrics.only) {
        swim_metrics_run(&o.metrics);
    }
    if (o.metrics.page) {
        page_close(o.metrics.page, o.page, &text, &size);
    }
    printf("members: %u measurements within their limits, %u not\n", o.metrics.passed,
           o.metrics.failed);
    return o.metrics.failed > 0;
}
