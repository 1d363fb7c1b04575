/*
 * size_report.h - defines what a node estimates about its hit ratio with other memory limits.
 */
#pragma once
#include <stdint.h>

#define SIZE_REPORT_SIZES     5u     /* a quarter, a half, once, twice and four times the memory */
#define SIZE_REPORT_OWN       2u     /* index of the real limit; its ratio is measured */
#define SIZE_REPORT_RATE_UNIT 16u    /* one read a second */
#define SIZE_REPORT_ALL       10000u /* a ratio of 100 % */
#define SIZE_REPORT_UNKNOWN   UINT16_MAX /* a ratio from too few reads */

struct size_report {
    uint32_t rate;                     /* recent reads a second, times SIZE_REPORT_RATE_UNIT */
    uint16_t ratio[SIZE_REPORT_SIZES]; /* 0 to SIZE_REPORT_ALL, or SIZE_REPORT_UNKNOWN */
};

static inline struct size_report
size_report_unknown(uint32_t rate)
{
    struct size_report r = { .rate = rate };

    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        r.ratio[i] = SIZE_REPORT_UNKNOWN;
    }
    return r;
}
