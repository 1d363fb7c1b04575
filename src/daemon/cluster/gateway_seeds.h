/*
 * gateway_seeds.h - resolves a gateway's seeds, and tries the default port for those without one.
 *
 * The port that follows from -p comes first, because the seeds' machines may run several clusters.
 * The default port is added only while no node has ever answered.
 *
 * Main thread. Tested in t/scenarios/mistakes.py.
 */
#pragma once
#include "daemon/cluster/seeds.h"

/* Starts zeroed. */
struct gateway_seeds {
    struct seeds_config config;
    struct seeds *own;      /* with config.port */
    struct seeds *fallback; /* with the default port, or NULL */
    bool may_widen, is_settled;
    bool has_narrowed; /* since the last gateway_seeds_get() */
};

/* As seeds_start(), but stores config->list. is_guess: config->port only follows from -p. */
MUST_CHECK err_t gateway_seeds_start(struct gateway_seeds *s, const struct seeds_config *config,
                                     bool is_guess, struct err_detail *d);
/* Reports that no node has answered for a while. */
void gateway_seeds_widen(struct gateway_seeds *s);
/* Reports the answer of a node. The first decides whether the default port stays in use. */
void gateway_seeds_settle(struct gateway_seeds *s, const struct addr *from);
/* As the functions of seeds.h. */
size_t gateway_seeds_get(struct gateway_seeds *s, struct addr ret[SEEDS_MAX], bool *ret_news);
void gateway_seeds_refresh(struct gateway_seeds *s);
void gateway_seeds_stop(struct gateway_seeds *s);
