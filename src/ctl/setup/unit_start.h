/*
 * unit_start.h - enables and restarts the systemd unit of a node or a gateway.
 *
 * Tested in t/system/ctl_install.py and t/package/service.
 */
#pragma once
#include "base/err.h"

enum unit_start_role { UNIT_START_MEMBER, UNIT_START_GATEWAY };

/* A gateway takes the place of the node that the package has started. After a failure, this
 * disables and stops the unit, and prints the unit's log to standard error. */
MUST_CHECK err_t unit_start(enum unit_start_role role, struct err_detail *d);
