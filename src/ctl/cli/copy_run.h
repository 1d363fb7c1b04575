/*
 * copy_run.h - copies the items of a live server to another, for warm-from and takeover.
 *
 * It survives short failures of either server. Tested in t/system/warm.py and
 * t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/copy_source.h"
#include "ctl/cli/copy_target.h"
#include "ctl/cli/subcommand.h"

/* Without --rate, the pace follows the target, which evicts what it cannot compress in time. */
struct copy_run_governor {
    uint64_t rate_max; /* 0: the rate is fixed */
    uint64_t look_at;  /* bytes copied; 0 before the first look */
    uint64_t compressions, evictions;
    bool has_slowed;
};

struct copy_run_batch {
    int64_t place; /* list position of the first key */
    unsigned count;
    struct copy_progress tally;
};

struct copy_run;
/* After ERR_IO, ERR_TIMEOUT or ERR_INUSE, it is called again on new connections. */
typedef err_t copy_run_step(struct copy_run *w, struct err_detail *d);

/* Zero it and call copy_run_open(). */
struct copy_run {
    copy_run_step *guard; /* may be NULL; runs before each batch, and may use the target's link */
    bool is_withheld[COPY_SOURCE_BATCH]; /* set by the guard; such a key counts as present */
    struct text_client from;
    struct copy_source source;
    struct copy_target target;
    struct keylist list;
    struct copy_run_batch read; /* requested from the source */
    struct copy_run_batch sent; /* sent to the target; replies not yet read */
    struct copy_run_governor governor;
    bool dry;
    unsigned tries;
    struct copy_progress tally;
    struct copy_progress_line line;
};

/* Connects to the source, c->argv[0]. The caller calls copy_run_close() in any case. */
MUST_CHECK err_t copy_run_open(struct copy_run *w, struct subcommand_call *c, struct err_detail *d);
/* Retries a step until it succeeds, fails permanently or runs out of attempts. */
MUST_CHECK err_t copy_run_retry(struct copy_run *w, copy_run_step *step, struct err_detail *d);
/* Has the step fill w->list. */
MUST_CHECK err_t copy_run_list(struct copy_run *w, copy_run_step *list, struct err_detail *d);
/* Copies the items of that list, and counts them in w->tally. */
MUST_CHECK err_t copy_run_copy(struct copy_run *w, struct err_detail *d);
/* Also prints why items have failed. */
void copy_run_close(struct copy_run *w);

/* Returns a number that each write changes, from a server's plain "stats". */
uint64_t copy_run_writes(struct slice stats);
