/*
 * incr_check.h - detects lost and duplicated increments, with constant memory per counter.
 *
 * Every increment is by one, and no other client may change the counters. Initial values are
 * unknown and requests overlap, so a reply is checked against bounds. It must be:
 *
 * - greater than every reply received before the request was sent;
 * - at least the sum of the increments acknowledged before the request was sent;
 * - at most the sum of all increments sent so far.
 *
 * A lost increment shows after at most as many others as were in flight at the counter's first
 * reply. A duplicate shows as soon as no other increment is in flight. Any thread.
 */
#pragma once
#include "base/err.h"
#include "base/spin.h"
#include <stdint.h>

struct counter;

struct incr_check {
    struct spin     lock;
    struct counter *of;
};

MUST_CHECK err_t incr_check_init(struct incr_check *c, uint64_t count);
void incr_check_fini(struct incr_check *c);

/* Call before sending an increment. Returns the lower bound of its reply. */
uint64_t incr_check_send(struct incr_check *c, uint64_t id);
/* Checks a reply; floor is from incr_check_send(). Returns an error text, or NULL if correct. */
const char *incr_check_answer(struct incr_check *c, uint64_t id, uint64_t floor, uint64_t answer);
