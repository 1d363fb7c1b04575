/*
 * privileges.h - drops root privileges and protects process memory, which holds keys.
 *
 * Call before threads start.  Tested in t/system/privileges.py and t/scenarios/root.py.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>
#include <sys/types.h>

struct privileges {
    bool  change; /* started as root: must switch user */
    uid_t uid;
    gid_t gid;
};

/* Looks up the user of -u.  For root, name is required (ERR_INVALID) and must exist
 * (ERR_UNKNOWN).  Otherwise it is ignored, as in memcached. */
MUST_CHECK err_t privileges_find(const char *name, struct privileges *ret, struct err_detail *d);

/* Switches groups, gid and uid permanently.  A non-root process also loses all capabilities.
 * Fails with ERR_DENIED, also if the switch is reversible. */
MUST_CHECK err_t privileges_drop(const struct privileges *p, struct err_detail *d);

/* Sets no_new_privs.  Without core_dumps, also forbids core files and inspection by other
 * processes of the same user. */
MUST_CHECK err_t privileges_seal(bool core_dumps, struct err_detail *d);
