/*
 * swim_metrics.c - implements the measurements of swim_metrics.h.
 *
 * Each gate has a table of cases, runs them in several processes and checks the means. Seeds are
 * fixed, so a gate fails only after a code change.
 */
#include "swim_metrics.h"

#include "../engine/process_pool.h"
#include "swim_cluster.h"
#include <inttypes.h>
#include <malloc.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NEVER (-1.0)

/* -- printing ---------------------------------------------------------------------------------- */

/* Prints a line, also to the page if there is one. */
static void __attribute__((format(printf, 2, 3)))
say(struct swim_metrics *g, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    vprintf(fmt, args);
    va_end(args);
    putchar('\n');
    fflush(stdout);
    if (g->page) {
        va_start(args, fmt);
        vfprintf(g->page, fmt, args);
        va_end(args);
        fputc('\n', g->page);
    }
}

/* Counts a check. Returns "met" or "**not met**". */
static const char *
verdict(struct swim_metrics *g, bool ok)
{
    g->passed += ok;
    g->failed += !ok;
    return ok ? "met" : "**not met**";
}

/* True if within 10 % plus twice the standard error of x. */
static bool
near(double x, double error, double wanted)
{
    return fabs(x - wanted) <= 0.1 * wanted + 2 * error;
}

static double
seconds(usec_t t)
{
    return (double)t / 1e6;
}

/* -- samples ----------------------------------------------------------------------------------- */

struct samples {
    double *x;
    unsigned count;
};

