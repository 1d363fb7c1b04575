/*
 * copy_pace.h - limits the bytes per second of a bulk copy. Tested in t/system/warm.py.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <stddef.h>
#include <stdint.h>

/* Zeroed: no limit. */
struct copy_pace {
    uint64_t rate; /* bytes per second; 0: no limit */
    nsec_t due;    /* when the next bytes may pass */
};

/* Parses the value of --rate: a number with an optional suffix k, m or g. NULL: no limit. */
MUST_CHECK err_t copy_pace_parse(const char *text, struct copy_pace *ret, struct err_detail *d);
/* Returns the bytes to pass at once: no more than the rate allows in a tenth of a second. */
size_t copy_pace_chunk(const struct copy_pace *p);
/* Sleeps as the rate requires after so many bytes. Catches up by at most 100 ms. */
void copy_pace_wait(struct copy_pace *p, size_t bytes);
/* A signal may end it early. */
void copy_pace_sleep(nsec_t time);
