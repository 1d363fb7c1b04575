#include "node/core/app_stats.h"
#include "base/hash.h"
#include "node/core/pool_report.h"
#include "node/core/worker.h"

#include <stdio.h>
#include <stdlib.h>

#define STEPS       13u                   /* totals that span a minute */
#define DELAY_GRAIN (5 * USEC_PER_SEC)    /* a delay hides shorter ones that follow so soon */
#define COUNT_EVERY (200 * USEC_PER_MSEC) /* at most; a gateway may ping all nodes at once */

static_assert(APP_BUCKETS == LATENCY_BOUNDS + 1, "a bucket for each bound, and the rest");

struct app_stats {
    struct app_counts reported; /* a gateway's total at its last report */
    usec_t reported_at;
    struct pool_counts reported_pools;
    _Atomic usec_t too_short, too_short_until; /* a duration that slow[] has refused lately */
    _Atomic uint64_t last_delay;               /* a hash of it */

    struct spin lock; /* protects the rest */
    struct app_counts of_gateways;
    struct app_counts highest; /* of all totals so far */
    struct app_counts past[STEPS];
    unsigned oldest; /* index in past */
    struct app_clients clients;
    struct app_findings findings;
    struct app_delay delay[APP_STATS_DELAYS];
    struct app_slow slow[APP_STATS_SLOW];
};

struct app_stats *
app_stats_new(void)
{
    return calloc(1, sizeof(struct app_stats));
}

/* -- counts ------------------------------------------------------------------------------------ */

static void
counts_add_latency(struct app_counts *c, const struct hist *h)
{
    hist_add_to_ranges(h, latency_bounds, LATENCY_BOUNDS, c->value);
    c->value[APP_WAITED_USEC] += hist_sum(h);
}

static void
counts_subtract(struct app_counts *c, const struct app_counts *earlier)
{
    for (unsigned i = 0; i < APP_COUNTERS; i++) {
        c->value[i] -= earlier->value[i];
    }
}

/* A worker writes `indirect` before kind[], and it is read after. So a total may briefly be too
 * low, even below 0. This keeps it from falling. */
static void
total_raise(struct app_stats *a, struct app_counts *total)
{
    spin_lock(&a->lock);
    for (unsigned i = 0; i < APP_COUNTERS; i++) {
        if ((int64_t)(total->value[i] - a->highest.value[i]) > 0) {
            a->highest.value[i] = total->value[i];
        }
    }
    *total = a->highest;
    spin_unlock(&a->lock);
}

uint64_t
app_stats_own_errors(const struct node *n)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < n->worker_count; i++) {
        const struct worker *w = n->workers[i];

        sum += (uint64_t)metric_get(&w->metrics, M_SESSION_ERRORS) + w->deferred_errors;
        sum -= w->region_errors; /* written first and read last, so the sum is never too high */
    }
    return (int64_t)sum > 0 ? sum : 0;
}

void
app_stats_total(const struct node *n, struct app_counts *ret)
{
    struct app_counts indirect = { 0 };

    spin_lock(&n->apps->lock);
    *ret = n->apps->of_gateways;
    spin_unlock(&n->apps->lock);
    ret->value[APP_ERRORS] += app_stats_own_errors(n);
    ret->value[APP_REJECTED] += (uint64_t)metric_get(&n->shared, M_REJECTED_CONNS);
    for (unsigned i = 0; i < n->worker_count; i++) {
        const struct metrics *m = &n->workers[i]->metrics;
        const struct latency *l = n->workers[i]->latency;

        for (unsigned kind = LATENCY_GET; kind < LATENCY_COMMAND_KINDS; kind++) {
            counts_add_latency(ret, &l->kind[kind]);
        }
        counts_add_latency(ret, &l->waited);
        counts_add_latency(&indirect, &l->indirect);
        ret->value[APP_UNANSWERED] +=
            (uint64_t)(metric_get(m, M_FORWARD_MISSES) + metric_get(m, M_FORWARD_ERRORS));
        ret->value[APP_UNANSWERED] -= n->workers[i]->region_unanswered;
    }
    counts_subtract(ret, &indirect);
    total_raise(n->apps, ret);
}

