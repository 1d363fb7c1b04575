#include "node/core/hit_meter.h"
#include "base/spin.h"
#include "node/core/worker.h"

#include <math.h>
#include <stdlib.h>

#define STEP          (10 * USEC_PER_MSEC) /* shortest time between two updates */
#define RATE_SECONDS  5.0    /* time constant of the rate; equal on all nodes, so rates compare */
#define SHARE_SAMPLES 1200.0 /* so many new samples reduce the weight of the old ones to 1/e */
#define SHARE_SECONDS 120.0  /* ... and so does this time */
#define SAMPLES_MIN   100.0  /* for a known share */

struct hit_meter {
    struct spin lock;
    usec_t updated_at;
    struct hit_meter_counts counts; /* at that time */
    double hits;                    /* these three are sums that decay */
    double sampled, uncopied;
};

struct hit_meter *
hit_meter_new(usec_t now)
{
    struct hit_meter *m = calloc(1, sizeof *m);

    if (m) {
        m->updated_at = now;
    }
    return m;
}

void
hit_meter_free(struct hit_meter *m)
{
    free(m);
}

/* Returns a sum after `age` time constants, during which `added` has arrived evenly. The result
 * therefore does not depend on how often the meter is read. age must be positive. */
static double
sum_decay(double sum, int64_t added, double age)
{
    double lost = -expm1(-age);

    return sum * (1 - lost) + (double)added * lost / age;
}

static void
meter_advance_locked(struct hit_meter *m, const struct hit_meter_counts *counts, usec_t now)
{
    double seconds = (double)(now - m->updated_at) / USEC_PER_SEC;
    int64_t hits = counts->hits - m->counts.hits, sampled = counts->sampled - m->counts.sampled;
    int64_t copied = counts->copied - m->counts.copied;
    double age = (double)sampled / SHARE_SAMPLES + seconds / SHARE_SECONDS;

    if (hits < 0 || sampled < 0) { /* another thread has brought newer counts */
        return;
    }
    m->hits = sum_decay(m->hits, hits, seconds / RATE_SECONDS);
    m->sampled = sum_decay(m->sampled, sampled, age);
    m->uncopied = sum_decay(m->uncopied, sampled - copied, age);
    m->counts = *counts;
    m->updated_at = now;
}

static struct hit_report
meter_report_locked(const struct hit_meter *m)
{
    double rate = round(m->hits / RATE_SECONDS * HIT_REPORT_RATE_UNIT);
    struct hit_report r = { .rate = rate < UINT32_MAX ? (uint32_t)rate : UINT32_MAX,
                            .copied = HIT_REPORT_UNKNOWN };

    if (m->sampled >= SAMPLES_MIN) {
        /* A reader can see one of a worker's two counters advance before the other. */
        double uncopied = fmin(fmax(m->uncopied / m->sampled, 0), 1);

        r.copied = (uint16_t)round((1 - uncopied) * HIT_REPORT_ALL);
    }
    return r;
}

struct hit_report
hit_meter_update(struct hit_meter *m, const struct hit_meter_counts *counts, usec_t now)
{
    struct hit_report r;

    spin_lock(&m->lock);
    if (now - m->updated_at >= STEP) {
        meter_advance_locked(m, counts, now);
    }
    r = meter_report_locked(m);
    spin_unlock(&m->lock);
    return r;
}

struct hit_report
hit_meter_read(const struct node *n, usec_t now)
{
    struct hit_meter_counts counts = { 0 };

    for (unsigned i = 0; i < n->worker_count; i++) {
        const struct metrics *row = &n->workers[i]->metrics;

        /* A get that sets the expiry time, such as gat, counts as a touch. */
        counts.hits += metric_get(row, M_GET_HITS) + metric_get(row, M_TOUCH_HITS);
        counts.sampled += metric_get(row, M_HITS_SAMPLED);
        counts.copied += metric_get(row, M_HITS_COPIED);
    }
    return hit_meter_update(n->hit_meter, &counts, now);
}
