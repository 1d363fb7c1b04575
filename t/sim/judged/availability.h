/*
 * availability.h - judges whether the cluster serves while machines come, go, stall or pause.
 *
 * The rule is "never worse than memcached": a key may miss while its value is in doubt, and every
 * wait has a deadline. README.md has the table. Private to the judge.
 */
#pragma once
#include "judge.h"

/* True if this module judges the errors and misses of such an episode. */
bool availability_applies(enum failure f);
/* True if the call may fail, or get its reply late or never. */
bool availability_allows_error(const struct judge *j, const struct episode *e,
                               const struct call *c);
/* True if an outage since the write excuses that the call misses it. */
bool availability_allows_miss(const struct judge *j, const struct call *write,
                              const struct call *c);