static int
compare_doubles(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

static double
mean(const struct samples *s)
{
    double sum = 0;

    for (unsigned i = 0; i < s->count; i++) {
        sum += s->x[i];
    }
    return s->count ? sum / s->count : NEVER;
}

/* The standard error of the mean. */
static double
mean_error(const struct samples *s)
{
    double m = mean(s), sum = 0;

    for (unsigned i = 0; i < s->count; i++) {
        sum += (s->x[i] - m) * (s->x[i] - m);
    }
    return s->count > 1 ? sqrt(sum / (s->count - 1) / s->count) : 0;
}

/* Sorts the samples as a side effect. */
static double
p99(const struct samples *s)
{
    if (s->count == 0) {
        return NEVER;
    }
    qsort(s->x, s->count, sizeof s->x[0], compare_doubles);
    return s->x[(unsigned)ceil(0.99 * s->count) - 1];
}

static void *
need(void *p)
{
    if (!p) {
        abort();
    }
    return p;
}

/* -- failure detection ------------------------------------------------------------------------- */

struct crash_case {
    unsigned nodes;
    enum plan_profile profile;
    unsigned alpha; /* 0: the profile's */
    bool awareness; /* the page reports the awareness score */
    bool refuses;   /* only the process ends: its machine refuses connections */
};

struct crash_run {
    double first_suspect, all_suspect, first_dead, all_dead; /* s after the crash, or NEVER */
    unsigned awareness;                                      /* the highest at any node */
    uint64_t hash;
};

struct crash_ctx {
    struct crash_run *run;
    unsigned victim;
    usec_t   crashed;
    unsigned suspects, deaths;
    bool    *suspected;
};

static void
crash_change(struct swim_cluster *w, unsigned observer, const struct swim_change *c)
{
    struct crash_ctx *x = w->config.ctx;
    double now = seconds(w->now - x->crashed);

    if (x->crashed == 0 || c->id != swim_cluster_id(x->victim) ||
        (c->kind != SWIM_SUSPECTED && c->kind != SWIM_DIED)) {
        return;
    }
    if (!x->suspected[observer]) {
        x->suspected[observer] = true;
        x->run->first_suspect = x->suspects == 0 ? now : x->run->first_suspect;
        if (++x->suspects == w->config.nodes - 1) {
            x->run->all_suspect = now;
        }
    }
    if (c->kind == SWIM_DIED) {
        x->run->first_dead = x->deaths == 0 ? now : x->run->first_dead;
        if (++x->deaths == w->config.nodes - 1) {
            x->run->all_dead = now;
        }
    }
}

static void
case_config(const struct crash_case *k, unsigned seed, struct swim_cluster_config *ret)
{
    *ret =
        (struct swim_cluster_config){ .nodes = k->nodes, .seed = seed + 1, .refuses = k->refuses };
    profile_config(&ret->swim, k->profile);
    ret->swim.alpha = k->alpha ? k->alpha : ret->swim.alpha;
}

static void
crash_call(struct swim_cluster *w, uint64_t number)
{
    struct crash_ctx *x = w->config.ctx;

    (void)number;
    x->victim = (unsigned)rng_below(&w->rng, w->config.nodes);
    x->crashed = w->now;
    swim_cluster_crash(w, x->victim);
}

static void
crash_one(unsigned i, void *result, const void *arg)
{
    const struct crash_case *k = arg;
    struct crash_ctx x = { .run = result };
    struct swim_cluster_config c;
    struct swim_cluster w;
    usec_t at;

    *x.run = (struct crash_run){ NEVER, NEVER, NEVER, NEVER, 0, 0 };
    case_config(k, i, &c);
    c.on_change = crash_change;
    c.on_call = crash_call;
    c.ctx = &x;
    x.suspected = need(calloc(k->nodes, 1));
    swim_cluster_init(&w, &c, NULL);
    at = 20 * c.swim.probe_interval;
    swim_cluster_call(&w, at + (usec_t)rng_below(&w.rng, (uint64_t)(10 * c.swim.probe_interval)),
                      0);
    while (x.deaths < k->nodes - 1 && w.now < at + 300 * c.swim.probe_interval) {
        swim_cluster_run(&w, w.now + c.swim.probe_interval);
        for (unsigned n = 0; n < k->nodes && w.now > at; n++) {
            unsigned a = w.node[n].swim ? swim_awareness(w.node[n].swim) : 0;

            x.run->awareness = a > x.run->awareness ? a : x.run->awareness;
        }
    }
    x.run->hash = w.hash;
    swim_cluster_fini(&w);
    free(x.suspected);
}

struct crash_figures {
    unsigned runs, complete;
    double suspect, suspect_error, suspect_p99, spread, verdict, verdict_error, dead, dead_p99;
    double awareness;
};

static struct samples
crash_samples(const struct crash_run *run, unsigned runs, size_t end, size_t begin)
{
    struct samples s = { .x = need(calloc(runs, sizeof *s.x)) };

    for (unsigned i = 0; i < runs; i++) {
        double to = *(const double *)((const char *)&run[i] + end);
        double from = begin == SIZE_MAX ? 0 : *(const double *)((const char *)&run[i] + begin);

        if (to >= 0 && from >= 0) {
            s.x[s.count++] = to - from;
        }
    }
    return s;
}

static struct crash_figures
crash_measure(const struct swim_metrics *g, const struct crash_case *k, unsigned runs)
{
    struct crash_run *run = need(calloc(runs, sizeof *run));
    struct crash_figures f = { .runs = process_pool_run(g->jobs, runs, sizeof *run, run, crash_one,
                                                        k) };
    struct samples s;

    s = crash_samples(run, f.runs, offsetof(struct crash_run, first_suspect), SIZE_MAX);
    f.suspect = mean(&s);
    f.suspect_error = mean_error(&s);
    f.suspect_p99 = p99(&s);
    free(s.x);
    s = crash_samples(run, f.runs, offsetof(struct crash_run, all_suspect),
                      offsetof(struct crash_run, first_suspect));
    f.spread = mean(&s);
    free(s.x);
    s = crash_samples(run, f.runs, offsetof(struct crash_run, first_dead),
                      offsetof(struct crash_run, first_suspect));
    f.verdict = mean(&s);
    f.verdict_error = mean_error(&s);
    free(s.x);
    s = crash_samples(run, f.runs, offsetof(struct crash_run, all_dead), SIZE_MAX);
    f.complete = s.count;
    f.dead = mean(&s);
    f.dead_p99 = p99(&s);
    free(s.x);
    for (unsigned i = 0; i < f.runs; i++) {
        f.awareness += (double)run[i].awareness / f.runs;
    }
    free(run);
    return f;
}

/* Checks detection times against theory, with memberlist's LAN parameters. */
static void
gate_identities(struct swim_metrics *g)
{
    /* spread: of the reference model; 0: not given */
    static const struct { unsigned nodes, runs, few; double spread; bool hold; } row[] = {
        { 3, 500, 0, 0.03, false }, { 5, 500, 0, 0.13, false }, { 10, 1000, 200, 0.22, true },
        { 32, 500, 100, 0.40, true }, { 100, 300, 40, 0.55, true }, { 1000, 20, 0, 0.83, true },
    };

    say(g, "\n## Detection times compared with theory\n");
    say(g, "memberlist's LAN parameters: probes every 1 s, timeout 0.5 s, gossip to 3 nodes every "
           "0.2 s, alpha 4, beta 6. One node crashes. Times are in seconds.\n");
    say(g,
        "| nodes | runs | first suspicion, mean (p99) | 2 intervals +-10 %% | from then until all "
        "suspect it | at most the model +10 %% | first suspicion to first declared dead | alpha x "
        "max(1, log10 n) +-10 %% | declared dead by all, mean (p99) | highest awareness |");
    say(g, "|---|---|---|---|---|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct crash_case k = { .nodes = row[i].nodes, .profile = PROFILE_LAN };
        unsigned runs = g->full ? row[i].runs : row[i].few;
        double wanted = 4 * (k.nodes > 10 ? log10(k.nodes) : 1);
        struct crash_figures f;

        if (runs == 0) {
            continue;
        }
        f = crash_measure(g, &k, runs);
        say(g,
            "| %u | %u | %.2f (%.1f) | %s | %.2f | %.2f %s | %.2f | %.2f %s | %.2f (%.1f) | "
            "%.2f |",
            k.nodes, f.runs, f.suspect, f.suspect_p99,
            row[i].hold ? verdict(g, near(f.suspect, f.suspect_error, 2)) : "-", f.spread,
            row[i].spread,
            row[i].hold ? verdict(g, f.spread > 0 && f.spread <= 1.1 * row[i].spread) : "-",
            f.verdict, wanted,
            row[i].hold ? verdict(g, near(f.verdict, f.verdict_error, wanted)) : "-", f.dead,
            f.dead_p99, f.awareness);
        if (f.complete < runs) {
            say(g, "\n%u of %u crashes were detected by all nodes: %s\n", f.complete, runs,
                verdict(g, false));
        }
    }
}

/* Checks the detection time of the default profile. */
static void
gate_death(struct swim_metrics *g)
{
    static const struct { unsigned nodes, runs, few; double within; } row[] = {
        { 3, 300, 0, 0 }, { 10, 1000, 200, 3 }, { 100, 200, 10, 0 }, { 1000, 30, 0, 7 },
    };
    struct swim_config c;

    profile_config(&c, PROFILE_DEFAULT);
    say(g, "\n## A host fails, default profile\n");
    say(g,
        "Probes every %.1f s, timeout %.2f s, gossip to %u nodes every %.1f s, alpha %u, beta %u. "
        "Times are seconds from the crash until every other node has declared it dead.\n",
        seconds(c.probe_interval), seconds(c.probe_timeout), c.fanout, seconds(c.gossip_interval),
        c.alpha, c.beta);
    say(g, "| nodes | alpha | runs | first suspicion | declared dead by all: mean | p99 | 3 s at "
           "10, 7 s at 1,000 nodes |");
    say(g, "|---|---|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        for (unsigned alpha = 3; alpha <= 4; alpha++) {
            struct crash_case k = { .nodes = row[i].nodes, .alpha = alpha };
            unsigned runs = g->full ? row[i].runs : row[i].few;
            bool ours = alpha == c.alpha;
            struct crash_figures f;

            if (runs == 0 || (!ours && !g->full)) {
                continue;
            }
            f = crash_measure(g, &k, runs);
            say(g, "| %u | %u%s | %u | %.2f | %.2f | %.2f | %s |", k.nodes, alpha,
                ours ? " (default)" : "", f.runs, f.suspect, f.dead, f.dead_p99,
                row[i].within == 0            ? "-"
                : ours                        ? verdict(g, f.dead <= row[i].within)
                : f.dead <= row[i].within     ? "would be met"
                                              : "would not be met");
        }
    }
}

