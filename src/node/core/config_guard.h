/*
 * config_guard.h - refuses live changes that would lift a protection or lock processes out.
 *
 * "config set" may tighten flush_enabled, require_login and cluster_encrypt, and may undo that.
 * It never goes below what the file, the environment or the command line demands.
 *
 * The caller holds the lock of node_config.h.  Tested in t/system/live_limits.py and
 * t/scenarios/live_encryption.py.
 */
#pragma once
#include "settings/settings.h"

#define CONFIG_GUARD_PROTECTIONS 3

struct gateway_table;
struct view;

/* Zeroed: ready. */
struct config_guard {
    unsigned configured[CONFIG_GUARD_PROTECTIONS]; /* strength before the first "config set" */
    int64_t connections_max; /* that the limit on open files has room for; 0: any */
    err_t (*check_join)(const char *list, struct err_detail *d); /* its syntax; may be NULL */
};

/* True if the process would be another of node, gateway and standalone with this value of join. */
bool config_guard_changes_role(const struct settings *now, const char *join);
/* Checks the change from now to next.  Call before each change of a protection. */
MUST_CHECK err_t config_guard_check(struct config_guard *g, const struct settings *now,
                                    const struct settings *next, struct err_detail *d);
/* Fails if next tightens cluster_encrypt while a live member of v or a gateway has other keys than
 * this process, or none.  v may be NULL. */
MUST_CHECK err_t config_guard_check_peers(const struct view *v, struct gateway_table *gateways,
                                          const struct settings *now, const struct settings *next,
                                          struct err_detail *d);
