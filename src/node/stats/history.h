/*
 * history.h - keeps a node's last hour of statistics and its last events, in fixed memory.
 *
 * Samples come from the existing counters, so requests pay nothing.  A sample is named by a
 * multiple of HISTORY_STEP in Unix time; the samples of all nodes therefore add up.  "stats reset"
 * has no effect on them.
 *
 * Any thread, unless noted.  A spin lock is held for one row at a time.
 */
#pragma once
#include "base/clock.h"
#include "types/cluster.h"

#define HISTORY_STEP    5   /* seconds between samples */
#define HISTORY_SAMPLES 720 /* one hour */
#define HISTORY_EVENTS  128

struct history;
struct node;

/* Returns NULL if out of memory.  The caller frees the result with history_free(). */
struct history *history_new(void);
void history_free(struct history *h);

/*
 * Takes a sample if a new step has begun, and sets M_EVICTED_IDLE.  The first call records only
 * the event "started".  now: steady time; wall: time of day.  The maintenance thread, about once a
 * second or more often.
 */
void history_sample(struct node *n, usec_t now, usec_t wall);

/* Records an event about a member.  what: a static word.  A long label is truncated. */
void history_note(struct history *h, usec_t wall, const char *what, node_id id, const char *label);

/* Returns why a node with flash has evicted lately: a word of flash_limit_sample(). */
const char *history_flash_limit(struct history *h);

/* Emits the rows of "stats history", without samples and events before since (Unix seconds). */
void history_each(const struct node *n, int64_t since,
                  void (*emit)(void *arg, const char *key, const char *value), void *arg);
