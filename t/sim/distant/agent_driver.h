/*
 * agent_driver.h - drives the agent of a simulated node, as daemon/region/region_thread.c does.
 *
 * A connection to another region leads to its gateway or to any of its nodes. Closing one drops the
 * bytes in flight.
 */
#pragma once
#include "globe.h"

/* Call these when the machine's process has started, and before it ends. */
void agent_driver_start(struct machine *m);
void agent_driver_stop(struct machine *m);