/* Likewise if only the process ends. */
static void
gate_refused(struct swim_metrics *g)
{
    static const struct { unsigned nodes, runs, few; } row[] = {
        { 3, 1000, 200 }, { 10, 1000, 200 }, { 100, 200, 20 }, { 1000, 20, 0 },
    };

    say(g, "\n## A process crashes, default profile\n");
    say(g, "Its host is up and refuses connections. Every other node notices that within 20 ms, "
           "when it reconnects its data link. Times are milliseconds from the crash.\n");
    say(g,
        "| nodes | runs | first suspicion | declared dead by all: mean | p99 | p99 within 50 ms |");
    say(g, "|---|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct crash_case k = { .nodes = row[i].nodes, .refuses = true };
        unsigned runs = g->full ? row[i].runs : row[i].few;
        struct crash_figures f;

        if (runs > 0) {
            f = crash_measure(g, &k, runs);
            say(g, "| %u | %u | %.1f | %.1f | %.1f | %s |", k.nodes, f.runs, 1000 * f.suspect,
                1000 * f.dead, 1000 * f.dead_p99,
                verdict(g, f.complete == runs && f.dead_p99 <= 0.05));
        }
    }
}

/* -- idle traffic ------------------------------------------------------------------------------ */

struct idle_case {
    unsigned nodes;
    enum plan_profile profile;
    double loss;
    usec_t warm, watch;
};

struct idle_run {
    double packets;          /* per probe interval and node */
    double packets_second;   /* per second and node */
    double bytes;            /* of datagrams sent, per second and node */
    double stream;           /* likewise of push/pull, as the daemon does it */
    double stream_whole;     /* likewise if full states were exchanged each time */
    double memory;           /* bytes per member at each node */
    double speed;            /* events per second */
    double changes;
};