void
app_stats_step(struct app_stats *a, const struct app_counts *total, struct app_counts *ret)
{
    *ret = *total;
    spin_lock(&a->lock);
    counts_subtract(ret, &a->past[(a->oldest + STEPS - 1) % STEPS]);
    a->past[a->oldest] = *total;
    a->oldest = (a->oldest + 1) % STEPS;
    spin_unlock(&a->lock);
}

void
app_stats_minute(const struct node *n, struct app_counts *ret)
{
    struct app_counts before;

    spin_lock(&n->apps->lock);
    before = n->apps->past[n->apps->oldest];
    spin_unlock(&n->apps->lock);
    app_stats_total(n, ret);
    counts_subtract(ret, &before);
}

/* -- lists ------------------------------------------------------------------------------------- */

/* The entry with the lowest rank is replaced: an unused one, an old one, or the shortest. */
static usec_t
rank_of(usec_t ended, usec_t took, usec_t now)
{
    if (took == 0) {
        return INT64_MIN;
    }
    return now - ended < APP_STATS_WINDOW ? took : ended - now;
}

static bool
delays_are_alike(const struct app_delay *a, const struct app_delay *b)
{
    return a->cause == b->cause && strcmp(a->name, b->name) == 0;
}

void
app_stats_add_delay(struct app_stats *a, const struct app_delay *delay)
{
    struct app_delay *victim = NULL;
    usec_t lowest = delay->took;
    uint64_t mark = hash_bytes(delay->name, strlen(delay->name)) + delay->cause +
                    (uint64_t)delay->ended * 65537 + ((uint64_t)delay->took << 32);

    if (mark == a->last_delay) { /* all commands of a frame report the same */
        return;
    }
    a->last_delay = mark;
    spin_lock(&a->lock);
    for (struct app_delay *d = a->delay; d < a->delay + APP_STATS_DELAYS; d++) {
        bool is_alike = delays_are_alike(d, delay);

        if (is_alike && d->took >= delay->took && delay->ended - d->ended < DELAY_GRAIN) {
            victim = NULL;
            break;
        }
        if (is_alike && d->took <= delay->took && d->ended - delay->ended < DELAY_GRAIN) {
            d->took = 0;
        }
        if (rank_of(d->ended, d->took, delay->ended) < lowest) {
            lowest = rank_of(d->ended, d->took, delay->ended);
            victim = d;
        }
    }
    if (victim) {
        *victim = *delay;
    }
    spin_unlock(&a->lock);
}

static int
by_duration(const void *a, const void *b)
{
    const struct app_delay *x = a;
    const struct app_delay *y = b;

    return (x->took < y->took) - (x->took > y->took);
}

unsigned
app_stats_delays(struct app_stats *a, const char *self, usec_t now,
                 struct app_delay ret[APP_STATS_DELAYS])
{
    unsigned count = 0;

    spin_lock(&a->lock);
    memcpy(ret, a->delay, sizeof a->delay);
    spin_unlock(&a->lock);
    qsort(ret, APP_STATS_DELAYS, sizeof *ret, by_duration);
    for (unsigned i = 0; i < APP_STATS_DELAYS && ret[i].took > 0; i++) {
        struct app_delay d = ret[i];
        bool is_due = now - d.ended < APP_STATS_WINDOW;

        if (d.name[0] == '\0') {
            snprintf(d.name, sizeof d.name, "%s", self);
        }
        for (unsigned k = 0; is_due && k < count; k++) {
            is_due = !delays_are_alike(&ret[k], &d);
        }
        if (is_due) {
            ret[count++] = d;
        }
    }
    return count;
}

