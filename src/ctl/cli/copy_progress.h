/*
 * copy_progress.h - reports the progress and result of a bulk copy. Tested in t/system/warm.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <stdbool.h>
#include <stdint.h>

struct copy_progress {
    uint64_t copied;
    uint64_t present; /* the target had the key already */
    uint64_t gone;    /* expired, nearly expired, stale, or removed since the keys were listed */
    uint64_t failed;
    uint64_t bytes;   /* of the values read, also of those that were present */
    /* Why items are gone or have failed, as far as that is known. */
    uint64_t expired;   /* before they were sent */
    uint64_t too_large; /* for the target */
    uint64_t refused;   /* with another error, such as for a node that is unreachable */
    uint64_t evicted;   /* or deleted; the target had them, but not at the end */
};

void copy_progress_add(struct copy_progress *t, const struct copy_progress *more);

/* A progress line on standard error, redrawn at most five times per second. */
struct copy_progress_line {
    nsec_t begin, shown;
    bool   is_on;     /* standard error is a terminal */
    bool   is_logged; /* it is none, and gets a whole line every few seconds */
};

/* logs: also report to a file or pipe. */
void copy_progress_line_begin(struct copy_progress_line *l, bool logs);
/* count: keys in the list; 0: unknown. t is NULL while the list is being received. */
void copy_progress_line_show(struct copy_progress_line *l, const struct copy_progress *t,
                             uint64_t count);
/* Erases the line, so that other text can be printed. */
void copy_progress_line_clear(struct copy_progress_line *l);

/* Prints the summary to standard output. only_counted: true for a dry run. */
void copy_progress_print(const struct copy_progress *t, nsec_t duration, bool only_counted);
/* Prints the summary as JSON. */
MUST_CHECK err_t copy_progress_say(const struct copy_progress *t, bool only_counted,
                                   struct err_detail *d);
