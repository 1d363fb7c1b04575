/*
 * past.h - plays what has happened before the starts, and leaves each machine with its files.
 *
 * The cluster stores its keys. Each node with earlier files stops in turn, and the remaining nodes
 * then overwrite and delete some keys. Those nodes stop together. Later another cluster runs on the
 * same machines with other disks. It flushes, and then writes and deletes some of the same keys, so
 * each of its changes has the higher version.
 */
#pragma once
#include "../cluster/sim_host.h"
#include "start_case.h"

/* Each level has these keys. Only the clients of the starts change those from PAST_KEYS_READ on,
 * of which every second one exists before. */
#define PAST_KEYS_READ 18u
#define PAST_KEYS      (PAST_KEYS_READ + 48u)

/* Values. Those of the cluster end with the number of nodes that had stopped. */
#define PAST_VALUE         "old"
#define PAST_VALUE_FOREIGN "foreign"
#define PAST_MISS          "EN"

enum level { LEVEL_ONE, LEVEL_ALL, LEVEL_QUORUM, LEVELS };

struct past {
    struct sim_clock world;
    struct sim_network paths;
    struct host host[NODES];
    struct host_log *own[NODES], *foreign[NODES]; /* the data directories */
    const char *latest[LEVELS][PAST_KEYS];        /* the cluster's value, or PAST_MISS */
};

/* Plays the history of that case. p->world must be initialized. Ends the process if it fails. */
void past_play(struct past *p, const struct start_case *c);
/* Gives the machines the files of a case that has this history. Call it once in a process. */
void past_deal_files(struct past *p, const struct start_case *c);
/* Lets time pass. */
void past_run_until(struct past *p, usec_t until);
/* Returns the name of a key. Valid until the next call. */
const char *past_key(enum level level, unsigned key);