void
app_stats_add_slow(struct app_stats *a, const struct app_slow *slow)
{
    struct app_slow *victim = NULL;
    usec_t lowest = slow->took;

    /* On a distant gateway every command is slow, and its workers must not wait for each other. */
    if (slow->took < a->too_short && slow->ended < a->too_short_until) {
        return;
    }
    spin_lock(&a->lock);
    for (struct app_slow *s = a->slow; s < a->slow + APP_STATS_SLOW; s++) {
        if (s->ended == slow->ended && s->took == slow->took &&
            strcmp(s->primary, slow->primary) == 0) { /* they were forwarded together */
            s->commands += slow->commands;
            spin_unlock(&a->lock);
            return;
        }
        if (rank_of(s->ended, s->took, slow->ended) < lowest) {
            lowest = rank_of(s->ended, s->took, slow->ended);
            victim = s;
        }
    }
    if (victim) {
        *victim = *slow;
    } else {
        a->too_short = slow->took;
        a->too_short_until = slow->ended + USEC_PER_SEC;
    }
    spin_unlock(&a->lock);
}

unsigned
app_stats_slow(struct app_stats *a, struct app_slow ret[APP_STATS_SLOW])
{
    unsigned count = 0;

    spin_lock(&a->lock);
    for (unsigned i = 0; i < APP_STATS_SLOW; i++) {
        if (a->slow[i].took > 0) {
            ret[count++] = a->slow[i];
        }
    }
    spin_unlock(&a->lock);
    return count;
}

/* -- reports ----------------------------------------------------------------------------------- */

void
app_stats_set_clients(struct app_stats *a, const struct app_clients *clients)
{
    spin_lock(&a->lock);
    a->clients = *clients;
    spin_unlock(&a->lock);
}

void
app_stats_set_findings(struct app_stats *a, const struct app_findings *findings)
{
    spin_lock(&a->lock);
    a->findings = *findings;
    spin_unlock(&a->lock);
}

/* Takes the slowest command that no node has got yet. Returns false if there is none. */
static bool
slow_take_locked(struct app_stats *a, struct app_slow *ret)
{
    struct app_slow *slowest = NULL;

    for (struct app_slow *s = a->slow; s < a->slow + APP_STATS_SLOW; s++) {
        if (!s->is_reported && s->took > (slowest ? slowest->took : 0)) {
            slowest = s;
        }
    }
    if (slowest) {
        *ret = *slowest;
        slowest->is_reported = true;
    }
    return slowest != NULL;
}

void
app_stats_make_report(struct app_stats *a, const char *self, usec_t now, struct app_report *ret)
{
    struct app_delay delay[APP_STATS_DELAYS];
    unsigned delays = app_stats_delays(a, self, now, delay);

    memset(ret, 0, sizeof *ret);
    ret->delay_count = delays < APP_REPORT_DELAYS ? delays : APP_REPORT_DELAYS;
    memcpy(ret->delay, delay, sizeof ret->delay);
    spin_lock(&a->lock);
    ret->clients = a->clients;
    ret->findings = a->findings;
    spin_unlock(&a->lock);
}

void
app_stats_take_news(const struct node *n, usec_t now, struct app_report *ret)
{
    struct app_stats *a = n->apps;
    struct app_counts before = a->reported;

    pool_report_take(n, &a->reported_pools, ret);
    if (now - a->reported_at >= COUNT_EVERY) {
        a->reported_at = now;
        app_stats_total(n, &a->reported);
    }
    ret->counts = a->reported;
    counts_subtract(&ret->counts, &before);
    ret->slow_count = 0;
    spin_lock(&a->lock);
    while (ret->slow_count < APP_REPORT_SLOW && slow_take_locked(a, &ret->slow[ret->slow_count])) {
        ret->slow_count++;
    }
    spin_unlock(&a->lock);
}

void
app_stats_add_report(struct app_stats *a, const char *gateway, const struct app_report *r)
{
    spin_lock(&a->lock);
    for (unsigned i = 0; i < APP_COUNTERS; i++) {
        a->of_gateways.value[i] += r->counts.value[i];
    }
    spin_unlock(&a->lock);
    for (unsigned i = 0; i < r->delay_count; i++) {
        app_stats_add_delay(a, &r->delay[i]);
    }
    for (unsigned i = 0; i < r->slow_count; i++) {
        struct app_slow slow = r->slow[i];

        snprintf(slow.gateway, sizeof slow.gateway, "%s", gateway);
        app_stats_add_slow(a, &slow);
    }
}
