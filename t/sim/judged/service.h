/*
 * service.h - judges errors, late replies and the status. Private to judge.c.
 */
#pragma once
#include "judge.h"

/* Returns how the cluster has failed to serve the call, unless that is listed; or NULL.
 * meets_flush: the call changes a key, and a flush may have been under way. */
const char *service_judge(const struct judge *j, const struct call *c, bool meets_flush);
