#include "swim_trial.h"

#include "../engine/process_pool.h"
#include <inttypes.h>
#include <math.h>
#include <string.h>

#define LOOK_EVERY  (250 * USEC_PER_MSEC)
#define DRAIN_TIME  (60 * USEC_PER_SEC)
#define DRAIN_WATCH 20 /* probe intervals */
/* A probe and its ack make two; push/pull and rejoin attempts send no datagrams. */
#define QUIET_PACKETS 2.3

/* Returns the longest suspicion timeout at a healthy node. */
static usec_t
suspicion_max(const struct swim_config *c, unsigned nodes)
{
    double scale = nodes > 10 ? log10(nodes) : 1;

    return (usec_t)(scale * c->alpha * c->beta * (double)c->probe_interval);
}

static usec_t
agree_bound(const struct plan *p, const struct swim_config *c)
{
    /* A slow member probes each other one once in 8 * (2 n - 1) intervals at worst. */
    return 60 * USEC_PER_SEC + 8 * c->probe_interval * p->nodes + 8 * suspicion_max(c, p->nodes) +
           4 * c->rejoin_interval;
}

static uint64_t
datagrams_sent(const struct swim_cluster *w)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < w->config.nodes; i++) {
        sum += w->node[i].sent;
    }
    return sum;
}

/* After convergence, checks that gossip stops and traffic returns to the idle level. */
static void
trial_drain(struct swim_trial *t, struct swim_cluster *w)
{
    usec_t interval = w->config.swim.probe_interval;
    unsigned running = 0;
    uint64_t before;
    char why[128];

    for (unsigned i = 0; i < w->config.nodes; i++) {
        running += swim_cluster_runs(w, i);
    }
    swim_cluster_run(w, w->now + DRAIN_TIME);
    before = datagrams_sent(w);
    swim_cluster_run(w, w->now + DRAIN_WATCH * interval);
    if (w->failed[0] || running < 2) {
        return;
    }
    t->packets = (double)(datagrams_sent(w) - before) / DRAIN_WATCH / running;
    if (t->packets > QUIET_PACKETS) {
        swim_cluster_fail(w, "%.2f datagrams per probe interval and node when idle",
                          t->packets);
    }
    if (!swim_cluster_agrees(w, why, sizeof why)) {
        swim_cluster_fail(w, "nodes diverged a minute after convergence: %s", why);
    }
}

void
swim_trial_run(struct swim_trial *t, const struct plan *plan, FILE *trace)
{
    struct swim_cluster_config c = { .nodes = plan->nodes,
                              .seed = plan->seed,
                              .joining = plan->joining,
                              .codec = plan->codec,
                              .own_infos = plan->codec,
                              .digests = plan->seed % 2,
                              .refuses = plan->seed / 2 % 2,
                              .check = true,
                              .trace = trace };
    struct swim_cluster w;
    char why[128] = "";
    usec_t bound;

    memset(t, 0, sizeof *t);
    profile_config(&c.swim, plan->profile);
    if (plan->forget) {
        c.swim.rejoin_interval = 365 * 24 * 3600 * USEC_PER_SEC;
    }
    bound = plan->quiet + agree_bound(plan, &c.swim);
    bound = plan->until ? plan->until : bound;
    bound = plan->forget ? plan->quiet + 200 * USEC_PER_SEC : bound;
    swim_cluster_init(&w, &c, plan);
    swim_cluster_run(&w, plan->quiet + 1);
    while (!w.failed[0] && !swim_cluster_agrees(&w, why, sizeof why)) {
        if (w.now >= bound) {
            swim_cluster_fail(&w, "%.0f s after the last fault: %s",
                              (double)(w.now - plan->quiet) / 1e6, why);
        }
        swim_cluster_run(&w, w.now + LOOK_EVERY);
    }
    t->agreed = (double)(w.now - plan->quiet) / 1e6;
    if (!w.failed[0]) {
        trial_drain(t, &w);
    }
    t->hash = w.hash;
    t->figures = w.figures;
    t->failed = w.failed[0] != '\0';
    if (t->failed) {
        snprintf(t->why, sizeof t->why, "at %.6f s: %.450s", (double)w.now / 1e6, w.failed);
    }
    swim_cluster_fini(&w);
}

static void
trial_child(unsigned i, void *result, const void *arg)
{
    (void)i;
    swim_trial_run(result, arg, NULL);
}

void
swim_trial_run_apart(struct swim_trial *t, const struct plan *plan)
{
    if (process_pool_run(1, 1, sizeof *t, t, trial_child, plan) == 0) {
        *t = (struct swim_trial){ .failed = true, .crashed = true };
        snprintf(t->why, sizeof t->why, "the process ended");
    }
}

static bool
plan_fails(const struct plan *p)
{
    struct swim_trial t;

    swim_trial_run_apart(&t, p);
    return t.failed;
}

static bool
shrink_faults(struct plan *plan, uint64_t *keep, unsigned *number)
{
    bool smaller = false;

    for (unsigned i = plan->count; i > 0; i--) {
        struct plan less = *plan;
        unsigned left = less.count - i;

        memmove(&less.fault[i - 1], &less.fault[i], left * sizeof less.fault[0]);
        less.count--;
        if (plan_fails(&less)) {
            *plan = less;
            *keep &= ~((uint64_t)1 << number[i - 1]);
            memmove(&number[i - 1], &number[i], left * sizeof *number);
            smaller = true;
        }
    }
    return smaller;
}

static bool
shrink_nodes(struct plan *plan)
{
    for (unsigned n = plan->nodes / 2 > 3 ? plan->nodes / 2 : 3; n < plan->nodes; n++) {
        struct plan less = *plan;

        less.nodes = n;
        if (plan_fails(&less)) {
            *plan = less;
            return true;
        }
    }
    return false;
}

void
swim_trial_shrink(struct plan *plan, uint64_t *keep)
{
    unsigned number[PLAN_FAULTS_MAX];
    struct plan less = *plan;
    bool again = true;

    for (unsigned i = 0; i < plan->count; i++) {
        number[i] = i;
    }
    while (again) {
        again = shrink_faults(plan, keep, number);
        again |= shrink_nodes(plan);
    }
    less = *plan;
    less.joining = less.codec = false;
    if (plan_fails(&less)) {
        *plan = less;
    }
}

void
swim_trial_report(const struct plan *plan, uint64_t keep, const struct swim_trial *t, FILE *out)
{
    static const char *const profile[] = { "default", "lan", "fast" };
    const char *comma = "";

    fprintf(out, "seed %" PRIu64 ", %u nodes, profile %s, quiet from %.3f s: %s\n", plan->seed,
            plan->nodes, profile[plan->profile], (double)plan->quiet / 1e6, t->why);
    for (unsigned i = 0; i < plan->count; i++) {
        fprintf(out, "    ");
        fault_print(&plan->fault[i], plan->nodes, out);
    }
    fprintf(out, "repeat with: t/sim/members --seed %" PRIu64 " --nodes %u --keep ", plan->seed,
            plan->nodes);
    for (unsigned i = 0; i < 64; i++) {
        if (keep >> i & 1) {
            fprintf(out, "%s%u", comma, i);
            comma = ",";
        }
    }
    fprintf(out, "%s%s%s --trace\n", *comma ? "" : "none",
            plan->joining || plan->codec ? "" : " --plain", plan->forget ? " --bug forget" : "");
}