static void
idle_watch(const struct idle_case *k, bool digests, struct idle_run *r)
{
    struct swim_cluster_config c = {
        .nodes = k->nodes, .seed = 1, .digests = digests, .loss = k->loss
    };
    uint64_t packets = 0, bytes = 0, stream = 0, events;
    struct timespec begin, end;
    struct swim_cluster w;

    profile_config(&c.swim, k->profile);
    swim_cluster_init(&w, &c, NULL);
    swim_cluster_run(&w, k->warm);
    for (unsigned i = 0; i < k->nodes; i++) {
        packets -= w.node[i].sent;
        bytes -= w.node[i].sent_bytes;
        stream -= w.node[i].stream_bytes;
    }
    events = w.figures.events;
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &begin);
    swim_cluster_run(&w, k->warm + k->watch);
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &end);
    for (unsigned i = 0; i < k->nodes; i++) {
        packets += w.node[i].sent;
        bytes += w.node[i].sent_bytes;
        stream += w.node[i].stream_bytes;
    }
    if (digests) {
        r->stream = (double)stream / seconds(k->watch) / k->nodes;
    } else {
        double took = (double)(end.tv_sec - begin.tv_sec) +
                      (double)(end.tv_nsec - begin.tv_nsec) / 1e9;

        r->packets_second = (double)packets / seconds(k->watch) / k->nodes;
        r->packets = r->packets_second * seconds(c.swim.probe_interval);
        r->bytes = (double)bytes / seconds(k->watch) / k->nodes;
        r->stream_whole = (double)stream / seconds(k->watch) / k->nodes;
        r->memory = (double)mallinfo2().uordblks / k->nodes / k->nodes;
        r->speed = (double)(w.figures.events - events) / took;
        r->changes = (double)(w.figures.suspicions + w.figures.deaths);
    }
    swim_cluster_fini(&w);
}

static void
idle_one(unsigned i, void *result, const void *arg)
{
    idle_watch(arg, i, result);
}

static struct idle_run
idle_measure(const struct swim_metrics *g, const struct idle_case *k)
{
    struct idle_run r[2];

    memset(r, 0, sizeof r);
    /* Thousands of nodes need gigabytes, so those runs are sequential. */
    if (process_pool_run(k->nodes > 2000 ? 1 : g->jobs, 2, sizeof r[0], r, idle_one, k) != 2) {
        memset(r, 0, sizeof r);
        r[0].packets = NEVER;
    }
    r[0].stream = r[1].stream;
    return r[0];
}

static void
gate_idle(struct swim_metrics *g, enum plan_profile profile)
{
    static const unsigned size[] = { 3, 10, 100, 1000, 5000 };
    double least = INFINITY, most = 0;
    unsigned sizes = !g->full ? 3 : profile == PROFILE_DEFAULT ? 5 : 4;

    say(g, "\n## Idle traffic, %s\n",
        profile == PROFILE_LAN ? "memberlist's parameters" : "default profile");
    say(g,
        "Traffic sent by each node. Datagrams include %d bytes for header and encryption, but no "
        "UDP or IP headers. Push/pull uses TCP and sends one digest each way if the states are "
        "equal. The column after the sum shows its cost with full states.\n",
        GOSSIP_OVERHEAD);
    say(g, "| nodes | datagrams per interval | 2.00 +-10 %% | per second | gossip, bytes/s | "
           "push/pull, bytes/s | sum under 2048 | push/pull of full states | memory of a node, "
           "bytes per member |");
    say(g, "|---|---|---|---|---|---|---|---|---|");
    for (unsigned i = 0; i < sizes; i++) {
        struct idle_case k = { .nodes = size[i], .profile = profile };
        struct swim_config c;
        struct idle_run r;

        profile_config(&c, profile);
        /* The first push/pull is at a random time within the interval; later ones are periodic. */
        k.warm = c.sync_interval + USEC_PER_SEC;
        k.watch = c.sync_interval * (size[i] > 32 ? (usec_t)ceil(log2(size[i]) - 5) + 1 : 4);
        r = idle_measure(g, &k);
        say(g, "| %u | %.3f | %s | %.2f | %.0f | %.1f | %s | %.0f | %.0f |", k.nodes, r.packets,
            verdict(g, near(r.packets, 0, 2)), r.packets_second, r.bytes, r.stream,
            profile == PROFILE_DEFAULT ? verdict(g, r.stream > 0 && r.bytes + r.stream < 2048)
                                       : "-",
            r.stream_whole, r.memory);
        if (r.changes > 0) {
            say(g, "\n%.0f suspicions and deaths: %s\n", r.changes, verdict(g, false));
        }
        if (size[i] >= 10) {
            least = r.bytes < least ? r.bytes : least;
            most = r.bytes > most ? r.bytes : most;
        }
    }
    say(g, "\nEqual within 10 %% for 10 and more nodes: %.0f to %.0f bytes/s of gossip, %s.",
        least, most, verdict(g, most <= 1.1 * least));
}

