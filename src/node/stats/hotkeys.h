/*
 * hotkeys.h - which keys are read and written most: "stats hotkeys".
 *
 * A worker looks at one in some hundred of the commands that it executes, at more of them while
 * there is little to do, and counts their keys in a sketch of fixed size: a key that is not in it
 * takes the place of the rarest in its set, with that one's count, so that who is asked for often
 * stays.  Reading it takes a lock that a worker only tries: it drops a sample and does not wait.
 *
 * All calls: the worker's thread, except where "any thread" is written.
 */
#pragma once
#include "node/core/route.h"
#include "node/core/worker.h"
#include "types/limits.h"

#define HOTKEYS_SHOWN 20u

/* NULL without memory.  Gives. */
struct hotkeys *hotkeys_new(uint64_t seed);
void hotkeys_free(struct hotkeys *h);

/* Counts the key of this command, if it has one, and chooses the next to be looked at. */
void hotkeys_note(struct worker *w, const struct command *c);
/* The same for the one that is due among the first n of the batch. */
void hotkeys_sample(struct worker *w, unsigned n);

/* So many commands of the batch have been executed. */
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
    double   rate; /* commands a second, about */
    uint32_t seen; /* commands on it that were looked at */
    uint8_t  len;
    char     key[KEY_MAX];
};

/*
 * The hottest keys of the last 5 to 10 seconds, the hottest first; returns how many, or -1 without
 * memory.  Now is the time of day as workers see it.  Any thread.
 */
int hotkeys_list(const struct node *n, usec_t now, struct hotkeys_row ret[HOTKEYS_SHOWN]);
