/*
 * hit_report.h - defines what a node tells the others about its recent hits as a primary.
 */
#pragma once
#include <stdint.h>

#define HIT_REPORT_RATE_UNIT 16u        /* one hit a second */
#define HIT_REPORT_ALL       10000u     /* a share of 100 % */
#define HIT_REPORT_UNKNOWN   UINT16_MAX /* a share from too few samples */

struct hit_report {
    uint32_t rate;   /* hits a second, times HIT_REPORT_RATE_UNIT */
    uint16_t copied; /* share of them with a copy at the next primary: 0 to HIT_REPORT_ALL, or
                        HIT_REPORT_UNKNOWN */
};