static void
gate_idle_lan(struct swim_metrics *g)
{
    gate_idle(g, PROFILE_LAN);
}

static void
gate_idle_default(struct swim_metrics *g)
{
    gate_idle(g, PROFILE_DEFAULT);
}

/* -- dissemination ----------------------------------------------------------------------------- */

struct spread_ctx {
    usec_t at;
    unsigned knows;
    double all;
};

static void
spread_change(struct swim_cluster *w, unsigned observer, const struct swim_change *c)
{
    struct spread_ctx *x = w->config.ctx;

    (void)observer;
    if (x->at && c->kind == SWIM_CHANGED && c->id == swim_cluster_id(0) &&
        ++x->knows == w->config.nodes - 1) {
        x->all = seconds(w->now - x->at);
    }
}

static void
spread_call(struct swim_cluster *w, uint64_t number)
{
    struct spread_ctx *x = w->config.ctx;

    (void)number;
    x->at = w->now;
    swim_cluster_change(w, 0);
}

static void
spread_one(unsigned i, void *result, const void *arg)
{
    const struct crash_case *k = arg;
    struct spread_ctx x = { .all = NEVER };
    struct swim_cluster_config c;
    struct swim_cluster w;
    usec_t at;

    case_config(k, i, &c);
    c.on_change = spread_change;
    c.on_call = spread_call;
    c.ctx = &x;
    swim_cluster_init(&w, &c, NULL);
    at = 20 * c.swim.probe_interval;
    swim_cluster_call(&w, at + (usec_t)rng_below(&w.rng, (uint64_t)(2 * c.swim.probe_interval)), 0);
    while (x.all < 0 && w.now < 2 * at) {
        swim_cluster_run(&w, w.now + c.swim.gossip_interval);
    }
    *(double *)result = x.all;
    swim_cluster_fini(&w);
}

static void
gate_spread(struct swim_metrics *g)
{
    static const struct { unsigned nodes, runs, few; double wanted; } row[] = {
        { 10, 1000, 100, 0.22 }, { 100, 200, 20, 0.55 }, { 1000, 30, 0, 0.83 },
    };

    say(g, "\n## Dissemination time\n");
    say(g, "A node announces a change. Times are seconds until all nodes know it. The reference "
           "model also has fan-out 3 every 0.2 s, but first waits for the next round.\n");
    say(g, "| nodes | runs | fan-out 3, 0.2 s: mean (p99) | reference | at most the reference +10 "
           "%% | default profile: mean (p99) |");
    say(g, "|---|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        unsigned runs = g->full ? row[i].runs : row[i].few;
        struct samples lan = { .x = need(calloc(runs + 1, sizeof(double))), .count = runs };
        struct samples our = { .x = need(calloc(runs + 1, sizeof(double))), .count = runs };
        struct crash_case k = { .nodes = row[i].nodes, .profile = PROFILE_LAN };

        if (runs > 0) {
            process_pool_run(g->jobs, runs, sizeof(double), lan.x, spread_one, &k);
            k.profile = PROFILE_DEFAULT;
            process_pool_run(g->jobs, runs, sizeof(double), our.x, spread_one, &k);
            say(g, "| %u | %u | %.2f (%.2f) | %.2f | %s | %.2f (%.2f) |", k.nodes, runs, mean(&lan),
                p99(&lan), row[i].wanted,
                verdict(g, mean(&lan) > 0 && mean(&lan) <= 1.1 * row[i].wanted), mean(&our),
                p99(&our));
        }
        free(lan.x);
        free(our.x);
    }
}

/* -- loss -------------------------------------------------------------------------------------- */

struct loss_case {
    unsigned nodes;
    enum plan_profile profile;
    double loss;
    bool tcp;
    unsigned minutes;
};

struct loss_run {
    double node_hours, suspicions, deaths; /* summed over all observers */
    double packets;                        /* of all nodes */
};

static void
loss_one(unsigned i, void *result, const void *arg)
{
    const struct loss_case *k = arg;
    struct swim_cluster_config c = { .nodes = k->nodes, .seed = i + 1, .loss = k->loss };
    struct loss_run *r = result;
    struct swim_cluster w;

    profile_config(&c.swim, k->profile);
    c.swim.no_tcp = !k->tcp;
    swim_cluster_init(&w, &c, NULL);
    swim_cluster_run(&w, k->minutes * 60 * USEC_PER_SEC);
    r->node_hours = k->nodes * k->minutes / 60.0;
    r->suspicions = (double)w.figures.suspicions;
    r->deaths = (double)w.figures.deaths;
    r->packets = (double)w.figures.datagrams;
    swim_cluster_fini(&w);
}

