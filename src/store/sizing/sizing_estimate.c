#include "store/sizing/sizing_estimate.h"

#include <math.h>

#define READS_MIN    1000.0
#define WINDOW_MIN   20000.0 /* reads */
#define SECONDS_MIN  2.0
#define SECONDS_MAX  3600.0
#define ERROR_WANTED 0.007
#define ERROR_MAX    0.012
#define DOUBT_MAX    0.01 /* of the reads */
#define DROPPED_MAX  0.05 /* of the events */
#define LARGEST      (SIZE_REPORT_SIZES - 1)

void
sizing_estimate_read(struct sizing_estimate *e, double weight, bool is_real_hit, unsigned hits,
                     unsigned doubts)
{
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        struct sizing_estimate_size *s = &e->size[i];
        bool is_hit = hits >> i & 1;

        s->gain += weight * (is_hit - is_real_hit);
        s->misses += weight * ((int)(hits >> LARGEST & 1) - is_hit);
        s->variance += is_hit != (hits >> SIZE_REPORT_OWN & 1) ? weight * (weight - 1) : 0;
        s->doubt += doubts >> i & 1 ? weight : 0;
    }
}

/* Returns the reads over which the sums decay to 1/e. */
static double
window_of(const struct sizing_estimate *e)
{
    double variance = 0;

    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        variance = fmax(variance, e->size[i].variance / (e->reads + 1));
    }
    /* The second term leaves a margin for the keys that the sample has not met yet. */
    return fmax(WINDOW_MIN,
                variance / (2 * ERROR_WANTED * ERROR_WANTED) + 4 * e->weight / ERROR_MAX);
}

void
sizing_estimate_advance(struct sizing_estimate *e, const struct sizing_estimate_step *step)
{
    double seconds = (double)step->time / USEC_PER_SEC;

    e->seconds += seconds;
    e->reads += step->reads;
    e->hits += step->hits;
    e->events += step->events;
    e->dropped += step->dropped;
    e->weight = step->weight;

    double keep =
        exp(-fmin(step->reads / window_of(e), seconds / SECONDS_MIN) - seconds / SECONDS_MAX);

    e->seconds *= keep;
    e->reads *= keep;
    e->hits *= keep;
    e->events *= keep;
    e->dropped *= keep;
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        e->size[i].gain *= keep;
        e->size[i].misses *= keep;
        e->size[i].variance *= keep;
        e->size[i].doubt *= keep;
    }
}

static bool
size_is_known(const struct sizing_estimate *e, unsigned size)
{
    const struct sizing_estimate_size *s = &e->size[size];

    return sqrt(s->variance + e->weight * e->weight) <= ERROR_MAX * e->reads &&
           s->doubt <= DOUBT_MAX * e->reads && e->dropped <= DROPPED_MAX * e->events;
}

/* Returns the hits that this size would have had more than the real one. The simulation of the real
 * size shows the error of the method. That error fades with the misses that memory can avoid. */
static double
size_gain(const struct sizing_estimate *e, unsigned size)
{
    const struct sizing_estimate_size *s = &e->size[size], *own = &e->size[SIZE_REPORT_OWN];
    double share = size > SIZE_REPORT_OWN && own->misses > 0 ? s->misses / own->misses : 1;

    return s->gain - own->gain * fmin(fmax(share, 0), 1);
}

struct size_report
sizing_estimate_report(const struct sizing_estimate *e)
{
    double rate = e->seconds > 0 ? e->reads / e->seconds * SIZE_REPORT_RATE_UNIT : 0;
    struct size_report r = size_report_unknown((uint32_t)fmin(ceil(rate), UINT32_MAX));
    double ratio[SIZE_REPORT_SIZES];

    if (e->reads < READS_MIN) {
        return r;
    }
    /* Noise must not make more memory look worse. */
    ratio[SIZE_REPORT_OWN] = e->hits / e->reads;
    for (unsigned step = 1; step <= SIZE_REPORT_OWN; step++) {
        unsigned less = SIZE_REPORT_OWN - step, more = SIZE_REPORT_OWN + step;

        ratio[less] = fmin(fmax((e->hits + size_gain(e, less)) / e->reads, 0), ratio[less + 1]);
        ratio[more] = fmax(fmin((e->hits + size_gain(e, more)) / e->reads, 1), ratio[more - 1]);
    }
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        if (i == SIZE_REPORT_OWN || size_is_known(e, i)) {
            r.ratio[i] = (uint16_t)lround(ratio[i] * SIZE_REPORT_ALL);
        }
    }
    return r;
}
