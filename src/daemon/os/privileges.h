/*
 * privileges.h - what the process may do once it is built: root is for binding ports only, and
 * nobody looks into a process that holds keys.
 *
 * At start, before threads.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>
#include <sys/types.h>

struct privileges {
    bool  change; /* started as root: become somebody else */
    uid_t uid;
    gid_t gid;
};

/*
 * Decides who to be.  name is -u's; root must name somebody (ERR_INVALID) who exists (ERR_UNKNOWN);
 * for anybody else it means nothing, as with memcached.
 */
MUST_CHECK err_t privileges_find(const char *name, struct privileges *ret, struct err_detail *d);

/*
 * Becomes that user for good: groups, gid, uid.  Who is not root afterwards has no capability left,
 * whoever gave it to us.  ERR_DENIED also if the way back is still open.
 */
MUST_CHECK err_t privileges_drop(const struct privileges *p, struct err_detail *d);

/*
 * No program that is started from here gets more rights than we have.  Without core_dumps no other
 * process of the same user may look into this one either, and it leaves no core behind.
 */
MUST_CHECK err_t privileges_seal(bool core_dumps, struct err_detail *d);