static struct loss_run
loss_measure(const struct swim_metrics *g, const struct loss_case *k, unsigned runs)
{
    struct loss_run *r = need(calloc(runs, sizeof *r)), sum = { 0 };
    unsigned complete = process_pool_run(g->jobs, runs, sizeof *r, r, loss_one, k);

    for (unsigned i = 0; i < complete; i++) {
        sum.node_hours += r[i].node_hours;
        sum.suspicions += r[i].suspicions;
        sum.deaths += r[i].deaths;
        sum.packets += r[i].packets;
    }
    free(r);
    return sum;
}

static void
loss_row(struct swim_metrics *g, const struct loss_case *k, unsigned runs, bool none_may_die)
{
    struct loss_run r = loss_measure(g, k, runs);
    double seen = r.node_hours * (k->nodes - 1);

    say(g, "| %s | %.0f %% | %s | %u | %.0f | %.3g | %.3g | %.0f | %.1f | %s |",
        k->profile == PROFILE_LAN ? "LAN" : "default", k->loss * 100, k->tcp ? "yes" : "no",
        k->nodes, r.node_hours, r.suspicions / seen, r.deaths / seen, r.deaths,
        r.packets / r.node_hours / 3600, none_may_die ? verdict(g, r.deaths == 0) : "-");
}

static void
gate_loss(struct swim_metrics *g)
{
    static const double loss[] = { 0.05, 0.15, 0.25, 0.35 };
    struct loss_case k = { .nodes = 64, .profile = PROFILE_LAN, .minutes = 10 };

    say(g, "\n## Packet loss\n");
    say(g, "Every datagram and TCP segment is lost with this probability. A SYN is resent after 1 "
           "s, other segments after 0.2 s. No node crashes. Suspicions and deaths are per node and "
           "hour, as seen by an average observer.\n");
    say(g, "| profile | loss | TCP fallback | nodes | node-hours | suspicions | deaths | deaths "
           "seen, all observers | datagrams/s and node | no false death |");
    say(g, "|---|---|---|---|---|---|---|---|---|---|");
    if (g->full) {
        for (unsigned i = 0; i < 8; i++) {
            k.loss = loss[i / 2];
            k.tcp = i % 2;
            loss_row(g, &k, 6, false);
        }
    }
    k = (struct loss_case){ .nodes = 64, .loss = 0.05, .tcp = true, .minutes = 10 };
    if (!g->full) {
        k.minutes = 2;
    }
    loss_row(g, &k, g->full ? 4 : 2, true);
    if (!g->full) {
        return;
    }
    k.tcp = false;
    loss_row(g, &k, 4, false);
    /* The target: no false death in 10,000 node-hours, in small and large clusters. */
    k = (struct loss_case){ .nodes = 10, .loss = 0.05, .tcp = true, .minutes = 600 };
    loss_row(g, &k, 20, true);
    k = (struct loss_case){ .nodes = 100, .loss = 0.05, .tcp = true, .minutes = 60 };
    loss_row(g, &k, 80, true);
}

/* -- healing a partition ----------------------------------------------------------------------- */

#define HEAL_APART  (60 * USEC_PER_SEC)
#define HEAL_WITHIN 20 /* s: two rejoin intervals */

static void
heal_one(unsigned i, void *result, const void *arg)
{
    const struct crash_case *k = arg;
    struct swim_cluster_config c;
    struct plan plan = { .count = 1 };
    struct swim_cluster w;
    usec_t end = 10 * USEC_PER_SEC + HEAL_APART;
    char why[128];

    case_config(k, i, &c);
    plan.fault[0] = (struct fault){ .kind = FAULT_PARTITION,
                                    .nodes = { .kind = NODES_FIRST, .number = k->nodes / 2 },
                                    .at = 10 * USEC_PER_SEC,
                                    .until = end };
    swim_cluster_init(&w, &c, &plan);
    swim_cluster_run(&w, end);
    while (!swim_cluster_agrees(&w, why, sizeof why) && w.now < end + 300 * USEC_PER_SEC) {
        swim_cluster_run(&w, w.now + 100 * USEC_PER_MSEC);
    }
    *(double *)result = seconds(w.now - end);
    swim_cluster_fini(&w);
}

