/*
 * rng.h - generates reproducible pseudo-random numbers from a seed (xoshiro256**).
 *
 * Not cryptographically secure.
 */
#pragma once
#include <stdint.h>

struct rng {
    uint64_t state[4];
};

void rng_init(struct rng *r, uint64_t seed);
/* Returns 64 uniform bits. */
uint64_t rng_next(struct rng *r);
/* Uniform in 0..limit-1; limit is at least 1. */
uint64_t rng_below(struct rng *r, uint64_t limit);
/* Uniform in [0, 1). */
double rng_unit(struct rng *r);

/* The finalizer of splitmix64: every bit of the result depends on every bit of x. Placement and
 * the digests between nodes depend on its values. */
static inline uint64_t
rng_mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}
