/*
 * store_team.h - gives one thread helpers for its work on the store (struct store_helpers).
 *
 * Each helper is a thread with a ctx. After a job, its counts move to the owner's row of metrics.
 * The owner makes all calls. Tested in t/scenarios/helpers.py.
 */
#pragma once
#include "store/store.h"
#include "store/store_admin.h"

struct store_team;

struct store_team_config {
    const char *name; /* of the threads, before their numbers */
    unsigned count;   /* of them; more than STORE_HELPERS_MAX count as that */
    struct store *store;
    struct metrics *metrics;
    /* Runs in the owner's thread for each new ctx, and after each of its jobs. May be NULL. */
    void (*collect)(void *arg, struct store_ctx *ctx);
    void *arg;
};

/* Stores the pointers. Returns NULL if count is 0, or if out of memory or threads. */
struct store_team *store_team_start(const struct store_team_config *config);
/* Returns the argument of store_set_helpers(). NULL is allowed, and gives no helpers. */
struct store_helpers store_team_helpers(struct store_team *t);
/* Ends the threads and frees the team. NULL is allowed. */
void store_team_stop(struct store_team *t);