static void
gate_heal(struct swim_metrics *g)
{
    static const struct { unsigned nodes, runs, few; } row[] = {
        { 4, 200, 0 }, { 10, 200, 50 }, { 100, 30, 3 },
    };

    say(g, "\n## A partition heals\n");
    say(g,
        "Two halves of a cluster are partitioned for %.0f s and declare each other dead. Times are "
        "seconds until all nodes see each other alive again, with the default profile.\n",
        seconds(HEAL_APART));
    say(g, "| nodes | runs | mean | p99 | each within %d s |", HEAL_WITHIN);
    say(g, "|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        struct crash_case k = { .nodes = row[i].nodes };
        unsigned runs = g->full ? row[i].runs : row[i].few;
        struct samples s = { .x = need(calloc(runs + 1, sizeof(double))), .count = runs };

        if (runs > 0) {
            bool complete =
                process_pool_run(g->jobs, runs, sizeof(double), s.x, heal_one, &k) == runs;
            double late = p99(&s);

            say(g, "| %u | %u | %.2f | %.2f | %s |", k.nodes, runs, mean(&s), late,
                verdict(g, complete && s.x[runs - 1] <= HEAL_WITHIN));
        }
        free(s.x);
    }
}

/* -- slow members ------------------------------------------------------------------------------ */

#define SLOW_NODES 128
#define SLOW_C     5
#define SLOW_D     4
#define SLOW_I     3
#define SLOW_RUNS  (SLOW_C * SLOW_D * SLOW_I)

static const unsigned slow_c[SLOW_C] = { 1, 4, 8, 16, 32 };
static const unsigned slow_d[SLOW_D] = { 4, 8, 16, 32 };    /* s */
static const unsigned slow_i[SLOW_I] = { 16, 256, 4000 };   /* ms */

struct slow_case {
    const char *name;
    enum plan_profile profile;
    unsigned alpha;
    bool no_awareness, no_confirmation, no_buddy, no_isolation;
    double fewer; /* required factor of fewer false deaths than plain SWIM; 0: none */
    bool full;    /* only with --full */
    bool apart;   /* members are blocked at different times */
};

struct slow_run {
    double all, healthy; /* false deaths of healthy members: seen by all, by healthy ones */
};

struct slow_ctx {
    unsigned slow;
    struct slow_run *run;
};

static void
slow_change(struct swim_cluster *w, unsigned observer, const struct swim_change *c)
{
    struct slow_ctx *x = w->config.ctx;

    if (c->kind == SWIM_DIED && swim_cluster_node(c->id) >= x->slow) {
        x->run->all++;
        x->run->healthy += observer >= x->slow;
    }
}

static void
slow_one(unsigned i, void *result, const void *arg)
{
    const struct slow_case *k = arg;
    unsigned length = slow_d[i / SLOW_C % SLOW_D], pause = slow_i[i / SLOW_C / SLOW_D];
    struct slow_ctx x = { .slow = slow_c[i % SLOW_C], .run = result };
    struct swim_cluster_config c = {
        .nodes = SLOW_NODES, .seed = i + 1, .on_change = slow_change, .ctx = &x
    };
    struct plan plan = { .count = 1 };
    struct rng rng;
    struct swim_cluster w;

    profile_config(&c.swim, k->profile);
    c.swim.alpha = k->alpha;
    c.swim.beta = 6;
    c.swim.no_awareness = k->no_awareness;
    c.swim.no_confirmation = k->no_confirmation;
    c.swim.no_buddy = k->no_buddy;
    c.swim.no_isolation = k->no_isolation;
    plan.fault[0] = (struct fault){ .kind = FAULT_IO,
                                    .nodes = { .kind = NODES_FIRST, .number = x.slow },
                                    .at = 20 * USEC_PER_SEC,
                                    .until = 140 * USEC_PER_SEC,
                                    .length = length * USEC_PER_SEC,
                                    .pause = pause * USEC_PER_MSEC };
    rng_init(&rng, i + 1);
    plan.count = k->apart ? x.slow : 1;
    for (unsigned n = 0; k->apart && n < plan.count; n++) {
        struct fault f = plan.fault[0];

        f.nodes = (struct nodes){ .kind = NODES_ONE, .number = n };
        f.at += (usec_t)rng_below(&rng, (uint64_t)(f.length + f.pause));
        plan.fault[plan.count - 1 - n] = f;
    }
    swim_cluster_init(&w, &c, &plan);
    swim_cluster_run(&w, 140 * USEC_PER_SEC);
    swim_cluster_fini(&w);
}

static void
slow_sum(const struct swim_metrics *g, const struct slow_case *k, double per_c[SLOW_C],
         struct slow_run *ret_sum)
{
    static struct slow_run run[SLOW_RUNS];

