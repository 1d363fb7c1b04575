/*
 * copy_progress.h - what became of the items of a copy, told while it runs and in the end.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <stdbool.h>
#include <stdint.h>

struct copy_progress {
    uint64_t copied;
    uint64_t present; /* the target had the key already */
    uint64_t gone;    /* expired, about to, stale, or evicted since the list was made */
    uint64_t failed;
    uint64_t bytes;   /* of the values read, also of those that were present */
};

void copy_progress_add(struct copy_progress *t, const struct copy_progress *more);

/* A line on standard error that takes the place of the one before, some times a second at most. */
struct copy_progress_line {
    nsec_t begin, shown;
    bool   is_on; /* standard error is a terminal */
};

void copy_progress_line_begin(struct copy_progress_line *l);
/* count keys are in the list; t is NULL while it grows. */
void copy_progress_line_show(struct copy_progress_line *l, const struct copy_progress *t,
                             uint64_t count);
/* Takes the line away, so that other text can be printed. */
void copy_progress_line_clear(struct copy_progress_line *l);

/* The summary, on standard output; only_counted: nothing was written. */
void copy_progress_print(const struct copy_progress *t, nsec_t duration, bool only_counted);
/* The same in JSON. */
MUST_CHECK err_t copy_progress_say(const struct copy_progress *t, bool only_counted,
                                   struct err_detail *d);
