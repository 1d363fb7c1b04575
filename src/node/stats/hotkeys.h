/*
 * hotkeys.h - samples executed commands, for "stats hotkeys" and "stats prefixes".
 *
 * Commands with a large value have a sampler of their own.  They are often rare among small ones,
 * but carry most of the bytes.
 *
 * All calls: the worker's thread, unless noted.
 */
#pragma once
#include "node/core/worker.h"
#include "node/stats/heavy_hitters.h"

/* Counts the command's key, if any, and schedules the sampler's next sample. */
void hotkeys_note(struct worker *w, struct sampler *s, const struct command *c,
                  const struct reply *r);

/* Counts a command that this node has executed.  bytes: of its value, if that may be large. */
static inline void
hotkeys_command(struct worker *w, const struct command *c, const struct reply *r, uint32_t bytes)
{
    if (__builtin_expect(bytes >= WORKER_SAMPLE_LARGE, 0)) {
        if (sampler_is_due(&w->samplers.large_commands)) {
            hotkeys_note(w, &w->samplers.large_commands, c, r);
        }
    } else if (sampler_is_due(&w->samplers.commands)) {
        hotkeys_note(w, &w->samplers.commands, c, r);
    }
}

/* Lists the hottest keys.  Returns false if out of memory.  now: the workers' time.  Any thread. */
MUST_CHECK bool hotkeys_list(const struct node *n, usec_t now, struct heavy_hitters_list *ret);