    memset(run, 0, sizeof run);
    memset(ret_sum, 0, sizeof *ret_sum);
    memset(per_c, 0, SLOW_C * sizeof *per_c);
    if (process_pool_run(g->jobs, g->full ? SLOW_RUNS : 2 * SLOW_C, sizeof run[0], run, slow_one,
                         k) == 0) {
        return;
    }
    for (unsigned i = 0; i < SLOW_RUNS; i++) {
        per_c[i % SLOW_C] += run[i].all;
        ret_sum->all += run[i].all;
        ret_sum->healthy += run[i].healthy;
    }
}

static void
gate_slow(struct swim_metrics *g)
{
    static const struct slow_case row[] = {
        { "SWIM, alpha 5", PROFILE_LAN, 5, true, true, true, true, 0, false, false },
        { "and awareness only", PROFILE_LAN, 5, false, true, true, true, 0, true, false },
        { "and confirmation only", PROFILE_LAN, 5, true, false, true, true, 0, true, false },
        { "Lifeguard, alpha 5", PROFILE_LAN, 5, false, false, false, true, 50, false, false },
        { "Lifeguard, alpha 4", PROFILE_LAN, 4, false, false, false, true, 20, false, false },
        { "Lifeguard, alpha 3", PROFILE_LAN, 3, false, false, false, true, 0, true, false },
        { "and isolation detection, alpha 5", PROFILE_LAN, 5, false, false, false, false, 50, true,
          false },
        { "staggered: SWIM, alpha 5", PROFILE_LAN, 5, true, true, true, true, 0, true, true },
        { "staggered: Lifeguard, alpha 5", PROFILE_LAN, 5, false, false, false, true, 50, true,
          true },
        { "staggered: Lifeguard, alpha 4", PROFILE_LAN, 4, false, false, false, true, 20, true,
          true },
        { "default: SWIM, alpha 5", PROFILE_DEFAULT, 5, true, true, true, true, 0, true, false },
        { "default: all, alpha 4", PROFILE_DEFAULT, 4, false, false, false, false, 0, true, false },
        { "default: all, alpha 3", PROFILE_DEFAULT, 3, false, false, false, false, 0, true, false },
    };
    double plain = 0;

    say(g, "\n## Slow members\n");
    say(g,
        "%d nodes. For 120 s the I/O of C of them is repeatedly blocked for D and free for I, "
        "simultaneously or staggered, while their timers run. The table counts false deaths of "
        "healthy members at all observers, summed over %s. It uses memberlist's parameters or the "
        "default profile.\n",
        SLOW_NODES,
        g->full ? "D of 4, 8, 16, 32 s and I of 16 ms, 256 ms, 4 s" : "D of 4 and 8 s, I of 16 ms");
    say(g, "| | C = 1 | 4 | 8 | 16 | 32 | sum | at healthy observers | times fewer | required |");
    say(g, "|---|---|---|---|---|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        double c[SLOW_C];
        struct slow_run sum;
        char asked[64] = "-";

        if (row[i].full && !g->full) {
            continue;
        }
        slow_sum(g, &row[i], c, &sum);
        plain = row[i].no_awareness && row[i].no_buddy && row[i].no_confirmation ? sum.all : plain;
        if (row[i].fewer > 0) {
            snprintf(asked, sizeof asked, "%.0f: %s", row[i].fewer,
                     verdict(g, plain > 500 && sum.all * row[i].fewer <= plain));
        }
        say(g, "| %s | %.0f | %.0f | %.0f | %.0f | %.0f | %.0f | %.0f | %.1f | %s |", row[i].name,
            c[0], c[1], c[2], c[3], c[4], sum.all, sum.healthy, plain / (sum.all > 0 ? sum.all : 1),
            asked);
    }
}

/* -- all measurements -------------------------------------------------------------------------- */

void
swim_metrics_run(struct swim_metrics *g)
{
    static const struct { const char *name; void (*run)(struct swim_metrics *g); } gate[] = {
        { "identities", gate_identities }, { "death", gate_death },
        { "refused", gate_refused },
        { "idle-default", gate_idle_default }, { "idle-lan", gate_idle_lan },
        { "spread", gate_spread }, { "heal", gate_heal }, { "loss", gate_loss },
        { "slow", gate_slow },
    };

    for (size_t i = 0; i < sizeof gate / sizeof gate[0]; i++) {
        struct timespec begin, end;

        if (g->only && !strstr(gate[i].name, g->only)) {
            continue;
        }
        (void)clock_gettime(CLOCK_MONOTONIC, &begin);
        gate[i].run(g);
        (void)clock_gettime(CLOCK_MONOTONIC, &end);
        fprintf(stderr, "members: %s took %ld s\n", gate[i].name, end.tv_sec - begin.tv_sec);
    }
}
