#include "node/stats/size_sum.h"

#include <math.h>

#define UNKNOWN_MAX 0.02 /* of the reads */

/* An unknown ratio counts as the nearest known one, so that the curve does not fall. */
static uint16_t
ratio_near(const struct size_report *r, unsigned size)
{
    while (r->ratio[size] == SIZE_REPORT_UNKNOWN) {
        size = size < SIZE_REPORT_OWN ? size + 1 : size - 1;
    }
    return r->ratio[size];
}

void
size_sum_add(struct size_sum *sum, const struct size_report *node)
{
    bool is_measured = node->ratio[SIZE_REPORT_OWN] != SIZE_REPORT_UNKNOWN;
    double rate = node->rate;

    sum->rate += rate;
    sum->measured += is_measured ? rate : 0;
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        sum->hits[i] += is_measured ? rate * ratio_near(node, i) : 0;
        sum->unknown[i] += !is_measured || node->ratio[i] == SIZE_REPORT_UNKNOWN ? rate : 0;
    }
}

struct size_report
size_sum_report(const struct size_sum *sum)
{
    struct size_report r = size_report_unknown((uint32_t)fmin(sum->rate, UINT32_MAX));

    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        if (sum->measured > 0 && sum->unknown[i] <= UNKNOWN_MAX * sum->rate) {
            r.ratio[i] = (uint16_t)lround(sum->hits[i] / sum->measured);
        }
    }
    return r;
}
