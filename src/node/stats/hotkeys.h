/*
 * hotkeys.h - estimates the most frequently used keys, for "stats hotkeys".
 *
 * A worker samples one in a few hundred commands, more under low load, into a fixed-size sketch.  A
 * new key replaces the rarest in its set and inherits its count (Space-Saving), so frequent keys
 * stay.  If a reader holds the lock, the worker drops the sample instead of waiting.
 *
 * All calls: the worker's thread, unless noted.
 */
#pragma once
#include "node/core/route.h"
#include "node/core/worker.h"
#include "types/limits.h"

#define HOTKEYS_SHOWN 20u

/* Returns NULL if out of memory.  The caller owns the result. */
struct hotkeys *hotkeys_new(uint64_t seed);
void hotkeys_free(struct hotkeys *h);

/* Counts the command's key, if any, and schedules the next sample. */
void hotkeys_note(struct worker *w, const struct command *c);
/* The same for the one that is due among the first n of the batch. */
void hotkeys_sample(struct worker *w, unsigned n);

/* Counts n executed commands of the batch. */
static inline void
hotkeys_batch(struct worker *w, unsigned n)
{
    if (__builtin_expect(__builtin_sub_overflow(w->hot_in, n, &w->hot_in), 0)) {
        hotkeys_sample(w, n);
    }
}

/* Counts one command that is in no batch. */
static inline void
hotkeys_command(struct worker *w, const struct command *c)
{
    if (__builtin_expect(w->hot_in-- == 0, 0)) {
        hotkeys_note(w, c);
    }
}

struct hotkeys_row {
    uint64_t hash;
    double   rate; /* estimated commands per second */
    uint32_t seen; /* samples */
    uint8_t  len;
    char     key[KEY_MAX];
};

/* Lists the hottest keys of the last 5 to 10 seconds, hottest first.  Returns their count, or -1
 * if out of memory.  now: the workers' time.  Any thread. */
int hotkeys_list(const struct node *n, usec_t now, struct hotkeys_row ret[HOTKEYS_SHOWN]);
