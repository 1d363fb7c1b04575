#include "bench/workload/distribution.h"
#include "base/num.h"
#include <assert.h>
#include <math.h>
#include <stdlib.h>

#define SIGMA_MAX  10.0
#define WEIGHT_MAX 1e9

static_assert(DISTRIBUTION_STEPS == 1 << 12, "distribution_pick() takes twelve bits");

/* -- text -------------------------------------------------------------------------------------- */

/* A plain decimal number of 0 < n <= max. */
static bool
real_parse(struct slice text, double max, double *ret)
{
    char copy[32], *end;
    double n;

    if (text.len == 0 || text.len >= sizeof copy || text.ptr[0] < '0' || text.ptr[0] > '9') {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    n = strtod(copy, &end);
    if (*end != '\0' || !(n > 0 && n <= max)) {
        return false;
    }
    *ret = n;
    return true;
}

/* "5" or "5-10" */
static bool
range_parse(struct slice text, uint32_t *min, uint32_t *max)
{
    bool two = memchr(text.ptr, '-', text.len) != NULL;

    if (!num_parse_u32(slice_take(&text, '-'), min)) {
        return false;
    }
    *max = *min;
    return !two || (num_parse_u32(text, max) && *min <= *max);
}

/* Parses the parameters after "lognormal:" or "geometric:". */
static bool
curve_parse(struct slice text, bool has_sigma, struct distribution *ret)
{
    uint32_t max = ret->max < DISTRIBUTION_CAP ? ret->max : DISTRIBUTION_CAP;

    if (!real_parse(slice_take(&text, ':'), ret->max, &ret->middle) || ret->middle < 1 ||
        (has_sigma && !real_parse(slice_take(&text, ':'), SIGMA_MAX, &ret->sigma))) {
        return false;
    }
    if (text.len > 0 && (!num_parse_u32(text, &max) || max > ret->max)) {
        return false;
    }
    ret->max = max;
    return ret->min <= max;
}

static bool
weights_parse(struct slice text, struct distribution *ret)
{
    uint32_t min = ret->min, max = ret->max;

    ret->min = UINT32_MAX;
    ret->max = 0;
    while (text.len > 0) {
        struct slice entry = slice_take(&text, ',');
        struct distribution_part *p = &ret->part[ret->parts];

        if (ret->parts == DISTRIBUTION_PARTS ||
            !range_parse(slice_take(&entry, ':'), &p->min, &p->max) ||
            !real_parse(entry, WEIGHT_MAX, &p->weight) || p->min < min || p->max > max) {
            return false;
        }
        ret->min = p->min < ret->min ? p->min : ret->min;
        ret->max = p->max > ret->max ? p->max : ret->max;
        ret->parts++;
    }
    return ret->parts > 0 && text.ptr[-1] != ',';
}

/* Selects the form by the text before the first ":". */
static bool
form_parse(struct slice text, struct distribution *ret)
{
    struct slice rest = text;
    struct slice word = slice_take(&rest, ':');

    if (slice_is(word, "lognormal")) {
        ret->form = DISTRIBUTION_LOGNORMAL;
        return curve_parse(rest, true, ret);
    }
    if (slice_is(word, "geometric")) {
        ret->form = DISTRIBUTION_GEOMETRIC;
        return curve_parse(rest, false, ret);
    }
    if (word.len < text.len) {
        ret->form = DISTRIBUTION_WEIGHTS;
        return weights_parse(text, ret);
    }
    return true;
}

err_t
distribution_parse(const char *text, uint32_t min, uint32_t max, struct distribution *ret,
                   struct err_detail *d)
{
    struct slice all = slice_of(text, strlen(text));
    struct distribution dist = { .form = DISTRIBUTION_EVEN, .min = min, .max = max };
    bool ok = form_parse(all, &dist);

    if (ok && dist.form == DISTRIBUTION_EVEN) {
        ok = range_parse(all, &dist.min, &dist.max) && dist.min >= min && dist.max <= max;
    }
    if (!ok) {
        return err_set(d, ERR_INVALID,
                       "expected N, MIN-MAX, lognormal:MEDIAN:SIGMA[:MAX], geometric:MEAN[:MAX] or "
                       "up to %d parts N:WEIGHT,MIN-MAX:WEIGHT; numbers of %u to %u",
                       DISTRIBUTION_PARTS, min, max);
    }
    *ret = dist;
    return ERR_OK;
}

/* -- quantiles --------------------------------------------------------------------------------- */

/* Inverse CDF of the standard normal distribution, 0 < p < 1. */
static double
normal_quantile(double p)
{
    double low = -10, high = 10;

    for (int i = 0; i < 60; i++) {
        double x = (low + high) / 2;

        if (erfc(-x / sqrt(2)) / 2 < p) {
            low = x;
        } else {
            high = x;
        }
    }
    return (low + high) / 2;
}

/* Returns quantile p of a weighted list. Each part is uniform. */
static uint32_t
weights_quantile(const struct distribution *d, double p)
{
    double sum = 0, place;
    unsigned i = 0;

    for (unsigned k = 0; k < d->parts; k++) {
        sum += d->part[k].weight;
    }
    place = p * sum;
    while (i + 1 < d->parts && place >= d->part[i].weight) {
        place -= d->part[i++].weight;
    }
    place /= d->part[i].weight;
    return d->part[i].min +
           (uint32_t)(place * ((double)d->part[i].max - (double)d->part[i].min + 1));
}

static uint32_t
quantile_of(const struct distribution *d, double p)
{
    double x = d->min;

    switch (d->form) {
    case DISTRIBUTION_WEIGHTS:
        x = weights_quantile(d, p);
        break;
    case DISTRIBUTION_LOGNORMAL:
        x = round(d->middle * exp(d->sigma * normal_quantile(p)));
        break;
    case DISTRIBUTION_GEOMETRIC:
        x = d->middle > 1 ? ceil(log1p(-p) / log1p(-1 / d->middle)) : 1;
        break;
    case DISTRIBUTION_EVEN: /* has no quantiles */
        break;
    }
    return x < d->min ? d->min : x > d->max ? d->max : (uint32_t)x;
}

void
distribution_table_init(struct distribution_table *t, const struct distribution *d)
{
    t->dist = *d;
    for (unsigned i = 0; i < DISTRIBUTION_STEPS; i++) {
        t->quantile[i] = quantile_of(d, (i + 0.5) / DISTRIBUTION_STEPS);
    }
}
