/*
 * log_limit.h - limits log lines per second and counts the suppressed ones.
 *
 * Exercised through the slow log in t/system/inside.py.
 */
#pragma once
#include "base/clock.h"
#include <stdbool.h>
#include <stdint.h>

/* Belongs to one thread.  Zeroed: ready. */
struct log_limit {
    usec_t   second; /* start of the current second */
    unsigned lines;  /* written in it */
    uint64_t missed; /* suppressed since the last line */
};

/* True if a line may be written; *ret_missed lines were suppressed before it. */
static inline bool
log_limit_allow(struct log_limit *l, usec_t now, unsigned per_second, uint64_t *ret_missed)
{
    if (now - l->second >= USEC_PER_SEC || now < l->second) {
        l->second = now;
        l->lines = 0;
    }
    if (l->lines == per_second) {
        l->missed++;
        return false;
    }
    l->lines++;
    *ret_missed = l->missed;
    l->missed = 0;
    return true;
}
