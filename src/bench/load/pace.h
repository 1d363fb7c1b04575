/*
 * pace.h - schedules open-loop requests at a fixed rate or as a Poisson process.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include <stdbool.h>
#include <stdint.h>

struct pace {
    nsec_t begin;
    double interval; /* nanoseconds */
    double at;       /* nanoseconds after begin: when the next request is due */
    bool   poisson;
};

/* rate: requests per second. The first request is due share (0..1) of an interval after begin. */
void pace_init(struct pace *p, double rate, bool poisson, nsec_t begin, double share);

/* Returns the due time of the next request. */
static inline nsec_t
pace_due(const struct pace *p)
{
    return p->begin + (nsec_t)p->at;
}

/* Advances to the next request. Uses r only for Poisson arrivals. */
void pace_step(struct pace *p, struct rng *r);
